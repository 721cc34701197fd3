package registry

import (
	"errors"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/schema"
)

type errorJSON struct {
	Code    int    `json:"error_code"`
	Message string `json:"message"`
	TraceID string `json:"trace_id,omitempty"` // of a server error, for searching the log
}

// WriteError is problem.Write in the registry's form.
func WriteError(w http.ResponseWriter, r *http.Request, err error) {
	middleware.NoteError(w, err)
	middleware.StopEncoding(w)
	if e, ok := errors.AsType[*schema.Error](err); ok {
		_ = writeJSON(w, e.Code.Status(), errorJSON{Code: int(e.Code), Message: e.Message}) // numbers and strings always encode
		return
	}
	middleware.ReportError(w, r, err)
	p, retryAfter := problem.From(err)
	if retryAfter > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(retryAfter.Seconds()))))
	}
	if e, ok := errors.AsType[*problem.Error](err); ok && e.Allow != "" {
		w.Header().Set("Allow", e.Allow)
	}
	if p.Status == http.StatusRequestEntityTooLarge || p.Status == http.StatusRequestTimeout {
		w.Header().Set("Connection", "close") // the rest of the body is not read
	}
	if p.Status == http.StatusConflict { // clients would report an incompatible schema
		p.Status = http.StatusServiceUnavailable
	}
	body := errorJSON{Code: errorCode(p.Status), Message: p.Detail}
	if p.Status >= http.StatusInternalServerError {
		body.Message, body.TraceID = withOutcome(r, &p), middleware.TraceID(w, r)
	}
	_ = writeJSON(w, p.Status, body)
}

// errorCode returns Confluent's closest code for an error from outside package schema.
func errorCode(status int) int {
	switch status {
	case http.StatusForbidden:
		return 40301
	case http.StatusInternalServerError:
		return 50001
	case http.StatusGatewayTimeout:
		return 50002
	case http.StatusServiceUnavailable:
		return 50003
	}
	return status
}

// withOutcome returns the message of a server error, which says whether a change may have been applied.
func withOutcome(r *http.Request, p *problem.Problem) string {
	const notApplied = "; nothing was applied"
	message := strings.TrimSuffix(p.Detail, notApplied)
	switch {
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		return message
	case p.Outcome == problem.Unknown || server.MayHaveWritten(r.Context()):
		return message + "; the change may have been applied"
	}
	return message + notApplied
}
