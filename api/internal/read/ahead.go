package read

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

// A reader fetches one partition at a time, which would take a round trip for each one on another node. So such a
// fetch also reads the partitions that are likely to follow, with one call per leader. A later fetch uses that result
// only if the leader would have returned the same at that time, so neither the order nor the cursors depend on it.

const (
	// maxAheadBytes limits what a reader has read ahead. Each leader may exceed its part by one fetch.
	maxAheadBytes = 4 << 20
	// aheadGrowth limits a guess at the next partitions to a multiple of the bytes that the read has used.
	aheadGrowth = 4
	// aheadTimeout keeps an unavailable leader from delaying a page that does not need it.
	aheadTimeout = 2 * time.Second
	// maxAheadFailures is how often reading ahead may be in vain before the reader gives it up.
	maxAheadFailures = 3
)

// readAhead is the state of reading ahead.
type readAhead struct {
	results  map[partitionKey]*aheadResult
	bytes    int // in results
	failures int
	passed   int64     // offsets that readOnce has moved past
	listedAt time.Time // of the last listOffsets
	stalled  bool      // a renewal has timed out, and each further one would probably wait as long
}

type partitionKey struct {
	topic     *topicState
	partition int32
}

func (ps *partitionState) key() partitionKey { return partitionKey{ps.topicState, ps.partition} }

// aheadResult is a read of a partition. Request.Offset and Result.Batches move on as the reader does.
type aheadResult struct {
	server.RemoteRead
	end   int64 // the offset after its batches
	atEnd bool  // no record was visible after them
	bytes int
}

func (a *readAhead) put(ps *partitionState, read server.RemoteRead) {
	res := &aheadResult{RemoteRead: read, end: read.Request.Offset, bytes: len(read.Result.Batches) + 8*len(read.Latest)}
	if len(read.Result.Batches) > 0 {
		res.end = endOf(read.Result.Batches)
	}
	visible := read.Result.Offsets.HighWatermark
	if read.Request.Isolation == partition.ReadCommitted {
		visible = read.Result.Offsets.LastStable
	}
	res.atEnd = res.end >= visible || len(read.Result.Batches) == 0
	if a.results == nil {
		a.results = map[partitionKey]*aheadResult{}
	}
	a.drop(ps)
	a.results[ps.key()], a.bytes = res, a.bytes+res.bytes
}

func (a *readAhead) drop(ps *partitionState) {
	if res := a.results[ps.key()]; res != nil {
		a.bytes -= res.bytes
		delete(a.results, ps.key())
	}
}

// release counts unused batches as a failure, or a stream that pauses after each round would read them each time.
func (a *readAhead) release() {
	if a.bytes > 0 {
		a.failures++
	}
	a.results, a.bytes = nil, 0
}

// pass records that a partition has moved on from an offset.
func (a *readAhead) pass(ps *partitionState, from int64) {
	a.passed += max(ps.next-max(from, ps.offsets.LogStart), 0)
	if res := a.results[ps.key()]; res != nil && !ps.done() && ps.next >= res.Request.Offset {
		a.moveTo(res, ps.next)
	} else {
		a.drop(ps)
	}
}

// moveTo removes the batches before an offset.
func (a *readAhead) moveTo(res *aheadResult, offset int64) {
	for rest := res.Result.Batches; len(rest) > 0; {
		if _, h, err := cutBatch(&rest); err != nil || h.NextOffset() > offset {
			break
		}
		res.Result.Batches, res.Request.MaxBytes = rest, 0 // the size says nothing about a read from here
	}
	res.Request.Offset = offset
	if len(res.Result.Batches) == 0 {
		a.bytes -= res.bytes
		res.Result.Batches, res.Latest, res.bytes = nil, nil, 0
	}
}

// find returns what a fetch would, or nil if that is not known.
func (a *readAhead) find(ps *partitionState, offset int64, maxBytes int) (_ *aheadResult, batches []byte) {
	res := a.results[ps.key()]
	if res == nil {
		return nil, nil
	}
	was, now := &res.Result.Offsets, &ps.offsets
	if offset < res.Request.Offset || offset > res.end || was.HighWatermark < max(now.HighWatermark, ps.minWatermark) ||
		was.LastStable < now.LastStable || was.LeaderEpoch < now.LeaderEpoch || was.LogStart < now.LogStart {
		a.drop(ps)
		return nil, nil
	}
	a.moveTo(res, offset)
	size := 0
	for rest := res.Result.Batches; len(rest) > 0; {
		batch, _, err := cutBatch(&rest)
		if err != nil || size > 0 && size+len(batch) > maxBytes {
			break
		}
		size += len(batch)
	}
	if res.atEnd || size < len(res.Result.Batches) || size >= maxBytes || res.Request.MaxBytes >= maxBytes {
		return res, res.Result.Batches[:size:size]
	}
	a.drop(ps) // a fetch might return more
	return nil, nil
}

// takeAhead returns the result of req if it was read ahead.
func (r *Reader) takeAhead(ps *partitionState, req *server.ReadRequest) (_ server.ReadResult, ok bool) {
	res, batches := r.ahead.find(ps, req.Offset, req.MaxBytes)
	if res == nil {
		return server.ReadResult{}, false
	}
	switch {
	case len(batches) == 0: // a reader that comes back looks for new records
		r.ahead.drop(ps)
	case r.merge != nil: // it buffers and counts the batches itself
		r.ahead.moveTo(res, endOf(batches))
	}
	return server.ReadResult{TopicID: res.Result.TopicID, Batches: batches, Offsets: res.Result.Offsets}, true
}

// aheadPlan collects the fetches of one call.
type aheadPlan struct {
	r     *Reader
	list  server.RemoteReads
	parts []*partitionState
}

// add includes a fetch if it needs another node.
func (p *aheadPlan) add(ps *partitionState, offset int64, maxBytes int) {
	if res, _ := p.r.ahead.find(ps, offset, maxBytes); res != nil {
		return
	}
	if p.r.sharesPage() { // the size of a turn follows the records that are fetched meanwhile
		maxBytes = min(2*maxBytes, FetchBytes)
	}
	req := p.r.request(ps, offset, maxBytes)
	sameKind := len(p.parts) == 0 || req.ByKey == p.list.Reads[0].Request.ByKey // a list is read either by key or completely
	if sameKind && p.r.engine.Broker.remoteReads.IsRemote(req) {
		p.list.Reads, p.parts = append(p.list.Reads, server.RemoteRead{Request: req}), append(p.parts, ps)
	}
}

// readAheadOf precedes a fetch. If that needs another node, it runs together with the fetches that others adds.
// It reports whether it has read anything.
func (r *Reader) readAheadOf(ctx context.Context, ps *partitionState, offset int64, maxBytes int, others func(*aheadPlan)) bool {
	a := &r.ahead
	if len(r.parts) < 2 || r.follow != nil || r.engine.Broker.remoteReads == nil {
		return false
	}
	r.renewFollowers(ctx)
	if a.failures >= maxAheadFailures || r.opts.Memory.Full() {
		return false
	}
	p := aheadPlan{r: r, list: server.RemoteReads{MaxBytes: maxAheadBytes}}
	if p.add(ps, offset, maxBytes); len(p.parts) == 0 {
		return false
	}
	others(&p)
	p.list.MaxBytes = min(p.list.MaxBytes, maxAheadBytes-a.bytes)
	if len(p.parts) == 1 || p.list.MaxBytes <= 0 {
		return false
	}
	if r.keys != nil {
		p.list.MaxKeys, p.list.Prefix = r.keys.perFetch, r.opts.Prefix
	}
	ctx, cancel := context.WithTimeout(ctx, aheadTimeout)
	defer cancel()
	r.engine.Broker.remoteReads.ReadRemote(ctx, p.list)
	for i, read := range p.list.Reads {
		if read.Known {
			a.put(p.parts[i], read)
		}
	}
	switch {
	case ctx.Err() != nil: // a slow leader or link would delay each later fetch too
		a.failures = maxAheadFailures
	case !p.list.Reads[0].Known:
		a.failures++
	}
	if !r.opts.Memory.TryHold(r.heldBytes()) {
		a.release()
	}
	return len(a.results) > 0
}

// renewFollowers lets this node's followers go on serving a long read. Each would otherwise ask its leader separately.
func (r *Reader) renewFollowers(ctx context.Context) {
	if at := r.ahead.listedAt; r.nearest() && !r.ahead.stalled && !at.IsZero() && r.engine.Now().Sub(at) >= replica.LeaderOffsetsTTL/4*3 {
		ctx, cancel := context.WithTimeout(ctx, aheadTimeout)
		defer cancel()
		r.listOffsets(ctx, false, func(ps *partitionState) bool { return !ps.exhausted && !ps.done() })
		r.ahead.stalled = ctx.Err() != nil
	}
}

// planTurns adds the partitions after ps, until their offsets are likely to fill the page.
func (r *Reader) planTurns(p *aheadPlan, ps *partitionState, maxBytes int) {
	if r.restOnly || r.search != nil && len(r.search.first) > 0 {
		return
	}
	needed, bytesPerOffset := r.offsetsNeeded()
	shares := r.paged && r.sharesPage() && r.search == nil
	if !shares {
		p.list.MaxBytes = int(min(max(aheadGrowth*r.fetchedBytes, FetchBytes), maxAheadBytes))
	}
	bytesLeft := float64(p.list.MaxBytes)
	first, count := slices.IndexFunc(r.parts, func(other partitionState) bool { return other.key() == ps.key() }), len(r.parts)
	if r.keys != nil { // a listing does not wrap around
		count -= first
	}
	for i := 0; i < count && needed > 0 && bytesLeft > 0; i++ {
		next := &r.parts[(first+i)%len(r.parts)]
		switch {
		case i > 0 && (next.exhausted || next.done() || r.atTail(next)):
			continue
		case !next.refreshed() && next.offsets == (partition.Offsets{}): // it may fill the page
			return
		case i > 0 && (!r.resumable || r.engine.rests.find(r.logKey(next), next.next, r.engine.Now()) == nil):
			p.add(next, next.next, maxBytes)
		}
		offsets := float64(max(min(next.end, r.visibleEnd(next))-max(next.next, next.offsets.LogStart), 0))
		if shares {
			offsets = min(offsets, float64(r.recordsLeft-r.roundEnd))
		}
		if r.keys != nil && offsets*bytesPerOffset > float64(maxBytes) { // it finishes this partition first
			return
		}
		needed, bytesLeft = needed-offsets, bytesLeft-min(offsets*bytesPerOffset, float64(maxBytes))
	}
}

// offsetsNeeded estimates from the read's progress how many more offsets fill it, and the stored size of one.
// Compaction and filters leave fewer records than offsets.
func (r *Reader) offsetsNeeded() (offsets, bytesPerOffset float64) {
	records := float64(r.recordsLeft)
	if r.keys != nil { // see skipToNextKey
		records++
	}
	passed, delivered := float64(r.ahead.passed), float64(r.opts.MaxRecords-r.recordsLeft)
	switch {
	case passed == 0:
		return min(records, math.Ceil(float64(r.bytesLeft)/assumedRecordBytes)), assumedRecordBytes
	case delivered > 0:
		records = min(records, math.Ceil(float64(r.bytesLeft)*delivered/float64(max(r.opts.MaxBytes-r.bytesLeft, 1))))
	}
	if delivered < passed { // the other partitions may be sparser
		records *= 1.5
	}
	return records * passed / max(delivered, 1), float64(r.fetchedBytes) / passed
}

// planMerge adds the next fetches of the partitions that are about to need one.
func (m *merge) planMerge(p *aheadPlan) {
	for _, i := range m.heap {
		if ps := &m.r.parts[i]; ps.key() != p.parts[0].key() && !ps.done() {
			if offset, maxBytes, ok := m.iters[i].nextFetch(); ok {
				p.add(ps, offset, maxBytes)
			}
		}
	}
}

// prefetchRanks prepares the calls of highestBefore for the windows that were read ahead. In a log in time order,
// one lookup shows that no earlier record is newer than the first of the window.
func (r *Reader) prefetchRanks(ctx context.Context) {
	r.prefetchTimes(ctx, func(i int) (from, ts int64) {
		ps := &r.parts[i]
		res := r.ahead.results[ps.key()]
		if res == nil || ps.prefetched != nil {
			return 0, Unset
		}
		for rest := res.Result.Batches; ; {
			switch _, h, err := cutBatch(&rest); {
			case err != nil, hasData(&h) && h.BaseOffset <= ps.offsets.LogStart:
				return 0, Unset
			case hasData(&h):
				return 0, min(h.BaseTimestamp, h.MaxTimestamp) + 1
			}
		}
	})
}
