package read

import (
	"context"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
)

// After an unclean election, a restore or the promotion of a standby, new records get the offsets of lost ones. So a
// position is "as of" the latest of those events that its topics had (server.Takeovers). A position from before an
// event moves back to the end that its partition had then, and the read reports that as a Gap.

// errRewound ends a read that has passed lost records. The next one moves back and reports it.
var errRewound = fmt.Errorf("%w: the log was rewound; continue with the last cursor", partition.ErrOffsetNotAvailable)

// AsOf returns the id of the latest event that the positions of the read reflect, or 0.
func (r *Reader) AsOf() int64 { return r.takeover }

// Rewound reports whether TakeGaps would return a rewind.
func (r *Reader) Rewound() bool {
	return slices.ContainsFunc(r.gaps, func(g Gap) bool { return g.RewoundFrom != 0 })
}

// catchUp learns the events that another node has known when it issued a cursor. The read has no positions yet.
func (r *Reader) catchUp(ctx context.Context, c *cursor) error {
	if c.takeover <= r.takeover || r.engine.AwaitMetadata == nil {
		return nil
	}
	if err := r.engine.AwaitMetadata(ctx); err != nil {
		return err
	}
	for _, ts := range r.topics {
		ts.limits = r.engine.Broker.TopicLimits(ts.topic)
		r.takeover = max(r.takeover, ts.limits.Takeovers.Latest())
	}
	return nil
}

// dropLostPartitions lets a read continue without the partitions that only a former cluster had.
func (c *cursor) dropLostPartitions(r *Reader) {
	if c.scope == OnePartition || c.keys || c.extra != nil || len(c.topics) != len(r.topics) {
		return
	}
	for i, ts := range r.topics {
		t, count := &c.topics[i], int(ts.topic.Partitions)
		if c.takeover >= ts.limits.Takeovers.Latest() || len(t.next) <= count {
			continue
		}
		for p := count; p < len(t.next); p++ {
			r.noteRewind(ts, int32(p), t.next[p], 0)
		}
		t.next, c.first = t.next[:count], 0
	}
}

// resumeAfterRewinds adapts a cursor that has passed check.
func (c *cursor) resumeAfterRewinds(r *Reader) error {
	if c.takeover == r.takeover {
		return nil
	}
	known := slices.ContainsFunc(r.topics, func(ts *topicState) bool { return ts.limits.Takeovers.Has(c.takeover) })
	switch limits := &r.topics[0].limits; {
	case limits.ReadOnly != nil && !limits.Standby && c.takeover > r.takeover:
		return limits.ReadOnly // the client has already reached the cluster that has taken over
	case !known:
		return &Error{Err: ErrCursorMismatch, Reason: "it is from a promoted standby, a restore or a recovery whose records this cluster lacks, " +
			"or from before too many of them; use the current cluster, or omit it to start over"}
	case c.timePos != nil && c.takeover < limits.Takeovers.Rewinds.Latest(): // it may lack the offsets that would tell
		return &Error{Err: ErrCursorMismatch, Reason: "the topic was rewound during this read; omit it to start over"}
	}
	index := 0
	for i, t := range c.topics {
		ts := r.topics[i]
		for p, next := range t.next {
			number := int32(p)
			if c.scope == OnePartition {
				number = int32(c.first)
			}
			t.next[p] = r.resume(ts, number, c.takeover, next)
			if c.order == NewestFirst && c.extra != nil { // the floor stays where it was
				c.extra[index] -= min(c.extra[index], uint64(next-t.next[p]))
			}
			index++
		}
	}
	if c.keys && c.timePos == nil { // the listing has reached this partition at an end that may be lost
		ts, from := r.topics[0], c.changesFrom
		c.changesFrom = ts.limits.Takeovers.Resume(c.takeover, int32(c.first), from)
		if !slices.ContainsFunc(r.gaps, func(g Gap) bool { return int(g.Partition) == c.first }) {
			r.noteRewind(ts, int32(c.first), from, c.changesFrom)
		}
	}
	return nil
}

// resume returns where a partition continues that had reached offset next as of an event, and reports a move.
func (r *Reader) resume(ts *topicState, p int32, asOf, next int64) int64 {
	to := ts.limits.Takeovers.Resume(asOf, p, next)
	r.noteRewind(ts, p, next, to)
	return to
}

func (r *Reader) noteRewind(ts *topicState, p int32, from, to int64) {
	if to < from {
		r.gaps = append(r.gaps, Gap{Topic: ts.topic.Name, Partition: p, From: to, LogStart: to, RewoundFrom: from})
	}
}

// resumeSeat reports the offsets that the coordinator has moved back, and applies the rewinds that it does not know yet.
func (g *GroupReader) resumeSeat(seat *coordinator.Seat) {
	r, rewound := g.reader, map[group.TopicPartition]int64{}
	for _, a := range seat.Rewound {
		rewound[a.TopicPartition] = a.Offset
	}
	g.seatAsOf = seat.AsOf
	for i := range r.parts {
		ps := &r.parts[i]
		from := max(ps.next, rewound[group.TopicPartition{Topic: ps.topic.Name, Partition: ps.partition}])
		to := ps.limits.Takeovers.Rewinds.Resume(seat.AsOf, ps.partition, ps.next)
		if to < from {
			ps.next, ps.unread, ps.missed = to, to, true
			r.noteRewind(ps.topicState, ps.partition, from, to)
		}
	}
}

// AsOf returns the id of the latest rewind that the positions of the page reflect, or 0.
func (g *GroupReader) AsOf() int64 {
	id := g.seatAsOf
	for _, ts := range g.reader.topics {
		id = max(id, ts.limits.Takeovers.Rewinds.Latest())
	}
	return id
}

// followRewinds lets a read continue through the events that have happened since it began, unless it has passed
// records that were lost.
func (r *Reader) followRewinds() error {
	// An event is applied only after the earlier ones of all topics, because a cursor has one id for all of them.
	for slices.ContainsFunc(r.topics, r.hasNewEvent) {
		for _, ts := range r.topics {
			history, asOf := r.engine.Broker.TopicLimits(ts.topic).Takeovers, ts.limits.Takeovers.Latest()
			if history.Latest() <= asOf {
				continue
			}
			for i := range r.parts {
				if ps := &r.parts[i]; ps.topicState == ts && (!history.Has(asOf) || history.Resume(asOf, ps.partition, ps.next) != ps.next) {
					return errRewound
				}
			}
			ts.limits.Takeovers = history
		}
	}
	for _, ts := range r.topics {
		r.takeover = max(r.takeover, ts.limits.Takeovers.Latest())
	}
	return nil
}

func (r *Reader) hasNewEvent(ts *topicState) bool {
	return r.engine.Broker.TopicLimits(ts.topic).Takeovers.Latest() > ts.limits.Takeovers.Latest()
}
