package middleware

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/http1"
)

// StreamCharge is what a body without end is charged at once: a few lines and
// their results. Its handler charges what it holds beyond.
const StreamCharge = 1 << 20

// AnswerTimeout is how long an answer may take: from the headers of its request
// on, or from the last that came of a body which takes longer.
const AnswerTimeout = 5 * time.Minute

// Progress gives the rest of a body the time that it had in the beginning:
// something of it came. What counts is silence, not how long the whole takes.
func Progress(w http.ResponseWriter) {
	if resp := of(w); resp != nil {
		resp.progress()
	}
}

// progress is by the machine's clock, whatever Now says.
func (w *Response) progress() {
	now, rc := time.Now(), http.NewResponseController(w.ResponseWriter)
	_ = rc.SetReadDeadline(now.Add(w.chain.cfg.BodyTimeout)) // both fail on writers without one: tests
	_ = rc.SetWriteDeadline(now.Add(AnswerTimeout))
}

// Spec says what a route takes.
type Spec struct {
	Method, Pattern string
	// MaxBody is the most bytes of a body, as sent and decompressed. 0: the
	// route takes no body; what is sent is not read.
	MaxBody int64
	// StreamTypes are the media types whose bodies have no end.
	StreamTypes []string
	// StreamType is one more of them.
	StreamType string
	// IsStream, unless nil, reports whether a body of any other type has no end either.
	IsStream func(*http.Request) bool
	// WaitsForRoom, unless nil, reports whether a request waits up to Config.BodyTimeout for its admission.
	WaitsForRoom func(*http.Request) bool
	// Untraced routes make no spans: health and metrics.
	Untraced bool
	// Allow judges who sends the request, before any of its body is read. Nil:
	// everybody may.
	Allow func(w http.ResponseWriter, r *http.Request) error
}

// Route is one route's handler with what it passes.
type Route struct {
	chain   *Chain
	spec    *Spec  // a pointer keeps Route comparable
	name    string // of the span
	metrics *routeMetrics
	next    http.Handler

	largeBytes *atomic.Int64 // the size of the last large response; see awaitMemory
}

// Route is the inner half of the chain, around next.
func (c *Chain) Route(spec Spec, next http.Handler) *Route {
	if spec.StreamType != "" {
		spec.StreamTypes = append(slices.Clip(spec.StreamTypes), strings.ToLower(spec.StreamType))
	}
	return &Route{
		chain: c, spec: &spec, name: spec.Method + " " + spec.Pattern,
		metrics: c.metrics.route(spec.Method, spec.Pattern), next: next, largeBytes: new(atomic.Int64),
	}
}

// ServeHTTP implements http.Handler. w must come through the outer half.
func (rt *Route) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	resp := of(w)
	resp.route = rt
	if !rt.spec.Untraced {
		r = rt.trace(resp, r)
	}
	if rt.spec.Allow != nil {
		if err := rt.spec.Allow(w, r); err != nil {
			rt.chain.cfg.Fail(w, r, err)
			return
		}
	}
	if r.ContentLength != 0 && rt.spec.MaxBody > 0 {
		if err := rt.admit(resp, r); err != nil {
			rt.chain.cfg.Fail(w, r, err)
			return
		}
	}
	if err := rt.awaitMemory(resp, r); err != nil {
		rt.chain.cfg.Fail(w, r, err)
		return
	}
	v := r.Header["Accept-Encoding"]
	if len(v) > 0 {
		resp.accept = negotiate(v[0])
	}
	resp.conditions(r, v)
	if resp.rechecked.check != nil && r.ContentLength != 0 && !rt.streams(r) {
		rt.serveRechecked(resp, w, r)
		return
	}
	rt.next.ServeHTTP(w, r)
}

// streams reports whether the handler processes the body while it arrives.
func (rt *Route) streams(r *http.Request) bool {
	return len(rt.spec.StreamTypes) > 0 && slices.Contains(rt.spec.StreamTypes, mediaType(r.Header)) ||
		rt.spec.IsStream != nil && rt.spec.IsStream(r)
}

// admit decides on a body before any of it is read.
func (rt *Route) admit(resp *Response, r *http.Request) error {
	c := rt.chain
	stream := rt.streams(r)
	limit := rt.spec.MaxBody
	if stream {
		limit = 0
	}
	charge := r.ContentLength
	switch {
	case limit > 0 && charge > limit:
		return &BodyTooLargeError{Limit: limit}
	case stream:
		charge = StreamCharge
	case charge < 0: // chunked: charged as it comes
		charge = 0
	}
	if charge > 0 {
		if err := rt.acquire(r, charge); err != nil {
			return err
		}
		resp.held = charge
	}
	coding, err := codingOf(r.Header.Get("Content-Encoding"))
	if err != nil {
		return err
	}
	// This replaces the server's deadline, for this request. A stream's is its
	// handler's, line by line. It is the machine's clock that counts, whatever Now says.
	var deadline time.Time
	if !stream {
		deadline = time.Now().Add(c.cfg.BodyTimeout)
	}
	_ = http.NewResponseController(resp.ResponseWriter).SetReadDeadline(deadline) // fails on writers without one: tests
	if coding == identity && r.ContentLength > 0 {
		return nil
	}
	resp.body = body{
		owner: resp, src: r.Body, coding: coding, limit: limit, ratio: c.cfg.MaxRatio, stream: stream,
		admission: c.admission, held: &resp.held, codecs: &c.codecs,
	}
	r.Body = &resp.body
	if coding != identity {
		r.Header.Del("Content-Encoding")
		r.ContentLength = -1
	}
	return nil
}

// acquire reserves room for a body. A request that waits holds none of it, because its body is still in the socket.
func (rt *Route) acquire(r *http.Request, n int64) error {
	c := rt.chain
	if rt.spec.WaitsForRoom == nil || !rt.spec.WaitsForRoom(r) {
		return c.admission.acquire(n)
	}
	const pause = leastWait / 5
	for waited := time.Duration(0); waited < c.cfg.BodyTimeout && r.Context().Err() == nil; waited += pause {
		if c.admission.offer(n, max(c.admission.limit, n)) {
			return nil
		}
		http1.Leave(r.Context())
		time.Sleep(pause)
	}
	return c.admission.acquire(n)
}

// conditions takes the codings out of the ETags that a client sends back, so that
// handlers compare what they wrote. A write is about the value, whatever it was
// read in; for a read, what the client holds must be in a coding that it still
// accepts.
func (w *Response) conditions(r *http.Request, accept []string) {
	for i, v := range r.Header["If-Match"] {
		r.Header["If-Match"][i] = plainTags(v, gzipCoding, zstdCoding)
	}
	held := r.Header["If-None-Match"]
	if len(held) == 0 || len(accept) == 0 {
		return
	}
	w.holds = strings.Join(held, ", ")
	plain := make([]string, len(held))
	for i, v := range held {
		for _, c := range [...]coding{gzipCoding, zstdCoding} {
			if accepts(accept[0], c) {
				v = plainTags(v, c)
			}
		}
		plain[i] = v
	}
	r.Header["If-None-Match"] = plain
}

// mediaType is that of the body, in lower case.
func mediaType(h http.Header) string {
	v, _, _ := strings.Cut(h.Get("Content-Type"), ";")
	return strings.ToLower(strings.TrimSpace(v))
}

// Bounds of the wait that a refused request is told.
const (
	leastWait = 100 * time.Millisecond
	mostWait  = 30 * time.Second
	// rateWindow is how far back the rate of release is looked at.
	rateWindow = 2 * time.Second
)

// Admission bounds the bytes of request bodies that are held at once. The
// zero value admits nothing; use newAdmission.
type Admission struct {
	limit    int64
	now      func() time.Time
	used     atomic.Int64
	released atomic.Int64 // total, for the rate
	refused  atomic.Int64

	mu   sync.Mutex // guards the samples, taken when a request is refused
	prev sample
	last sample
}

type sample struct {
	at       time.Time
	released int64
}

func newAdmission(limit int64, now func() time.Time) *Admission {
	start := sample{at: now()}
	return &Admission{limit: limit, now: now, prev: start, last: start}
}

// acquire reserves n bytes or says when to come back. A request larger than
// the whole limit is admitted when nothing else is held: it has passed its
// route's own limit, and would otherwise never be served.
func (a *Admission) acquire(n int64) error {
	used := a.used.Add(n)
	if used <= a.limit || used == n {
		return nil
	}
	a.used.Add(-n)
	a.refused.Add(1)
	return &TooManyBytesError{Limit: a.limit, RetryAfter: a.wait(used - a.limit)}
}

// offer reserves n bytes if no more than limit are held with them.
func (a *Admission) offer(n, limit int64) bool {
	for {
		used := a.used.Load()
		if used+n > limit {
			return false
		}
		if a.used.CompareAndSwap(used, used+n) {
			return true
		}
	}
}

// Charge counts n bytes more among those that a request holds, if there is room;
// a negative n gives them back. What the handler could do without, spare, leaves
// half of the room to requests that can't. One call at a time.
func Charge(w http.ResponseWriter, n int64, spare bool) bool {
	resp := of(w)
	if resp == nil {
		return true
	}
	a := resp.chain.admission
	limit := a.limit
	if spare {
		limit /= 2
	}
	switch {
	case n < 0:
		a.release(-n)
	case !a.offer(n, limit):
		return false
	}
	resp.held += n
	return true
}

// release gives bytes back.
func (a *Admission) release(n int64) {
	a.used.Add(-n)
	a.released.Add(n)
}

// wait estimates how long the release of n bytes takes at the recent rate.
func (a *Admission) wait(n int64) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	now, released := a.now(), a.released.Load()
	if now.Sub(a.last.at) >= rateWindow {
		a.prev, a.last = a.last, sample{now, released}
	}
	elapsed, bytes := now.Sub(a.prev.at), released-a.prev.released
	if elapsed <= 0 || bytes <= 0 {
		return time.Second
	}
	wait := time.Duration(float64(n) / float64(bytes) * float64(elapsed))
	return min(max(wait, leastWait), mostWait)
}
