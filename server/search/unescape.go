package search

import (
	"bytes"
	"iter"
	"strings"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/jsonscan"
)

// maxEscapeDepth covers an application's JSON in a container's log line in a shipper's envelope.
const maxEscapeDepth = 3

// decodings yields b with one more level of escapes decoded each time, because a JSON string may
// contain JSON. Every level counts: the one after C:\new has a line feed instead.
func decodings(b []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		decoded := b
		for range maxEscapeDepth {
			decoded = unescape(decoded)
			if decoded == nil || !yield(decoded) {
				return
			}
		}
	}
}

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

// textEscapes finds every JSON escape of the characters of a text. Without one, decodings cannot add a match.
// A nested escape either contains the plain one, as \\u00fc does, or has a \u escape of one of its own characters.
type textEscapes struct {
	unicode escapes
	short   [][]byte // such as \/
}

func textEscapesOf(text string, anyCase bool) *textEscapes {
	if anyCase {
		text = strings.Map(lower, text) + strings.Map(upper, text)
	}
	const characters, letters = "\"\\/\b\f\n\r\t", `"\/bfnrt`
	const escapeSyntax = `\unrt0123456789abcdefABCDEF`
	e := &textEscapes{unicode: escapesOf(text + escapeSyntax)}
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

// anyDecoding reports whether one of the decodings of b matches, given that b does not.
func (e *textEscapes) anyDecoding(b []byte, matches func([]byte) bool) bool {
	if !e.in(b) {
		return false
	}
	for decoded := range decodings(b) {
		if matches(decoded) {
			return true
		}
	}
	return false
}
