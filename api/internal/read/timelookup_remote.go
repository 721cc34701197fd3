package read

import (
	"context"

	"github.com/chroniklog/chronik/server"
)

// prefetchTimes prepares a call of firstSince in every partition, from the offset that from
// returns. Each partition on another node would otherwise take several round trips.
func (r *Reader) prefetchTimes(ctx context.Context, ts int64, from func(*partitionState) int64) {
	if r.engine.Broker.remoteTimes == nil || len(r.parts) == 1 {
		return
	}
	var list []server.TimeLookup
	var parts []*partitionState
	for i := range r.parts {
		ps := &r.parts[i]
		if _, cached := r.cachedLookup(ps, from(ps), ts); cached {
			continue
		}
		q := server.TimeQuery{Timestamp: ts, From: from(ps), Isolation: r.opts.Isolation, Known: r.knownOffsets(ps)}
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
