package meta

import "slices"

// ReassignPartition moves a partition to the replicas in Target. New replicas are added immediately, and old
// ones are removed once all of Target is in sync. An empty Target cancels the reassignment and restores the
// previous replicas. If one of those is out of sync, added replicas that are in sync stay as well.
type ReassignPartition struct {
	TopicID   ID
	Partition int32
	Target    []NodeID
	// Throttle sets Partition.Throttle. Repeat the command with a different value to change it.
	Throttle int64

	prepared *preparation
}

func (*ReassignPartition) kind() kind { return kindReassignPartition }

func (c *ReassignPartition) encode(e *encoder) {
	e.id(c.TopicID)
	e.i32(c.Partition)
	e.nodes(c.Target)
	if e.version >= 2 {
		e.i64(c.Throttle)
	}
	e.preparation(c.prepared)
}

func (c *ReassignPartition) decode(d *decoder) {
	c.TopicID, c.Partition, c.Target = d.id(), d.i32(), d.nodes()
	if d.version >= 2 {
		c.Throttle = d.Varint()
	}
	c.prepared = d.preparation()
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
	s.restrict(c.prepared)
	next := c.next(s, p)
	if s.postpones(t, c.Partition, &next) {
		return Result{}
	}
	if s.version < EligibleVersion || !sameReassignment(&p, &next) {
		s.updatePartition(t, c.Partition, next)
	}
	return Result{Value: int64(t.Partitions[c.Partition].PartitionEpoch)}
}

// sameReassignment reports whether next only repeats the reassignment in progress. A repeat must keep the
// partition epoch, or a client that polls this way would invalidate each ISR change that completes the move.
func sameReassignment(p, next *Partition) bool {
	return len(p.Target) > 0 && slices.Equal(p.Target, next.Target) && slices.Equal(p.Replicas, next.Replicas) && p.Throttle == next.Throttle
}

func (c *ReassignPartition) check(s *step, t *Topic, p *Partition) Result {
	switch {
	case len(c.Target) == 0 && len(p.Target) == 0:
		return reject(ErrConflict, "%s/%d is not being reassigned", t.Name, c.Partition)
	case len(c.Target) == 0:
		return Result{}
	case c.Throttle < 0:
		return reject(ErrInvalidCommand, "throttle of %d bytes per second", c.Throttle)
	}
	return s.checkReplicas(c.Target)
}

// next returns the partition's state after the command.
func (c *ReassignPartition) next(s *step, p Partition) Partition {
	// A new target replaces the one in progress, as if that had been canceled first.
	base := p.Replicas
	if len(p.Target) > 0 {
		base = replicasAfterCancel(&p)
	} else if s.version >= 3 {
		p.Former = p.Replicas
	}
	p.Replicas = union(c.Target, base)
	p.Target, p.Throttle = c.Target, c.Throttle
	p.ISR = inOrder(p.Replicas, p.ISR)
	completed := len(p.Target) > 0 && subset(p.Target, p.ISR)
	if completed {
		p.Replicas, p.Target = p.Target, nil
		p.ISR = inOrder(p.Replicas, p.ISR)
	}
	if !slices.Contains(p.Replicas, p.Leader) && (completed || p.Leader != 0) {
		setLeader(&p, s.chooseLeader(&p))
	}
	return p
}

// replicasAfterCancel returns the replicas that remain when a reassignment is canceled: the former
// assignment, in its order, whether live or not. If a former replica is out of sync, added replicas that are
// in sync also remain. If Former is unknown, the target replicas that are out of sync count as added.
func replicasAfterCancel(p *Partition) []NodeID {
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

// ElectLeaders moves leadership to the preferred replica (the first of the assignment) where it is live and
// in sync. A zero TopicID selects all topics. Propose the command again while Result.More is set. With
// Unclean, it makes Leader the leader of one offline partition even if that broker lacks committed records,
// which is how an operator accepts data loss.
type ElectLeaders struct {
	TopicID   ID
	Partition int32 // -1 selects all partitions of the topic
	Unclean   bool
	Leader    NodeID // used only with Unclean

	prepared *preparation
}

func (*ElectLeaders) kind() kind { return kindElectLeaders }

func (c *ElectLeaders) encode(e *encoder) {
	e.id(c.TopicID)
	e.i32(c.Partition)
	e.bool(c.Unclean)
	e.i32(c.Leader)
	e.preparation(c.prepared)
}

func (c *ElectLeaders) decode(d *decoder) {
	c.TopicID, c.Partition, c.Unclean, c.Leader = d.id(), d.i32(), d.Bool(), d.i32()
	c.prepared = d.preparation()
}

func (c *ElectLeaders) apply(s *step) Result {
	s.restrict(c.prepared)
	elect := func(_ *Topic, p Partition) (Partition, bool) { return s.electPreferred(p) }
	switch {
	case c.Unclean:
		return c.unclean(s)
	case c.TopicID == (ID{}):
		return s.sweepAll(func() bool { return true }, elect)
	case c.Partition >= 0:
		t, r := s.partition(c.TopicID, c.Partition)
		if t == nil {
			return r
		}
		p, ok := s.electPreferred(t.Partitions[c.Partition])
		if !ok {
			return reject(ErrNoElection, "%s/%d", t.Name, c.Partition)
		}
		if s.postpones(t, c.Partition, &p) {
			return Result{}
		}
		s.updatePartition(t, c.Partition, p)
		return Result{Changed: 1}
	}
	t := s.topics[c.TopicID]
	if t == nil {
		return reject(ErrUnknownTopic, "id %x", c.TopicID)
	}
	var r Result
	s.sweepTopic(t, &r, elect)
	return r
}

func (s *step) electPreferred(p Partition) (Partition, bool) {
	to := s.BetterLeader(&p)
	if to == 0 {
		return p, false
	}
	setLeader(&p, to)
	return p, true
}

func (c *ElectLeaders) unclean(s *step) Result {
	t, r := s.partition(c.TopicID, c.Partition)
	if t == nil {
		return r
	}
	if r := s.CheckRestored(c.TopicID, ErrIneligibleReplica); r.Code != 0 {
		return r
	}
	p := t.Partitions[c.Partition]
	switch {
	case p.Leader != 0:
		return reject(ErrNoElection, "%s/%d has leader %d", t.Name, c.Partition, p.Leader)
	case !slices.Contains(p.Replicas, c.Leader) || !s.live(c.Leader):
		return reject(ErrIneligibleReplica, "broker %d is no live replica of %s/%d", c.Leader, t.Name, c.Partition)
	}
	p.ISR, p.Eligible, p.Lost = []NodeID{c.Leader}, nil, false
	setLeader(&p, c.Leader)
	s.updatePartition(t, c.Partition, p)
	return Result{Changed: 1}
}

// RaiseTopic adds replicas to a topic without an explicit replication factor; see Raise. Each assignment must
// begin with the partition's current replicas. It becomes the partition's Target until all its replicas are
// in sync, and may be raised again in the meantime.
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
		return reject(ErrUnknownTopic, "id %x", c.ID)
	case t.RFExplicit:
		return reject(ErrConflict, "the replication factor of %q was chosen", t.Name)
	case len(c.Assignments) != len(t.Partitions):
		return reject(ErrConflict, "%q has %d partitions, not %d", t.Name, len(t.Partitions), len(c.Assignments))
	}
	for i, to := range c.Assignments {
		if r := s.checkReplicas(to); r.Code != 0 {
			return r
		}
		p := &t.Partitions[i]
		raised := s.version >= 3 && slices.Equal(p.Target, p.Replicas)
		if len(p.Target) > 0 && !raised || len(to) < len(p.Replicas) || !slices.Equal(to[:len(p.Replicas)], p.Replicas) {
			return reject(ErrConflict, "%s/%d has replicas %v", t.Name, i, p.Replicas)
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
		s.updatePartition(t, int32(i), p)
		r.Changed++
	}
	return r
}

// FixReplication makes a topic's replication factor explicit, so that it is no longer raised as brokers join.
type FixReplication struct{ ID ID }

func (*FixReplication) kind() kind          { return kindFixReplication }
func (c *FixReplication) encode(e *encoder) { e.id(c.ID) }
func (c *FixReplication) decode(d *decoder) { c.ID = d.id() }

func (c *FixReplication) apply(s *step) Result {
	t := s.topics[c.ID]
	if t == nil {
		return reject(ErrUnknownTopic, "id %x", c.ID)
	}
	t.RFExplicit = true
	s.saveTopic(t)
	s.emit(ConfigChanged{TopicID: t.ID, Topic: t.Name})
	return Result{}
}
