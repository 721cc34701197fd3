package api

import (
	"net/http"
	"strconv"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server/partition"
)

// shownErrors is how many errors a short answer tells.
const shownErrors = 100

// tally is the short answer to many records (Prefer: return=minimal): how many
// were written, and the first errors. It comes when all is done, so its status is
// true, and who reads it only after sending loses nothing.
type tally struct {
	w http.ResponseWriter
	r *http.Request
	p *produce

	written, failed int64
	shown           []byte // errors, with a comma behind each
	worst           worstError
	temporary       error // the first retryable error of an upload with an Idempotency-Key
}

// add counts a result. place names what n counts: lines, or elements of an array.
func (t *tally) add(res *result, place string, n int64) {
	if res.err == nil {
		t.written++
		return
	}
	if res.outcome != t.worst.seen {
		t.noteTemporary(res.err)
	}
	t.worst.add(res)
	if t.failed++; t.failed > shownErrors {
		return
	}
	t.shown = append(t.shown, `{"error":`...)
	t.shown = problem.AppendJSON(t.shown, t.w, t.r, inLine(res.err, res.line))
	t.shown = append(append(append(t.shown, `,"`...), place...), `":`...)
	t.shown = append(strconv.AppendInt(t.shown, n, 10), "},"...)
}

// cut counts the error for which a body was not read to its end.
func (t *tally) cut(err error) {
	t.noteTemporary(err)
	t.worst.first(err)
	t.failed++
	t.shown = append(t.shown, `{"error":`...)
	t.shown = problem.AppendJSON(t.shown, t.w, t.r, err)
	t.shown = append(t.shown, "},"...)
}

func (t *tally) noteTemporary(err error) {
	if t.temporary != nil || t.p.idemKey == "" {
		return
	}
	if p, _ := problem.From(err); p.Retryable || p.Code == problem.CodeOutcomeUnknown {
		t.temporary = err
	}
}

// problem is the error that replaces the short response, if any. An upload with an
// Idempotency-Key is safe to retry, but HTTP clients take 207 for success and would not.
func (t *tally) problem() error {
	switch {
	case t.none():
		return t.worst.err
	case t.temporary == nil:
		return nil
	}
	p, _ := problem.From(t.temporary)
	return &problem.Error{
		Code: problem.CodeOutcomeUnknown, Cause: t.temporary,
		Detail: itoa(t.written) + " lines were written, others failed with " + p.Code + "; retry the upload with the same Idempotency-Key",
	}
}

// none tells that there were records, or a reason for there being none, and that
// nothing was written.
func (t *tally) none() bool { return t.written == 0 && t.failed > 0 }

// tell writes the answer.
func (t *tally) tell(out *response.Writer) {
	switch {
	case t.failed > 0:
		out.Status = http.StatusMultiStatus
	case t.p.acks == partition.AcksNone:
		out.Status = http.StatusAccepted
	}
	b := append(out.Buf.B, `{"results":[`...)
	if len(t.shown) > 0 {
		b = append(b, t.shown[:len(t.shown)-1]...)
	}
	b = append(b, `],"failed":`...)
	b = strconv.AppendInt(b, t.failed, 10)
	b = append(b, `,"written":`...)
	b = strconv.AppendInt(b, t.written, 10)
	out.Buf.B = append(b, "}\n"...)
	out.Finish()
}
