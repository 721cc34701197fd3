package meta

import "slices"

// ReassignPartition leads a partition to another assignment: the new replicas
// are added at once, the old ones leave when all of the target are in sync. An
// empty Target cancels: what was assigned before stays, and what was added
// leaves, unless it is in sync and a former replica is not.
type ReassignPartition struct {
	TopicID   ID
	Partition int32
	Target    []NodeID
	// Throttle: see Partition. Repeating the command with another one changes
	// it.
	Throttle int64
}

func (*ReassignPartition) kind() kind { return kindReassignPartition }

func (c *ReassignPartition) encode(e *encoder) {
	e.id(c.TopicID)
	e.i32(c.Partition)
	e.nodes(c.Target)
	if e.version >= 2 {
		e.i64(c.Throttle)
	}
}

func (c *ReassignPartition) decode(d *decoder) {
	c.TopicID, c.Partition, c.Target = d.id(), d.i32(), d.nodes()
	if d.version >= 2 {
		c.Throttle = d.Varint()
	}
}

func (c *ReassignPartition) apply(s *step) Result {
	t, r := s.partition(c.TopicID, c.Partition)
	if t == nil {
		return r
	}
	p := t.Partitions[c.Partition]
	if r := c.check(s, t, &p); r.Code != 0 {
		return r
	}
	if next := c.next(s, p); s.version < EligibleVersion || !sameReassignment(&p, &next) {
		s.change(t, c.Partition, next)
	}
	return Result{Value: int64(t.Partitions[c.Partition].PartitionEpoch)}
}

// sameReassignment reports a repeated request. It keeps the partition epoch, or a client
// that polls by repeating it would void each ISR change that could complete the move.
func sameReassignment(p, next *Partition) bool {
	return len(p.Target) > 0 && slices.Equal(p.Target, next.Target) && slices.Equal(p.Replicas, next.Replicas) && p.Throttle == next.Throttle
}

func (c *ReassignPartition) check(s *step, t *Topic, p *Partition) Result {
	switch {
	case len(c.Target) == 0 && len(p.Target) == 0:
		return refuse(ErrConflict, "%s/%d is not being reassigned", t.Name, c.Partition)
	case len(c.Target) == 0:
		return Result{}
	case c.Throttle < 0:
		return refuse(ErrInvalidCommand, "throttle of %d bytes per second", c.Throttle)
	}
	return s.checkReplicas(c.Target)
}

// next is the partition's state after the command.
func (c *ReassignPartition) next(s *step, p Partition) Partition {
	// A new target replaces the one under way, as if that had been cancelled.
	base := p.Replicas
	if len(p.Target) > 0 {
		base = settled(&p)
	} else if s.version >= 3 {
		p.Former = p.Replicas
	}
	p.Replicas = union(c.Target, base)
	p.Target, p.Throttle = c.Target, c.Throttle
	p.ISR = inOrder(p.Replicas, p.ISR)
	arrived := len(p.Target) > 0 && subset(p.Target, p.ISR)
	if arrived {
		p.Replicas, p.Target = p.Target, nil
		p.ISR = inOrder(p.Replicas, p.ISR)
	}
	if !slices.Contains(p.Replicas, p.Leader) && (arrived || p.Leader != 0) {
		lead(&p, s.electable(&p))
	}
	return p
}

// settled is the replicas of a partition without the target's additions:
// what was assigned before, live or not, in that order. As long as one of those
// is not in sync, additions that are stay, too. Where the former assignment is
// not known, additions are told by not being in sync.
func settled(p *Partition) []NodeID {
	if len(p.Former) > 0 {
		if subset(p.Former, p.ISR) {
			return p.Former
		}
		return union(p.Former, p.ISR)
	}
	var out []NodeID
	for _, id := range p.Replicas {
		if !slices.Contains(p.Target, id) || slices.Contains(p.ISR, id) {
			out = append(out, id)
		}
	}
	return out
}

func union(first, second []NodeID) []NodeID {
	out := slices.Clone(first)
	for _, id := range second {
		if !slices.Contains(out, id) {
			out = append(out, id)
		}
	}
	return out
}

// ElectLeaders gives leadership back to preferred replicas, the first of each
// assignment, where they are live and in sync. With a zero TopicID it visits
// every topic: propose again while Result.More. With Unclean it makes the
// broker Leader lead one partition whatever its log lacks: an operator's
// acceptance of loss.
type ElectLeaders struct {
	TopicID   ID
	Partition int32 // -1: all of the topic
	Unclean   bool
	Leader    NodeID // for Unclean
}

func (*ElectLeaders) kind() kind { return kindElectLeaders }

func (c *ElectLeaders) encode(e *encoder) {
	e.id(c.TopicID)
	e.i32(c.Partition)
	e.bool(c.Unclean)
	e.i32(c.Leader)
}

func (c *ElectLeaders) decode(d *decoder) {
	c.TopicID, c.Partition, c.Unclean, c.Leader = d.id(), d.i32(), d.Bool(), d.i32()
}

func (c *ElectLeaders) apply(s *step) Result {
	switch {
	case c.Unclean:
		return c.unclean(s)
	case c.TopicID == (ID{}):
		return s.sweepAll(func() bool { return true }, func(_ *Topic, p Partition) (Partition, bool) { return s.preferred(p) })
	case c.Partition >= 0:
		t, r := s.partition(c.TopicID, c.Partition)
		if t == nil {
			return r
		}
		p, ok := s.preferred(t.Partitions[c.Partition])
		if !ok {
			return refuse(ErrNoElection, "%s/%d", t.Name, c.Partition)
		}
		s.change(t, c.Partition, p)
		return Result{Changed: 1}
	}
	t := s.topics[c.TopicID]
	if t == nil {
		return refuse(ErrUnknownTopic, "id %x", c.TopicID)
	}
	var r Result
	for i := range t.Partitions {
		p, ok := s.preferred(t.Partitions[i])
		if !ok {
			continue
		}
		if int(r.Changed) == s.sweepLimit {
			r.More = true
			return r
		}
		s.change(t, int32(i), p)
		r.Changed++
	}
	return r
}

func (s *step) preferred(p Partition) (Partition, bool) {
	if p.Lost || p.Leader == p.Replicas[0] || s.electable(&p) != p.Replicas[0] {
		return p, false
	}
	lead(&p, p.Replicas[0])
	return p, true
}

func (c *ElectLeaders) unclean(s *step) Result {
	t, r := s.partition(c.TopicID, c.Partition)
	if t == nil {
		return r
	}
	p := t.Partitions[c.Partition]
	switch {
	case p.Leader != 0:
		return refuse(ErrNoElection, "%s/%d has leader %d", t.Name, c.Partition, p.Leader)
	case !slices.Contains(p.Replicas, c.Leader) || !s.live(c.Leader):
		return refuse(ErrIneligibleReplica, "broker %d is no live replica of %s/%d", c.Leader, t.Name, c.Partition)
	}
	p.ISR, p.Eligible, p.Lost = []NodeID{c.Leader}, nil, false
	lead(&p, c.Leader)
	s.change(t, c.Partition, p)
	return Result{Changed: 1}
}

// RaiseTopic adds replicas to the partitions of a topic whose replication
// factor was not chosen; see Raise. Each assignment begins with the present
// replicas. It is the partition's Target until all of it is in sync, and may
// be raised again before.
type RaiseTopic struct {
	ID          ID
	Assignments [][]NodeID
}

func (*RaiseTopic) kind() kind          { return kindRaiseTopic }
func (c *RaiseTopic) encode(e *encoder) { e.id(c.ID); e.assignment(c.Assignments) }
func (c *RaiseTopic) decode(d *decoder) { c.ID, c.Assignments = d.id(), d.assignment() }

func (c *RaiseTopic) apply(s *step) Result {
	t := s.topics[c.ID]
	switch {
	case t == nil:
		return refuse(ErrUnknownTopic, "id %x", c.ID)
	case t.RFExplicit:
		return refuse(ErrConflict, "the replication factor of %q was chosen", t.Name)
	case len(c.Assignments) != len(t.Partitions):
		return refuse(ErrConflict, "%q has %d partitions, not %d", t.Name, len(t.Partitions), len(c.Assignments))
	}
	for i, to := range c.Assignments {
		if r := s.checkReplicas(to); r.Code != 0 {
			return r
		}
		p := &t.Partitions[i]
		raised := s.version >= 3 && slices.Equal(p.Target, p.Replicas)
		if len(p.Target) > 0 && !raised || len(to) < len(p.Replicas) || !slices.Equal(to[:len(p.Replicas)], p.Replicas) {
			return refuse(ErrConflict, "%s/%d has replicas %v", t.Name, i, p.Replicas)
		}
	}
	var r Result
	for i, to := range c.Assignments {
		p := t.Partitions[i]
		if len(to) == len(p.Replicas) {
			continue
		}
		if s.version >= 3 {
			if len(p.Target) == 0 {
				p.Former = p.Replicas
			}
			p.Target = to
		}
		p.Replicas = to
		s.change(t, int32(i), p)
		r.Changed++
	}
	return r
}
