package meta

import "slices"

// Tally is what a broker has of the cluster's partitions. The image counts it
// as partitions change, so that nobody has to visit them all to know it.
type Tally struct {
	Leaders   int // partitions that it leads
	Replicas  int // partitions that it has a replica of
	Preferred int // partitions whose preferred leader it is
	Leaving   int // replicas that go when their reassignment is through
	Shared    int // partitions that have it in sync among others
	Orphans   int // partitions without a leader, not lost, that have it in sync or eligible
}

// Tally counts what a broker has.
func (m *Image) Tally(id NodeID) Tally {
	if t := m.tallies.brokers[id]; t != nil {
		return *t
	}
	return Tally{}
}

// Unfinished tells that FenceBroker or UnfenceBroker, whichever suits the
// broker as it is, has partitions left to change: an earlier one was not
// repeated to its end.
func (m *Image) Unfinished(id NodeID) bool {
	b, t := m.brokers[id], m.Tally(id)
	switch {
	case b == nil:
		return false
	case b.Fenced:
		return t.Leaders > 0 || t.Shared > 0
	}
	return b.Live() && t.Orphans > 0
}

// tallies are derived from the partitions; they are not stored.
type tallies struct {
	brokers                          map[NodeID]*Tally
	offline, underReplicated, moving int
}

// tally counts a partition's state, by 1, or takes it out again, by -1.
func (m *Image) tally(p *Partition, by int) {
	c := &m.tallies
	for rank, id := range p.Replicas {
		t := c.of(id)
		t.Replicas += by
		if rank == 0 {
			t.Preferred += by
		}
		if !slices.Contains(p.Assigned(), id) {
			t.Leaving += by
		}
	}
	for _, id := range p.ISR {
		if len(p.ISR) > 1 {
			c.of(id).Shared += by
		}
		if p.Leader == 0 && !p.Lost {
			c.of(id).Orphans += by
		}
	}
	if p.Leader == 0 {
		c.offline += by
		for _, id := range p.Eligible {
			c.of(id).Orphans += by
		}
	} else {
		c.of(p.Leader).Leaders += by
	}
	if len(p.ISR) < len(p.Replicas) {
		c.underReplicated += by
	}
	if len(p.Target) > 0 {
		c.moving += by
	}
}

func (c *tallies) of(id NodeID) *Tally {
	t := c.brokers[id]
	if t == nil {
		t = new(Tally)
		c.brokers[id] = t
	}
	return t
}

// tallyAll counts partitions that came or, by -1, go.
func (m *Image) tallyAll(parts []Partition, by int) {
	for i := range parts {
		m.tally(&parts[i], by)
	}
}

// Moving counts the partitions whose replicas are being moved.
func (m *Image) Moving() int { return m.tallies.moving }

// Health counts partitions without a leader, and those with fewer in-sync
// replicas than replicas.
func (m *Image) Health() (offline, underReplicated int) {
	return m.tallies.offline, m.tallies.underReplicated
}
