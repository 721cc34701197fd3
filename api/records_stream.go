package api

import (
	"net/http"
	"time"

	"github.com/chroniklog/chronik/api/internal/bufpool"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/timerpool"
)

// A stream is the answer of a read that is not one page: NDJSON, server-sent
// events, or bare values; until the tail, or live.
//
// It never queues: records are read from the log at the pace at which the
// client takes them, so a slow client costs one piece of response.FlushSize bytes, and
// nothing is ever dropped. A client that takes longer than a heartbeat for one
// piece is told to come back (event end, reason slow_reader); one that takes
// twice as long is cut off.
//
// Between records it tells, in the form of the format, where it is:
//
//	heartbeat  the position and the tail; at the latest after Limits.Heartbeat
//	end        the stream is over, with the reason and where to go on
//	error      the stream is over, with the problem
//
// as an event of that name, or as an NDJSON line with that one member. Bare
// values have no room for it: their position is a trailer, and an error or a
// shutdown aborts the connection, so that a partial result never looks complete.
// A strict stream does both: it reports why it ends early, then aborts.
type stream struct {
	*response.Writer
	s     *Server
	r     *http.Request
	feed  *feed // nil: only an error is to be told
	live  bool
	embed bool
	left  int64 // records
	room  int64 // bytes
	bound bool  // the client has said how many records it wants
	open  bool  // an event records has begun
	last  time.Time

	strict bool // nobody may be looking at the last line

	// Of a search: when it told how far it is, and showed what it found; until
	// when a finite one that finds nothing waits for what comes.
	told, shown, patience time.Time
	found                 bool
}

// Reasons for the end of a stream.
const (
	endTail  = "tail"  // all that there was has been sent
	endRange = "end"   // the offset end was reached
	endLimit = "limit" // limit or max_bytes was reached
)

// growthChecks is how often, per heartbeat, an idle stream looks whether its
// topic has got partitions or has gone.
const growthChecks = 4

func (s *Server) newStream(w http.ResponseWriter, r *http.Request, p *readParams, f *feed) *stream {
	st := &stream{
		Writer: s.newResponse(w, p.format), s: s, r: r, feed: f, live: p.live(), embed: p.embed,
		left: p.budget(), room: p.byteBudget(), bound: p.limit >= 0, last: s.now(),
	}
	h := w.Header()
	// A browser saves a download, and a cache stores a closed range, whatever its last line says.
	st.strict = p.strict || p.format == response.Value || h["Content-Disposition"] != nil || h.Get("Cache-Control") == cacheMinute ||
		h.Get("Cache-Control") == cacheForever
	if f != nil && f.resumed != nil && f.resumed.left != unlimited {
		st.left, st.bound = f.resumed.left, true
	}
	switch {
	case f == nil:
	case st.live:
		f.onMiss = st.miss
	case p.format == response.Value:
		f.onMiss = func() {
			f.headMissed(h, st.Started)
			if !st.Started {
				fitMissed(r, h)
			}
		}
		if len(f.missed) > 0 { // when the read began
			f.onMiss()
		}
	}
	if st.live || p.searches() { // records may be far apart, and must not wait in a proxy's buffer
		h["Cache-Control"] = []string{"no-store, no-transform"}
		h["X-Accel-Buffering"] = []string{"no"} // nginx
	}
	if p.format.IsEventStream() {
		st.Buf.B = appendRetry(st.Buf.B)
	}
	return st
}

// writeStream answers with a stream. The error that it returns came before
// anything was sent.
func (s *Server) writeStream(w http.ResponseWriter, r *http.Request, p *readParams, f *feed) error {
	st := s.newStream(w, r, p, f)
	defer st.Release()
	if p.format == response.Value {
		w.Header()["Trailer"] = []string{st.trailer()}
	}
	n, err := st.turn()
	if r.Method == http.MethodHead && (n > 0 || err == nil) {
		st.Start() // who wants the head only does not wait for records
		return nil
	}
	// What comes first may be no record: a fence, say. The wait goes on then.
	for more, deadline := p.wait > 0 && f.scan == nil, s.now().Add(p.wait); more && n == 0 && err == nil && !st.live; {
		if more, err = f.await(r.Context(), deadline.Sub(s.now())); err == nil {
			n, err = st.turn()
		}
	}
	if err != nil && n == 0 {
		delete(w.Header(), "Trailer")
		return s.failRead(w, r, p, err)
	}
	if !st.live && err == nil && !p.listsKeys() { // a key that is written meanwhile has to come later
		err = f.stopAtTail(r.Context())
		f.requireTail()
	}
	if st.live && n == 0 {
		st.heartbeat() // at once: a place to resume from
	}
	st.told, st.patience = s.now(), s.now().Add(p.wait)
	st.run(err)
	return nil
}

// requireTail makes later reads wait for a leader that knows the tail which stopAtTail has
// seen. A new leader may not yet, and its empty result would look like the end of the log.
func (f *feed) requireTail() {
	for i := range f.spans {
		sp := &f.spans[i]
		sp.atLeast = max(sp.atLeast, min(sp.end, sp.offsets.HighWatermark))
	}
}

// turn gathers one round of records; n is how many.
func (st *stream) turn() (n int, err error) {
	index, n, err := st.feed.round(st.r.Context(), readChunk, st)
	if st.open {
		st.closeEvent(index)
	}
	st.found = st.found || n > 0
	return n, err
}

// run is the stream's life from its first turn on, which ended with err.
func (st *stream) run(err error) {
	for {
		switch {
		case err != nil:
			st.fail(err)
			return
		case st.Err != nil || st.r.Context().Err() != nil:
			st.abortIfStrict() // the client has gone, or has only closed its sending side
			return
		case st.left <= 0 || st.room <= 0:
			st.left, st.bound = 0, true
			st.end(endLimit)
			return
		case st.feed.done():
			var more bool
			if more, err = st.await(); more || err != nil {
				continue
			}
			st.end(st.doneReason())
			return
		case st.live && st.LastWrite > st.s.limits.Heartbeat:
			st.end(recordjson.EndSlowReader)
			return
		case st.draining():
			st.end(recordjson.EndShutdown)
			return
		case st.feed.overdrawn > 0:
			err = st.throttle()
			continue
		}
		var n int
		if n, err = st.turn(); n > 0 || err != nil {
			st.last = st.s.now()
			if len(st.Buf.B) >= response.FlushSize {
				st.Drain()
			}
			if st.feed.scan != nil {
				st.progress()
			}
			continue
		}
		if st.feed.moved {
			st.progress()
			continue
		}
		if !st.live {
			st.end(endTail) // the last offsets hold no record: compacted
			return
		}
		err = st.idle()
	}
}

// throttle waits for the reader's quota.
func (st *stream) throttle() error {
	var heartbeat func()
	if st.live {
		heartbeat = st.heartbeat
	}
	if err := st.feed.throttle(st.r.Context(), st.Writer, heartbeat); st.r.Context().Err() == nil {
		return err
	}
	return nil // run sees that the client has gone
}

// progress shows soon what a search has found, and each second how far it is.
func (st *stream) progress() {
	now := st.s.now()
	switch {
	case st.Format != response.Value && now.Sub(st.told) >= searchBeat:
		st.heartbeat()
		st.told = now
	case len(st.Buf.B) == 0 || now.Sub(st.shown) < searchShow:
		return
	}
	st.shown = now
	st.Drain()
	st.Flush()
}

// await has a finite search that found nothing up to the tail wait for more.
func (st *stream) await() (more bool, err error) {
	left := st.patience.Sub(st.s.now())
	if st.feed.scan == nil || st.live || st.found || left <= 0 || !st.feed.reopen() {
		return false, nil
	}
	if more, err = st.feed.await(st.r.Context(), left); err == nil {
		err = st.feed.stopAtTail(st.r.Context())
	}
	return more, err
}

func (st *stream) doneReason() string {
	if st.live {
		return endRange
	}
	return endTail
}

func (st *stream) draining() bool {
	select {
	case <-st.s.broker.Draining():
		return true
	default:
		return false
	}
}

// idle sends what was gathered and waits for a reason to look again. The
// subscription comes before the look that finds nothing, so no signal is lost.
func (st *stream) idle() error {
	if len(st.Buf.B) > 0 || !st.Started {
		st.Drain()
		st.Flush()
		return nil
	}
	if st.feed.wake == nil {
		return st.feed.watch()
	}
	st.feed.scan.leave()
	beat := st.s.limits.Heartbeat
	bufpool.Put(st.Buf) // thousands of idle streams hold none
	st.Buf = nil
	t := timerpool.Get(beat / growthChecks)
	select {
	case <-st.feed.wake:
	case <-st.r.Context().Done():
	case <-st.s.broker.Draining():
	case <-t.C:
	}
	timerpool.Put(t)
	st.Buf = bufpool.Get()
	err := st.feed.grow()
	if err == nil && st.s.now().Sub(st.last) >= beat-beat/growthChecks {
		st.heartbeat()
	}
	return err
}
