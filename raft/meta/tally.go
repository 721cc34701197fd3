package meta

import "slices"

// Tally holds one broker's partition counts. The image updates them with each change, so reading them needs
// no scan of the partitions.
type Tally struct {
	Leaders   int // partitions that it leads
	Replicas  int // partitions that it has a replica of
	Preferred int // partitions whose preferred leader it is
	Leaving   int // replicas that a reassignment in progress will remove
	Shared    int // partitions whose ISR contains it and at least one other broker
	Orphans   int // offline partitions, not Lost, in which it is in sync or eligible
}

// Tally returns a broker's partition counts.
func (m *Image) Tally(id NodeID) Tally {
	if t := m.tallies.brokers[id]; t != nil {
		return *t
	}
	return Tally{}
}

// Unfinished reports whether the broker's last FenceBroker or UnfenceBroker still has partitions to change,
// because it was not repeated until Result.More was false.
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

// tally adds a partition to the counts (by = 1) or removes it from them (by = -1).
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

// tallyAll calls tally for each partition.
func (m *Image) tallyAll(parts []Partition, by int) {
	for i := range parts {
		m.tally(&parts[i], by)
	}
}

// Moving counts the partitions whose replicas are being moved.
func (m *Image) Moving() int { return m.tallies.moving }

// Health counts partitions without a leader, and those with fewer in-sync
// replicas than replicas. It omits the topics that are being restored.
func (m *Image) Health() (offline, underReplicated int) {
	offline, underReplicated = m.tallies.offline, m.tallies.underReplicated
	for _, t := range m.Restores(RestoreRunning) {
		offline -= len(t.Partitions)
		for i := range t.Partitions {
			if p := &t.Partitions[i]; len(p.ISR) < len(p.Replicas) {
				underReplicated--
			}
		}
	}
	return offline, underReplicated
}
