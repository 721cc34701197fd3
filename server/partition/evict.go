package partition

import "slices"

// minCopies is the size below which no eviction shrinks an ISR. With one member, a single failure would lose records.
const minCopies = 2

// Evictions names the unhealthy nodes that a leader keeps out of the ISR while it can do without them.
type Evictions struct {
	Nodes []int32 // the healthiest first
	// Draining nodes may stop at any time, so they cannot stand in for an evicted one.
	Draining []int32
	Fenced   []int32 // cannot join an ISR
	Required []int32 // must be in the ISR for a reassignment to complete
}

// SetEvictions sets the evictions for the following proposals. It retains the slices.
func (s *State) SetEvictions(e Evictions) { s.isr.evictions = e }

// evict removes evicted followers from a proposed ISR, as far as enough dependable members remain. A replica that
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
		case kept >= max(s.cfg.MinISR, minCopies) && node != s.node && !slices.Contains(e.Required, node):
			isr = slices.Delete(isr, i, i+1)
		case dependable(node):
			kept++
		}
	}
	return isr
}

// AwaitEvicted makes the high watermark wait for the evicted followers that may rejoin the ISR. Under constant
// writes, a slow or distant follower would otherwise never reach it. As for a member, the wait ends at the
// lag limit. Call it periodically. It reports whether the high watermark advanced.
func (s *State) AwaitEvicted(now int64) (advanced bool) {
	released, limit := false, s.limits.FollowerLag.Milliseconds()
	for k := range s.isr.followers {
		f := &s.isr.followers[k]
		keepsUp := f.reached && now-f.reachedSince <= limit
		if f.awaited { // it needs as long as it lagged when the wait began
			keepsUp = !f.behind || now-f.since <= limit
		}
		f.wasEvicted = (f.wasEvicted || slices.Contains(s.isr.evictions.Nodes, f.node)) && !slices.Contains(s.isr.committed, f.node)
		awaited := f.wasEvicted && keepsUp && s.mayRejoin(f.node)
		released = released || f.awaited && !awaited
		f.awaited = awaited
	}
	return released && s.advanceLeaderHW()
}

// WaitsFor reports whether this leader's high watermark waits for a follower.
func (s *State) WaitsFor(node int32) bool {
	f := s.isr.follower(node)
	return f != nil && (f.awaited || s.isr.inMaximalISR(node))
}

// mayRejoin reports whether a node outside the ISR is needed there, or is no longer evicted.
func (s *State) mayRejoin(node int32) bool {
	e := &s.isr.evictions
	if slices.Contains(e.Fenced, node) || slices.Contains(e.Draining, node) {
		return false
	}
	isr := []Member{{Node: node}}
	for _, member := range s.isr.committed {
		isr = append(isr, Member{Node: member})
	}
	return slices.Contains(s.evict(isr), Member{Node: node})
}
