package spread

import (
	"cmp"
	"slices"
)

// handovers lists, by leader and follower, the partitions that the leader could hand to the
// follower. A partition stays listed after its leader has changed, until next drops it.
type handovers [][][]*placement

// balanceLeaders evens out the preferred leaders by reordering replicas. A node with too many
// may share no partition with a node that has too few, so leadership can pass along a chain.
func (pl *planner) balanceLeaders() {
	h := make(handovers, len(pl.nodes))
	for i := range h {
		h[i] = make([][]*placement, len(pl.nodes))
	}
	for _, copies := range []bool{true, false} { // reordering a partition that moves anyway is free
		for _, p := range pl.movable {
			if p.copies() == copies {
				h.add(p)
			}
		}
	}
	nodes := slices.Clone(pl.available)
	for {
		slices.SortStableFunc(nodes, func(a, b *node) int { return cmp.Compare(b.Leaders, a.Leaders) })
		if !slices.ContainsFunc(nodes, func(from *node) bool { return h.relieve(from, nodes) }) {
			return
		}
	}
}

func (h handovers) add(p *placement) {
	of := h[p.on[0].index]
	for _, n := range p.on[1:] {
		of[n.index] = append(of[n.index], p)
	}
}

// next returns a partition that from could hand to to, or nil.
func (h handovers) next(from, to *node) *placement {
	for list := &h[from.index][to.index]; len(*list) > 0; *list = (*list)[1:] {
		if p := (*list)[0]; p.on[0] == from {
			return p
		}
	}
	return nil
}

// relieve passes one leadership along the shortest chain to a node that has at least two fewer
// than start, and reports whether there was one. nodes are sorted by leaders, most first.
func (h handovers) relieve(start *node, nodes []*node) bool {
	previous := map[*node]*node{start: nil}
	for queue := []*node{start}; len(queue) > 0; queue = queue[1:] {
		for _, to := range slices.Backward(nodes) {
			if _, seen := previous[to]; seen || h.next(queue[0], to) == nil {
				continue
			}
			previous[to] = queue[0]
			if start.Leaders >= to.Leaders+2 {
				for ; to != start; to = previous[to] {
					h.handOver(previous[to], to)
				}
				return true
			}
			queue = append(queue, to)
		}
	}
	return false
}

func (h handovers) handOver(from, to *node) {
	p := h.next(from, to)
	p.on[0], p.on[slices.Index(p.on, to)] = to, from
	from.Leaders--
	to.Leaders++
	h.add(p)
}
