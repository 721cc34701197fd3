package http1

import (
	"bytes"
	"net/http"
	"net/textproto"
	"net/url"
	"strconv"
	"strings"
)

// parseResult classifies the input that a connection has buffered.
type parseResult int

const (
	complete    parseResult = iota // a complete request, including its body
	partial                        // the start of a request
	unsupported                    // a request that net/http has to serve
)

// maxRequestBytes limits a fast-path request, head and body together.
const maxRequestBytes = 16 << 10

// head caches the last request head (request line and headers), both raw and parsed.
type head struct {
	text     []byte // including the final empty line
	from, to int    // offsets of the Content-Length value in text; both 0 if it is absent
	request  http.Request
}

// emptyLine ends a head.
var emptyLine = []byte("\r\n\r\n")

// read parses the request at the start of b, and returns its body and total size. Most clients repeat the
// same head, so a head that differs from the previous one only in Content-Length is not parsed again.
func (h *head) read(b []byte, mine func(*http.Request) bool) (body []byte, size int, v parseResult) {
	n := h.matchCached(b)
	if n == 0 {
		at := bytes.Index(b, emptyLine)
		if at < 0 && bytes.Count(b, []byte("\n")) > bytes.Count(b, []byte("\r\n")) {
			return nil, 0, unsupported // with bare LF line endings, the head may already be complete
		}
		if at < 0 {
			return nil, 0, partial
		}
		n = at + len(emptyLine)
		if !h.parse(string(b[:n]), mine) {
			return nil, 0, unsupported
		}
	}
	size = n + int(h.request.ContentLength)
	if size > maxRequestBytes {
		return nil, size, unsupported
	}
	if size > len(b) {
		return nil, size, partial
	}
	return b[n:size], size, complete
}

// matchCached returns the length of b's head if it equals the cached head apart from the Content-Length
// value, which it then updates. Otherwise it returns 0.
func (h *head) matchCached(b []byte) int {
	if len(h.text) == 0 || !bytes.HasPrefix(b, h.text[:h.from]) {
		return 0
	}
	n := h.from
	for h.from > 0 && n < len(b) && '0' <= b[n] && b[n] <= '9' {
		n++
	}
	if !bytes.HasPrefix(b[n:], h.text[h.to:]) {
		return 0
	}
	size := n + len(h.text) - h.to
	if digits := b[h.from:n]; !bytes.Equal(digits, h.text[h.from:h.to]) {
		value := string(digits)
		length, ok := parseLength(value)
		if !ok {
			return 0
		}
		h.text, h.to = append(h.text[:0], b[:size]...), n
		h.request.ContentLength = length
		h.request.Header["Content-Length"] = []string{value}
	}
	return size
}

func parseLength(value string) (int64, bool) {
	for _, c := range []byte(value) {
		if c < '0' || c > '9' {
			return 0, false
		}
	}
	n, err := strconv.ParseInt(value, 10, 64) // also rejects an empty value
	return n, err == nil && n <= maxRequestBytes
}

// A request with one of the slowPathHeaders goes to net/http. Some of them change how a request is read or
// responded to. Handlers modify the others, which would corrupt the parsed headers that the fast path reuses.
var slowPathHeaders = map[string]bool{
	"Content-Encoding": true, "Expect": true, "Http2-Settings": true, "If-Match": true, "If-None-Match": true,
	"Pragma": true, "Te": true, "Trailer": true, "Transfer-Encoding": true, "Upgrade": true,
}

// parse parses and caches a head that is in the strict form that the fast path supports. A false result does
// not mean that the request is invalid; net/http decides that.
func (h *head) parse(text string, mine func(*http.Request) bool) bool {
	h.text = h.text[:0]
	line, rest, _ := strings.Cut(text[:len(text)-2], "\r\n")
	parts := strings.Split(line, " ")
	if len(parts) != 3 || !isToken(parts[0]) || !isVisible(parts[1]) || parts[1][0] != '/' || parts[2] != "HTTP/1.1" {
		return false
	}
	address, err := url.ParseRequestURI(parts[1])
	if err != nil {
		return false
	}
	r := http.Request{
		Method: parts[0], URL: address, RequestURI: parts[1], Proto: parts[2], ProtoMajor: 1, ProtoMinor: 1,
		Body: http.NoBody,
	}
	if !mine(&r) {
		return false
	}
	r.Header = make(http.Header)
	from, to := 0, 0
	for rest != "" {
		line, after, _ := strings.Cut(rest, "\r\n")
		name, value, ok := strings.Cut(line, ":")
		value = strings.Trim(value, " \t")
		if !ok || !isToken(name) || value != "" && !isVisible(strings.ReplaceAll(value, " ", "")) {
			return false
		}
		switch name = textproto.CanonicalMIMEHeaderKey(name); {
		case slowPathHeaders[name], name == "Connection" && !strings.EqualFold(value, "keep-alive"):
			return false
		case name == "Host":
			if r.Host != "" || !isHost(value) {
				return false
			}
			r.Host = value
		case name == "Content-Length":
			if r.ContentLength, ok = parseLength(value); !ok || to > 0 {
				return false
			}
			from = len(text) - 2 - len(rest) + strings.LastIndex(line, value)
			to = from + len(value)
			r.Header[name] = []string{value}
		default:
			r.Header[name] = append(r.Header[name], value)
		}
		rest = after
	}
	if r.Host == "" || !mine(&r) {
		return false
	}
	h.request, h.text, h.from, h.to = r, append(h.text, text...), from, to
	return true
}

// isToken reports whether s is a token (RFC 9110, section 5.6.2) of only letters, digits, "-" and "_".
func isToken(s string) bool {
	for _, c := range []byte(s) {
		if letter := c | 0x20; (letter < 'a' || letter > 'z') && (c < '0' || c > '9') && c != '-' && c != '_' {
			return false
		}
	}
	return s != ""
}

// isVisible reports whether s is non-empty and contains only visible ASCII characters.
func isVisible(s string) bool {
	for _, c := range []byte(s) {
		if c <= ' ' || c > '~' {
			return false
		}
	}
	return s != ""
}

// isHost reports whether s has only the characters of a host name or IP address and an optional port.
func isHost(s string) bool {
	return isToken(strings.Map(func(r rune) rune {
		if strings.ContainsRune(".:[]", r) {
			return 'x'
		}
		return r
	}, s))
}
