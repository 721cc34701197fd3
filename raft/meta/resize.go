package meta

import (
	"cmp"
	"slices"
)

// Resize plans the moves that give each partition of t rf replicas. Replicas are added as in Assign, but only on
// live brokers that are not draining. It fails with ErrNotEnoughBrokers if there are too few of those.
func Resize(m *Image, t *Topic, rf int) ([]Move, error) {
	l := newLoads(m)
	l.brokers = slices.DeleteFunc(l.brokers, func(b load) bool { return !b.usable })
	var moves []Move
	for i := range t.Partitions {
		p := &t.Partitions[i]
		if len(p.Assigned()) == rf {
			continue
		}
		target := l.keep(p, rf)
		for len(target) < rf {
			if !l.hasCandidate(target) {
				return nil, reject(ErrNotEnoughBrokers, "%s/%d can have only %d replica(s), because no other node is up and not draining",
					t.Name, i, len(target)).Err()
			}
			target = append(target, l.pick(target))
		}
		moves = append(moves, Move{TopicID: t.ID, Topic: t.Name, Partition: int32(i), Target: target})
	}
	return moves, nil
}

// keep returns up to n of a partition's replicas, in their order. It prefers the leader, which spares clients a
// handover, then replicas that are in sync, and then racks with few replicas.
func (l *loads) keep(p *Partition, n int) []NodeID {
	rest, inRack := slices.Clone(p.Assigned()), map[int]int{}
	rank := func(id NodeID) int {
		switch {
		case id == p.Leader:
			return 0
		case slices.Contains(p.ISR, id):
			return 1
		}
		return 2
	}
	for ; n > 0 && len(rest) > 0; n-- {
		best := slices.MinFunc(rest, func(a, b NodeID) int {
			return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(inRack[l.rack[a]], inRack[l.rack[b]]))
		})
		rest = without(rest, best)
		inRack[l.rack[best]]++
	}
	return slices.DeleteFunc(slices.Clone(p.Assigned()), func(id NodeID) bool { return slices.Contains(rest, id) })
}
