package meta

import (
	"math"
	"slices"
)

// RegisterBroker registers a broker's process. A new process gets a new broker epoch, which is Result.Value.
// Every partition that the broker led gets a new leader epoch, because the new process may reuse offsets that
// the old one assigned but did not sync. A broker with a different Directory has lost its logs and leaves
// every ISR. Propose the command again while Result.More is set; the broker is not live until then.
type RegisterBroker struct {
	ID                NodeID
	Incarnation       ID // see Broker.Incarnation
	Directory         ID // see Broker.Directory
	HTTP, Kafka, Peer string
}

func (*RegisterBroker) kind() kind { return kindRegisterBroker }

func (c *RegisterBroker) encode(e *encoder) {
	e.i32(c.ID)
	e.id(c.Incarnation)
	e.id(c.Directory)
	e.str(c.HTTP)
	e.str(c.Kafka)
	e.str(c.Peer)
}

func (c *RegisterBroker) decode(d *decoder) {
	c.ID, c.Incarnation, c.Directory = d.i32(), d.id(), d.id()
	c.HTTP, c.Kafka, c.Peer = d.str(), d.str(), d.str()
}

func (c *RegisterBroker) apply(s *step) Result {
	if c.ID < 1 || c.Incarnation == (ID{}) {
		return reject(ErrInvalidCommand, "broker %d needs an id and an incarnation", c.ID)
	}
	b := s.brokers[c.ID]
	if b == nil {
		b = &Broker{ID: c.ID}
		s.brokers[c.ID] = b
	}
	old := *b
	if old.Epoch == 0 {
		old = Broker{}
	}
	if b.Incarnation != c.Incarnation {
		lost := b.Epoch != 0 && b.Directory != c.Directory
		b.sweep = sweep{active: true, logsLost: lost || b.sweep.active && b.sweep.logsLost, partition: -1}
		b.Epoch, b.Incarnation, b.Directory = s.index, c.Incarnation, c.Directory
		b.Draining = false
	}
	b.HTTP, b.Kafka, b.Peer = c.HTTP, c.Kafka, c.Peer
	r := Result{Value: int64(b.Epoch)}
	if b.sweep.active {
		r.Changed, r.More = s.sweepRegistered(b)
		if !r.More {
			b.sweep = sweep{}
			b.Fenced = false
		}
	}
	s.saveBroker(b)
	s.emit(BrokerChanged{Old: old, New: *b})
	return r
}

// sweepRegistered continues a registration from the broker's cursor, and changes up to sweepLimit partitions.
func (s *step) sweepRegistered(b *Broker) (changed int32, more bool) {
	i, found := slices.BinarySearchFunc(s.order, b.sweep.topic, byName)
	for ; i < len(s.order) && s.Tally(b.ID).Replicas > 0; i++ {
		t := s.order[i]
		from := int32(0)
		if found && t.Name == b.sweep.topic {
			from = b.sweep.partition + 1
		}
		for p := from; int(p) < len(t.Partitions); p++ {
			next, ok := s.afterRegistration(b, t.Partitions[p])
			if !ok {
				continue
			}
			s.updatePartition(t, p, next)
			changed++
			if int(changed) == s.sweepLimit {
				b.sweep.topic, b.sweep.partition = t.Name, p
				return changed, true
			}
		}
	}
	return changed, false
}

// afterRegistration returns the state of p after broker b has restarted, and whether the state changed.
func (s *step) afterRegistration(b *Broker, p Partition) (Partition, bool) {
	inSync := slices.Contains(p.ISR, b.ID)
	switch {
	case !inSync && !slices.Contains(p.Eligible, b.ID):
		return p, false
	case b.sweep.logsLost && inSync && len(p.ISR) == 1 && len(p.Eligible) == 0:
		p.Lost = true
		setLeader(&p, 0)
	case b.sweep.logsLost:
		s.disqualify(&p, b.ID)
	case p.Leader == b.ID:
		setLeader(&p, b.ID)
	case p.Leader == 0 && !p.Lost:
		setLeaderFromEligible(&p, b.ID)
	default:
		return p, false
	}
	return p, true
}

// FenceBroker marks a broker as down. The broker leaves every ISR of which it is not the last member. Each
// partition that it led elects the first live in-sync or eligible replica, or goes offline. Propose the
// command again while Result.More is set.
type FenceBroker struct {
	ID    NodeID
	Epoch uint64 // expected broker epoch; 0 matches any

	prepared *preparation
}

func (*FenceBroker) kind() kind          { return kindFenceBroker }
func (c *FenceBroker) encode(e *encoder) { e.i32(c.ID); e.u64(c.Epoch); e.preparation(c.prepared) }
func (c *FenceBroker) decode(d *decoder) {
	c.ID, c.Epoch, c.prepared = d.i32(), d.Uvarint(), d.preparation()
}

func (c *FenceBroker) apply(s *step) Result {
	s.restrict(c.prepared)
	b, r := s.broker(c.ID, c.Epoch)
	if b == nil {
		return r
	}
	if !b.Fenced {
		old := *b
		b.Fenced = true
		s.saveBroker(b)
		s.emit(BrokerChanged{Old: old, New: *b})
	}
	tally := s.tallies.of(c.ID)
	remaining := func() bool { return tally.Leaders > 0 || tally.Shared > 0 }
	return s.sweepAll(remaining, func(t *Topic, p Partition) (Partition, bool) {
		if !slices.Contains(p.ISR, c.ID) || len(p.ISR) == 1 && p.Leader != c.ID {
			return p, false
		}
		if len(p.ISR) > 1 {
			s.setISR(&p, without(p.ISR, c.ID), estimatedMinISR(t.Configs, &p))
		}
		if p.Leader == c.ID {
			s.elect(&p)
		}
		return p, true
	})
}

// UnfenceBroker marks a broker as live again, and elects it in the offline partitions for which it has all
// committed records. Propose the command again while Result.More is set.
type UnfenceBroker struct {
	ID    NodeID
	Epoch uint64 // expected broker epoch; 0 matches any
}

func (*UnfenceBroker) kind() kind          { return kindUnfenceBroker }
func (c *UnfenceBroker) encode(e *encoder) { e.i32(c.ID); e.u64(c.Epoch) }
func (c *UnfenceBroker) decode(d *decoder) { c.ID, c.Epoch = d.i32(), d.Uvarint() }

func (c *UnfenceBroker) apply(s *step) Result {
	b, r := s.broker(c.ID, c.Epoch)
	if b == nil {
		return r
	}
	if b.sweep.active {
		return reject(ErrConflict, "broker %d is still registering", c.ID)
	}
	if b.Fenced {
		old := *b
		b.Fenced = false
		s.saveBroker(b)
		s.emit(BrokerChanged{Old: old, New: *b})
	}
	tally := s.tallies.of(c.ID)
	remaining := func() bool { return tally.Orphans > 0 }
	return s.sweepAll(remaining, func(_ *Topic, p Partition) (Partition, bool) {
		if p.Leader != 0 || !p.Complete(c.ID) {
			return p, false
		}
		s.elect(&p)
		return p, true
	})
}

// DrainBroker starts or stops draining a broker. Draining moves the leadership of its partitions to other
// in-sync replicas where possible. Propose the command again while Result.More is set.
type DrainBroker struct {
	ID       NodeID
	Draining bool

	prepared *preparation
}

func (*DrainBroker) kind() kind          { return kindDrainBroker }
func (c *DrainBroker) encode(e *encoder) { e.i32(c.ID); e.bool(c.Draining); e.preparation(c.prepared) }
func (c *DrainBroker) decode(d *decoder) {
	c.ID, c.Draining, c.prepared = d.i32(), d.Bool(), d.preparation()
}

func (c *DrainBroker) apply(s *step) Result {
	s.restrict(c.prepared)
	b, r := s.broker(c.ID, 0)
	if b == nil {
		return r
	}
	if b.Draining != c.Draining {
		old := *b
		b.Draining = c.Draining
		s.saveBroker(b)
		s.emit(BrokerChanged{Old: old, New: *b})
	}
	if !c.Draining {
		return Result{}
	}
	tally := s.tallies.of(c.ID)
	remaining := func() bool { return tally.Leaders > 0 }
	return s.sweepAll(remaining, func(_ *Topic, p Partition) (Partition, bool) {
		if p.Leader != c.ID {
			return p, false
		}
		to := s.chooseLeader(&p)
		if to == c.ID || to == 0 {
			return p, false
		}
		setLeader(&p, to)
		return p, true
	})
}

// RemoveBroker unregisters a fenced broker that has no replicas.
type RemoveBroker struct{ ID NodeID }

func (*RemoveBroker) kind() kind          { return kindRemoveBroker }
func (c *RemoveBroker) encode(e *encoder) { e.i32(c.ID) }
func (c *RemoveBroker) decode(d *decoder) { c.ID = d.i32() }

func (c *RemoveBroker) apply(s *step) Result {
	b, r := s.broker(c.ID, 0)
	if b == nil {
		return r
	}
	if !b.Fenced {
		return reject(ErrConflict, "broker %d is live; stop it first", c.ID)
	}
	for _, t := range s.order {
		if s.Tally(c.ID).Replicas == 0 {
			break
		}
		for i := range t.Partitions {
			if p := &t.Partitions[i]; slices.Contains(p.Replicas, c.ID) || slices.Contains(p.Target, c.ID) {
				return reject(ErrConflict, "broker %d has a replica of %s/%d; reassign it first", c.ID, t.Name, i)
			}
		}
	}
	SetHealth(c.ID, BrokerHealth{}).apply(s)
	delete(s.brokers, c.ID)
	s.del(brokerKey(c.ID))
	s.emit(BrokerRemoved{Broker: *b})
	return Result{}
}

// broker returns the broker with the given id and epoch (0 matches any), or nil and a rejection.
func (s *step) broker(id NodeID, epoch uint64) (*Broker, Result) {
	b := s.brokers[id]
	if b == nil {
		return nil, reject(ErrUnknownBroker, "broker %d", id)
	}
	if epoch != 0 && epoch != b.Epoch {
		return nil, reject(ErrStaleBrokerEpoch, "broker %d is at epoch %d, not %d", id, b.Epoch, epoch)
	}
	return b, Result{Value: int64(min(b.Epoch, math.MaxInt64))}
}

// sweepAll calls next for every partition in order, and stores the new state if next returns true, for up to
// SweepLimit partitions. It stops early once remaining reports that no partition is left to change.
func (s *step) sweepAll(remaining func() bool, next func(*Topic, Partition) (Partition, bool)) Result {
	var r Result
	for _, t := range s.order {
		if r.More || !remaining() {
			break
		}
		s.sweepTopic(t, &r, next)
	}
	return r
}

// sweepTopic is sweepAll for one topic. It counts its changes in r, and sets r.More at the limit.
func (s *step) sweepTopic(t *Topic, r *Result, next func(*Topic, Partition) (Partition, bool)) {
	for p := range t.Partitions {
		to, ok := next(t, t.Partitions[p])
		if !ok || s.postpones(t, int32(p), &to) {
			continue
		}
		if int(r.Changed) == s.sweepLimit {
			r.More = true
			return
		}
		s.updatePartition(t, int32(p), to)
		r.Changed++
	}
}
