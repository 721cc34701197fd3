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

// Record keys and headers travel in the HTTP headers Log-Key and Log-Header.
// Bytes that a header can't hold are written as base64 between colons, as
// RFC 9651 writes byte sequences; answers always do that for keys and values.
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
const (
	Key          = "Log-Key"
	Header       = "Log-Header"
	ContentType  = "content-type" // the record header that keeps a request's Content-Type
	MaxMediaType = 256
)

// strictBase64 refuses non-zero trailing bits; line breaks are looked for
// apart, since the package skips them.
var strictBase64 = base64.StdEncoding.Strict()

// Decode reads a Log-* value: text, or base64 between colons.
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
			kv, err := decodeLine(item)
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

// decodeLine reads one record header of Log-Header.
func decodeLine(line string) (record.HeaderKV, error) { return DecodeHeader(Header, line) }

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

// What Log-Key and Log-Header may take of an answer's head together: of that, Node
// reads 16 KiB and Python 100 lines, the others included.
const (
	MaxBytes = 12 << 10
	maxLines = 80
)

// budget is what is left of it.
type budget struct{ bytes, lines int }

// take takes a line of name with a value of n bytes, if it fits.
func (l *budget) take(name string, n int) bool {
	n = response.HeaderLineBytes(name, n)
	if n > l.bytes || l.lines == 0 {
		return false
	}
	l.bytes -= n
	l.lines--
	return true
}

// Set puts a record's key and headers into an answer's, the key first.
// What exceeds maxBytes is counted; format=json has it.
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
			continue // need not be encoded to know that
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

// plainName tells names that a Log-Header line can hold as they are: visible
// ASCII without "=" and "," that is not empty and does not begin with a colon.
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

// Find finds the first header of a name, which is matched without
// regard to case.
func Find(headers []record.HeaderKV, name string) ([]byte, bool) {
	for i := range headers {
		if len(headers[i].Key) == len(name) && strings.EqualFold(headers[i].Key, name) {
			return headers[i].Value, true
		}
	}
	return nil, false
}

// MediaType is the Content-Type that a record is answered with: its own, if
// a header can hold it.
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
