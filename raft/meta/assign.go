package meta

import (
	"cmp"
	"slices"
)

// Assign places n new partitions with rf replicas each. Leaders are spread evenly over the live brokers,
// counting existing partitions, and over racks on a tie. Each further replica goes to the rack with the
// fewest replicas of its partition, and there to the broker with the fewest replicas. Draining and fenced
// brokers are used only if there are too few others, even if that leaves out a rack. The result is
// deterministic. Assign returns ErrNotEnoughBrokers if fewer than rf brokers are registered.
func Assign(m *Image, n, rf int) ([][]NodeID, error) {
	l := newLoads(m)
	if rf < 1 || n < 1 || n > MaxPartitions || rf > MaxReplicas {
		return nil, reject(ErrInvalidCommand, "%d partitions with %d replicas", n, rf).Err()
	}
	if len(l.brokers) < rf {
		return nil, reject(ErrNotEnoughBrokers, "%d replicas, but %d brokers are registered", rf, len(l.brokers)).Err()
	}
	out := make([][]NodeID, n)
	for i := range out {
		replicas := make([]NodeID, 0, rf)
		for len(replicas) < rf {
			replicas = append(replicas, l.pick(replicas))
		}
		out[i] = replicas
	}
	if m.HasRacks() {
		l.varySuccessors(out)
	}
	return out, nil
}

// Raise returns the assignments for a RaiseTopic that brings each partition of t up to rf replicas, as far as
// there are enough brokers that are not draining. It returns nil if there is nothing to add.
func Raise(m *Image, t *Topic, rf int) [][]NodeID {
	l := newLoads(m)
	l.brokers = slices.DeleteFunc(l.brokers, func(b load) bool { return b.draining })
	rf = min(rf, len(l.brokers), MaxReplicas)
	out := make([][]NodeID, len(t.Partitions))
	raised := false
	for i := range t.Partitions {
		replicas := slices.Clone(t.Partitions[i].Replicas)
		for len(replicas) < rf && l.hasCandidate(replicas) {
			replicas = append(replicas, l.pick(replicas))
			raised = true
		}
		out[i] = replicas
	}
	if !raised {
		return nil
	}
	return out
}

// loads tracks the leaders and replicas per broker while a placement is computed.
type loads struct {
	brokers []load
	// rack is the result of Image.RackIndexes. It also covers brokers that were removed from brokers.
	rack map[NodeID]int
	// rackLeaders counts the preferred leaders in each rack. inRack is scratch space for choose.
	rackLeaders, inRack []int
}

type load struct {
	id                NodeID
	rack              int
	usable, draining  bool
	leaders, replicas int
}

func newLoads(m *Image) *loads {
	rack, racks := m.RackIndexes()
	l := &loads{rack: rack, rackLeaders: make([]int, racks), inRack: make([]int, racks)}
	for _, b := range m.Brokers() {
		tally := m.Tally(b.ID)
		l.brokers = append(l.brokers, load{
			id: b.ID, rack: rack[b.ID], usable: b.Live() && !b.Draining, draining: b.Draining,
			leaders: tally.Preferred, replicas: tally.Replicas,
		})
		l.rackLeaders[rack[b.ID]] += tally.Preferred
	}
	return l
}

// hasCandidate reports whether some broker is not in replicas.
func (l *loads) hasCandidate(replicas []NodeID) bool {
	return slices.ContainsFunc(l.brokers, func(b load) bool { return !slices.Contains(replicas, b.id) })
}

// pick chooses the next replica for a partition whose replicas so far are have.
func (l *loads) pick(have []NodeID) NodeID { return l.choose(have, len(have) == 0).id }

// choose selects a broker for one more replica of a partition, and adds the replica to that broker's load. At
// least one broker must not be in have.
func (l *loads) choose(have []NodeID, leader bool) (best *load) {
	clear(l.inRack)
	for _, id := range have {
		l.inRack[l.rack[id]]++
	}
	for i := range l.brokers {
		if b := &l.brokers[i]; !slices.Contains(have, b.id) && (best == nil || l.prefer(b, best, leader)) {
			best = b
		}
	}
	best.replicas++
	if leader {
		best.leaders++
		l.rackLeaders[best.rack]++
	}
	return best
}

// prefer reports whether a is a better place for the replica than b. Without racks, each broker counts as a
// separate rack, and the rack comparisons have no effect.
func (l *loads) prefer(a, b *load, leader bool) bool {
	if a.usable != b.usable {
		return a.usable
	}
	order := cmp.Compare(l.inRack[a.rack], l.inRack[b.rack])
	if leader {
		order = cmp.Or(order, cmp.Compare(a.leaders, b.leaders), cmp.Compare(l.rackLeaders[a.rack], l.rackLeaders[b.rack]))
	}
	return cmp.Or(order, cmp.Compare(a.replicas, b.replicas), cmp.Compare(a.id, b.id)) < 0
}

// varySuccessors reorders the followers of new partitions, so that when a broker fails, the new leaders of
// its partitions are spread over all other racks instead of one.
func (l *loads) varySuccessors(assignments [][]NodeID) {
	succeeds := map[[2]int]int{} // partition counts, keyed by the racks of the first two replicas
	for _, replicas := range assignments {
		if len(replicas) < 3 {
			return
		}
		pair := func(id NodeID) [2]int { return [2]int{l.rack[replicas[0]], l.rack[id]} }
		best := 1
		for i := 2; i < len(replicas); i++ {
			if l.rack[replicas[i]] != l.rack[replicas[0]] && succeeds[pair(replicas[i])] < succeeds[pair(replicas[best])] {
				best = i
			}
		}
		replicas[1], replicas[best] = replicas[best], replicas[1]
		succeeds[pair(replicas[1])]++
	}
}
