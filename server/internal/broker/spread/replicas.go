package spread

import (
	"cmp"
	"slices"
)

// repairRacks moves replicas from the partition's most crowded rack to its emptiest one.
// Within those racks, the fullest node gives and the emptiest takes.
func (pl *planner) repairRacks(p *placement) {
	crowding := func(a, b *node) int {
		return cmp.Or(cmp.Compare(p.inRackOf(a), p.inRackOf(b)), cmp.Compare(a.Replicas, b.Replicas))
	}
	for p.racks() < len(p.on) {
		var to *node
		for _, n := range pl.available {
			if !slices.Contains(p.on, n) && (to == nil || crowding(n, to) < 0) {
				to = n
			}
		}
		from := slices.MaxFunc(p.on, crowding)
		if to == nil || p.inRackOf(from) < p.inRackOf(to)+2 {
			return
		}
		p.replace(from, to)
		p.repaired = true
	}
}

// canMove reports whether a replica can move without making the partition's racks less even.
func (p *placement) canMove(from, to *node) bool {
	return slices.Contains(p.on, from) && !slices.Contains(p.on, to) &&
		(from.rack == to.rack || p.inRackOf(to) < p.inRackOf(from))
}

// balanceReplicas makes one pass that moves replicas from the fullest nodes to the emptiest,
// and reports whether it moved any. A pass considers each replica once per destination.
func (pl *planner) balanceReplicas() (moved bool) {
	// A replica that the plan adds comes first, because redirecting it costs no further copy.
	held := make([][]*placement, len(pl.nodes))
	for _, added := range []bool{true, false} {
		for _, p := range pl.movable {
			for _, n := range p.on {
				if p.adds(n) == added {
					held[n.index] = append(held[n.index], p)
				}
			}
		}
	}
	candidates := make([][][]*placement, len(pl.nodes)) // by source and destination
	for from := range candidates {
		candidates[from] = slices.Repeat([][]*placement{held[from]}, len(pl.nodes))
	}
	for nodes := slices.Clone(pl.available); moveReplica(nodes, candidates); {
		moved = true
	}
	return moved
}

// moveReplica moves one replica to a node that has at least two fewer, if a candidate allows it.
func moveReplica(nodes []*node, candidates [][][]*placement) bool {
	slices.SortStableFunc(nodes, func(a, b *node) int { return cmp.Compare(a.Replicas, b.Replicas) })
	for _, from := range slices.Backward(nodes) {
		for _, to := range nodes {
			if from.Replicas < to.Replicas+2 {
				break
			}
			for list := &candidates[from.index][to.index]; len(*list) > 0; {
				p := (*list)[0]
				*list = (*list)[1:]
				if p.canMove(from, to) {
					p.replace(from, to)
					return true
				}
			}
		}
	}
	return false
}
