package api

import (
	"errors"
	"net/http"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
)

// refusalsWait is how long an answer that begins with refused lines waits for one
// that is written. A body of which no line was written is to fail as a whole:
// many clients look at nothing but the status.
const refusalsWait = time.Second

// lineAnswer answers the lines of a stream in order, a line for each, or all of
// them together at the end.
type lineAnswer struct {
	*response.Writer
	st    *lineStream
	short *tally // nil: a line for each

	// silent: nothing but refusals yet. They wait in refused, from the first on
	// no longer than patience.
	silent   bool
	refused  []*piece
	patience *time.Timer
	worst    worstError
}

func newLineAnswer(st *lineStream, w http.ResponseWriter) *lineAnswer {
	_ = st.ctrl.SetWriteDeadline(time.Time{}) // the body may have no end
	if st.p.short {
		return &lineAnswer{Writer: st.s.newResponse(w, response.JSON), st: st, short: &tally{w: w, r: st.r, p: st.p}}
	}
	st.spool = newLineSpool(w, st.r, &st.load, writeTimeout*st.s.limits.Heartbeat)
	return &lineAnswer{Writer: st.s.newResponse(st.spool, response.NDJSON), st: st, silent: true}
}

// run takes the pieces until the last one. It writes when no further answer is
// there yet: under load a write carries many lines.
func (a *lineAnswer) run() {
	draining := a.st.s.broker.Draining()
	for {
		var patience <-chan time.Time
		if a.patience != nil {
			patience = a.patience.C
		}
		select {
		case pc, ok := <-a.st.pieces:
			if !ok {
				return
			}
			a.take(pc)
		case <-patience:
			a.speak()
		case <-draining:
			draining = nil
			a.st.interrupt()
		}
		if a.Err != nil && !a.st.stop.Load() {
			a.st.interrupt() // nobody reads the answers
		}
	}
}

func (a *lineAnswer) take(pc *piece) {
	if a.short != nil {
		for i := range pc.results {
			res := &pc.results[i]
			res.wait(a.st.r.Context(), a.st.s)
			for ; res.also >= 0; res.also-- {
				a.short.add(res, "line", res.line)
				res.line++
			}
		}
		a.st.answered(pc)
		return
	}
	if a.silent {
		if a.allRefused(pc) {
			a.refused = append(a.refused, pc)
			return
		}
		a.speak()
	}
	a.tell(pc)
}

// speak begins the answer.
func (a *lineAnswer) speak() {
	a.silent = false
	if a.patience != nil {
		a.patience.Stop()
		a.patience = nil
	}
	for _, pc := range a.refused {
		a.tell(pc)
	}
	a.refused = nil
}

// allRefused waits for the results of a piece, and tells whether there is still
// nothing else to tell than refusals.
func (a *lineAnswer) allRefused(pc *piece) bool {
	for i := range pc.results {
		res := &pc.results[i]
		if !a.awaits(res.outcome) {
			return false
		}
		res.wait(a.st.r.Context(), a.st.s)
		if res.err == nil {
			return false
		}
		if a.patience == nil {
			a.patience = time.NewTimer(refusalsWait)
		}
		a.worst.add(res)
	}
	return true
}

// awaits waits for an outcome as long as the refusals before it may wait.
func (a *lineAnswer) awaits(o *outcome) bool {
	switch {
	case a.patience == nil, o.waited, ready(o):
		return true
	case o.pending == nil || o.held:
		return false // it is sent by who waits for it
	}
	select {
	case <-o.pending.Done():
		return true
	case <-a.patience.C:
		return false
	}
}

// tell writes the results of a piece.
func (a *lineAnswer) tell(pc *piece) {
	for i := range pc.results {
		res := &pc.results[i]
		if !res.waited && !ready(res.outcome) && len(a.Buf.B) > 0 {
			a.Drain() // the client need not wait for what is not there yet
		}
		res.wait(a.st.r.Context(), a.st.s)
		for ; res.also >= 0; res.also-- {
			a.Buf.B = append(appendResult(a.Buf.B, a.W, a.st.r, a.st.p, res), '\n')
			if len(a.Buf.B) >= response.FlushSize {
				a.Drain()
			}
			res.line++
		}
	}
	if len(a.st.pieces) == 0 {
		a.Drain()
	}
	a.st.answered(pc)
}

// end ends the answer. cut is why the body was not read to its end; nil: it was.
func (a *lineAnswer) end(cut error) {
	if sp := a.st.spool; sp != nil {
		a.W, a.Ctrl, a.Err = sp.ResponseWriter, sp.ctrl, sp.close()
	}
	a.Deadline()
	if a.short != nil {
		a.endShort(cut)
		return
	}
	if a.silent {
		if cut != nil {
			a.worst.first(cut)
		}
		if a.worst.err != nil {
			a.fail(a.worst.err, cut != nil)
			return
		}
	}
	if cut != nil {
		a.Buf.B = append(a.Buf.B, `{"error":`...)
		a.Buf.B = problem.AppendJSON(a.Buf.B, a.W, a.st.r, cut)
		a.Buf.B = append(a.Buf.B, "}\n"...)
	}
	a.Finish()
	if cut != nil {
		a.Flush()
	}
}

func (a *lineAnswer) endShort(cut error) {
	if cut != nil {
		a.short.cut(cut)
	}
	if err := a.short.problem(); err != nil {
		a.fail(err, cut != nil)
		return
	}
	a.short.tell(a.Writer)
	if cut != nil {
		a.Flush()
	}
}

// fail responds with a problem instead of results.
func (a *lineAnswer) fail(err error, unread bool) {
	if unread && a.st.r.ProtoMajor == 1 {
		a.W.Header()["Connection"] = []string{"close"} // what is left of the body is no request
	}
	problem.Write(a.W, a.st.r, err)
	if unread {
		a.Flush()
	}
}

// worstError is the error that stands for all: the first, or the first whose
// outcome is unknown.
type worstError struct {
	err  error
	seen *outcome // the last one: lines that fail alike share it
}

// add takes the error of a result.
func (e *worstError) add(res *result) {
	if res.outcome != e.seen {
		e.seen = res.outcome
		e.next(res.err, res.line)
	}
}

func (e *worstError) next(err error, line int64) {
	if e.err == nil || problem.OutcomeOf(e.err) == problem.NotApplied && problem.OutcomeOf(err) == problem.Unknown {
		e.err = atLine(err, line)
	}
}

// first puts an error before those that were added.
func (e *worstError) first(err error) {
	if e.err == nil || problem.OutcomeOf(e.err) == problem.NotApplied {
		e.err = err
	}
}

// atLine is an error of a whole body that tells its line; 0: it has none.
func atLine(err error, line int64) error {
	if line == 0 {
		return err
	}
	var e *problem.Error
	if !errors.As(err, &e) {
		e = problem.Translate(err)
	}
	own := *e
	own.Members.Line, own.Cause = line, err
	return inLine(&own, line)
}

// inLine names the line in an error's detail.
func inLine(err error, line int64) error {
	var e *problem.Error
	if !errors.As(err, &e) || line == 0 {
		return err
	}
	out := *e
	out.Detail = "line " + itoa(line) + ": " + e.Detail
	return &out
}
