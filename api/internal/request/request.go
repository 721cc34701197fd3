// Package request parses and validates the path, query and body of an HTTP request. Its errors are problems.
package request

import (
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/go-chi/chi/v5"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/suggest"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/when"
)

// PathParam is a path parameter, decoded: chi routes on the escaped path when
// it differs, so that %2F stays inside one segment, and hands that form out.
func PathParam(r *http.Request, name string) (string, error) {
	rctx := chi.RouteContext(r.Context())
	if rctx == nil { // shortcut has routed
		topic, _ := ProducePath(r.URL.Path)
		return topic, nil
	}
	v := rctx.URLParam(name)
	if r.URL.RawPath == "" {
		return v, nil
	}
	d, err := url.PathUnescape(v)
	if err != nil {
		return "", problem.InvalidParameter(name, "invalid percent-encoding")
	}
	return d, nil
}

// PathTopic is the {topic} of the path. Whether such a topic can exist is the
// broker's to say.
func PathTopic(r *http.Request) (string, error) { return PathParam(r, "topic") }

// PathPartition is the {partition} of the path.
func PathPartition(r *http.Request) (int32, error) {
	v, err := PathParam(r, "partition")
	if err != nil {
		return 0, err
	}
	return ParsePartition(v)
}

// ParsePartition reads a partition number: decimal digits, 0 to 2³¹−1.
func ParsePartition(v string) (int32, error) {
	n, err := ParseDigits("partition", v, math.MaxInt32)
	return int32(n), err
}

// ParseOffset reads an offset: decimal digits, 0 to server.MaxOffset.
func ParseOffset(name, v string) (int64, error) {
	return ParseDigits(name, v, server.MaxOffset)
}

// ParseTime reads a time: a number as it was sent, see when.Millis, or a text,
// which is exact.
func ParseTime(name, v string, now func() time.Time) (t int64, exact bool, err error) {
	if t, err := ParseOffset(name, v); err == nil {
		return t, false, nil
	}
	at, err := when.Parse(v, now().UTC())
	if err != nil {
		return 0, false, problem.InvalidParameter(name,
			"expected Unix milliseconds, such as 1767225600000, or a time, got %s; %v", problem.Quote(v), err)
	}
	return at.UnixMilli(), true, nil
}

// ParseMillis reads a time in Unix milliseconds.
func ParseMillis(name, v string, now func() time.Time) (int64, error) {
	t, exact, err := ParseTime(name, v, now)
	if !exact {
		t = when.Millis(t)
	}
	return t, err
}

// ParseDigits reads a number from 0 to limit without sign, space or exponent.
func ParseDigits(name, v string, limit int64) (int64, error) {
	n, err := strconv.ParseUint(v, 10, 64)
	if err != nil || n > uint64(limit) || v[0] == '+' {
		return 0, problem.InvalidParameter(name, "expected an integer from 0 to %d, got %s", limit, problem.Quote(v))
	}
	return int64(n), nil
}

// Params takes the query parameters of one operation.
type Params interface {
	// Names lists the parameters that the operation knows, at most 32.
	Names() []string
	// Set takes a parameter's decoded value. Each comes at most once.
	Set(name, value string) error
}

// HeaderParam is the only query parameter that may be repeated.
const HeaderParam = "header"

// HeaderParams is a sink that takes the only repeatable parameter, header.
type HeaderParams interface{ AddHeader(value string) error }

// Hinter is a sink that knows what else a parameter may have been meant
// for; empty: nothing.
type Hinter interface{ Hint(name string) string }

// ParseQuery hands each parameter of a raw query to sink. It refuses unknown
// parameters, repeated ones and bad percent-encoding. An empty query, the most
// frequent one, costs nothing: no url.Values is ever made.
func ParseQuery(raw string, sink Params) error {
	var seen uint32
	for raw != "" {
		var pair string
		pair, raw, _ = strings.Cut(raw, "&")
		if pair == "" {
			continue
		}
		name, value, _ := strings.Cut(pair, "=")
		name, err := unescapeQuery(name)
		if err != nil {
			return problem.New(problem.CodeInvalidParameter, "the query has invalid percent-encoding: %s", problem.Quote(pair))
		}
		known := sink.Names()
		i := slices.Index(known, name)
		if i < 0 {
			return unknownParameter(name, sink)
		}
		headers, repeatable := sink.(HeaderParams)
		repeatable = repeatable && name == HeaderParam
		if seen&(1<<i) != 0 && !repeatable {
			return problem.InvalidParameter(name, "is given twice")
		}
		seen |= 1 << i
		if value, err = unescapeQuery(value); err != nil {
			return problem.InvalidParameter(name, "invalid percent-encoding")
		}
		if repeatable {
			err = headers.AddHeader(value)
		} else {
			err = sink.Set(name, value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// unescapeQuery is url.QueryUnescape, free where nothing is escaped.
func unescapeQuery(s string) (string, error) {
	if strings.IndexByte(s, '%') < 0 && strings.IndexByte(s, '+') < 0 {
		return s, nil
	}
	return url.QueryUnescape(s)
}

func unknownParameter(name string, sink Params) error {
	known, hint := sink.Names(), ""
	if h, ok := sink.(Hinter); ok {
		hint = h.Hint(name)
	}
	detail := problem.Clip(name) + ": unknown query parameter"
	switch {
	case hint != "":
		detail += "; " + hint
	case len(known) == 0:
		detail += "; this operation takes none"
	default:
		detail += suggest.Name(name, known)
	}
	return &problem.Error{Code: problem.CodeUnknownParameter, Detail: detail, Members: problem.Members{Parameter: problem.Clip(name)}}
}

// NoParams is the sink of an operation without query parameters.
type NoParams struct{}

func (NoParams) Names() []string { return nil }

func (NoParams) Set(string, string) error { return nil }

// ParseBool reads true or false in any case, or 1 or 0; a bare name (?clamp) is true.
func ParseBool(name, v string) (bool, error) {
	switch strings.ToLower(v) {
	case "true", "1", "":
		return true, nil
	case "false", "0":
		return false, nil
	}
	return false, problem.InvalidParameter(name, "expected true or false, got %s", problem.Quote(v))
}

// ParseWait reads a time to wait: seconds ("2.5") or a Go duration ("500ms"),
// from 0 to limit.
func ParseWait(name, v string, limit time.Duration) (time.Duration, error) {
	seconds, err := strconv.ParseFloat(v, 64)
	if err == nil && seconds >= 0 && seconds <= limit.Seconds() {
		return time.Duration(seconds * float64(time.Second)), nil
	}
	if d, derr := time.ParseDuration(v); err != nil && derr == nil && d >= 0 && d <= limit {
		return d, nil
	}
	return 0, problem.InvalidParameter(name, "expected seconds or a duration from 0 to %s, got %s", limit, problem.Quote(v))
}

// BodyError says what a failed read of the request's body means to the
// client. Every handler passes the error of reading r.Body through it.
func BodyError(err error) error {
	var (
		tooLarge *http.MaxBytesError
		timeout  net.Error
	)
	switch {
	case err == nil:
		return nil
	case errors.As(err, &tooLarge):
		limit := tooLarge.Limit
		return &problem.Error{
			Code: problem.CodeBodyTooLarge, Detail: "the body exceeds this operation's size limit",
			Members: problem.Members{Limit: &limit}, Cause: err,
		}
	case errors.Is(err, io.ErrUnexpectedEOF):
		return &problem.Error{Code: problem.CodeTruncatedBody, Detail: "the body is shorter than its declared length", Cause: err}
	case errors.As(err, &timeout) && timeout.Timeout():
		return &problem.Error{
			Code: problem.CodeRequestTimeout, Cause: err,
			Detail: "timed out waiting for more of the body: send data more often, or end the body",
		}
	case malformedChunks(err):
		return &problem.Error{
			Code: problem.CodeBadRequest, Cause: err,
			Detail: "the chunked body is malformed: send each chunk as its size in hex, CR LF, its bytes, CR LF",
		}
	}
	return err
}

// malformedChunks recognizes the errors of net/http's reader of chunks and trailers,
// most of which are not exported.
func malformedChunks(err error) bool {
	var trailer textproto.ProtocolError
	return errors.Is(err, http.ErrLineTooLong) || errors.As(err, &trailer) ||
		strings.Contains(err.Error(), "chunk") || strings.Contains(err.Error(), "trailer")
}

// ReadBody appends the request's body to dst. limit is the handler's own bound
// on it, whatever the route's admission allows.
func ReadBody(w http.ResponseWriter, r *http.Request, dst []byte, limit int64) ([]byte, error) {
	if r.ContentLength == 0 || r.Body == nil {
		return dst, nil
	}
	if r.ContentLength > limit {
		return dst, bodyTooLarge(limit)
	}
	if n := int(r.ContentLength); n > 0 && cap(dst)-len(dst) < n+1 {
		dst = append(make([]byte, 0, len(dst)+n+1), dst...) // +1: room to see the end
	}
	start := len(dst)
	for {
		if len(dst) == cap(dst) {
			dst = append(dst, 0)[:len(dst)]
		}
		n, err := r.Body.Read(dst[len(dst):cap(dst)])
		dst = dst[:len(dst)+n]
		if int64(len(dst)-start) > limit {
			return dst, bodyTooLarge(limit)
		}
		switch {
		case err == io.EOF: // io.Reader's contract
			return dst, nil
		case err != nil:
			return dst, BodyError(err)
		case int64(len(dst)-start) == r.ContentLength:
			return dst, nil // the server has what it announced
		case n > 0 && r.ContentLength > 0: // else the middleware does
			middleware.Progress(w)
		}
	}
}

func bodyTooLarge(limit int64) error {
	return &problem.Error{
		Code: problem.CodeBodyTooLarge, Detail: "the body exceeds this operation's size limit",
		Members: problem.Members{Limit: &limit},
	}
}

// KnownParams is a sink that only has ParseQuery check the names.
type KnownParams []string

func (k KnownParams) Names() []string { return k }

func (k KnownParams) Set(string, string) error { return nil }

// ProducePath is the topic of a path that producePattern matches.
func ProducePath(path string) (topic string, ok bool) {
	const prefix, suffix = "/v1/topics/", "/records"
	if len(path) <= len(prefix)+len(suffix) || path[:len(prefix)] != prefix ||
		path[len(path)-len(suffix):] != suffix {
		return "", false
	}
	topic = path[len(prefix) : len(path)-len(suffix)]
	return topic, strings.IndexByte(topic, '/') < 0
}

func IsPlainText(s string, most int) bool {
	return s != "" && len(s) <= most && utf8.ValidString(s) && strings.IndexFunc(s, unicode.IsControl) < 0
}

// Prefers looks for a preference among those of the request.
func Prefers(r *http.Request, wanted string) bool {
	for _, line := range r.Header["Prefer"] {
		for part := range strings.SplitSeq(line, ",") {
			part, _, _ = strings.Cut(part, ";")
			name, value, _ := strings.Cut(part, "=")
			if value = strings.Trim(value, ` \t"`); value != "" {
				value = "=" + value
			}
			if strings.EqualFold(strings.TrimSpace(name)+value, wanted) {
				return true
			}
		}
	}
	return false
}

// BodyType is the media type of the request's body, in lower case.
func BodyType(r *http.Request) string {
	v, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	return strings.ToLower(strings.TrimSpace(v))
}

func UnsupportedType(r *http.Request, types ...string) *problem.Error {
	have := "no Content-Type"
	if v := r.Header.Get("Content-Type"); v != "" {
		have = "Content-Type " + problem.Clip(v)
	}
	return problem.New(problem.CodeUnsupportedMediaType, "this operation requires %s, but the request has %s",
		strings.Join(types, ", "), have)
}

// MatchesETag tells whether If-None-Match lines hold a tag. The comparison is the
// weak one (RFC 9110, 13.1.2).
func MatchesETag(lines []string, tag string) bool {
	for _, line := range lines {
		for part := range strings.SplitSeq(line, ",") {
			part = strings.TrimPrefix(strings.TrimSpace(part), "W/")
			if part == tag || part == "*" {
				return true
			}
		}
	}
	return false
}
