package durablestreams

import (
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
)

// The values of the parameter live.
const liveLongPoll, liveSSE = "long-poll", "sse"

type readQuery struct {
	from     position
	withheld []byte
	live     string
	cursor   int64
}

// parseRead ignores unknown parameters, as the protocol requires.
func parseRead(raw string) (q readQuery, err error) {
	values, err := url.ParseQuery(raw)
	if err != nil {
		return q, problem.Errorf(problem.CodeInvalidParameter, "the query is malformed: separate its parameters with &, and percent-encode their values")
	}
	offsets, live := values["offset"], values["live"]
	q.from, q.live = position{Offset: beginning}, values.Get("live")
	q.cursor, _ = strconv.ParseInt(values.Get("cursor"), 10, 64) // it only varies the keys of caches
	switch {
	case len(live) > 1 || live != nil && q.live != liveLongPoll && q.live != liveSSE:
		return q, problem.InvalidParameter("live", "expected %s or %s once, got %s", liveLongPoll, liveSSE, problem.Quote(q.live))
	case len(offsets) > 1:
		return q, problem.InvalidParameter("offset", "is given twice")
	case offsets != nil:
		q.from, q.withheld, err = parseOffset(offsets[0])
	case live != nil:
		err = problem.InvalidParameter("offset", "is required with live; use -1 for the beginning, or now for the end")
	}
	return q, err
}

// nextCursor returns the number of the current interval, or else a later number than the client's.
func nextCursor(sent int64) string {
	const epoch, interval, maxJitter = 1728432000, 20, 180 // the protocol counts intervals of 20 seconds from 2024-10-09
	current := (time.Now().Unix() - epoch) / interval
	if sent >= current {
		current = min(sent, math.MaxInt64-maxJitter) + 1 + rand.Int64N(maxJitter)
	}
	return itoa(current)
}

// Describe serves HEAD, which does not extend the TTL.
func (a *Adapter) Describe(w http.ResponseWriter, r *http.Request) error {
	return a.withStream(w, r, func(t *target) error { return a.describe(w, r, t) })
}

func (a *Adapter) describe(w http.ResponseWriter, r *http.Request, t *target) error {
	var s *stream
	err := a.retry(w, r, false, func() (err error) {
		s, err = a.load(r.Context(), t, true)
		return err
	})
	if err != nil {
		return err
	} else if !s.exists {
		return t.unknown()
	}
	h := w.Header()
	h["Content-Type"], h["Cache-Control"] = []string{s.ContentType}, []string{"no-store"}
	if s.TTL != noTTL {
		h[headerTTL] = []string{itoa(s.TTL)}
	}
	if s.ExpiresAt != 0 {
		h[headerExpiresAt] = []string{time.UnixMilli(s.ExpiresAt).UTC().Format("2006-01-02T15:04:05.000Z")}
	}
	setEnd(h, s.tail, s.closed)
	w.WriteHeader(http.StatusOK)
	return nil
}

// Read serves GET.
func (a *Adapter) Read(w http.ResponseWriter, r *http.Request) error {
	q, err := parseRead(r.URL.RawQuery)
	if err != nil {
		return err
	}
	return a.withStream(w, r, func(t *target) error { return a.read(w, r, t, q) })
}

func (a *Adapter) read(w http.ResponseWriter, r *http.Request, t *target, q readQuery) error {
	f := a.newFollower(w, r, t, q.from)
	defer f.close()
	if err := a.retry(w, r, false, func() error { return f.lookUp(true) }); err != nil {
		return err
	}
	if q.withheld != nil && !isText(f.stream.ContentType) {
		return errReplaced()
	}
	f.withheld = q.withheld
	defer f.keepAlive()()
	out := response.NewWriter(w, response.Value, 2*a.Heartbeat, time.Now)
	defer out.Release()
	h := w.Header()
	h["Cache-Control"], h["Content-Security-Policy"] = []string{"no-store"}, []string{response.Sandbox}
	switch q.live {
	case liveSSE:
		return f.serveEvents(out, q)
	case liveLongPoll:
		return f.servePoll(out, q)
	}
	return f.serveAll(out, q)
}

// serveAll responds with all messages up to the current end, however many there are. With "live: false", the official
// TypeScript client would take a part of them for the whole stream.
func (f *follower) serveAll(out *response.Writer, q readQuery) error {
	goal := f.stream
	f.opts.End = goal.last + 1
	if f.at != goal.tail { // Errors of the first chunk, such as an offset that is gone, get their status.
		if err := f.next(false); err != nil {
			return err
		}
	}
	if f.setHeaders(q, goal.tail, true, goal.closed) {
		return nil
	}
	out.Buf.B = append(out.Buf.B, f.withheld...)
	separator := "["
	for {
		if f.chunk != nil && f.json {
			out.Buf.B, separator = append(out.Buf.B, separator...), ","
		}
		if f.chunk != nil {
			out.Buf.B = append(out.Buf.B, f.chunk.B...)
		}
		if f.at == goal.tail {
			break
		}
		start(out, http.StatusOK)
		out.Drain()
		err := out.Err
		if err == nil && f.delay > 0 {
			err = f.client.Throttle(f.r.Context(), out, f.delay, nil)
		}
		if err == nil {
			err = f.next(false)
		}
		if err != nil { // The headers have promised all messages, so the response must not look complete.
			middleware.NoteError(f.w, err)
			out.Flush()
			panic(http.ErrAbortHandler)
		}
	}
	if f.json && separator == "[" {
		out.Buf.B = append(out.Buf.B, '[')
	}
	f.finish(out)
	return nil
}

// servePoll responds with the next chunk, and waits up to a heartbeat for it.
func (f *follower) servePoll(out *response.Writer, q readQuery) error {
	for began, wait := time.Now(), false; ; wait = true {
		if err := f.next(wait); err != nil {
			return err
		}
		if f.chunk != nil || f.withheld != nil || f.closed || f.a.Reads.Draining() || elapsed(began, f.a.Heartbeat) {
			break
		}
		out.Release() // Thousands of waiting reads must not hold a buffer each.
	}
	h := f.w.Header()
	if !f.closed {
		h[headerCursor] = []string{nextCursor(q.cursor)}
	}
	if f.chunk == nil && f.withheld == nil {
		f.setPosition(f.at, f.upToDate, f.closed)
		f.w.WriteHeader(http.StatusNoContent)
		return nil
	}
	if f.setHeaders(q, f.at, f.upToDate, f.closed) {
		return nil
	}
	out.Acquire()
	if f.json {
		out.Buf.B = append(out.Buf.B, '[')
	}
	out.Buf.B = append(out.Buf.B, f.withheld...)
	if f.chunk != nil {
		out.Buf.B = append(out.Buf.B, f.chunk.B...)
	}
	f.finish(out)
	return nil
}

func (f *follower) setPosition(at position, upToDate, closed bool) {
	h := f.w.Header()
	if at.Offset == beginning {
		h[headerNextOffset] = []string{"-1"}
	} else {
		setEnd(h, at, closed)
	}
	if upToDate {
		h[headerUpToDate] = []string{"true"}
	}
}

// setHeaders sets the headers of a response with messages, and responds with 304 if the client has them. A cache must
// revalidate the response, so that it neither outlives a deletion nor keeps a read from extending the TTL.
func (f *follower) setHeaders(q readQuery, to position, upToDate, closed bool) (notModified bool) {
	h := f.w.Header()
	f.setPosition(to, upToDate, closed)
	if q.from.Offset != end {
		tag := itoa(f.stream.first) + ":" + formatOffset(q.from, q.withheld) + ":" + to.String()
		if closed {
			tag += ":c"
		}
		tag = `"` + tag + `"`
		h["Etag"], h["Cache-Control"] = []string{tag}, []string{"private, no-cache"}
		if request.MatchesETag(f.r.Header[request.IfNoneMatch], tag) {
			f.w.WriteHeader(http.StatusNotModified)
			return true
		}
	}
	h["Content-Type"] = []string{f.stream.ContentType}
	return false
}

// finish ends a response with messages.
func (f *follower) finish(out *response.Writer) {
	if f.json {
		out.Buf.B = append(out.Buf.B, ']')
	}
	if !out.Started {
		f.w.Header()["Content-Length"] = []string{strconv.Itoa(len(out.Buf.B))}
	}
	start(out, http.StatusOK)
	out.Drain()
}

// start sends the headers once. Unlike Writer.Start, it keeps the Content-Type.
func start(out *response.Writer, status int) {
	if !out.Started {
		out.Started = true
		out.W.WriteHeader(status)
	}
}
