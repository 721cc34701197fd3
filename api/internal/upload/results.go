// Package upload is the HTTP side of a write of many records. It responds with the result of
// each record or with a summary (results.go), and appends a body of lines while it arrives.
//
// A streamed body uses up to three goroutines. The handler's reads and parses lines and begins
// their appends, one chunk at a time (stream.go). A second one waits for the results and
// encodes them (responder.go), and a third sends them (spool.go). The chunks in flight are
// limited in number and in bytes (memory.go), so TCP slows a client that sends faster than
// the log syncs.
package upload

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/server/partition"
)

// Upload is one request with many records.
type Upload struct {
	W           http.ResponseWriter
	R           *http.Request
	Request     *write.Request
	Minimal     bool // respond with a summary (Prefer: return=minimal)
	NewResponse func(http.ResponseWriter, response.Format) *response.Writer
}

// Respond sends the final results of a body that is not streamed: 200 if all records are
// written, and 207 if some are. If none is, it sends nothing and returns the first error, or
// the first whose outcome is unknown.
func (u *Upload) Respond(results []write.Result) error {
	sum := summary{Upload: u}
	for i := range results {
		sum.add(&results[i], "index", int64(i))
	}
	if err := sum.problem(); err != nil {
		return err
	}
	out := u.NewResponse(u.W, response.JSON)
	defer out.Release()
	sum.send(out, results)
	return nil
}

// appendResult appends a result as schema BatchResultItem.
func (u *Upload) appendResult(dst []byte, res *write.Result) []byte {
	if res.Err() == nil {
		return res.AppendJSON(dst, u.Request.Acks)
	}
	if res.Line == 0 {
		return u.appendError(dst, res.Err(), "", 0)
	}
	return u.appendError(dst, withLineInDetail(res.Err(), res.Line), "line", res.Line)
}

// appendError appends a failed item. If field is not empty, it holds the record's position n.
func (u *Upload) appendError(dst []byte, err error, field string, n int64) []byte {
	dst = problem.AppendJSON(append(dst, `{"error":`...), u.W, u.R, err)
	if field != "" {
		dst = append(append(append(dst, `,"`...), field...), `":`...)
		dst = strconv.AppendInt(dst, n, 10)
	}
	return append(dst, '}')
}

// maxListedErrors is how many errors a minimal response lists.
const maxListedErrors = 100

// summary counts results. A minimal response has only these counts and the first errors. It
// is sent at the end, so its status is accurate, and a client that reads only after it has
// sent everything loses nothing.
type summary struct {
	*Upload
	written, failed int64
	listed          []byte // errors for a minimal response, each followed by a comma
	worst           worstError
	temporary       error // the first retryable error of an upload with an Idempotency-Key
}

// add counts a result. field names what n counts: lines, or elements of an array.
func (s *summary) add(res *write.Result, field string, n int64) {
	if res.Err() == nil {
		s.written++
		return
	}
	if s.worst.add(res) {
		s.noteTemporary(res.Err())
	}
	if s.failed++; s.Minimal && s.failed <= maxListedErrors {
		s.listed = append(s.appendError(s.listed, withLineInDetail(res.Err(), res.Line), field, n), ',')
	}
}

// addBodyError counts the error that stopped the body from being read to its end.
func (s *summary) addBodyError(err error) {
	s.noteTemporary(err)
	s.worst.prepend(err)
	s.failed++
	s.listed = append(s.appendError(s.listed, err, "", 0), ',')
}

func (s *summary) noteTemporary(err error) {
	if s.temporary != nil || !s.Minimal || s.Request.IdempotencyKey == "" {
		return
	}
	if p, _ := problem.From(err); p.Retryable || p.Code == problem.CodeOutcomeUnknown {
		s.temporary = err
	}
}

// problem is the error that replaces the response, if any. An upload with an
// Idempotency-Key is safe to retry, but HTTP clients take 207 for success and would not.
func (s *summary) problem() error {
	switch {
	case s.written == 0 && s.failed > 0:
		return s.worst.err
	case s.temporary == nil:
		return nil
	}
	p, _ := problem.From(s.temporary)
	return &problem.Error{
		Code: problem.CodeOutcomeUnknown, Cause: s.temporary,
		Detail: fmt.Sprintf("%d lines were written, others failed with %s; retry the upload with the same Idempotency-Key",
			s.written, p.Code),
	}
}

// send writes the response. Unless it is minimal, it lists results.
func (s *summary) send(out *response.Writer, results []write.Result) {
	switch {
	case s.failed > 0:
		out.Status = http.StatusMultiStatus
	case s.Request.Acks == partition.AcksNone:
		out.Status = http.StatusAccepted
	}
	b := append(append(out.Buf.B, `{"results":[`...), s.listed...)
	for i := 0; !s.Minimal && i < len(results); i++ {
		b = append(s.appendResult(b, &results[i]), ',')
	}
	b = strconv.AppendInt(append(bytes.TrimSuffix(b, []byte(",")), `],"failed":`...), s.failed, 10)
	if s.Minimal {
		b = strconv.AppendInt(append(b, `,"written":`...), s.written, 10)
	}
	out.Buf.B = append(b, "}\n"...)
	out.Finish()
}

// worstError is the error that represents a whole body: the first, or the first whose
// outcome is unknown.
type worstError struct {
	err  error
	last write.Result
}

// add takes a failed result, and returns false if it shares its error with the previous one.
func (e *worstError) add(res *write.Result) bool {
	if res.SameAppend(&e.last) {
		return false
	}
	e.last = *res
	if e.err == nil || problem.OutcomeOf(e.err) == problem.NotApplied && problem.OutcomeOf(res.Err()) == problem.Unknown {
		e.err = withLine(res.Err(), res.Line)
	}
	return true
}

// prepend treats err as if it had come first, but keeps an unknown outcome.
func (e *worstError) prepend(err error) {
	if e.err == nil || problem.OutcomeOf(e.err) == problem.NotApplied {
		e.err = err
	}
}

// withLine adds a line number, unless it is 0, to the fields and the detail of an error.
func withLine(err error, line int64) error {
	if line == 0 {
		return err
	}
	e, ok := errors.AsType[*problem.Error](err)
	if !ok {
		e = problem.Translate(err)
	}
	out := *e
	out.Members.Line, out.Cause = line, err
	return withLineInDetail(&out, line)
}

func withLineInDetail(err error, line int64) error {
	e, ok := errors.AsType[*problem.Error](err)
	if !ok || line == 0 {
		return err
	}
	out := *e
	out.Detail = "line " + strconv.FormatInt(line, 10) + ": " + e.Detail
	return &out
}
