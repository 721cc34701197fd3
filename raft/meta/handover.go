package meta

import (
	"maps"
	"slices"
)

// Handover identifies a partition whose running leader a command would replace.
type Handover struct {
	TopicID   ID
	Partition int32
	Leader    NodeID // the current leader
}

// Handovers returns up to SweepLimit partitions whose leader cmd would replace if it were applied to m. This
// includes partitions that would go offline because a stopping broker has the only replica. The proposer
// first lets these leaders finish their in-flight appends. A command that would be rejected has no handovers,
// because a leader accepts no appends while it prepares for one.
func Handovers(m *Image, cmd Command) []Handover {
	s := &step{Image: m}
	switch c := cmd.(type) {
	case *DrainBroker:
		return c.handovers(s)
	case *FenceBroker:
		if b, _ := s.broker(c.ID, c.Epoch); b != nil {
			return s.handovers(func(p *Partition) bool { return p.Leader == c.ID })
		}
	case *ElectLeaders:
		return c.handovers(s)
	case *ReassignPartition:
		return c.handovers(s)
	case *Batch:
		var list []Handover
		for _, cmd := range c.Commands {
			list = append(list, Handovers(m, cmd)...)
		}
		return list
	case *AlterPartition:
		t, _ := s.partition(c.TopicID, c.Partition)
		if t == nil {
			return nil
		}
		if p := t.Partitions[c.Partition]; len(p.Target) > 0 && c.check(s, &p).Code == 0 {
			return completionHandover(t, c.Partition, p.Target, c.ISR)
		}
	}
	return nil
}

// handovers returns up to sweepLimit partitions that have a leader and satisfy match.
func (s *step) handovers(match func(*Partition) bool) (list []Handover) {
	for _, t := range s.order {
		for i := range t.Partitions {
			if len(list) == s.sweepLimit {
				return list
			}
			if p := &t.Partitions[i]; p.Leader != 0 && match(p) {
				list = append(list, Handover{TopicID: t.ID, Partition: int32(i), Leader: p.Leader})
			}
		}
	}
	return list
}

func (c *DrainBroker) handovers(s *step) []Handover {
	b := s.brokers[c.ID]
	if b == nil || !c.Draining {
		return nil
	}
	draining, after := *b, *s.Image
	draining.Draining = true
	after.brokers = maps.Clone(s.brokers)
	after.brokers[c.ID] = &draining
	return s.handovers(func(p *Partition) bool {
		if p.Leader != c.ID {
			return false
		}
		to := after.chooseLeader(p)
		return to != c.ID && to != 0
	})
}

func (c *ReassignPartition) handovers(s *step) []Handover {
	t, _ := s.partition(c.TopicID, c.Partition)
	if t == nil {
		return nil
	}
	p := t.Partitions[c.Partition]
	if p.Leader == 0 || c.check(s, t, &p).Code != 0 || c.next(s, p).Leader == p.Leader {
		return nil
	}
	return []Handover{{TopicID: t.ID, Partition: c.Partition, Leader: p.Leader}}
}

func (c *ElectLeaders) handovers(s *step) (list []Handover) {
	preferred := func(p *Partition) bool {
		_, ok := s.electPreferred(*p)
		return ok
	}
	switch {
	case c.Unclean: // applies only to partitions without a leader
		return nil
	case c.TopicID == (ID{}):
		return s.handovers(preferred)
	}
	t := s.topics[c.TopicID]
	if t == nil {
		return nil
	}
	for i := range t.Partitions {
		p := &t.Partitions[i]
		if len(list) == s.sweepLimit || c.Partition >= 0 && c.Partition != int32(i) || p.Leader == 0 || !preferred(p) {
			continue
		}
		list = append(list, Handover{TopicID: t.ID, Partition: int32(i), Leader: p.Leader})
	}
	return list
}

// completionHandover returns the partition's handover if isr completes the reassignment to target and the
// current leader is not in target.
func completionHandover(t *Topic, number int32, target, isr []NodeID) []Handover {
	leader := t.Partitions[number].Leader
	if leader == 0 || slices.Contains(target, leader) || !subset(target, isr) {
		return nil
	}
	return []Handover{{TopicID: t.ID, Partition: number, Leader: leader}}
}
