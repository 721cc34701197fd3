// Package problem turns errors into the error responses of the HTTP API (RFC 9457).
//
// Table gives each code its status, title, retryability and outcome. A handler creates an *Error for invalid
// input, and returns errors of the packages below unchanged: the sentinels table maps them to codes. Write
// sends any error as a response, and AppendJSON embeds one in a stream or a 207 response.
package problem

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/internal/nodeurl"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
)

// Outcome says whether a failed request changed anything, and so whether a plain retry can duplicate a record.
type Outcome string

const (
	// NotApplied: nothing was changed and nothing will be.
	NotApplied Outcome = "not_applied"
	// Unknown: the request may have been applied, or may yet be. A retry is
	// safe with an Idempotency-Key, Producer-* headers or expect_offset.
	Unknown Outcome = "unknown"
)

// problemType is the base of each problem's type URI: a JSON pointer to the code's meaning in the OpenAPI
// document.
const problemType = "/openapi.json#/components/x-problems/"

// manualPage is the base of each problem's doc_url: the code's row in the manual, which package web serves.
const manualPage = "/manual/reference/ERRORS.html#"

// Problem is the body of every error response (application/problem+json), of the failed items of a 207 response
// and of the error events of streams.
type Problem struct {
	Type      string  `json:"type"`
	Title     string  `json:"title"`
	Status    int     `json:"status"`
	Detail    string  `json:"detail"`
	Code      string  `json:"code"`
	Retryable bool    `json:"retryable"`
	Outcome   Outcome `json:"outcome"`
	DocURL    string  `json:"doc_url,omitempty"`
	TraceID   string  `json:"trace_id,omitempty"`
	Members
}

// Members are the fields of a Problem that only some codes have.
type Members struct {
	// Field is the path of the invalid field of a JSON body, such as records[3].key.
	Field string `json:"field,omitempty"`
	// Line is the invalid line of the body, from 1.
	Line int64 `json:"line,omitempty"`
	// Index is the invalid record of a transaction, of a batch that uses schemas or of an array of events, from 0.
	Index *int64 `json:"index,omitempty"`
	// Written and Failed count the records of an upload that failed because some of them did.
	Written *int64 `json:"written,omitempty"`
	Failed  *int64 `json:"failed,omitempty"`
	// Parameter names the invalid query, path or header parameter.
	Parameter string `json:"parameter,omitempty"`
	// CurrentOffset is the offset that a precondition was compared with: the
	// next offset of the partition (offset_conflict) or the key's last one.
	CurrentOffset *int64 `json:"current_offset,omitempty"`
	// LogStartOffset is the first offset that can still be read.
	LogStartOffset *int64 `json:"log_start_offset,omitempty"`
	// HighWatermark is the next offset that can be read once written.
	HighWatermark *int64 `json:"high_watermark,omitempty"`
	// ExpectedSeq is the sequence number that the partition expects next.
	ExpectedSeq *int64 `json:"expected_seq,omitempty"`
	// Leader is the node that leads the partition and LeaderURL its address.
	Leader    *int32 `json:"leader,omitempty"`
	LeaderURL string `json:"leader_url,omitempty"`
	// Limit is the limit that was exceeded, in the unit that detail names.
	Limit *int64 `json:"limit,omitempty"`
	// RetryAfterMs is Retry-After with the precision that the header lacks.
	RetryAfterMs *int64 `json:"retry_after_ms,omitempty"`
}

// From returns the problem that describes err, and its Retry-After. An error without a code is "internal", and its
// text is not shown.
func From(err error) (Problem, time.Duration) {
	var e *Error
	if !errors.As(err, &e) {
		e = Translate(err)
	}
	row, ok := lookup(e.Code)
	if !ok {
		row, _ = lookup(CodeInternal)
		e = &Error{Code: CodeInternal, Detail: InternalDetail}
	}
	p := Problem{
		Type: problemType + row.Code, Title: row.Title, Status: row.Status, Detail: e.Detail,
		Code: row.Code, Retryable: row.Retryable, Outcome: row.Outcome, DocURL: manualPage + row.Code, Members: e.Members,
	}
	if p.Written != nil && *p.Written > 0 {
		p.Outcome = Unknown // a plain retry would store them again
	}
	p.Detail = cmp.Or(p.Detail, row.Title)
	after := e.RetryAfter
	if after <= 0 {
		after = row.RetryAfter
	}
	if after > 0 {
		p.RetryAfterMs = new(after.Milliseconds())
	}
	return p, after
}

// Report returns the problem for an error within a stream or a 207 response, with the request's trace id, and
// audits it if it is a denial.
func Report(w http.ResponseWriter, r *http.Request, err error) Problem {
	middleware.ReportError(w, r, err)
	p, _ := From(err)
	p.TraceID = middleware.TraceID(w, r)
	return p
}

// Write responds with the problem that describes err. Every error response goes through it. It records err for the
// access log and the span, so the caller must not log it. Nothing may have been written to w before.
func Write(w http.ResponseWriter, r *http.Request, err error) {
	p, after := forRequest(r, err)
	p.Detail += limitFlag(&p, r)
	p.TraceID = middleware.TraceID(w, r)
	middleware.NoteError(w, err)
	middleware.ReportError(w, r, err)
	middleware.StopEncoding(w)
	h := w.Header()
	for _, name := range [...]string{"Content-Length", "Content-Encoding", "Etag", "Last-Modified", "Location"} {
		h.Del(name)
	}
	h.Set("Content-Type", "application/problem+json")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	if after > 0 {
		h.Set("Retry-After", strconv.FormatInt(int64(math.Ceil(after.Seconds())), 10))
	}
	if e, ok := errors.AsType[*Error](err); ok && e.Allow != "" {
		h.Set("Allow", e.Allow)
	}
	if p.Status == http.StatusRequestEntityTooLarge || p.Status == http.StatusRequestTimeout {
		// The rest of the body is not read: the connection can't be reused.
		h.Set("Connection", "close")
	}
	w.WriteHeader(p.Status)
	if r.Method == http.MethodHead {
		return
	}
	_, _ = w.Write(append(p.JSON(), '\n')) // fails only if the client has disconnected
}

// JSON encodes the problem in one line. It does not escape < and &, because people read it.
func (p *Problem) JSON() []byte {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(p); err != nil { // every field is a number, a bool or a string
		panic("api: problem can't be marshalled: " + err.Error())
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

// limitFlag names the flag that sets an exceeded body limit, unless there is none or the detail already names it.
func limitFlag(p *Problem, r *http.Request) string {
	if p.Code != CodeBodyTooLarge && p.Code != CodeDecompressedTooLarge || strings.Contains(p.Detail, "--") {
		return ""
	}
	switch path := r.URL.Path; {
	case p.Members.Limit == nil: // the compression ratio was exceeded
		return ""
	case strings.HasSuffix(path, "/records"), strings.Contains(path, "/keys/"):
		return "; the node's --max-record-bytes sets this limit"
	case strings.HasSuffix(path, "/batches") && strings.HasPrefix(r.Header.Get("Content-Type"), "application/json") && !r.URL.Query().Has("format"):
		return "; the node's --max-batch-bytes sets this limit; plain JSON events with format=value have none"
	case strings.HasSuffix(path, "/batches"):
		return "; the node's --max-batch-bytes sets this limit"
	}
	return ""
}

// OutcomeOf reports whether the operation that failed with err may have been applied.
func OutcomeOf(err error) Outcome {
	p, _ := From(err)
	return p.Outcome
}

// CodeOf returns the code of the problem that describes err.
func CodeOf(err error) string {
	p, _ := From(err)
	return p.Code
}

// AppendJSON appends the result of Report as JSON.
func AppendJSON(dst []byte, w http.ResponseWriter, r *http.Request, err error) []byte {
	p := Report(w, r, err)
	return append(dst, p.JSON()...)
}

// forRequest is From for a whole request. Once a write has started, the
// outcome is unknown whatever the last error says. A temporary error then becomes
// outcome_unknown; a permanent one keeps its code, because a retry would not help.
func forRequest(r *http.Request, err error) (Problem, time.Duration) {
	p, after := From(err)
	p.LeaderURL = nodeurl.Leader(r, p.LeaderURL)
	switch {
	case p.Outcome == Unknown || !server.MayHaveWritten(r.Context()):
	case p.Retryable:
		return From(&Error{Code: CodeOutcomeUnknown, Detail: "the request may have been applied; it failed with: " + p.Detail})
	default:
		p.Outcome = Unknown
		p.Detail = strings.TrimSuffix(p.Detail, "; nothing was applied") + "; part of the request may already have been applied"
	}
	return p, after
}
