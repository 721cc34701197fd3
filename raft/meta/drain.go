package meta

import (
	"slices"
	"strconv"
)

// Move is a planned reassignment of one partition, with the arguments for ReassignPartition.
type Move struct {
	TopicID   ID
	Topic     string
	Partition int32
	Target    []NodeID
}

// Drain plans the moves that take all replicas off a broker. Each replica goes to a live broker that is not
// draining and has no replica of the partition. As in Assign, the rack with the fewest other replicas of the
// partition is preferred, then the lowest load. The new replica takes the old one's position in the
// assignment, so it inherits the role of preferred leader. If no broker is available and the topic has no
// explicit replication factor, the replica is dropped instead, but not below min.insync.replicas; Raise adds
// it back later. Partitions that are already moving off the broker are skipped. The plan is deterministic.
// Drain fails with ErrUnknownBroker, or with ErrNotEnoughBrokers if any replica cannot be placed.
func Drain(m *Image, id NodeID) ([]Move, error) {
	if _, ok := m.Broker(id); !ok {
		return nil, reject(ErrUnknownBroker, "broker %d", id).Err()
	}
	l := newLoads(m)
	l.brokers = slices.DeleteFunc(l.brokers, func(b load) bool { return !b.usable || b.id == id })
	var moves []Move
	for _, t := range m.order {
		for i := range t.Partitions {
			current := t.Partitions[i].Assigned()
			rank := slices.Index(current, id)
			if rank < 0 {
				continue
			}
			to, ok := l.replace(current, rank)
			if !ok {
				to, ok = dropReplica(t, current, id)
			}
			if !ok {
				return nil, reject(ErrNotEnoughBrokers, "%s/%d has replicas on %v, and no other live broker is left for broker "+
					"%d's; start another one, or reassign the partition to fewer", t.Name, i, current, id).Err()
			}
			moves = append(moves, Move{TopicID: t.ID, Topic: t.Name, Partition: int32(i), Target: to})
		}
	}
	return moves, nil
}

// dropReplica returns the assignment without broker id, and whether the topic allows one replica fewer.
func dropReplica(t *Topic, current []NodeID, id NodeID) ([]NodeID, bool) {
	least := 1
	if n, err := strconv.Atoi(t.Configs["min.insync.replicas"]); err == nil {
		least = max(least, n)
	}
	return without(current, id), !t.RFExplicit && len(current) > least
}

// Assigned returns the partition's replicas or, during a reassignment, its target replicas.
func (p *Partition) Assigned() []NodeID {
	if len(p.Target) > 0 {
		return p.Target
	}
	return p.Replicas
}

// replace returns a copy of the assignment with a different broker at index rank, or false if no broker is
// available. The broker being replaced must not be in l.brokers.
func (l *loads) replace(current []NodeID, rank int) ([]NodeID, bool) {
	if !l.hasCandidate(current) {
		return nil, false
	}
	to := slices.Clone(current)
	to[rank] = l.choose(without(current, current[rank]), rank == 0).id
	return to, true
}
