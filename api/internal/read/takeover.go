package read

import (
	"fmt"

	"github.com/chroniklog/chronik/server/partition"
)

// A promoted standby gives the offsets that it never received to new records. So a cursor names the latest
// takeover, and one from before a takeover moves back to the end that each partition had then.

// dropUncopiedPartitions lets a forward read continue without the partitions that only a former source had.
func (c *cursor) dropUncopiedPartitions(r *Reader) {
	if c.scope == OnePartition || c.keys || c.extra != nil || len(c.topics) != len(r.topics) {
		return
	}
	for i, ts := range r.topics {
		if t := &c.topics[i]; c.takeover < ts.limits.Takeovers.Latest() && len(t.next) > int(ts.topic.Partitions) {
			t.next, c.first = t.next[:ts.topic.Partitions], 0
		}
	}
}

// resumeAfterTakeovers adapts a cursor that has passed check. A wide topic needs nothing, because its
// read covers only the records that existed when it began.
func (c *cursor) resumeAfterTakeovers(r *Reader) error {
	for i, t := range c.topics {
		limits := &r.topics[i].limits
		history := limits.Takeovers
		if limits.ReadOnly != nil && !limits.Standby && c.takeover > history.Latest() {
			return limits.ReadOnly // the client has already reached the cluster that has taken over
		} else if !history.Has(c.takeover) {
			return &Error{Err: ErrCursorMismatch, Reason: "it is from a promoted standby whose records this cluster lacks, " +
				"or from before too many promotions; use the current cluster, or omit it to start over"}
		}
		for p := range t.next {
			number := p
			if c.scope == OnePartition {
				number = c.first
			}
			t.next[p] = history.Resume(c.takeover, int32(number), t.next[p])
		}
		c.changesFrom = history.Resume(c.takeover, int32(c.first), c.changesFrom)
	}
	return nil
}

// followTakeovers lets a read continue through a promotion, unless it has passed records that were set aside.
func (r *Reader) followTakeovers(ts *topicState) error {
	latest := r.engine.Broker.TopicLimits(ts.topic).Takeovers.Latest()
	if latest == r.takeover {
		return nil
	}
	for i := range r.parts {
		ps := &r.parts[i]
		history := r.engine.Broker.TopicLimits(ps.topic).Takeovers
		if !history.Has(r.takeover) || history.Resume(r.takeover, ps.partition, ps.next) != ps.next {
			return fmt.Errorf("%w: a standby was promoted; continue with the last cursor", partition.ErrOffsetNotAvailable)
		}
	}
	r.takeover = latest
	return nil
}
