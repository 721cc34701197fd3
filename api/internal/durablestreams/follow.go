package durablestreams

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/chroniklog/chronik/api/internal/bufpool"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/jsonscan"
	"github.com/chroniklog/chronik/storage/record"
)

// follower reads the messages of a stream in chunks, through failovers. The read engine passes over erased records,
// so the follower checks that each chunk continues the stream with which the request began.
type follower struct {
	a      *Adapter
	w      http.ResponseWriter
	r      *http.Request
	t      *target
	client ReadClient
	opts   read.Options

	stream   *stream      // as of the last lookup, or of the first if the read has an end
	loadedAt time.Time    // of that lookup
	json     bool         // the stream has JSON messages
	reader   *read.Reader // nil after an error
	anchor   position     // of the record that the reader must find first, unless its offset is negative

	at       position // after the last message that was read
	withheld []byte   // the last bytes before that position, if no event has had them yet
	seen     int64    // the last record that was read
	newState []byte   // that record's stateHeader, if the record is newer than stream.last

	chunk            *bufpool.Buffer // the messages, with commas between JSON messages; nil if there are none
	delay            time.Duration   // for which the client must pause after the chunk
	upToDate, closed bool            // as of the end of the chunk
	failure          error           // found by Emit
}

func (a *Adapter) newFollower(w http.ResponseWriter, r *http.Request, t *target, from position) *follower {
	f := &follower{a: a, w: w, r: r, t: t, at: from, opts: read.DefaultOptions()}
	f.opts.Live, f.opts.Memory = true, middleware.Memory(w)
	f.opts.Query.HasKey, f.opts.Query.Key = true, []byte(t.name)
	f.client = a.Host.NewReadClient(w, r, &f.opts)
	return f
}

// continuesIn reports whether a later state belongs to the same stream.
func (s *stream) continuesIn(later *stream) bool {
	return later.exists && later.partition == s.partition && later.first == s.first && later.settings == s.settings
}

func errReplaced() error {
	return problem.Errorf(problem.CodeStreamReplaced, "the offset is from another stream of this name, or from messages that a restore "+
		"or a recovery has removed; discard what was read, and start again at offset -1")
}

// lookUp loads the stream and renews its TTL. It also resolves the position "now".
func (f *follower) lookUp(linearizable bool) error {
	s, err := f.a.load(f.r.Context(), f.t, linearizable)
	if err != nil {
		return err
	}
	if err := middleware.Reauthorize(f.w, f.r); err != nil {
		return err
	}
	if f.at.Offset == end {
		f.at = s.tail
	}
	replaced := f.stream != nil && !f.stream.continuesIn(s) || f.at.Offset != beginning && (f.at.Offset < s.first || f.at.Offset > s.tail.Offset)
	switch {
	case !linearizable && (replaced || s.last < f.seen):
		return errChanged
	case !s.exists:
		return f.t.unknown()
	case replaced:
		return errReplaced()
	}
	if f.opts.End == read.Unset {
		f.stream, f.json = s, isJSON(s.ContentType)
	} else if s.rewind != f.stream.rewind { // The response has promised an end that may be lost.
		return errReplaced()
	}
	f.loadedAt = time.Now()
	if s.needsRenewal(f.a.ClusterTime().UnixMilli()) {
		f.renew()
	}
	return nil
}

// renew extends the TTL. The read is served even if that fails, as it does in a mirror.
func (f *follower) renew() {
	ctx, cancel := context.WithTimeout(f.r.Context(), server.FailoverTime)
	defer cancel()
	err := f.a.retry(f.w, f.r.WithContext(ctx), false, func() error {
		_, err := f.a.submit(ctx, f.t, &change{Action: renewing})
		return err
	})
	if err != nil {
		f.w.Header()[response.WarningHeader] = []string{"this read has not extended the stream's TTL: " + problem.CodeOf(err)}
	}
}

// open starts to read at the record before the position, to verify that the record is still the same.
func (f *follower) open() (err error) {
	s, opts := f.stream, f.opts
	opts.Partition = s.partition
	switch {
	case f.at == s.tail:
		opts.Offset, f.anchor, f.seen = s.last+1, position{Offset: -1}, s.last
	case f.at.Offset == beginning:
		opts.Offset, f.anchor, f.seen = s.first, position{Offset: -1}, -1
		if f.a.Broker.TopicLimits(f.t.topic).WasCompacted { // Nothing else removes a first record without an error.
			f.anchor.Offset = s.first
		}
	default:
		opts.Offset, f.anchor, f.seen = f.at.Offset, f.at, -1
	}
	if err := f.checkLosses(opts.Offset); err != nil {
		return err
	}
	f.reader, err = f.a.Reads.Open(f.r.Context(), opts, f.t.topic)
	if err != nil {
		return err
	}
	return f.reader.Start(f.r.Context())
}

// checkLosses fails if damaged records that an operator has given up may have been messages from an offset on.
func (f *follower) checkLosses(from int64) error {
	if first, next, lost := f.a.Broker.TopicLimits(f.t.topic).Losses.Overlap(f.stream.partition, from, f.stream.tail.Offset+1); lost {
		return problem.Errorf(problem.CodeOffsetTrimmed, "offsets %d to %d of partition %d were lost to damage, and may have had messages of this stream; "+
			"to get the others, use GET /v1/topics/%s/records?key=NAME", first, next-1, f.stream.partition, f.t.topic.Name)
	}
	return nil
}

// next reads the next chunk, which may be empty. With wait, it first waits for a reason to read again.
func (f *follower) next(wait bool) error {
	err := f.a.retry(f.w, f.r, false, func() error {
		from := f.at
		err := f.tryNext(wait)
		if err != nil {
			f.close()
			f.at, f.loadedAt = from, time.Time{}
		}
		return f.client.Explain(err)
	})
	if _, trimmed := errors.AsType[*server.OffsetTrimmedError](err); trimmed {
		return problem.Errorf(problem.CodeOffsetTrimmed, "retention or a trim has removed the stream's messages at this offset; continue at offset now, "+
			"or get the remaining messages with GET /v1/topics/%s/records?key=NAME", f.t.topic.Name)
	}
	return err
}

func (f *follower) tryNext(wait bool) (err error) {
	ctx := f.r.Context()
	f.dropChunk()
	// Neither a deletion nor an expiry ends a wait, and a long response must keep renewing the TTL.
	if failed := f.loadedAt.IsZero(); failed || elapsed(f.loadedAt, f.a.Heartbeat) {
		if err := f.lookUp(failed); err != nil {
			return err
		}
	}
	if f.reader == nil {
		err = f.open()
	} else if wait {
		_, err = f.reader.Idle(ctx, f.a.Heartbeat)
	}
	if f.opts.Memory.ShouldYield() && f.reader != nil {
		f.reader.Release()
	}
	f.newState, f.delay, f.failure = f.newState[:0], 0, nil
	before, more := f.seen, true
	for err == nil && more && f.failure == nil && f.delay == 0 && !f.full() {
		var n int
		_, n, err = f.reader.Next(ctx, f)
		// The records of other keys must not hold up a chunk that has reached the end of the stream.
		more = n > 0 || f.reader.Progressed() && (f.seen == before || f.seen < f.stream.last)
		f.delay = f.reader.TakeQuotaDelay()
		if err == nil {
			err = context.Cause(ctx)
		}
	}
	if err = errors.Join(err, f.failure); err != nil {
		return err
	}
	f.reader.PauseScan()
	if f.opts.End != read.Unset && f.reader.Position(0).Offsets.LastStable <= f.stream.tail.Offset {
		return problem.Errorf(problem.CodeOffsetNotAvailable, "an open transaction in the partition hides the stream's latest messages; retry")
	}
	if f.seen > max(before, f.stream.last) && !f.sameStream() {
		if err := f.lookUp(false); err != nil {
			return err
		}
	}
	if f.seen < f.stream.tail.Offset && (f.reader.Done() || !more && f.reader.Position(0).Next > f.stream.tail.Offset) {
		return errChanged // the rest was erased
	}
	if f.seen >= f.stream.tail.Offset && f.at.Offset < f.stream.tail.Offset { // the last record has no message
		f.at = f.stream.tail
	}
	f.closed = f.reader.Closed() || f.stream.closed && f.seen >= f.stream.tail.Offset
	f.upToDate = f.closed || f.seen >= f.stream.tail.Offset && (!more || f.seen <= f.stream.last)
	return nil
}

// sameStream reports whether the last record proves, without a lookup, that the stream was not deleted before it.
func (f *follower) sameStream() bool {
	s, _, err := decodeState(&record.Record{Offset: f.seen, Headers: []record.HeaderKV{{Key: stateHeader, Value: f.newState}}})
	return err == nil && s.first == f.stream.first
}

// keepAlive renews a short TTL until stop is called. The lookups at each heartbeat are too rare for it, and do not happen
// while the response waits for a slow client.
func (f *follower) keepAlive() (stop func()) {
	const renewals, minInterval = 4, 250 * time.Millisecond
	interval := max(time.Duration(f.stream.TTL)*time.Second/renewals, minInterval)
	if f.stream.TTL == noTTL || interval >= f.a.Heartbeat {
		return func() {}
	}
	ctx, cancel := context.WithCancel(f.r.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(interval); ; {
			select {
			case <-ctx.Done():
				return
			case <-tick:
			}
			if s, err := f.a.load(ctx, f.t, false); err == nil && s.exists && s.needsRenewal(f.a.ClusterTime().UnixMilli()) {
				_, _ = f.a.submit(ctx, f.t, &change{Action: renewing}) // The next tick tries again.
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// elapsed reports whether a wait for d may have ended since a time. The read engine ends waits a little early.
func elapsed(since time.Time, d time.Duration) bool { return time.Since(since) >= d-d/8 }

// Emit implements read.Sink.
func (f *follower) Emit(_ string, _ int32, rec *record.Record) (size int, more bool) {
	if anchor := f.anchor; anchor.Offset >= 0 {
		f.anchor.Offset = -1
		if rec.Offset != anchor.Offset || f.at.Offset != beginning && rec.Timestamp != anchor.Timestamp {
			f.failure = errReplaced()
			return 0, false
		}
	}
	f.seen = rec.Offset
	if rec.Offset > f.stream.last {
		state, _ := findHeader(rec, stateHeader)
		f.newState = append(f.newState[:0], state...)
	}
	if rec.Value == nil || rec.Offset <= f.at.Offset {
		return 0, true
	}
	if f.chunk == nil {
		f.chunk = bufpool.Get()
	} else if f.json {
		f.chunk.B = append(f.chunk.B, ',')
	}
	if f.json && !validJSON(rec.Value) { // another protocol has written it
		f.chunk.B = append(jsonscan.AppendEscaped(append(f.chunk.B, '"'), bytes.ToValidUTF8(rec.Value, []byte("\uFFFD"))), '"')
	} else {
		f.chunk.B = append(f.chunk.B, rec.Value...)
	}
	f.at = position{rec.Offset, rec.Timestamp}
	return len(rec.Value), !f.full()
}

func (f *follower) full() bool { return f.chunk != nil && len(f.chunk.B) >= response.FlushSize }

func (f *follower) dropChunk() {
	if f.chunk != nil {
		bufpool.Put(f.chunk)
		f.chunk = nil
	}
}

func (f *follower) close() {
	f.dropChunk()
	if f.reader != nil {
		f.reader.Release()
		f.reader.Close()
		f.reader = nil
	}
}
