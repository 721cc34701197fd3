package api

import (
	"net/http"
	"time"

	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/response"
)

// stream is the response of a read that is not one page: NDJSON, server-sent events or raw
// values, up to the tail or live.
//
// It never queues. Records are read at the client's pace, so a slow client costs one buffer
// of response.FlushSize bytes, and nothing is dropped. If one write takes longer than a
// heartbeat, a live stream ends with the reason slow_reader; after twice that it is cut off.
//
// Between records it sends control messages, as events or as NDJSON lines with one field:
//
//	heartbeat  the position and the tail, at least every Limits.Heartbeat
//	end        the stream has ended, with the reason and the position
//	error      the stream has ended, with the problem
//
// The bare formats (value, records, csv) cannot carry these: their position and failed records are headers or trailers, and an
// error or a shutdown aborts the connection, so that a partial result never looks complete. A strict
// stream does both: it reports why it ends early, then aborts.
type stream struct {
	*response.Writer
	renderer
	s *Server
	r *http.Request
	p *readParams

	strict       bool      // the client may not look at the last line
	eventOpen    bool      // a "records" event is not finished yet
	hasRecords   bool      // at least one was sent
	lost         error     // records are missing from an export, which must therefore fail
	undecoded    bool      // Log-Schema-Error is set
	limitReached bool      // the last event id must not resume the stream
	record       []byte    // as JSON, for a row of CSV
	lastMessage  time.Time // of the last record or heartbeat

	// For a search: when it last reported progress and flushed, and until when it waits for a first match.
	lastProgress, lastFlush, waitUntil time.Time
}

// Reasons for the end of a stream, besides those in package recordjson.
const (
	endTail   = "tail"   // all records were sent
	endRange  = "end"    // the end offset was reached
	endClosed = "closed" // the key's stream is closed
	endLimit  = "limit"  // limit or max_bytes was reached
)

const (
	// topicChecks is how often, per heartbeat, a live stream checks its topics for changes that have no signal.
	topicChecks = 4
	// readOnlyStreamTime is how long a live stream lasts at least; see Deps.ReadOnly.
	readOnlyStreamTime = 3 * time.Second
	// progressInterval is how often a search sends a heartbeat, and matchDelay how long it may buffer a match.
	progressInterval = time.Second
	matchDelay       = 100 * time.Millisecond
)

// newStream prepares the response. Without a reader the stream can only fail.
func (s *Server) newStream(w http.ResponseWriter, r *http.Request, p *readParams, reader *read.Reader) *stream {
	st := &stream{Writer: s.newResponse(w, p.format), renderer: p.renderer(reader), s: s, r: r, p: p, lastMessage: s.now()}
	st.style.decoder = s.decoderFor(r.Context(), st.Writer, p.value, p.Decoder)
	h := w.Header()
	// A browser saves a download, and a cache stores a closed range, whatever its last line says.
	st.strict = p.strict || p.format.IsBare() || h["Content-Disposition"] != nil || h.Get("Cache-Control") == cacheMinute ||
		h.Get("Cache-Control") == cacheForever
	switch {
	case reader == nil:
	case p.Live:
		reader.OnGap(st.reportGaps)
		if st.style.decoder == nil { // what is decoded depends on the caller's permissions
			reader.ShareEncoding(st.style)
		}
	case p.format.IsBare():
		reader.OnGap(st.reportGapsInHeaders)
		st.reportGapsInHeaders() // those found by Open
	}
	if p.Live || st.search { // records may be far apart, and must not wait in a proxy's buffer
		h["Cache-Control"] = []string{"no-store, no-transform"}
		h["X-Accel-Buffering"] = []string{"no"} // nginx
	}
	if p.format.IsEventStream() {
		st.Buf.B = appendRetry(st.Buf.B)
	}
	if p.bom {
		st.Buf.B = append(st.Buf.B, "\ufeff"...)
	}
	if p.format == response.CSV {
		st.Buf.B = p.columns.AppendHeader(st.Buf.B)
	}
	return st
}

// writeStream responds with a stream. It returns an error only if nothing was sent.
func (s *Server) writeStream(w http.ResponseWriter, r *http.Request, p *readParams, reader *read.Reader) error {
	st := s.newStream(w, r, p, reader)
	defer st.Release()
	if st.search {
		st.BeforeWrite = reader.PauseScan
	}
	if p.format.IsBare() {
		w.Header()["Trailer"] = []string{st.trailerName()}
	}
	// Before it acts on a record, a client must know that offsets repeat, or that the history is cut.
	if !p.format.IsBare() && (reader.Rewound() || p.Live && reader.MayBeTruncated()) {
		st.reportGaps()
	}
	n, err := st.next()
	if r.Method == http.MethodHead && (n > 0 || err == nil) {
		st.Start() // HEAD does not wait for records
		return nil
	}
	// What arrives may be a control record, such as a fence. Then the wait continues.
	for more, deadline := p.Wait > 0 && !st.search, s.now().Add(p.Wait); more && n == 0 && err == nil && !p.Live; {
		st.Shrink()
		if more, err = reader.Await(r.Context(), deadline.Sub(s.now())); err == nil {
			n, err = st.next()
		}
	}
	if err != nil && n == 0 {
		delete(w.Header(), "Trailer")
		return s.failRead(w, r, p, err)
	}
	if !p.Live && err == nil && !p.Keys { // a listing must follow the keys that are overwritten meanwhile
		err = reader.StopAtTail(r.Context())
	}
	if p.Live && n == 0 {
		st.heartbeat() // gives the client a position to resume from
	}
	st.lastProgress, st.waitUntil = s.now(), s.now().Add(p.Wait)
	st.run(err)
	return nil
}

// next buffers one round of n records.
func (st *stream) next() (n int, err error) {
	index, n, err := st.reader.Next(st.r.Context(), st)
	st.closeRecordsEvent(index)
	st.hasRecords = st.hasRecords || n > 0
	return n, err
}

// run continues the stream after its first round, which has returned err.
func (st *stream) run(err error) {
	began := time.Now()
	if st.Reserved() {
		st.Drain()
	}
	for {
		switch delay := st.reader.TakeQuotaDelay(); {
		case err != nil:
			st.fail(err)
			return
		case st.Err != nil || st.r.Context().Err() != nil:
			if st.Err == nil {
				st.Deadline() // for the end of the body
			}
			st.abortIfStrict() // the client has disconnected, or has only closed its sending side
			return
		case st.reader.Full():
			st.limitReached = true
			st.end(endLimit)
			return
		case st.reader.Done() && st.p.Live:
			st.end(endRange)
			return
		case st.reader.Done():
			var more bool
			if more, err = st.awaitMatch(); more || err != nil {
				continue
			}
			st.end(endTail)
			return
		case st.p.Live && st.LongestWrite > st.s.limits.Heartbeat:
			st.end(recordjson.EndSlowReader)
			return
		case st.s.reads.Draining(), st.p.Live && st.s.readOnly() && time.Since(began) > readOnlyStreamTime:
			st.reader.PassUnmatched()
			st.end(recordjson.EndShutdown)
			return
		case delay > 0:
			err = st.throttle(delay)
			continue
		case st.p.Memory.ShouldYield():
			st.releaseMemory()
			continue
		}
		var n int
		switch n, err = st.next(); {
		case n > 0 || err != nil:
			st.lastMessage = st.s.now()
			if st.Buffered() >= response.FlushSize {
				st.Drain()
			}
			if st.search {
				st.reportProgress()
			}
		case st.reader.Progressed():
			st.reportProgress()
		case st.p.Live && st.reader.Closed():
			st.end(endClosed)
			return
		case st.p.Live:
			err = st.idle()
		default:
			st.end(endTail) // the last offsets hold no record, for example after compaction
			return
		}
	}
}

// releaseMemory sends what is buffered, and leaves the stream's memory to other responses.
func (st *stream) releaseMemory() {
	if st.Buffered() > 0 {
		st.Drain()
	}
	st.Release()
	st.reader.Release()
}

func (st *stream) throttle(delay time.Duration) error {
	if delay > time.Second || st.p.Memory.Full() {
		st.releaseMemory()
	}
	var heartbeat func()
	if st.p.Live {
		heartbeat = st.heartbeat
	}
	if err := st.p.client.throttle(st.r.Context(), st.Writer, delay, heartbeat); st.r.Context().Err() == nil {
		return err
	}
	return nil // run sees that the client has disconnected
}

// reportProgress flushes a search's matches, and sends its heartbeats.
func (st *stream) reportProgress() {
	now := st.s.now()
	switch {
	case !st.Format.IsBare() && now.Sub(st.lastProgress) >= progressInterval:
		st.heartbeat()
		st.lastProgress = now
	case st.Buffered() == 0 || now.Sub(st.lastFlush) < matchDelay:
		return
	}
	st.lastFlush = now
	st.Drain()
	st.Flush()
}

// awaitMatch waits for more records if a search has reached the tail without a match.
func (st *stream) awaitMatch() (more bool, err error) {
	left := st.waitUntil.Sub(st.s.now())
	if !st.search || st.hasRecords || left <= 0 || st.reader.Closed() {
		return false, nil
	}
	return st.reader.AwaitNewTail(st.r.Context(), left)
}

// idle sends what is buffered, or else waits for a reason to read again.
func (st *stream) idle() error {
	if st.Buffered() > 0 || !st.Started {
		st.Drain()
		st.Release() // the flush may block, and thousands of streams flush at the same time
		st.Flush()
		if st.search && st.Err == nil {
			st.ClearDeadline() // it is a timer, and those of thousands of idle streams slow down the scheduler
		}
		return nil
	}
	interval := st.s.limits.Heartbeat
	st.Release() // thousands of idle streams must not hold a buffer each
	waited, err := st.reader.Idle(st.r.Context(), interval/topicChecks)
	if waited && err == nil && st.s.now().Sub(st.lastMessage) >= interval-interval/topicChecks {
		st.reader.PassUnmatched()
		st.heartbeat()
	}
	return err
}
