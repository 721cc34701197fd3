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

// unescape removes one layer of escaping, and a sequence in which an incomplete body breaks off.
func (v view) unescape(e escaping) (plain view, changed bool) {
	if bytes.IndexByte(v.text, e.starts[0]) < 0 {
		return v, false
	}
	plain = view{make([]byte, 0, len(v.text)), v.incomplete, make([]int32, 0, len(v.text)+1)}
	for i, n := 0, 0; i < len(v.text); i += n {
		rest := v.text[i:]
		if n = 0; rest[0] == e.starts[0] || rest[0] == e.starts[len(e.starts)-1] {
			if plain.text, n = e.decode(plain.text, rest); n == 0 && v.incomplete && mayContinue(rest) {
				n = len(rest)
			}
			changed = changed || n > 0
		}
		if n == 0 {
			plain.text, n = append(plain.text, rest[0]), 1
		}
		for len(plain.origins) < len(plain.text) {
			plain.origins = append(plain.origins, int32(v.origin(i)))
		}
	}
	plain.origins = append(plain.origins, int32(v.origin(len(v.text))))
	return plain, changed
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
