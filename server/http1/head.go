package http1

import (
	"bytes"
	"net/http"
	"net/textproto"
	"net/url"
	"strconv"
	"strings"
)

// verdict is what is to be done with what a connection has brought.
type verdict int

const (
	whole   verdict = iota // a request, with its body
	partial                // the beginning of one
	foreign                // one for net/http
)

// most bounds a request, head and body together.
const most = 16 << 10

// head is what stands before a request's body, as it was written, and what it says.
type head struct {
	text     []byte // with the empty line
	from, to int    // of the value of Content-Length in it; both 0: there is none
	request  http.Request
}

// emptyLine ends a head.
var emptyLine = []byte("\r\n\r\n")

// read finds the request that b begins with, and how many bytes it has. A head that
// says the same as the one before, but for the body's length, is not parsed again: most
// clients send the same all the time.
func (h *head) read(b []byte, mine func(*http.Request) bool) (body []byte, size int, v verdict) {
	n := h.same(b)
	if n == 0 {
		at := bytes.Index(b, emptyLine)
		if at < 0 && bytes.Count(b, []byte("\n")) > bytes.Count(b, []byte("\r\n")) {
			return nil, 0, foreign // with bare line feeds it may be whole
		}
		if at < 0 {
			return nil, 0, partial
		}
		n = at + len(emptyLine)
		if !h.parse(string(b[:n]), mine) {
			return nil, 0, foreign
		}
	}
	size = n + int(h.request.ContentLength)
	if size > most {
		return nil, size, foreign
	}
	if size > len(b) {
		return nil, size, partial
	}
	return b[n:size], size, whole
}

// same is the length of b's head if it is that of h with any Content-Length, else 0.
func (h *head) same(b []byte) int {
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
		length, ok := lengthOf(value)
		if !ok {
			return 0
		}
		h.text, h.to = append(h.text[:0], b[:size]...), n
		h.request.ContentLength = length
		h.request.Header["Content-Length"] = []string{value}
	}
	return size
}

func lengthOf(value string) (int64, bool) {
	for _, c := range []byte(value) {
		if c < '0' || c > '9' {
			return 0, false
		}
	}
	n, err := strconv.ParseInt(value, 10, 64) // nor is it empty
	return n, err == nil && n <= most
}

// elsewhere are headers that change how a request is read or answered, or that a
// handler changes.
var elsewhere = map[string]bool{
	"Content-Encoding": true, "Expect": true, "Http2-Settings": true, "If-Match": true, "If-None-Match": true,
	"Pragma": true, "Te": true, "Trailer": true, "Transfer-Encoding": true, "Upgrade": true,
}

// parse takes a head that is written in the one way that leaves no doubt. What it
// doesn't take need not be wrong: net/http judges it.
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
		case elsewhere[name], name == "Connection" && !strings.EqualFold(value, "keep-alive"):
			return false
		case name == "Host":
			if r.Host != "" || !isHost(value) {
				return false
			}
			r.Host = value
		case name == "Content-Length":
			if r.ContentLength, ok = lengthOf(value); !ok || to > 0 {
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
	if r.Host == "" {
		return false
	}
	h.request, h.text, h.from, h.to = r, append(h.text, text...), from, to
	return true
}

// isToken tells whether a text is one of RFC 9110, 5.6.2, without its rarer characters.
func isToken(s string) bool {
	for _, c := range []byte(s) {
		if letter := c | 0x20; (letter < 'a' || letter > 'z') && (c < '0' || c > '9') && c != '-' && c != '_' {
			return false
		}
	}
	return s != ""
}

// isVisible tells whether a text has some characters, all of ASCII that can be seen.
func isVisible(s string) bool {
	for _, c := range []byte(s) {
		if c <= ' ' || c > '~' {
			return false
		}
	}
	return s != ""
}

// isHost tells whether a text is a name or an address, with or without a port.
func isHost(s string) bool {
	return isToken(strings.Map(func(r rune) rune {
		if strings.ContainsRune(".:[]", r) {
			return 'x'
		}
		return r
	}, s))
}
