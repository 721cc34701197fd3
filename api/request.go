package api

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

	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/when"
)

// pathParam is a path parameter, decoded: chi routes on the escaped path when
// it differs, so that %2F stays inside one segment, and hands that form out.
func pathParam(r *http.Request, name string) (string, error) {
	rctx := chi.RouteContext(r.Context())
	if rctx == nil { // shortcut has routed
		topic, _ := producePath(r.URL.Path)
		return topic, nil
	}
	v := rctx.URLParam(name)
	if r.URL.RawPath == "" {
		return v, nil
	}
	d, err := url.PathUnescape(v)
	if err != nil {
		return "", badParameter(name, "invalid percent-encoding")
	}
	return d, nil
}

// pathTopic is the {topic} of the path. Whether such a topic can exist is the
// broker's to say.
func pathTopic(r *http.Request) (string, error) { return pathParam(r, "topic") }

// pathPartition is the {partition} of the path.
func pathPartition(r *http.Request) (int32, error) {
	v, err := pathParam(r, "partition")
	if err != nil {
		return 0, err
	}
	return parsePartition(v)
}

// parsePartition reads a partition number: decimal digits, 0 to 2³¹−1.
func parsePartition(v string) (int32, error) {
	n, err := parseDigits("partition", v, math.MaxInt32)
	return int32(n), err
}

// parseOffset reads an offset: decimal digits, 0 to server.MaxOffset.
func parseOffset(name, v string) (int64, error) {
	return parseDigits(name, v, server.MaxOffset)
}

// parseTime reads a time: a number as it was sent, see when.Millis, or a text,
// which is exact.
func parseTime(name, v string, now func() time.Time) (t int64, exact bool, err error) {
	if t, err := parseOffset(name, v); err == nil {
		return t, false, nil
	}
	at, err := when.Parse(v, now().UTC())
	if err != nil {
		return 0, false, badParameter(name,
			"expected Unix milliseconds, such as 1767225600000, or a time, got %s; %v", quoted(v), err)
	}
	return at.UnixMilli(), true, nil
}

// parseMillis reads a time in Unix milliseconds.
func parseMillis(name, v string, now func() time.Time) (int64, error) {
	t, exact, err := parseTime(name, v, now)
	if !exact {
		t = when.Millis(t)
	}
	return t, err
}

// parseDigits reads a number from 0 to limit without sign, space or exponent.
func parseDigits(name, v string, limit int64) (int64, error) {
	n, err := strconv.ParseUint(v, 10, 64)
	if err != nil || n > uint64(limit) || v[0] == '+' {
		return 0, badParameter(name, "expected an integer from 0 to %d, got %s", limit, quoted(v))
	}
	return int64(n), nil
}

// clip bounds what an error message repeats of the client's input.
func clip(s string) string {
	const most = 64
	if len(s) <= most {
		return s
	}
	end := most
	for end > most-utf8.UTFMax && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end] + "…"
}

// quoted is clip in quotes, as it was typed but for what can't be seen.
func quoted(s string) string {
	b := []byte{'"'}
	for s = clip(s); s != ""; {
		r, n := utf8.DecodeRuneInString(s)
		if r != utf8.RuneError && unicode.IsPrint(r) {
			b = append(b, s[:n]...)
		} else {
			escaped := strconv.Quote(s[:n])
			b = append(b, escaped[1:len(escaped)-1]...)
		}
		s = s[n:]
	}
	return string(append(b, '"'))
}

// paramSink takes the query parameters of one operation.
type paramSink interface {
	// names lists the parameters that the operation knows, at most 32.
	names() []string
	// set takes a parameter's decoded value. Each comes at most once.
	set(name, value string) error
}

// headerParam is the only query parameter that may be repeated.
const headerParam = "header"

// headerSink is a sink that takes the only repeatable parameter, header.
type headerSink interface{ addHeader(value string) error }

// paramHints is a sink that knows what else a parameter may have been meant
// for; empty: nothing.
type paramHints interface{ hint(name string) string }

// readQuery hands each parameter of a raw query to sink. It refuses unknown
// parameters, repeated ones and bad percent-encoding. An empty query, the most
// frequent one, costs nothing: no url.Values is ever made.
func readQuery(raw string, sink paramSink) error {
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
			return badRequest(CodeInvalidParameter, "the query has invalid percent-encoding: %s", quoted(pair))
		}
		known := sink.names()
		i := slices.Index(known, name)
		if i < 0 {
			return unknownParameter(name, sink)
		}
		headers, repeatable := sink.(headerSink)
		repeatable = repeatable && name == headerParam
		if seen&(1<<i) != 0 && !repeatable {
			return badParameter(name, "is given twice")
		}
		seen |= 1 << i
		if value, err = unescapeQuery(value); err != nil {
			return badParameter(name, "invalid percent-encoding")
		}
		if repeatable {
			err = headers.addHeader(value)
		} else {
			err = sink.set(name, value)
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

func unknownParameter(name string, sink paramSink) error {
	known, hint := sink.names(), ""
	if h, ok := sink.(paramHints); ok {
		hint = h.hint(name)
	}
	detail := clip(name) + ": unknown query parameter"
	switch {
	case hint != "":
		detail += "; " + hint
	case len(known) == 0:
		detail += "; this operation takes none"
	default:
		detail += nameRemedy(name, known)
	}
	return &Error{Code: CodeUnknownParameter, Detail: detail, Members: Members{Parameter: clip(name)}}
}

// noParams is the sink of an operation without query parameters.
type noParams struct{}

func (noParams) names() []string { return nil }

func (noParams) set(string, string) error { return nil }

// parseBool reads true or false in any case, or 1 or 0; a bare name (?clamp) is true.
func parseBool(name, v string) (bool, error) {
	switch strings.ToLower(v) {
	case "true", "1", "":
		return true, nil
	case "false", "0":
		return false, nil
	}
	return false, badParameter(name, "expected true or false, got %s", quoted(v))
}

// parseWait reads a time to wait: seconds ("2.5") or a Go duration ("500ms"),
// from 0 to limit.
func parseWait(name, v string, limit time.Duration) (time.Duration, error) {
	seconds, err := strconv.ParseFloat(v, 64)
	if err == nil && seconds >= 0 && seconds <= limit.Seconds() {
		return time.Duration(seconds * float64(time.Second)), nil
	}
	if d, derr := time.ParseDuration(v); err != nil && derr == nil && d >= 0 && d <= limit {
		return d, nil
	}
	return 0, badParameter(name, "expected seconds or a duration from 0 to %s, got %s", limit, quoted(v))
}

// bodyError says what a failed read of the request's body means to the
// client. Every handler passes the error of reading r.Body through it.
func bodyError(err error) error {
	var (
		tooLarge *http.MaxBytesError
		timeout  net.Error
	)
	switch {
	case err == nil:
		return nil
	case errors.As(err, &tooLarge):
		limit := tooLarge.Limit
		return &Error{
			Code: CodeBodyTooLarge, Detail: "the body exceeds this operation's size limit",
			Members: Members{Limit: &limit}, Cause: err,
		}
	case errors.Is(err, io.ErrUnexpectedEOF):
		return &Error{Code: CodeTruncatedBody, Detail: "the body is shorter than its declared length", Cause: err}
	case errors.As(err, &timeout) && timeout.Timeout():
		return &Error{
			Code: CodeRequestTimeout, Cause: err,
			Detail: "timed out waiting for more of the body: send data more often, or end the body",
		}
	case malformedChunks(err):
		return &Error{
			Code: CodeBadRequest, Cause: err,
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

// readBody appends the request's body to dst. limit is the handler's own bound
// on it, whatever the route's admission allows.
func readBody(w http.ResponseWriter, r *http.Request, dst []byte, limit int64) ([]byte, error) {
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
			return dst, bodyError(err)
		case int64(len(dst)-start) == r.ContentLength:
			return dst, nil // the server has what it announced
		case n > 0 && r.ContentLength > 0: // else the middleware does
			middleware.Progress(w)
		}
	}
}

func bodyTooLarge(limit int64) error {
	return &Error{
		Code: CodeBodyTooLarge, Detail: "the body exceeds this operation's size limit",
		Members: Members{Limit: &limit},
	}
}
