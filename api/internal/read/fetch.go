package read

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/chroniklog/chronik/api/internal/budget"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// FetchBytes is the size of a fetch whose records are decoded. It limits the memory of a round.
	FetchBytes = 256 << 10
	// BatchFetchBytes is the size of a fetch by FetchBatches. Nothing is copied, so larger is cheaper.
	BatchFetchBytes = 1 << 20
)

// fetch returns the batches at ps.next. Every read of a log goes through here.
//
// An offset outside the log moves to the nearest end if the options or the partition allow
// that. A reconnecting stream and a group move too, because their clients would not retry after
// an error. A failed fetch undoes the move, because the gap is only recorded with a result.
func (r *Reader) fetch(ctx context.Context, ps *partitionState, maxBytes int) ([]byte, error) {
	const tries = 3 // another trim or leader change can overtake each move
	wanted := ps.next
	for try := 0; ; try++ {
		began := time.Now()
		res, err := r.readWithinBudget(ctx, ps, r.request(ps, ps.next, maxBytes))
		if r.hasNewEvent(ps.topicState) { // first, because it explains an offset beyond the end
			if err := r.followRewinds(); err != nil {
				ps.next = wanted
				return nil, err
			}
		}
		if err != nil {
			if try < tries && (r.opts.Clamp || ps.autoReset || r.opts.Reconnect || r.group != nil) && ps.reset(err, r.opts.Clamp) {
				continue
			}
			ps.next = wanted
			return nil, err
		}
		r.noteFetch(ctx, ps, &res, time.Since(began))
		if res.TopicID != ps.topic.ID {
			ps.next = wanted
			return nil, &Error{Err: ErrTopicRecreated, Topic: ps.topic.Name}
		}
		if err := r.authorizeRead(ps.topic.Name); err != nil {
			ps.next = wanted
			return nil, err
		}
		from := r.gapStart(ps, wanted)
		gap := ps.next > from && (!ps.autoReset || ps.reportGap)
		ps.offsets, ps.autoReset = res.Offsets, false
		if gap {
			r.addGap(ps, from)
		}
		if len(res.Batches) == 0 && r.mayLag(ps) {
			if try >= tries {
				return nil, partition.ErrOffsetNotAvailable
			}
			if err := r.refresh(ctx, ps); err != nil {
				return nil, err
			}
			if wanted = ps.next; r.visibleEnd(ps) > ps.next {
				continue
			}
		}
		if err := r.checkStream(ctx, ps, res.Batches); err != nil {
			return nil, err
		}
		r.refreshSchemas(ps, res.Batches)
		return r.reportLost(ps, res.Batches), nil
	}
}

// gapStart returns the first offset that counts as missed if a fetch has moved on from wanted. A mirror's log is
// empty at offset 0 until its copy begins, and a group that starts there misses nothing below the copy.
func (r *Reader) gapStart(ps *partitionState, wanted int64) int64 {
	if wanted == 0 && ps.next > 0 && r.group != nil && r.engine.Mirrors != nil {
		return r.engine.Mirrors.CopyStart(ps.topic, ps.partition)
	}
	return wanted
}

func (r *Reader) request(ps *partitionState, offset int64, maxBytes int) server.ReadRequest {
	key, byKey := r.indexedKey()
	return server.ReadRequest{
		Topic: ps.topic.Name, Partition: ps.partition, Offset: offset,
		MaxBytes: maxBytes, Isolation: r.opts.Isolation, AtLeast: ps.minWatermark,
		Nearest: r.nearest(), Known: r.knownOffsets(ps), ByKey: byKey && offset >= ps.scanTo, Key: key,
	}
}

// refreshSchemas refreshes a search's decoder if batches may have schemas that were registered since its last refresh.
// Many binary values look like an unknown schema id, and each refresh lets one of them cost a request to the controller.
func (r *Reader) refreshSchemas(ps *partitionState, batches []byte) {
	if r.search == nil || r.opts.Decoder == nil || ps.offsets.HighWatermark <= ps.schemasKnownTo {
		return
	}
	for len(batches) > 0 {
		if _, h, err := cutBatch(&batches); err != nil || h.NextOffset() > ps.schemasKnownTo {
			r.opts.Decoder.Refresh()
			ps.schemasKnownTo = ps.offsets.HighWatermark
			return
		}
	}
}

// reset moves next into the log if err says that it is outside. Only clamp moves it back.
func (ps *partitionState) reset(err error, clamp bool) bool {
	if e, ok := errors.AsType[*server.OffsetTrimmedError](err); ok && e.LogStart > ps.next {
		ps.next = e.LogStart
		return true
	}
	if e, ok := errors.AsType[*server.OffsetBeyondEndError](err); ok && clamp && e.HighWatermark < ps.next {
		ps.next = e.HighWatermark
		return true
	}
	return false
}

// authorizeRead checks all permissions that this read needs for a topic's records.
func (r *Reader) authorizeRead(topic string) error {
	if err := r.authorize(auth.Topic, topic); err != nil || r.group == nil {
		return err
	}
	return r.authorize(auth.Group, r.group.id)
}

func (r *Reader) authorize(kind auth.ResourceType, name string) error {
	if r.opts.Authorizer == nil {
		return nil
	}
	return r.opts.Authorizer.Authorize(auth.Resource{Type: kind, Name: name})
}

// refresh updates a partition's offsets. Unlike a fetch, it waits until a new leader's
// high watermark has caught up with its predecessor's.
func (r *Reader) refresh(ctx context.Context, ps *partitionState) error {
	o, err := r.engine.Broker.Offsets(ctx, ps.topic.Name, ps.partition)
	if err == nil {
		ps.setOffsets(o)
	}
	return err
}

// setOffsets stores the offsets of a leader that knows where the log ends.
func (ps *partitionState) setOffsets(o partition.Offsets) {
	ps.offsets, ps.trustedEpoch = o, o.LeaderEpoch+1
}

// refreshed reports whether a leader has reported the end of the log during this read.
func (ps *partitionState) refreshed() bool { return ps.trustedEpoch > 0 }

// mayLag reports whether the offsets may be those of a new leader that has more committed
// records than it knows yet. A finite read must not take them for the end.
func (r *Reader) mayLag(ps *partitionState) bool {
	return !r.opts.Live && ps.offsets.HighWatermark < ps.offsets.LogEnd && ps.offsets.LeaderEpoch >= ps.trustedEpoch
}

// readPartition fetches until it has delivered a record, skipping control batches and
// compacted ranges. A search fetches only once, and sets progressed.
func (r *Reader) readPartition(ctx context.Context, ps *partitionState, maxBytes int, to Sink) (n int, err error) {
	if span := telemetry.NewReceive(ctx, r.engine.Tracer, ps.topic.Name, ps.partition); span != nil {
		if r.trace = span; r.group != nil {
			span.For(r.group.id)
		}
		defer func() {
			r.trace = nil
			span.End()
		}()
	}
	r.progressed, r.midBatch = false, false
	for n == 0 && err == nil && !ps.done() {
		before := ps.next
		n, err = r.readOnce(ctx, ps, maxBytes, to)
		r.ahead.pass(ps, before)
		if r.keys != nil {
			ps.end = NoLimit
		}
		if r.search != nil {
			r.progressed = n == 0 && ps.next != before
			break
		}
		if ps.next == before {
			break
		}
	}
	if r.group != nil && n > 0 && r.markerMayFollow && r.Full() && ps.next == r.batchEnd && ps.next < r.visibleEnd(ps) {
		batches, _ := r.fetch(ctx, ps, 1) // the page is complete, and the next poll reports a lasting error
		r.passMarkers(ps, batches)
	}
	if r.group != nil && len(r.parts) > 1 && n > 0 && ps.next == r.batchEnd {
		r.engine.rests.addBoundary(r.logKey(ps), ps.next)
	}
	return n, err
}

// readOnce delivers the records of one fetch, or those that an earlier page has left in the cache.
func (r *Reader) readOnce(ctx context.Context, ps *partitionState, maxBytes int, to Sink) (int, error) {
	rest, err := r.cachedRest(ctx, ps)
	if err != nil {
		return 0, err
	}
	if rest != nil && r.opts.Memory.TryHold(r.heldBytes()+rest.bytes+min(rest.bytes, FetchBytes)) { // it may outlive its place in the cache
		return r.metered(ctx, func() (int, error) { return r.deliverRest(ps, rest, to), nil })
	}
	r.readAheadOf(ctx, ps, ps.next, maxBytes, func(p *aheadPlan) { r.planTurns(p, ps, maxBytes) })
	batches, err := r.fetch(ctx, ps, maxBytes)
	if err == nil && r.keys != nil {
		err = r.findLatest(ctx, ps, batches)
	}
	if err != nil {
		return 0, err
	}
	return r.metered(ctx, func() (int, error) {
		n, err := r.decode(ps, r.withinTurn(ps, batches), to)
		return n, unreadable(err)
	})
}

// cutBatch removes the first batch from batches. The log returns only whole batches.
func cutBatch(batches *[]byte) (batch []byte, h record.Header, err error) {
	if batch, *batches, err = record.Split(*batches); err == nil {
		h, err = record.ParseHeader(batch)
	}
	return batch, h, err
}

// decode delivers the records of batches, up to the partition's end or the end of the round.
func (r *Reader) decode(ps *partitionState, batches []byte, to Sink) (n int, err error) {
	for more := true; more && len(batches) > 0 && !ps.done(); {
		batch, h, err := cutBatch(&batches)
		switch {
		case errors.Is(err, io.ErrUnexpectedEOF):
			return n, nil
		case err != nil:
			return n, err
		case h.NextOffset() <= ps.next:
			continue
		}
		from := ps.next
		r.markerMayFollow = h.Transactional() && !h.Control() && len(batches) == 0
		r.batchEnd, r.fetchedBytes, r.fetchedRecords = h.NextOffset(), r.fetchedBytes+int64(len(batch)), r.fetchedRecords+int64(h.Count)
		if r.search != nil && !h.Control() && ps.filter.Skip(ps.partition, batch, &h) {
			r.search.countSkipped(&h, ps.next, ps.end)
		} else if !h.Control() {
			if n, more, err = r.decodeBatch(ps, batch, n, to); err != nil {
				return n, err
			}
		}
		if more {
			ps.next = min(max(ps.next, h.NextOffset()), ps.end)
		} else if r.group != nil && ps.next == h.NextOffset() {
			r.passMarkers(ps, batches)
		}
		r.search.countBytes(&h, from, ps.next)
	}
	return n, nil
}

// passMarkers moves past the control batches at the start of batches. A group that committed
// before them would be told of a Gap once retention deletes them.
func (r *Reader) passMarkers(ps *partitionState, batches []byte) {
	for len(batches) > 0 {
		_, h, err := cutBatch(&batches)
		if err != nil || !h.Control() || h.NextOffset() > ps.end {
			return
		}
		ps.next, r.batchEnd = h.NextOffset(), h.NextOffset()
	}
}

// decodeBatch adds the records that it delivers to n. more is false if it stopped inside the batch.
func (r *Reader) decodeBatch(ps *partitionState, batch []byte, n int, to Sink) (total int, more bool, err error) {
	if b := r.shared(ps, batch); b != nil {
		n, more = r.deliverShared(ps, b, n, to)
		return n, more, nil
	}
	h, err := r.decoder.Reset(batch, ps.limits.MaxDecompressed)
	if err != nil {
		return n, false, err
	}
	r.countDecoder(&h, len(r.decoder.Rest()))
	r.decoder.SkipTo(ps.next)
	for rec, start := &r.rec, ps.next; r.decoder.Next(rec); {
		if rec.Offset < ps.next {
			continue
		}
		if rec.Offset >= ps.end {
			ps.next = ps.end
			return n, false, nil
		}
		partition.HideIdempotency(&h, rec)
		ps.next = rec.Offset + 1
		if r.search != nil && !r.matches(ps, rec) {
			if r.search.roundIsOver() {
				return n, false, nil
			}
			continue
		}
		if n++; !r.deliver(to, ps, rec) {
			r.midBatch = r.resumable && r.Full() && !ps.done() && r.keepRest(ps, &h, start)
			return n, false, nil
		}
	}
	return n, true, r.decoder.Err()
}

// ReadRecord delivers the record at an offset, if there is one. minWatermark comes from Confirm.
func (e *Engine) ReadRecord(
	ctx context.Context, t server.Topic, p int32, offset, minWatermark int64, isolation partition.Isolation, memory *budget.Share, to Sink,
) (partition.Offsets, error) {
	r := e.newReader(Options{Isolation: isolation, MaxRecords: 1, Memory: memory})
	ps := &partitionState{topicState: r.addTopic(t), partition: p, next: offset, end: offset + 1, minWatermark: minWatermark}
	_, err := r.readPartition(ctx, ps, 1, to)
	return ps.offsets, err
}

// KeyRecord is where a key of a compacted topic was last written.
type KeyRecord struct {
	Offset int64
	Live   bool              // it has a value
	batch  server.ReadResult // at Offset, if the lookup has returned it
}

// FindKey is Broker.KeyOffset for a caller that continues with ReadKeyRecord.
func (e *Engine) FindKey(ctx context.Context, topic string, p int32, key []byte) (k KeyRecord, err error) {
	if b := e.Broker.keyBatches; b != nil {
		k.Offset, k.Live, k.batch, err = b.KeyBatch(ctx, topic, p, key)
	} else {
		k.Offset, k.Live, err = e.Broker.KeyOffset(ctx, topic, p, key)
	}
	return k, err
}

// ReadKeyRecord delivers a key's record, unless compaction has removed it since FindKey.
func (e *Engine) ReadKeyRecord(ctx context.Context, t server.Topic, p int32, k KeyRecord, memory *budget.Share, to Sink) error {
	// The index names only committed records, also above the last stable offset.
	r := e.newReader(Options{Isolation: partition.ReadUncommitted, MaxRecords: 1, Memory: memory})
	ps := &partitionState{topicState: r.addTopic(t), partition: p, next: k.Offset, end: k.Offset + 1}
	if len(k.batch.Batches) > 0 {
		r.ahead.put(ps, server.RemoteRead{Request: r.request(ps, k.Offset, 1), Result: k.batch})
	}
	_, err := r.readPartition(ctx, ps, 1, to)
	return err
}

// FetchBatches returns the stored batches at the position of a OnePartition read, control
// batches included. Only TakeBatches moves past them. They are valid until loan is released.
func (r *Reader) FetchBatches(ctx context.Context, loan *server.Loan) ([]byte, error) {
	if r.follow == nil { // otherwise other readers share the result
		ctx, r.loan = server.WithLoan(ctx, loan), loan
	}
	size := min(r.bytesLeft, BatchFetchBytes)
	if r.opts.PauseBytes > 0 {
		size = min(size, int64(r.opts.PauseBytes))
	}
	return r.fetch(ctx, &r.parts[0], int(size))
}

// TakeBatches returns the prefix of batches that is within the read's limits, and moves past it.
// As in a Kafka fetch, the first batch may start before the position and is never too large, and
// the last may exceed End or MaxRecords. The caller charges the quota.
func (r *Reader) TakeBatches(ctx context.Context, batches []byte) (taken []byte, err error) {
	ps, size := &r.parts[0], 0
	at := telemetry.ReceivedAt{Topic: ps.topic.Name, Partition: ps.partition, Offset: ps.next, MaxDecompressed: ps.limits.MaxDecompressed}
	for size < len(batches) {
		var h record.Header
		h, err = record.ParseHeader(batches[size:])
		end := size + h.Size()
		if err != nil || h.BaseOffset >= ps.end || end > len(batches) || r.recordsLeft <= 0 || size > 0 && int64(end) > r.bytesLeft {
			break
		}
		size, ps.next = end, max(ps.next, h.NextOffset())
		r.recordsLeft -= int64(h.Count)
	}
	r.bytesLeft -= int64(size)
	telemetry.Batches(ctx, r.engine.Tracer, at, batches[:size])
	return batches[:size], unreadable(err)
}
