// Package request parses and validates the path, query and body of an HTTP request. Its errors are problems.
package request

import (
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/go-chi/chi/v5"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/when"
)

// PathParam returns a decoded path parameter. If the path has escapes such as %2F, chi routes on the escaped path,
// so that they stay within one segment, and returns that form.
func PathParam(r *http.Request, name string) (string, error) {
	rctx := chi.RouteContext(r.Context())
	if rctx == nil {
		return unroutedParam(r, name), nil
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

// PathTopic returns the {topic} of the path. The broker validates the name.
func PathTopic(r *http.Request) (string, error) { return PathParam(r, "topic") }

// PathPartition returns the {partition} of the path.
func PathPartition(r *http.Request) (int32, error) {
	v, err := PathParam(r, "partition")
	if err != nil {
		return 0, err
	}
	return ParsePartition(v)
}

// PathTopicPartition returns the {topic} and the {partition} of the path.
func PathTopicPartition(r *http.Request) (topic string, partition int32, err error) {
	if topic, err = PathTopic(r); err == nil {
		partition, err = PathPartition(r)
	}
	return topic, partition, err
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

// ParseMillis reads the time of a lookup, a number (see when.Millis) or a textual time, in Unix milliseconds.
func ParseMillis(name, v string, now func() time.Time) (int64, error) {
	if t, err := ParseOffset(name, v); err == nil {
		return when.Millis(t), nil
	}
	at, err := when.Parse(v, now().UTC())
	if err != nil {
		return 0, problem.InvalidParameter(name,
			"expected Unix milliseconds, such as 1767225600000, or a time, got %s; %v", problem.Quote(v), err)
	}
	return at.UnixMilli(), nil
}

// ParseDigits reads a number from 0 to limit without sign, space or exponent.
func ParseDigits(name, v string, limit int64) (int64, error) {
	n, err := strconv.ParseUint(v, 10, 64)
	if err != nil || n > uint64(limit) || v[0] == '+' {
		return 0, problem.InvalidParameter(name, "expected an integer from 0 to %d, got %s", limit, problem.Quote(v))
	}
	return int64(n), nil
}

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

// ParseWait parses a duration from 0 to limit: seconds ("2.5") or a Go duration ("500ms").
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

// ProducePath returns the topic of a path of the form /v1/topics/{topic}/records.
func ProducePath(path string) (topic string, ok bool) {
	const prefix, suffix = "/v1/topics/", "/records"
	if len(path) <= len(prefix)+len(suffix) || path[:len(prefix)] != prefix ||
		path[len(path)-len(suffix):] != suffix {
		return "", false
	}
	topic = path[len(prefix) : len(path)-len(suffix)]
	return topic, strings.IndexByte(topic, '/') < 0
}

// StreamPath splits a decoded path of the form /v1/topics/{topic}/streams/{name}. The name may have slashes.
func StreamPath(path string) (topic, name string, ok bool) {
	rest, inTopic := strings.CutPrefix(path, "/v1/topics/")
	topic, rest, _ = strings.Cut(rest, "/")
	name, ok = strings.CutPrefix(rest, "streams/")
	return topic, name, ok && inTopic && topic != ""
}

// WorkerPath splits a path of the form /v1/queues/{queue}/receive or /v1/queues/{queue}/ack.
func WorkerPath(path string) (queue, operation string, ok bool) {
	rest, ok := strings.CutPrefix(path, "/v1/queues/")
	if !ok {
		return "", "", false
	}
	queue, operation, _ = strings.Cut(rest, "/")
	return queue, operation, queue != "" && (operation == "receive" || operation == "ack")
}

// RecordPath holds the parameters of /v1/topics/{topic}/keys/{key} or
// /v1/topics/{topic}/partitions/{partition}/records/{offset}. Those of the other form are empty.
type RecordPath struct{ Topic, Key, Partition, Offset string }

// ParseRecordPath splits a path of either form. It does not decode the parameters.
func ParseRecordPath(path string) (p RecordPath, ok bool) {
	rest, ok := strings.CutPrefix(path, "/v1/topics/")
	if p.Topic, rest, _ = strings.Cut(rest, "/"); !ok || p.Topic == "" {
		return p, false
	}
	if key, ok := strings.CutPrefix(rest, "keys/"); ok {
		p.Key = key
		return p, isSegment(key)
	}
	rest, ok = strings.CutPrefix(rest, "partitions/")
	p.Partition, p.Offset, _ = strings.Cut(rest, "/records/")
	return p, ok && isSegment(p.Partition) && isSegment(p.Offset)
}

func isSegment(s string) bool { return s != "" && strings.IndexByte(s, '/') < 0 }

// unroutedParam returns a path parameter of a request that has bypassed chi.
func unroutedParam(r *http.Request, name string) string {
	if queue, _, ok := WorkerPath(r.URL.Path); ok {
		if name != "queue" {
			return ""
		}
		return queue
	}
	if topic, _, ok := StreamPath(r.URL.Path); ok && name == "topic" {
		return topic
	}
	if topic, ok := ProducePath(r.URL.Path); ok {
		if name != "topic" {
			return ""
		}
		return topic
	}
	p, _ := ParseRecordPath(r.URL.Path)
	switch name {
	case "topic":
		return p.Topic
	case "key":
		return p.Key
	case "partition":
		return p.Partition
	case "offset":
		return p.Offset
	}
	return ""
}

// IsPlainText reports whether s is 1 to maxBytes bytes of UTF-8 without control characters.
func IsPlainText(s string, maxBytes int) bool {
	return s != "" && len(s) <= maxBytes && utf8.ValidString(s) && strings.IndexFunc(s, unicode.IsControl) < 0
}

// Prefers reports whether the Prefer header (RFC 7240) has a preference, given as "name" or "name=value".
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

// MatchesETag reports whether If-None-Match lines match a tag, by weak comparison (RFC 9110, 13.1.2).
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
