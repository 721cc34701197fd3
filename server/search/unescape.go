package search

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/jsonscan"
)

// unescape decodes the JSON escapes in b, and returns nil if it has none. b need not be JSON,
// because log lines often only contain some.
func unescape(b []byte) []byte {
	if bytes.IndexByte(b, '\\') < 0 {
		return nil
	}
	out := make([]byte, 0, len(b))
	for i := 0; i < len(b); i++ {
		var n int
		out, n = jsonscan.AppendUnescaped(out, b[i:], utf8.AppendRune)
		i += n
		if i < len(b) {
			out = append(out, b[i])
		}
	}
	if len(out) == len(b) { // every escape is longer than its character
		return nil
	}
	return out
}

// textEscapes finds every JSON escape of the characters of a text. Without one, unescape cannot add a match.
type textEscapes struct {
	unicode escapes
	short   [][]byte // such as \/
}

func textEscapesOf(text string, anyCase bool) *textEscapes {
	if anyCase {
		text = strings.Map(lower, text) + strings.Map(upper, text)
	}
	const characters, letters = "\"\\/\b\f\n\r\t", `"\/bfnrt`
	e := &textEscapes{unicode: escapesOf(text)}
	for i, c := range characters {
		if strings.ContainsRune(text, c) {
			e.short = append(e.short, []byte{'\\', letters[i]})
		}
	}
	return e
}

func (e *textEscapes) in(b []byte) bool {
	for _, escape := range e.short {
		if bytes.Contains(b, escape) {
			return true
		}
	}
	return e.unicode.in(b)
}
