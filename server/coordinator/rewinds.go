package coordinator

import (
	"strconv"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/internal/domain"
)

// A commit is stored with the latest rewind of its topic (Commit.AsOf), and never rewritten. Each reader of the commit
// applies the later rewinds, so no group can miss one, however long it is stopped and wherever it is coordinated.
// Takeovers do not apply, because a standby limits the offsets of its groups before it becomes writable.

func (c *Coordinator) rewinds(topic string, id server.TopicID) *domain.Rewinds {
	if c.o.Rewinds == nil {
		return nil
	}
	if id == (server.TopicID{}) { // an early release has stored the commit
		t, _ := c.o.Topics.Topic(topic)
		id = t.ID
	}
	return c.o.Rewinds(id)
}

// resumed returns a commit as it applies to the current log. If it was beyond the first new record, it is at that record.
func (c *Coordinator) resumed(tp group.TopicPartition, o group.Commit) group.Commit {
	history, from := c.rewinds(tp.Topic, o.TopicID), firstUnread(&o)
	if history.AsOfEpoch(tp.Partition, o.LeaderEpoch) != history.Latest() {
		o.LeaderEpoch = -1 // Sarama would repeat the old epoch in all its commits
	}
	switch to := history.Resume(o.AsOf, tp.Partition, from); {
	case to == from:
	case isStart(&o):
		o.Metadata = logStartPrefix + strconv.FormatInt(to, 10)
	default:
		o.Offset, o.LeaderEpoch = to, -1
	}
	o.AsOf = max(o.AsOf, history.Latest())
	return o
}

// setAsOf completes the commits that do not say when their offsets were read. A Kafka consumer may commit the
// offset of a lost record after the rewind, which only its leader epoch reveals.
func (c *Coordinator) setAsOf(offsets map[group.TopicPartition]group.Commit) {
	for tp, o := range offsets {
		if o.AsOf == 0 {
			o.AsOf = c.rewinds(tp.Topic, o.TopicID).AsOfEpoch(tp.Partition, o.LeaderEpoch)
			offsets[tp] = o
		}
	}
}

// resumeSeat applies the rewinds to the offsets of a seat. Called with mu held.
func (s *shard) resumeSeat(e *entry, seat *Seat) {
	var history *domain.Rewinds
	for i := range seat.Assigned {
		a := &seat.Assigned[i]
		if i == 0 || a.Topic != seat.Assigned[i-1].Topic {
			history = s.c.rewinds(a.Topic, server.TopicID{})
			seat.AsOf = max(seat.AsOf, history.Latest())
		}
		if history == nil {
			continue
		}
		if k, ok := s.committed(e, a.TopicPartition); ok && k.Offset < a.Offset {
			seat.Rewound = append(seat.Rewound, *a)
			a.Offset = k.Offset
		}
	}
}
