package push

import (
	"bytes"
	"encoding/hex"
	"html"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// maxEscape is the length of the longest escape sequence that is recognized.
const maxEscape = len("&DiacriticalGrave;")

// view is a response body, possibly after unescaping.
type view struct {
	text       []byte
	incomplete bool    // the body may continue
	origins    []int32 // the index in the body of each byte of text, and of its end; nil if text is the body
}

func (v view) origin(i int) int {
	if v.origins == nil {
		return i
	}
	return int(v.origins[i])
}

// escaping is a way to escape text.
type escaping struct {
	starts string // the bytes with which a sequence can begin; text without the first has nothing to unescape
	// decode appends the meaning of the sequence at the start of s, which is no longer than it, and returns the
	// sequence's length. That is 0 if there is none.
	decode func(dst, s []byte) ([]byte, int)
}

func escapings() [4]escaping {
	return [...]escaping{{`\`, decodeJSON}, {"&", decodeHTML}, {"%", decodeURL}, {"+%", decodeURL}}
}

// layers has a reusable view for each layer of escaping.
type layers [maxEscapings]view

// unescape removes one layer of escaping, and a sequence in which an incomplete body breaks off. It overwrites
// plain with the result, which may end margin bytes after what comes from the body's first shown bytes.
func (v view) unescape(plain *view, e escaping, shown, margin int) (changed bool) {
	if bytes.IndexByte(v.text, e.starts[0]) < 0 {
		return false
	}
	text, origins := plain.text[:0], plain.origins[:0]
	first, last := e.starts[0], e.starts[len(e.starts)-1]
	i, end := 0, shown+margin
	for i < len(v.text) && len(text) < end {
		rest, origin, n := v.text[i:], v.origin(i), 0
		if origin >= shown {
			end = min(end, len(text)+margin)
		}
		if rest[0] == first || rest[0] == last {
			if text, n = e.decode(text, rest); n == 0 && v.incomplete && mayContinue(rest) {
				n = len(rest)
			}
		}
		if n > 0 {
			for changed = true; len(origins) < len(text); {
				origins = append(origins, int32(origin))
			}
			i += n
			continue
		}
		run := rest[1:min(len(rest), end-len(text))] // the bytes up to the next sequence are copied together
		for _, start := range []byte(e.starts) {
			if at := bytes.IndexByte(run, start); at >= 0 {
				run = run[:at]
			}
		}
		n = 1 + len(run)
		if text = append(text, rest[:n]...); v.origins != nil {
			origins = append(origins, v.origins[i:i+n]...)
		}
		for at := i; len(origins) < len(text); at++ {
			origins = append(origins, int32(at))
		}
		i += n
	}
	*plain = view{text, v.incomplete && i == len(v.text), append(origins, int32(v.origin(i)))}
	return changed
}

// mayContinue reports whether s could be the beginning of one escape sequence.
func mayContinue(s []byte) bool {
	return len(s) < maxEscape && !bytes.ContainsFunc(s[1:], func(r rune) bool {
		return r >= utf8.RuneSelf || !alphanumeric(byte(r)) && r != '#' && r != '\\'
	})
}

func decodeJSON(dst, s []byte) ([]byte, int) {
	if len(s) < 2 {
		return dst, 0
	}
	if i := strings.IndexByte(`"'\/bfnrt`, s[1]); i >= 0 {
		return append(dst, "\"'\\/\b\f\n\r\t"[i]), 2
	}
	const unit = len(`\u0000`)
	r, n := codeUnit(s), unit
	if utf16.IsSurrogate(r) {
		r, n = utf16.DecodeRune(r, codeUnit(s[unit:])), 2*unit
	}
	if r == utf8.RuneError {
		return dst, 0
	}
	return utf8.AppendRune(dst, r), n
}

// codeUnit returns the value of the \uXXXX at the start of s, or utf8.RuneError.
func codeUnit(s []byte) rune {
	var b [2]byte
	if len(s) < 6 || s[0] != '\\' || s[1] != 'u' {
		return utf8.RuneError
	}
	if _, err := hex.Decode(b[:], s[2:6]); err != nil {
		return utf8.RuneError
	}
	return rune(b[0])<<8 | rune(b[1])
}

func decodeHTML(dst, s []byte) ([]byte, int) {
	end := bytes.IndexByte(s[:min(len(s), maxEscape)], ';')
	if end < 0 || !mayContinue(s[:end]) {
		return dst, 0
	}
	switch string(s[:end]) { // html.UnescapeString allocates
	case "&amp":
		return append(dst, '&'), end + 1
	case "&quot":
		return append(dst, '"'), end + 1
	case "&lt":
		return append(dst, '<'), end + 1
	case "&gt":
		return append(dst, '>'), end + 1
	}
	text := html.UnescapeString(string(s[:end+1]))
	if len(text) > end {
		return dst, 0
	}
	return append(dst, text...), end + 1
}

func decodeURL(dst, s []byte) ([]byte, int) {
	if s[0] == '+' {
		return append(dst, ' '), 1
	}
	if len(s) >= 3 {
		if decoded, err := hex.AppendDecode(dst, s[1:3]); err == nil {
			return decoded, 3
		}
	}
	return dst, 0
}
