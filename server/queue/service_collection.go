package queue

import (
	"cmp"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/record"
)

// demand is what a request wants from one node.
type demand struct {
	records, bytes int
	lock           time.Duration
	// recheck is set if the request will not wait for a watch to report a record.
	recheck bool
	isolate bool
	worker  string
	lane    string // see Settings.lane
}

// maxHold is how long a request may keep locked records while it waits for something else. Their
// locks are running, so a node that hangs would use up deliveries that no worker has seen.
func (d demand) maxHold(q *Queue) time.Duration { return cmp.Or(d.lock, q.Settings.Lock) / 10 }

// lockedRecords are the deliveries of one partition.
type lockedRecords struct {
	topic      string
	topicID    server.TopicID
	index      int32
	deliveries []Delivery
}

// collection combines the records of several partitions into one response.
type collection struct {
	queue          *Queue
	want           demand
	parts          []lockedRecords
	records, bytes int
	limit          int       // of records; lower than want.records after one that has failed repeatedly
	holdUntil      time.Time // set with the first record
}

func newCollection(q *Queue, want demand) collection {
	return collection{queue: q, want: want, limit: want.records}
}

func (c *collection) empty() bool { return c.records == 0 }
func (c *collection) full() bool  { return c.records >= c.limit || c.bytes >= c.want.bytes }

// done reports whether the request must not look for more records.
func (c *collection) done() bool { return c.full() || !c.empty() && time.Now().After(c.holdUntil) }

func (c *collection) remaining() demand {
	d := c.want
	d.records, d.bytes = c.limit-c.records, d.bytes-c.bytes
	return d
}

// add returns false, and adds nothing, if a record would share the response with too many
// others. The first call always succeeds.
func (c *collection) add(parts ...lockedRecords) bool {
	records, bytes, limit := c.records, c.bytes, c.limit
	for _, part := range parts {
		records += len(part.deliveries)
		for i := range part.deliveries {
			d := &part.deliveries[i]
			bytes += record.RecordSize(d.Key, d.Value, d.Headers)
			limit = min(limit, c.limitWith(d.Count))
			if d.Alone { // another worker can run the next one meanwhile
				limit = 1
			}
		}
	}
	if !c.empty() && records > limit {
		return false
	}
	if c.empty() {
		c.holdUntil = time.Now().Add(c.want.maxHold(c.queue))
	}
	c.parts = append(c.parts, parts...)
	c.records, c.bytes, c.limit = records, bytes, limit
	return true
}

// limitWith keeps a record that crashes its workers from taking others to the delivery limit: from
// its third delivery on, each halves the response, and the last one is alone.
func (c *collection) limitWith(deliveries int) int {
	if deliveries > 1 && deliveries >= c.queue.Settings.MaxDeliveries {
		return 1
	}
	return max(c.want.records>>max(deliveries-2, 0), 1)
}
