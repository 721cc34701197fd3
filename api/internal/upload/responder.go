package upload

import (
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
)

// rejectionsWait is how long a response that begins with rejected lines waits for a line
// that is written. If no line is written, the request should fail as a whole, because many
// clients look only at the status.
const rejectionsWait = time.Second

// responder reports the results of a stream in order: one line each, or a summary at the end.
type responder struct {
	*response.Writer
	st  *stream
	sum summary // without Minimal, only its worst error is used

	// While deferred is set, every line so far was rejected. Their chunks wait in rejected
	// until timer, which starts at the first one, fires.
	deferred bool
	rejected []*chunk
	timer    <-chan time.Time
}

// run handles chunks until their channel is closed.
func (r *responder) run() {
	for draining := r.st.Draining; ; {
		select {
		case c, ok := <-r.st.chunks:
			if !ok {
				return
			}
			r.handle(c)
		case <-r.timer:
			r.startResponse()
		case <-draining:
			draining = nil
			r.st.interrupt()
		}
		if r.Err != nil && !r.st.stop.Load() {
			r.st.interrupt() // the client does not read the results
		}
	}
}

func (r *responder) handle(c *chunk) {
	if r.deferred && r.allRejected(c) {
		r.rejected = append(r.rejected, c)
		return
	}
	r.startResponse()
	r.report(c)
}

// startResponse reports the deferred chunks, if any.
func (r *responder) startResponse() {
	for _, c := range r.rejected {
		r.report(c)
	}
	r.deferred, r.rejected, r.timer = false, nil, nil
}

// allRejected reports whether all lines of a chunk are rejected before the timer fires.
func (r *responder) allRejected(c *chunk) bool {
	for i := range c.results {
		res := &c.results[i]
		if r.timer != nil && !res.ReadyBefore(r.timer) {
			return false
		}
		if res.Wait(r.st.R.Context()); res.Err() == nil {
			return false
		}
		if r.timer == nil {
			r.timer = time.After(rejectionsWait)
		}
		r.sum.worst.add(res)
	}
	return true
}

// report waits for the results of a chunk, and counts or writes them. It sends what it has
// only when no further result is ready, so under load one write carries many lines.
func (r *responder) report(c *chunk) {
	ctx, minimal := r.st.R.Context(), r.st.Minimal
	for i := range c.results {
		res := &c.results[i]
		if len(r.Buf.B) > 0 && !res.Ready() {
			r.Drain()
		}
		for res.Wait(ctx); res.Repeats >= 0; res.Repeats, res.Line = res.Repeats-1, res.Line+1 {
			if minimal {
				r.sum.add(res, "line", res.Line)
			} else if r.Buf.B = append(r.st.appendResult(r.Buf.B, res), '\n'); len(r.Buf.B) >= response.FlushSize {
				r.Drain()
			}
		}
	}
	if !minimal && len(r.st.chunks) == 0 {
		r.Drain()
	}
	r.st.release(c)
}

// finish ends the response. bodyErr is why the body was not read to its end, or nil.
func (r *responder) finish(bodyErr error) {
	if sp := r.st.spool; sp != nil {
		r.W, r.Ctrl, r.Err = sp.ResponseWriter, sp.ctrl, sp.close()
	}
	r.Deadline()
	var failed error
	switch {
	case r.st.Minimal:
		if bodyErr != nil {
			r.sum.addBodyError(bodyErr)
		}
		failed = r.sum.problem()
	case r.deferred:
		if bodyErr != nil {
			r.sum.worst.prepend(bodyErr)
		}
		failed = r.sum.worst.err
	}
	switch {
	case failed != nil:
		if bodyErr != nil && r.st.R.ProtoMajor == 1 {
			r.W.Header()["Connection"] = []string{"close"} // the rest of the body is not a request
		}
		problem.Write(r.W, r.st.R, failed)
	case r.st.Minimal:
		r.sum.send(r.Writer, nil)
	default:
		if bodyErr != nil {
			r.Buf.B = append(r.st.appendError(r.Buf.B, bodyErr, "", 0), '\n')
		}
		r.Finish()
	}
	if bodyErr != nil {
		r.Flush()
	}
}
