// Package logheader encodes a record's key and headers as the HTTP headers Log-Key and Log-Header.
// Bytes that a header can't hold are written as base64 between colons, as
// RFC 9651 writes byte sequences; responses always do that for keys and values.
//
//	Log-Key: u1
//	Log-Key: :AAEC:
//	Log-Header: Source=sensor 7
//	Log-Header: Source=:AAEC:
//	Log-Header: Source             (a null value)
//	Log-Header: :w6Q=:=x           (a name that a header can't hold)
//	Log-Header: a=:AA==:, b=:AQ==: (two headers: fetch and some proxies join repeated lines)
//
// The repeatable query parameter header takes the same forms, except for the list.
package logheader

import (
	"bytes"
	"encoding/base64"
	"net/http"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// Key and Header are the names of the HTTP headers.
	Key    = "Log-Key"
	Header = "Log-Header"
	// ContentType is the record header that stores a request's Content-Type.
	ContentType = "content-type"
	// MaxMediaType is the longest Content-Type that is stored or returned, in bytes.
	MaxMediaType = 256
)

// strictBase64 rejects non-zero trailing bits.
var strictBase64 = base64.StdEncoding.Strict()

// Decode parses a value: text, or base64 between colons. Errors name the parameter name.
func Decode(name, v string) ([]byte, error) {
	if !betweenColons(v) {
		return []byte(v), nil
	}
	b, err := strictBase64.DecodeString(v[1 : len(v)-1])
	if err != nil {
		return nil, &problem.Error{
			Code: problem.CodeInvalidEncoding, Members: problem.Members{Parameter: name},
			Detail: name + ": the text between colons must be base64; text that begins and ends with a colon must also be sent as base64",
		}
	}
	return b, nil
}

// AppendHeaders appends the record headers of Log-Header lines to dst.
func AppendHeaders(dst []record.HeaderKV, lines []string) ([]record.HeaderKV, error) {
	for _, line := range lines {
		items := []string{line}
		if joined(line) {
			items = strings.Split(line, ",")
			for i := range items {
				items[i] = strings.Trim(items[i], " \t")
			}
		}
		for _, item := range items {
			kv, err := DecodeHeader(Header, item)
			if err != nil {
				return dst, err
			}
			dst = append(dst, kv)
		}
	}
	return dst, nil
}

// joined reports whether a line is a comma-separated list whose values are all between colons.
// Read as one header, such a line would be invalid base64. In any other line a comma is text.
func joined(line string) bool {
	if !strings.Contains(line, ",") {
		return false
	}
	for item := range strings.SplitSeq(line, ",") {
		if _, value, _ := cutHeader(strings.Trim(item, " \t")); !betweenColons(value) {
			return false
		}
	}
	return true
}

func betweenColons(v string) bool { return len(v) >= 2 && v[0] == ':' && v[len(v)-1] == ':' }

// DecodeHeader reads one record header. Errors name param as its source.
func DecodeHeader(param, line string) (record.HeaderKV, error) {
	name, value, found := cutHeader(line)
	if head, rest, ok := strings.Cut(name, ": "); ok && head != "" {
		return record.HeaderKV{}, problem.InvalidParameter(param, "must have the form Name=value: write %s",
			problem.Clip(head+"="+strings.TrimLeft(rest, " ")+line[len(name):]))
	}
	n, err := Decode(param, name)
	if err != nil {
		return record.HeaderKV{}, err
	}
	if !found {
		return record.HeaderKV{Key: string(n)}, nil
	}
	v, err := Decode(param, value)
	return record.HeaderKV{Key: string(n), Value: v}, err
}

// cutHeader splits a line at its first "=" that is not inside a base64 name.
func cutHeader(line string) (name, value string, found bool) {
	if strings.HasPrefix(line, ":") {
		if i := strings.IndexByte(line[1:], ':'); i >= 0 {
			i += 2
			if i == len(line) {
				return line, "", false
			}
			if line[i] == '=' {
				return line[:i], line[i+1:], true
			}
		}
	}
	return strings.Cut(line, "=")
}

// The limits of Log-Key and Log-Header together in one response. Node.js accepts 16 KiB of
// response headers in all, and Python 100 lines.
const (
	MaxBytes = 12 << 10
	maxLines = 80
)

// budget is what remains of those limits.
type budget struct{ bytes, lines int }

// take deducts a header line whose value has n bytes, and reports whether it fits.
func (l *budget) take(name string, n int) bool {
	n = response.HeaderLineBytes(name, n)
	if n > l.bytes || l.lines == 0 {
		return false
	}
	l.bytes -= n
	l.lines--
	return true
}

// Set adds a record's key and then its headers to a response's headers. What does not fit maxBytes is counted in
// Log-Key-Omitted and Log-Headers-Omitted; format=json returns all of it.
func Set(h http.Header, rec *record.Record, maxBytes int) {
	room := budget{bytes: maxBytes, lines: maxLines}
	if rec.Key != nil {
		if room.take(Key, 2+base64.StdEncoding.EncodedLen(len(rec.Key))) {
			h[Key] = []string{string(encodeBytes(nil, rec.Key))}
		} else {
			h["Log-Key-Omitted"] = []string{strconv.Itoa(len(rec.Key))}
		}
	}
	if len(rec.Headers) == 0 {
		return
	}
	var lines []string
	for i := range rec.Headers {
		kv := &rec.Headers[i]
		if len(kv.Key)+len(kv.Value) > room.bytes {
			continue // too large even before encoding
		}
		if line := encodeHeader(nil, kv); room.take(Header, len(line)) {
			lines = append(lines, string(line))
		}
	}
	if len(lines) > 0 {
		h[Header] = lines
	}
	if omitted := len(rec.Headers) - len(lines); omitted > 0 {
		h["Log-Headers-Omitted"] = []string{strconv.Itoa(omitted)}
	}
}

// encodeBytes is the inverse of Decode.
func encodeBytes(dst, b []byte) []byte {
	dst = append(dst, ':')
	dst = base64.StdEncoding.AppendEncode(dst, b)
	return append(dst, ':')
}

// encodeHeader is the inverse of decodeLine.
func encodeHeader(dst []byte, h *record.HeaderKV) []byte {
	if plainName(h.Key) {
		dst = append(dst, h.Key...)
	} else {
		dst = encodeBytes(dst, []byte(h.Key))
	}
	if h.Value == nil {
		return dst
	}
	return encodeBytes(append(dst, '='), h.Value)
}

// plainName reports whether a name needs no base64: it is visible ASCII without "=" and ",", not empty, and does
// not begin with a colon.
func plainName(name string) bool {
	if name == "" || name[0] == ':' {
		return false
	}
	for i := range len(name) {
		if name[i] <= ' ' || name[i] > '~' || name[i] == '=' || name[i] == ',' {
			return false
		}
	}
	return true
}

// Find returns the value of the first header with a name, ignoring case.
func Find(headers []record.HeaderKV, name string) ([]byte, bool) {
	for i := range headers {
		if len(headers[i].Key) == len(name) && strings.EqualFold(headers[i].Key, name) {
			return headers[i].Value, true
		}
	}
	return nil, false
}

// MediaType returns the Content-Type of a response with one record: the record's own, if it is a valid header
// value.
func MediaType(headers []record.HeaderKV) string {
	v, ok := Find(headers, ContentType)
	if !ok || len(v) == 0 || len(v) > MaxMediaType || bytes.IndexByte(v, '/') < 1 {
		return response.TypeOctetStream
	}
	for _, c := range v {
		if c < ' ' || c > '~' {
			return response.TypeOctetStream
		}
	}
	return string(v)
}
