// Package upload is the HTTP side of a write of many records. It responds with the result of
// each record or with a summary (results.go), and appends a body of lines while it arrives.
//
// A streamed body uses up to three goroutines. The handler's reads and parses lines and begins
// their appends, one chunk at a time (stream.go). A second one waits for the results and
// encodes them (responder.go), and a third sends them (spool.go). The chunks in flight are
// limited in number and in bytes (memory.go), so TCP slows a client that sends faster than
// the log syncs. Plain JSON events take the place of lines in the same way (events.go).
package upload

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/server/partition"
)

// Upload is one request with many records.
type Upload struct {
	W       http.ResponseWriter
	R       *http.Request
	Request *write.Request
	Minimal bool // respond with a summary (Prefer: return=minimal)
	// Strict makes any failed record fail the request, for clients that look only at the status.
	Strict      bool
	NewResponse func(http.ResponseWriter, response.Format) *response.Writer

	array       bool  // the records are elements of an array, so they have an index and no line
	missingKeys int64 // events without their key field; only the goroutine that reads the body uses it
}

// Respond sends the final results of a body that is not streamed: 200 if all records are
// written, and 207 if some are. If none is, it sends nothing and returns the worstError.
func (u *Upload) Respond(results []write.Result) error {
	u.array = true
	sum := summary{Upload: u, warning: u.Request.HistoryWarning()}
	for i := range results {
		sum.add(&results[i], int64(i)+1)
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
	return u.appendFailure(dst, res, res.Line)
}

// appendFailure appends a failed result with its position n, from 1.
func (u *Upload) appendFailure(dst []byte, res *write.Result, n int64) []byte {
	err := u.locateInDetail(res.Err(), res.Line)
	if u.array {
		return u.appendError(dst, err, "index", n-1)
	}
	return u.appendError(dst, err, "line", n)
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
	last            write.Result // the latest failure; the following ones often share its error
	temporary       error        // the first error that a retry may avoid
	warning         string
}

// add counts a result. n is its line, or its position in an array, from 1.
func (s *summary) add(res *write.Result, n int64) {
	if res.Err() == nil {
		s.written++
		return
	}
	if !res.SameAppend(&s.last) {
		s.last = *res
		s.noteTemporary(res.Err())
		if rank := rankOf(res.Err()); s.worst.err == nil || rank > s.worst.rank {
			s.worst = worstError{s.locate(res.Err(), res.Line), rank}
		}
	}
	if s.failed++; s.Minimal && s.failed <= maxListedErrors {
		s.listed = append(s.appendFailure(s.listed, res, n), ',')
	}
}

// addBodyError counts the error that stopped the body from being read to its end.
func (s *summary) addBodyError(err error) {
	s.noteTemporary(err)
	if rank := rankOf(err); s.worst.rank != rankUnknown && rank >= s.worst.rank { // as if it had come first
		s.worst = worstError{err, rank}
	}
	s.failed++
	s.listed = append(s.appendError(s.listed, err, "", 0), ',')
}

func (s *summary) noteTemporary(err error) {
	if s.temporary != nil {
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
	case s.Strict, s.temporary != nil && s.written > 0 && s.Minimal && s.Request.IdempotencyKey != "":
		return s.anyFailure()
	case s.written == 0:
		return s.worst.err
	}
	return nil
}

// anyFailure returns the error of the whole upload, with the counts, if any record has failed.
// Its status says whether a retry can store more.
func (s *summary) anyFailure() error {
	if s.failed == 0 {
		return nil
	}
	e := copyProblem(s.worst.err)
	switch {
	case s.written == 0:
	case s.temporary == nil:
		e.Detail = strings.TrimSuffix(e.Detail, "; nothing was applied") + fmt.Sprintf(" (records written: %d, failed: %d)", s.written, s.failed)
	default:
		advice := "retry the upload with the same Idempotency-Key"
		if s.Request.IdempotencyKey == "" {
			advice = "retry the upload; without an Idempotency-Key, that stores the written lines again"
		}
		p, after := problem.From(s.temporary)
		e = &problem.Error{
			Code: problem.CodeOutcomeUnknown, Cause: s.temporary, RetryAfter: after,
			Detail: fmt.Sprintf("%d lines were written, others failed with %s; %s", s.written, p.Code, advice),
		}
	}
	e.Members.Written, e.Members.Failed = new(s.written), new(s.failed)
	return e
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
	if s.missingKeys > 0 {
		b = strconv.AppendInt(append(b, `,"missing_keys":`...), s.missingKeys, 10)
	}
	if s.warning != "" {
		b = append(recordjson.AppendText(append(b, `,"warnings":[`...), s.warning), ']')
	}
	out.Buf.B = append(b, "}\n"...)
	out.Finish()
}

// worstError is the error that represents a whole body: the first of the highest rank. A
// rejected record must not hide that others need a retry.
type worstError struct {
	err  error
	rank int
}

const (
	rankPermanent = iota
	rankRetryable
	rankUnknown // its outcome
)

func rankOf(err error) int {
	switch p, _ := problem.From(err); {
	case p.Outcome == problem.Unknown:
		return rankUnknown
	case p.Retryable:
		return rankRetryable
	}
	return rankPermanent
}

// copyProblem returns err as a problem that the caller may change.
func copyProblem(err error) *problem.Error {
	e, ok := errors.AsType[*problem.Error](err)
	if !ok {
		e = problem.Translate(err)
	}
	out := *e
	out.Cause = err
	return &out
}

// locate adds a position in a streamed body, unless it is 0, to the fields and the detail of an error.
func (u *Upload) locate(err error, n int64) error {
	if n == 0 {
		return err
	}
	e := copyProblem(err)
	if u.array {
		e.Members.Index = new(n - 1)
	} else {
		e.Members.Line = n
	}
	return u.locateInDetail(e, n)
}

func (u *Upload) locateInDetail(err error, n int64) error {
	e, ok := errors.AsType[*problem.Error](err)
	if !ok || n == 0 {
		return err
	}
	out := *e
	if u.array {
		out.Detail = "array index " + strconv.FormatInt(n-1, 10) + ": " + e.Detail
	} else {
		out.Detail = "line " + strconv.FormatInt(n, 10) + ": " + e.Detail
	}
	return &out
}
