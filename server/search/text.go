package search

import (
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/overloads"

	"github.com/chroniklog/chronik/storage/record"
)

// allOf is a record as one text: its key, its value and each header, name=value,
// on lines of their own. A byte that is no text is U+FFFD.
//
// A part with JSON escapes also appears in its decodings, so that every spelling matches. Those
// lines follow the key, which keeps the start and the end of the text as they are stored.
func allOf(r *record.Record) string {
	n := len(r.Key) + 1 + len(r.Value)
	for i := range r.Headers {
		n += len(r.Headers[i].Key) + len(r.Headers[i].Value) + 2
	}
	var b strings.Builder
	b.Grow(n)
	writeText(&b, r.Key)
	b.WriteByte('\n')
	writeUnescaped(&b, "", "", r.Value)
	writeUnescaped(&b, "", "", r.Key)
	for _, h := range r.Headers {
		writeUnescaped(&b, h.Key, "=", h.Value)
	}
	writeText(&b, r.Value)
	for i := range r.Headers {
		b.WriteByte('\n')
		writeText(&b, []byte(r.Headers[i].Key))
		b.WriteByte('=')
		writeText(&b, r.Headers[i].Value)
	}
	return b.String()
}

func writeUnescaped(b *strings.Builder, name, separator string, part []byte) {
	for decoded := range decodings(part) {
		writeText(b, []byte(name+separator))
		writeText(b, decoded)
		b.WriteByte('\n')
	}
}

func writeText(b *strings.Builder, part []byte) {
	if utf8.Valid(part) {
		b.Write(part)
		return
	}
	for _, r := range string(part) {
		b.WriteRune(r)
	}
}

// textContains compiles text.contains(literal) without building text. It returns nil if the
// literal could span lines or match a replacement character.
func textContains(name string, literal ast.Expr, change func(rune) rune) predicate {
	wanted, ok := stringLiteral(literal)
	if !ok || name != overloads.Contains || strings.ContainsAny(wanted, "\n\ufffd") ||
		change != nil && strings.Map(change, wanted) != wanted {
		return nil
	}
	s := newNeedle(wanted)
	if change != nil {
		s = newFoldedNeedle(wanted)
	}
	escaped := textEscapesOf(wanted, change != nil)
	in := func(part []byte) bool { return s.index(part) >= 0 }
	return func(v *activation) result {
		if in(v.r.Key) || in(v.r.Value) || escaped.anyDecoding(v.r.Key, in) || escaped.anyDecoding(v.r.Value, in) {
			return yes
		}
		for i := range v.r.Headers {
			name, value := []byte(v.r.Headers[i].Key), v.r.Headers[i].Value
			inHeader := func(value []byte) bool { return s.index(value) >= 0 || s.joins(name, value) }
			if s.index(name) >= 0 || inHeader(value) || escaped.anyDecoding(value, inHeader) {
				return yes
			}
		}
		return no
	}
}

// joins reports whether the needle occurs in name=value across the equals sign.
func (s *needle) joins(name, value []byte) bool {
	for i, c := range s.text {
		if c != '=' {
			continue
		}
		before, after := s.text[:i], s.text[i+1:]
		if len(before) <= len(name) && len(after) <= len(value) &&
			s.same(name[len(name)-len(before):], before) && s.same(value[:len(after)], after) {
			return true
		}
	}
	return false
}

// linePart is the longest part of a text that the bytes of a record hold as it is,
// if its text holds it.
func linePart(literal string) string {
	return longestPart(literal, func(r rune) bool { return r == '\n' || r == '=' || r == utf8.RuneError })
}

// cutCaseChange returns the x of x.lowerAscii() or x.upperAscii(), and the conversion.
// For any other expression it returns e and nil.
func cutCaseChange(e ast.Expr) (x ast.Expr, change func(rune) rune) {
	if e.Kind() == ast.CallKind && e.AsCall().IsMemberFunction() {
		switch e.AsCall().FunctionName() {
		case "lowerAscii":
			return e.AsCall().Target(), lower
		case "upperAscii":
			return e.AsCall().Target(), upper
		}
	}
	return e, nil
}
