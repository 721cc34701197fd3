package read

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// CommittedSince finds a partition's first committed data record at or after the time ts.
func (e *Engine) CommittedSince(ctx context.Context, topic string, p int32, ts int64) (offset, timestamp int64, ok bool, err error) {
	return e.recordForTime(ctx, topic, p, server.TimeQuery{Timestamp: ts, Isolation: partition.ReadCommitted})
}

func (e *Engine) recordForTime(ctx context.Context, topic string, p int32, q server.TimeQuery) (
	offset, timestamp int64, ok bool, err error,
) {
	if b := e.Broker.recordTimes; b != nil {
		if offset, timestamp, ok, err = b.RecordForTime(ctx, topic, p, q); !errors.Is(err, errors.ErrUnsupported) {
			return offset, timestamp, ok, err
		}
	}
	return e.Broker.OffsetForTime(ctx, topic, p, q.Timestamp)
}

// firstSince finds a partition's first record at or after the offset from and the time ts.
func (r *Reader) firstSince(ctx context.Context, ps *partitionState, from, ts int64) (offset, timestamp int64, ok bool, err error) {
	if l, ok := r.cachedLookup(ps, from, ts); ok {
		return l.offset, l.timestamp, l.found, nil
	}
	q := server.TimeQuery{Timestamp: ts, From: from, Isolation: r.opts.Isolation, Known: r.knownOffsets(ps)}
	offset, timestamp, ok, err = r.lookUpTime(ctx, ps, q)
	if err == nil && ps.cachesLookups() && (!ok || offset < r.visibleEnd(ps)) { // a later record may still be aborted
		expires := r.engine.Now().Add(lookupLifetime)
		r.engine.lookups.put(lookupKey{r.logKey(ps), ts}, lookupResult{from, offset, timestamp, ok, ps.offsets, expires})
	}
	return offset, timestamp, ok, err
}

// offsetAtTime is the offset of the first record at or after ts, or else the visible end.
func (r *Reader) offsetAtTime(ctx context.Context, ps *partitionState, ts int64) (int64, error) {
	offset, _, ok, err := r.firstSince(ctx, ps, 0, ts)
	if !ok {
		offset = r.visibleEnd(ps)
	}
	return offset, err
}

// highestBefore is the highest timestamp of a partition's records from the offset from and before offset, or
// atLeast if that is higher. A log in time order takes one lookup.
func (r *Reader) highestBefore(ctx context.Context, ps *partitionState, from, offset, atLeast int64) (int64, error) {
	// The result is in [low, high]. The step doubles until a lookup finds nothing; then the range is halved.
	// Timestamps are sparse, so after each such lookup the next one tests whether low is the result.
	low, high := max(atLeast, record.NoTimestamp), int64(math.MaxInt64)
	for step, test := uint64(0), true; low < high && offset > ps.offsets.LogStart; {
		probe := low + 1
		if !test {
			step = min(max(2*step, uint64(time.Second.Milliseconds())), math.MaxInt64)
			probe += int64(min(step, uint64(high-low-1)/2))
		}
		if l := ps.prefetched; ps.reverse && l != nil && l.Query.From == 0 && l.Query.Timestamp <= probe && (!l.Found || l.Offset >= offset) {
			high, test = probe-1, true
			continue
		}
		q := server.TimeQuery{Timestamp: probe, From: from, Before: offset, Isolation: r.opts.Isolation, Known: r.knownOffsets(ps)}
		first, ts, ok, err := r.engine.recordForTime(ctx, ps.topic.Name, ps.partition, q)
		switch {
		case err != nil:
			return 0, err
		case ok && first < offset:
			low, test = ts, false
		default:
			high, test = probe-1, true
		}
	}
	return low, nil
}

// prefetchTimes prepares a call of firstSince in every partition for which args returns a time that is not
// negative. Each partition on another node would otherwise take several round trips.
func (r *Reader) prefetchTimes(ctx context.Context, args func(i int) (from, ts int64)) {
	if r.engine.Broker.remoteTimes == nil || len(r.parts) == 1 {
		return
	}
	var list []server.TimeLookup
	var parts []*partitionState
	for i := range r.parts {
		ps := &r.parts[i]
		from, ts := args(i)
		if _, cached := r.cachedLookup(ps, from, ts); cached || ts < 0 {
			continue
		}
		q := server.TimeQuery{Timestamp: ts, From: from, Isolation: r.opts.Isolation, Known: r.knownOffsets(ps)}
		list, parts = append(list, server.TimeLookup{Topic: ps.topic.Name, Partition: ps.partition, Query: q}), append(parts, ps)
	}
	if len(list) == 0 {
		return
	}
	r.engine.Broker.remoteTimes.ListRemoteTimes(ctx, list)
	for i := range list {
		if list[i].Known {
			parts[i].prefetched = &list[i]
		}
	}
}

// lookUpTime returns the prefetched result of q, once, or else runs q.
func (r *Reader) lookUpTime(ctx context.Context, ps *partitionState, q server.TimeQuery) (offset, timestamp int64, ok bool, err error) {
	l := ps.prefetched
	if ps.prefetched = nil; l != nil && l.Query.Timestamp == q.Timestamp && l.Query.From == q.From {
		return l.Offset, l.Timestamp, l.Found, nil
	}
	return r.engine.recordForTime(ctx, ps.topic.Name, ps.partition, q)
}
