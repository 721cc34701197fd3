package controller

import (
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
)

// careStep is about how many partitions one call of Next looks at: it is made
// under the lock of the metadata.
const careStep = 2_000

// todo is the topics to look at: those that something happened to, in that
// order, and, when brokers changed, all.
type todo struct {
	queue  []meta.ID
	queued map[meta.ID]struct{}
	all    bool
	after  string // the last topic, by name, that was looked at on behalf of all
}

func (t *todo) empty() bool { return len(t.queue) == 0 && !t.all }

func (t *todo) add(id meta.ID) {
	if _, ok := t.queued[id]; ok {
		return
	}
	if t.queued == nil {
		t.queued = map[meta.ID]struct{}{}
	}
	t.queued[id] = struct{}{}
	t.queue = append(t.queue, id)
}

func (t *todo) addAll() { t.all, t.after, t.queue, t.queued = true, "", nil, nil }

// next takes a topic to look at, nil if it is gone by now.
func (t *todo) next(img *meta.Image) *meta.Topic {
	if t.all {
		list, more := img.Topics("", t.after, 1)
		t.all = more
		if len(list) == 0 {
			return nil
		}
		t.after = list[0].Name
		return list[0]
	}
	id := t.queue[0]
	t.queue = t.queue[1:]
	delete(t.queued, id)
	topic, _ := img.TopicByID(id)
	return topic
}

// care looks for a topic that is not as it should be, and tells how to change
// that.
func (c *Core) care(img *meta.Image, brokers []meta.Broker) meta.Command {
	for seen := 0; seen < careStep && !c.todo.empty(); {
		t := c.todo.next(img)
		if t == nil {
			continue
		}
		if cmd := c.amend(img, t, brokers); cmd != nil {
			c.todo.add(t.ID) // it may need more
			return cmd
		}
		seen += len(t.Partitions)
	}
	return nil
}

// amend is the command that a topic needs first, nil if it is as it should be.
func (c *Core) amend(img *meta.Image, t *meta.Topic, brokers []meta.Broker) meta.Command {
	if cmd := c.raise(img, t); cmd != nil {
		return cmd
	}
	for i := range t.Partitions {
		p := &t.Partitions[i]
		switch {
		case arrived(p):
			return &meta.ReassignPartition{TopicID: t.ID, Partition: int32(i), Target: p.Target, Throttle: p.Throttle}
		case displaced(img, p, brokers): // for all topics, because there is one handover per period
			return &meta.ElectLeaders{Partition: -1}
		case undrained(p, brokers):
			return &meta.DrainBroker{ID: p.Leader, Draining: true}
		}
	}
	return nil
}

// raise is the command that gives a topic the replicas that it could have by
// now, nil if it has them or they were chosen.
func (c *Core) raise(img *meta.Image, t *meta.Topic) meta.Command {
	moving := func(p meta.Partition) bool { return len(p.Target) > 0 && !slices.Equal(p.Target, p.Replicas) }
	if t.RFExplicit || slices.ContainsFunc(t.Partitions, moving) {
		return nil
	}
	rf := c.rules.ReplicationFactor
	if t.Internal { // an operator's default is about the clients' topics
		rf = max(rf, DefaultRules().ReplicationFactor)
	}
	if to := meta.Raise(img, t, rf); to != nil {
		return &meta.RaiseTopic{ID: t.ID, Assignments: to}
	}
	return nil
}

// arrived tells that a reassignment has come to its end and nobody noticed: an
// unclean election made all of its target in sync.
func arrived(p *meta.Partition) bool {
	missing := func(id meta.NodeID) bool { return !slices.Contains(p.ISR, id) }
	return len(p.Target) > 0 && !slices.ContainsFunc(p.Target, missing)
}

// displaced reports whether a partition's preferred replica, or a healthier one, could lead and does not.
func displaced(img *meta.Image, p *meta.Partition, brokers []meta.Broker) bool {
	to := img.BetterLeader(p)
	return to != 0 && usable(to, brokers)
}

// undrained tells whether a draining broker leads a partition that another one
// could lead: the draining was not finished, or there was no other one then.
func undrained(p *meta.Partition, brokers []meta.Broker) bool {
	if p.Leader == 0 || usable(p.Leader, brokers) {
		return false
	}
	draining := func(b meta.Broker) bool { return b.ID == p.Leader && b.Live() && b.Draining }
	return slices.ContainsFunc(brokers, draining) &&
		slices.ContainsFunc(p.ISR, func(id meta.NodeID) bool { return usable(id, brokers) })
}

// usable tells whether a broker may be given partitions to lead.
func usable(id meta.NodeID, brokers []meta.Broker) bool {
	return slices.ContainsFunc(brokers, func(b meta.Broker) bool { return b.ID == id && b.Live() && !b.Draining })
}
