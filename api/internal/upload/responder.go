package upload

import (
	"cmp"
	"net/http"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
)

// Results are not sent before a line is stored, because many clients look only at the status.
// A client that may be waiting for them, or whose body may be endless, must still learn that
// its lines fail. So its upload fails as a whole after failureIdle without input, or
// failureWait after the first failure.
//
// After a temporary failure, a partition stores no more lines of the upload. So a body that may
// be endless is read no further, and its request fails, whatever was stored. A read in progress is
// interrupted only after haltIdle without results, because that cancels the appends in flight.
const (
	haltIdle    = 100 * time.Millisecond
	failureIdle = 5 * time.Second
	failureWait = time.Minute
)

// responder reports the results of a stream in order: one line each, or a summary at the end.
type responder struct {
	*response.Writer
	st  *stream
	sum summary

	// For one line each. Until committed, the status is open and the spool holds the results back.
	committed bool
	deadline  time.Time // see failureWait
	gaveUp    bool

	halted bool // by a temporary failure
}

// run handles chunks until their channel is closed.
func (r *responder) run() {
	for draining := r.st.Draining; ; {
		select {
		case c, ok := <-r.st.chunks:
			if !ok {
				return
			}
			r.report(c)
		case <-r.haltTimeout():
			if !r.st.appending.Load() {
				r.st.interrupt()
			}
		case <-r.failureTimeout():
			if r.gaveUp = !r.st.appending.Load() || !time.Now().Before(r.deadline); r.gaveUp {
				r.st.interrupt()
			}
		case <-draining:
			draining = nil
			r.st.interrupt()
		}
		if r.Err != nil && !r.st.stop.Load() {
			r.st.interrupt() // the client does not read the results
		}
	}
}

// haltTimeout is nil unless the upload is halted.
func (r *responder) haltTimeout() <-chan time.Time {
	if !r.halted {
		return nil
	}
	return time.After(haltIdle)
}

// failureTimeout fires when an upload with only failures must end. It is nil if the client
// expects the response after the body.
func (r *responder) failureTimeout() <-chan time.Time {
	if r.committed || r.sum.failed == 0 || r.st.spool == nil || r.st.spool.afterBody || r.st.stop.Load() {
		return nil
	}
	if r.deadline.IsZero() {
		r.deadline = time.Now().Add(failureWait)
	}
	return time.After(min(failureIdle, time.Until(r.deadline)))
}

// report waits for the results of a chunk, and counts or writes them. It sends what it has
// only when no further result is ready, so under load one write carries many lines.
func (r *responder) report(c *chunk) {
	ctx, minimal := r.st.R.Context(), r.st.Minimal
	for i := range c.results {
		res := &c.results[i]
		if len(r.Buf.B) > 0 && !res.Ready() {
			r.drain()
		}
		for res.Wait(ctx); res.Repeats >= 0; res.Repeats, res.Line = res.Repeats-1, res.Line+1 {
			r.sum.add(res, res.Line)
			if r.sum.temporary != nil && !r.halted && !hasLength(r.st.R) {
				r.halted = true
				r.st.stop.Store(true)
			}
			if minimal {
				continue
			}
			if res.Err() == nil && r.sum.written == 1 && r.st.spool.complete() {
				r.committed = true
				r.Start()
				r.st.spool.release()
			}
			if r.Buf.B = append(r.st.appendResult(r.Buf.B, res), '\n'); len(r.Buf.B) >= response.FlushSize {
				r.drain()
			}
		}
	}
	if !minimal && len(r.st.chunks) == 0 {
		r.drain()
	}
	r.st.release(c)
}

func (r *responder) drain() {
	if r.committed {
		r.Drain()
		return
	}
	r.st.spool.withhold(r.Buf.B)
	r.Buf.B = r.Buf.B[:0]
}

// finish ends the response. bodyErr is why the body was not read to its end, or nil.
func (r *responder) finish(bodyErr error) {
	if sp := r.st.spool; sp != nil {
		r.W, r.Ctrl, r.Err = sp.ResponseWriter, sp.ctrl, sp.close()
	}
	r.Deadline()
	halted := r.halted && bodyErr != nil
	if halted {
		bodyErr = problem.Errorf(problem.CodeRequestTimeout, "the upload was stopped after a temporary failure; send the failed and the remaining lines again")
	}
	stopped := r.gaveUp && bodyErr != nil
	if stopped { // a line that was in flight may have been stored since
		bodyErr = problem.Errorf(problem.CodeRequestTimeout, "the upload was stopped because its first lines all failed; send the remaining lines again")
	}
	var failed error
	switch {
	case r.committed:
	case halted:
		e := copyProblem(r.sum.anyFailure())
		e.Detail += "; the rest of the body was not read"
		failed = e
	case stopped && r.sum.written == 0:
		e := copyProblem(r.sum.problem())
		e.Detail += "; the upload was stopped because every line so far has failed"
		failed = e
	default:
		if bodyErr != nil {
			r.sum.addBodyError(bodyErr)
		}
		if failed = r.sum.problem(); failed == nil && !r.st.Minimal { // the spool may have dropped results
			failed = r.sum.anyFailure()
		}
	}
	r.sum.warning = r.st.csvWarning
	if r.sum.warning == "" && r.sum.failed == 0 && bodyErr == nil {
		r.sum.warning = cmp.Or(r.st.warning(r.sum.written), r.st.Request.HistoryWarning())
	}
	if r.sum.warning != "" && !r.st.Minimal { // a response of lines has no other place for it
		name := response.WarningHeader
		if r.Started {
			name = http.TrailerPrefix + name
		}
		r.W.Header()[name] = []string{r.sum.warning}
	}
	switch {
	case failed != nil:
		if bodyErr != nil && r.st.R.ProtoMajor == 1 {
			r.W.Header()["Connection"] = []string{"close"} // the rest of the body is not a request
		}
		problem.Write(r.W, r.st.R, r.st.explain(failed))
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
