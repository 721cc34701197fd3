package meta

import (
	"cmp"
	"slices"
)

// AlterPartition is the leader's proposal of a new ISR. It is a compare-and-set on the leader, its
// broker epoch, the leader epoch and the partition epoch. Each new member must be live and still have
// the broker epoch that the leader saw in its fetches, because a restarted broker may have lost its
// log (KIP-903). The command completes a reassignment once all target replicas are in sync.
// Result.Value is the new partition epoch.
type AlterPartition struct {
	TopicID        ID
	Partition      int32
	Leader         NodeID
	BrokerEpoch    uint64
	LeaderEpoch    int32
	PartitionEpoch int32
	ISR            []NodeID
	// ISREpochs, if not empty, holds the broker epoch of each ISR member. An epoch of 0 is not checked.
	ISREpochs []uint64
	// MinISR is the leader's min.insync.replicas, or 0 if unknown. An ISR of at least that size
	// clears the eligible replicas.
	MinISR int32
	// Trim, if not zero, is added to Partition.Trims.
	Trim Trim
}

func (*AlterPartition) kind() kind { return kindAlterPartition }

func (c *AlterPartition) encode(e *encoder) {
	e.id(c.TopicID)
	e.i32(c.Partition)
	e.i32(c.Leader)
	e.u64(c.BrokerEpoch)
	e.i32(c.LeaderEpoch)
	e.i32(c.PartitionEpoch)
	e.nodes(c.ISR)
	e.u64(uint64(len(c.ISREpochs)))
	for _, v := range c.ISREpochs {
		e.u64(v)
	}
	if e.version >= EligibleVersion {
		e.i32(c.MinISR)
		e.trim(c.Trim)
	}
}

func (c *AlterPartition) decode(d *decoder) {
	c.TopicID, c.Partition, c.Leader = d.id(), d.i32(), d.i32()
	c.BrokerEpoch, c.LeaderEpoch, c.PartitionEpoch = d.Uvarint(), d.i32(), d.i32()
	c.ISR = d.nodes()
	for range d.Count(1) {
		c.ISREpochs = append(c.ISREpochs, d.Uvarint())
	}
	if d.version >= EligibleVersion {
		c.MinISR, c.Trim = d.i32(), d.trim()
	}
}

func (c *AlterPartition) apply(s *step) Result {
	t, r := s.partition(c.TopicID, c.Partition)
	if t == nil {
		return r
	}
	p := t.Partitions[c.Partition]
	if r := c.check(s, &p); r.Code != 0 {
		return r
	}
	s.setISR(&p, inOrder(p.Replicas, c.ISR), cmp.Or(int(c.MinISR), estimatedMinISR(t.Configs, &p)))
	p.addTrim(c.Trim)
	if len(p.Target) > 0 && subset(p.Target, p.ISR) {
		p.Replicas, p.Target = p.Target, nil
		p.ISR = p.Replicas
		if !slices.Contains(p.Replicas, p.Leader) {
			setLeader(&p, s.chooseLeader(&p))
		}
	}
	s.updatePartition(t, c.Partition, p)
	return Result{Value: int64(t.Partitions[c.Partition].PartitionEpoch)}
}

func (c *AlterPartition) check(s *step, p *Partition) Result {
	if _, r := s.broker(c.Leader, c.BrokerEpoch); r.Code != 0 {
		return r
	}
	switch {
	case p.Leader != c.Leader || p.LeaderEpoch != c.LeaderEpoch:
		return reject(ErrStaleLeaderEpoch, "leader is %d at epoch %d", p.Leader, p.LeaderEpoch)
	case p.PartitionEpoch != c.PartitionEpoch:
		return reject(ErrStalePartitionEpoch, "epoch is %d", p.PartitionEpoch)
	case !slices.Contains(c.ISR, c.Leader) || !subset(c.ISR, p.Replicas) || !distinct(c.ISR):
		return reject(ErrInvalidCommand, "ISR %v of leader %d and replicas %v", c.ISR, c.Leader, p.Replicas)
	case len(c.ISREpochs) > 0 && len(c.ISREpochs) != len(c.ISR):
		return reject(ErrInvalidCommand, "%d epochs for %d in-sync replicas", len(c.ISREpochs), len(c.ISR))
	}
	for i, id := range c.ISR {
		known := len(c.ISREpochs) > 0 && c.ISREpochs[i] != 0
		switch b := s.brokers[id]; {
		case b == nil || known && b.Epoch != c.ISREpochs[i]:
			return reject(ErrIneligibleReplica, "broker %d registered anew", id)
		case !b.Live() && !slices.Contains(p.ISR, id):
			return reject(ErrIneligibleReplica, "broker %d is fenced", id)
		}
	}
	return Result{}
}

// LeaveISR removes a replica from the ISR after it has found its own log corrupt, and increments
// Partition.Incarnation. If no other replica has all committed records, the partition is Lost and offline.
type LeaveISR struct {
	TopicID     ID
	Partition   int32
	Broker      NodeID
	BrokerEpoch uint64
}

func (*LeaveISR) kind() kind { return kindLeaveISR }

func (c *LeaveISR) encode(e *encoder) {
	e.id(c.TopicID)
	e.i32(c.Partition)
	e.i32(c.Broker)
	e.u64(c.BrokerEpoch)
}

func (c *LeaveISR) decode(d *decoder) {
	c.TopicID, c.Partition, c.Broker, c.BrokerEpoch = d.id(), d.i32(), d.i32(), d.Uvarint()
}

func (c *LeaveISR) apply(s *step) Result {
	t, r := s.partition(c.TopicID, c.Partition)
	if t == nil {
		return r
	}
	if b, r := s.broker(c.Broker, c.BrokerEpoch); b == nil {
		return r
	}
	p := t.Partitions[c.Partition]
	if !slices.Contains(p.Replicas, c.Broker) {
		return reject(ErrIneligibleReplica, "broker %d has no replica", c.Broker)
	}
	p.Incarnation++
	s.disqualify(&p, c.Broker)
	s.updatePartition(t, c.Partition, p)
	return Result{Value: int64(t.Partitions[c.Partition].PartitionEpoch)}
}

// partition returns the topic of an existing partition, or nil and a rejection.
func (s *step) partition(id ID, p int32) (*Topic, Result) {
	t := s.topics[id]
	if t == nil {
		return nil, reject(ErrUnknownTopic, "id %x", id)
	}
	if p < 0 || int(p) >= len(t.Partitions) {
		return nil, reject(ErrUnknownPartition, "%s/%d of %d", t.Name, p, len(t.Partitions))
	}
	return t, Result{}
}

// inOrder returns the members of ids in the order in which they appear in replicas.
func inOrder(replicas, ids []NodeID) []NodeID {
	out := make([]NodeID, 0, len(ids))
	for _, id := range replicas {
		if slices.Contains(ids, id) {
			out = append(out, id)
		}
	}
	return out
}

func subset(ids, of []NodeID) bool {
	for _, id := range ids {
		if !slices.Contains(of, id) {
			return false
		}
	}
	return true
}

func distinct(ids []NodeID) bool {
	for i, id := range ids {
		if slices.Contains(ids[:i], id) {
			return false
		}
	}
	return true
}
