package queue

import (
	"time"

	"github.com/chroniklog/chronik/server"
)

// ID distinguishes a queue from earlier queues of the same name.
type ID [16]byte

// Queue is one version of a queue's definition. It is immutable.
type Queue struct {
	Name      string    `json:"-"`
	ID        ID        `json:"id"`
	CreatedAt time.Time `json:"created_at"`
	Settings  Settings  `json:"settings"`
	// Subscriptions has an entry for each of Settings.Topics.
	Subscriptions map[string]Subscription `json:"subscriptions,omitempty"`
	// Generation increases when a topic is added or removed, with each reset, and before a state is copied.
	// No other generation is higher.
	Generation uint32 `json:"generation"`
}

// Subscription records where a queue starts in a topic. Settings.From is resolved once, when
// the topic is added, so that no record written after that is skipped.
type Subscription struct {
	// TopicID is the topic that Origins refers to. A topic with another id is read from its start.
	TopicID    server.TopicID `json:"topic_id"`
	Generation uint32         `json:"generation"`
	// Earliest is the number of partitions that the topic had when it was added from its earliest
	// record. They start at their log start offset. Other partitions start at offset 0, so that
	// records count as expired even if they are deleted before the first read.
	Earliest int32 `json:"earliest,omitempty"`
	// Origins has the partitions that start elsewhere, or in a later generation.
	Origins Origins `json:"origins,omitempty"`
	// Copied means that the state began as a copy, and so may refer to the dead letters of another queue.
	Copied bool `json:"copied,omitempty"`
}

// Origin is where the delivery state of a partition begins.
type Origin struct {
	// Offset is negative for the log start offset at the time of the first read.
	Offset int64 `json:"offset"`
	// Generation is part of the key of the state, so a new one discards the state.
	Generation uint32 `json:"generation"`
}

// Origin returns the origin of a partition, or false if the queue does not read the topic.
func (q *Queue) Origin(t server.Topic, p int32) (Origin, bool) {
	sub, ok := q.Subscriptions[t.Name]
	if origin, set := sub.Origins[p]; set && sub.TopicID == t.ID {
		return origin, true
	}
	origin := Origin{Generation: sub.Generation}
	if sub.TopicID == t.ID && p < sub.Earliest {
		origin.Offset = -1
	}
	return origin, ok
}
