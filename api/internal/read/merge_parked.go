package read

import (
	"context"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

const (
	// parkedSlack is by how many offsets a cursor may be ahead of the parked merge that it resumes.
	// A load balancer sends only some of a client's pages to each node.
	parkedSlack = 16_000
	// parkedPartitionBytes estimates the memory of a parked partition without its data.
	parkedPartitionBytes = 600
)

// parkedMerge is what a merge has buffered at the end of a page. Without it, every page would
// fetch a batch of every partition.
//
// It holds only committed data, and is only a cache: the next page takes its positions from its
// cursor, checks its own permissions, and uses a partition's buffer only if the leader reports the same
// epoch and log start offset. Compaction changes neither, so topics that are or were compacted are never parked.
type parkedMerge struct {
	key      mergeKey
	progress int64 // the sum of the offsets, negated for NewestFirst; 0 with a timePosition
	parts    []parkedPartition
	bytes    int
	expiry   *time.Timer
}

// mergeKey is what a page must share with a parkedMerge to resume it.
type mergeKey struct {
	firstTopic server.TopicID
	partition  int32 // the first one
	partitions int
	order      Order
	isolation  partition.Isolation
	cursor     string // only with a timePosition
}

type parkedPartition struct {
	topic            server.TopicID
	partition        int32
	offsets          partition.Offsets
	next, floor, end int64 // end is the visible end of the log
	buffer           mergeBuffer
}

// parkable reports whether the read is a merge that can use a parkedMerge.
func (r *Reader) parkable() bool {
	merges := r.opts.Order == NewestFirst || r.opts.Order == OldestFirst && r.opts.Scope != OnePartition
	_, byKey := r.indexedKey() // its batches are of no use to another search
	return merges && !byKey && !r.opts.Keys && !slices.ContainsFunc(r.topics, func(ts *topicState) bool { return ts.limits.EverCompacted() })
}

// parkingKey describes the position that a cursor and the offsets next have.
func (r *Reader) parkingKey(cursor func() string, next func(*partitionState) int64) (key mergeKey, progress int64) {
	key = mergeKey{r.topics[0].topic.ID, r.parts[0].partition, len(r.parts), r.opts.Order, r.opts.Isolation, ""}
	if r.timePos != nil {
		key.cursor = cursor()
		return key, 0
	}
	for i := range r.parts {
		progress += next(&r.parts[i])
	}
	if r.opts.Order == NewestFirst {
		return key, -progress
	}
	return key, progress
}

// park moves the buffers into a parkedMerge. It returns nil if the read cannot use one.
func (m *merge) park() *parkedMerge {
	r := m.r
	if !r.parkable() {
		return nil
	}
	p := &parkedMerge{parts: make([]parkedPartition, len(r.parts))}
	p.key, p.progress = r.parkingKey(
		func() string { return string(r.AppendCursor(nil)) }, func(ps *partitionState) int64 { return ps.next })
	p.bytes = m.buffered + len(r.parts)*parkedPartitionBytes
	for i := range r.parts {
		ps := &r.parts[i]
		p.parts[i] = parkedPartition{ps.topic.ID, ps.partition, ps.offsets, ps.next, ps.floor, r.visibleEnd(ps), m.iters[i].detach()}
	}
	if m.small { // most such pages have no successor
		p.trim(0)
	}
	return p
}

// trim reduces the buffers to equal shares of a size.
func (p *parkedMerge) trim(size int) {
	share := size / len(p.parts)
	for i := range p.parts {
		if b := p.parts[i].buffer; b.size() > share {
			p.bytes -= b.size()
			b.trim(share)
			p.bytes += b.size()
		}
	}
}

// unpark takes the parkedMerge that the cursor continues, if there is one. at may be nil.
func (r *Reader) unpark(at *cursor) {
	if at != nil && r.parkable() {
		key, progress := r.parkingKey(func() string { return r.opts.Cursor }, func(ps *partitionState) int64 {
			next, _ := at.offsetOf(ps)
			return next
		})
		r.resumed = r.engine.Merges.take(key, progress, parkedSlack)
	}
}

// partitionOf returns the state of the partition with index i, or nil if its log may have changed
// other than by appends. p may be nil.
func (p *parkedMerge) partitionOf(i int, ps *partitionState) *parkedPartition {
	if p == nil {
		return nil
	}
	if pp := &p.parts[i]; pp.topic == ps.topic.ID && pp.partition == ps.partition && onlyAppended(pp.offsets, ps.offsets) {
		return pp
	}
	return nil
}

func onlyAppended(then, now partition.Offsets) bool {
	return now.LeaderEpoch == then.LeaderEpoch && now.LogStart == then.LogStart &&
		now.HighWatermark >= then.HighWatermark && now.LastStable >= then.LastStable
}

// bufferOf returns the buffer of the partition with index i, or nil if it cannot serve ps.next.
func (p *parkedMerge) bufferOf(i int, ps *partitionState) mergeBuffer {
	pp := p.partitionOf(i, ps)
	switch {
	case pp == nil:
		return nil
	case ps.reverse && (ps.next > pp.next || pp.next <= pp.floor): // at the floor, a batch is dropped with records left
		return nil
	case !ps.reverse && (ps.next < pp.next || ps.next < ps.offsets.LogStart || ps.next > ps.offsets.HighWatermark):
		return nil
	}
	return pp.buffer
}

// resumeAtTimePosition resolves afterTimePosition for the partition with index i, which is at the start of
// the read. It avoids the lookup, which reads a batch, if the previous page has left the result.
func (r *Reader) resumeAtTimePosition(ctx context.Context, i int) (next int64, err error) {
	if next, ok := r.parkedOffset(i); ok {
		return next, nil
	}
	next, ts := r.afterTimePosition(&r.parts[i])
	if ts == Unset {
		return next, nil
	}
	return r.offsetAtTime(ctx, &r.parts[i], ts)
}

// parkedOffset returns where the previous page has left a partition, if a lookup would find the same.
func (r *Reader) parkedOffset(i int) (next int64, ok bool) {
	ps := &r.parts[i]
	switch pp := r.resumed.partitionOf(i, ps); {
	case pp == nil:
	case pp.next >= pp.end && r.visibleEnd(ps) > pp.end: // new records may be older than the position
	case r.opts.Order == NewestFirst && (pp.next > pp.floor || pp.floor <= ps.next):
		return pp.next, true
	case r.opts.Order == OldestFirst && r.wide != nil && len(r.wide.offsets) > 0: // checksums tie the cursor to these offsets
		return pp.next, true
	}
	return 0, false
}
