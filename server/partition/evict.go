package partition

import "slices"

// Evictions names the unhealthy nodes that a leader keeps out of the ISR while it can do without them.
type Evictions struct {
	Nodes []int32 // the healthiest first
	// Draining nodes may stop at any time, so they cannot stand in for an evicted one.
	Draining []int32
}

// SetEvictions sets the evictions for the following proposals. It retains the slices.
func (s *State) SetEvictions(e Evictions) { s.isr.evictions = e }

// evict removes evicted followers from a proposed ISR, as far as MinISR dependable members remain. A replica that
// is only joining does not count, because it may still be removed from the proposal (see Exclude).
func (s *State) evict(isr []Member) []Member {
	e := &s.isr.evictions
	if len(e.Nodes) == 0 {
		return isr
	}
	dependable := func(node int32) bool {
		return slices.Contains(s.isr.committed, node) && !slices.Contains(e.Draining, node)
	}
	kept := 0
	for _, m := range isr {
		if dependable(m.Node) && !slices.Contains(e.Nodes, m.Node) {
			kept++
		}
	}
	for _, node := range e.Nodes {
		switch i := slices.IndexFunc(isr, func(m Member) bool { return m.Node == node }); {
		case i < 0:
		case kept >= max(s.cfg.MinISR, 1) && node != s.node:
			isr = slices.Delete(isr, i, i+1)
		case dependable(node):
			kept++
		}
	}
	return isr
}
