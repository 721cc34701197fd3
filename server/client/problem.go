package client

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Problem is an error response: RFC 9457 with Chronik's extension fields.
type Problem struct {
	Status    int    `json:"status"`
	Title     string `json:"title"`
	Detail    string `json:"detail"`
	Code      string `json:"code"`      // stable, for programs
	Retryable bool   `json:"retryable"` // the same request may succeed later
	Outcome   string `json:"outcome"`   // "not_applied" or "unknown"
	TraceID   string `json:"trace_id"`
	// DocURL is the path at which every node serves the manual's entry for Code. Nodes before 0.6.0 send none.
	DocURL string `json:"doc_url"`
	// CurrentOffset is what the request should have said, where an offset was
	// the matter.
	CurrentOffset *int64 `json:"current_offset"`
	// RetryAfter is how long the server asks to wait; 0: it did not say.
	RetryAfter time.Duration `json:"-"`
	// RegistryCode is the error_code of a schema registry's error, which has no Code.
	RegistryCode int `json:"-"`
}

// Error is the server's sentence, then what to do about it.
func (p *Problem) Error() string {
	text := cmp.Or(p.Detail, p.Title, "HTTP status "+strconv.Itoa(p.Status))
	var notes []string
	if p.Code != "" {
		notes = append(notes, p.Code)
	}
	if p.RegistryCode != 0 {
		notes = append(notes, "error "+strconv.Itoa(p.RegistryCode))
	}
	if p.Outcome == "unknown" {
		notes = append(notes, "may or may not have been applied")
	}
	if p.Retryable {
		again := "a retry may succeed"
		if p.RetryAfter > 0 {
			again = fmt.Sprintf("retry in %v", p.RetryAfter)
		}
		notes = append(notes, again)
	}
	if p.TraceID != "" {
		notes = append(notes, "trace "+p.TraceID)
	}
	if len(notes) == 0 {
		return text
	}
	if strings.Contains(text, "; try: ") { // it ends with an expression to copy
		return text + "\n(" + strings.Join(notes, "; ") + ")"
	}
	return text + " (" + strings.Join(notes, "; ") + ")"
}

// Is makes [errors.Is] match [ErrStreamClosed].
func (p *Problem) Is(target error) bool {
	return target == ErrStreamClosed && p.Code == "stream_closed"
}

// readProblem turns an answer of 400 or more into a Problem, whatever its body
// is: something between us and the node may have written it.
func readProblem(resp *http.Response) *Problem {
	const most = 64 << 10
	text, _ := io.ReadAll(io.LimitReader(resp.Body, most)) // a short problem still says something
	p := new(Problem)
	if json.Unmarshal(text, p) != nil || (p.Detail == "" && p.Title == "") {
		p = &Problem{Title: firstLine(string(text))}
	}
	p.Status = resp.StatusCode
	p.readRegistryError(text)
	if seconds, err := strconv.Atoi(resp.Header.Get("Retry-After")); err == nil && seconds > 0 {
		p.RetryAfter = time.Duration(seconds) * time.Second
	}
	var exact struct {
		Millis int64 `json:"retry_after_ms"`
	}
	if p.Code == "quota_exceeded" && json.Unmarshal(text, &exact) == nil && exact.Millis > 0 {
		p.RetryAfter = time.Duration(exact.Millis) * time.Millisecond // the header is rounded up to seconds
	}
	p.Title = cmp.Or(p.Title, resp.Status)
	return p
}

// readRegistryError fills in p if the body is an error of Confluent's schema registry API.
func (p *Problem) readRegistryError(body []byte) {
	const timedOut, notForwarded, noLeader = 50002, 50003, 50004
	var e struct {
		Code    int    `json:"error_code"`
		Message string `json:"message"`
	}
	if json.Unmarshal(body, &e) != nil || e.Code == 0 {
		return
	}
	p.RegistryCode, p.Title, p.Detail = e.Code, "", e.Message
	p.Retryable = p.Status == http.StatusTooManyRequests || p.Status >= http.StatusBadGateway ||
		e.Code == timedOut || e.Code == notForwarded || e.Code == noLeader
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	const most = 200
	if len(line) > most {
		line = line[:most] + "…"
	}
	return line
}

// IsStatus says whether err is a Problem with this HTTP status.
func IsStatus(err error, status int) bool {
	var p *Problem
	return errors.As(err, &p) && p.Status == status
}

func isCode(err error, code string) bool {
	var problem *Problem
	return errors.As(err, &problem) && problem.Code == code
}
