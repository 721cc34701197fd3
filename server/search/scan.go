package search

import (
	"encoding/binary"
	"math/bits"

	"cel.dev/cel-go/common/types/ref"
)

// maxDepth is how deep a document may nest, as in encoding/json.
const maxDepth = 10_000

// span is a part of a text.
type span struct{ from, to int32 }

// row is a member of an object, or an element of an array, as it is written.
type row struct {
	name    span // without its quotes
	value   span
	escaped bool    // the name has a backslash
	read    ref.Val // the value, once somebody has asked for it
}

// scanner walks JSON. What it takes for a document is what encoding/json does.
// Its methods return where the thing that begins at i ends, or -1 if that is
// not written as it should be.
type scanner struct {
	text    []byte
	escapes int // backslashes met so far
}

// document returns whether the text is one JSON value, and appends the members
// to rows if it is an object.
func (s *scanner) document(rows *[]row) bool {
	i := s.space(0)
	if i < len(s.text) && s.text[i] == '{' {
		i = s.object(i+1, 1, rows)
	} else {
		i = s.value(i, 0)
	}
	return i >= 0 && s.space(i) == len(s.text)
}

func (s *scanner) space(i int) int {
	for i < len(s.text) && s.text[i] <= ' ' && (s.text[i] == ' ' || s.text[i] == '\n' || s.text[i] == '\r' || s.text[i] == '\t') {
		i++
	}
	return i
}

func (s *scanner) value(i, depth int) int {
	if i >= len(s.text) {
		return -1
	}
	switch s.text[i] {
	case '"':
		return s.quoted(i + 1)
	case '{':
		return s.object(i+1, depth+1, nil)
	case '[':
		return s.array(i+1, depth+1, nil)
	case 't':
		return s.word(i, "true")
	case 'f':
		return s.word(i, "false")
	case 'n':
		return s.word(i, "null")
	}
	return s.number(i)
}

func (s *scanner) word(i int, word string) int {
	if end := i + len(word); end <= len(s.text) && string(s.text[i:end]) == word {
		return end
	}
	return -1
}

// object begins after the brace.
func (s *scanner) object(i, depth int, rows *[]row) int {
	if depth > maxDepth {
		return -1
	}
	if i = s.space(i); i < len(s.text) && s.text[i] == '}' {
		return i + 1
	}
	for {
		if i = s.space(i); i >= len(s.text) || s.text[i] != '"' {
			return -1
		}
		name, escapes := i+1, s.escapes
		if i = s.quoted(name); i < 0 {
			return -1
		}
		r := row{name: span{int32(name), int32(i - 1)}, escaped: s.escapes != escapes}
		if i = s.space(i); i >= len(s.text) || s.text[i] != ':' {
			return -1
		}
		i = s.space(i + 1)
		r.value.from = int32(i)
		if i = s.value(i, depth); i < 0 {
			return -1
		}
		if rows != nil && len(*rows) <= maxEntries { // one more says that there are too many
			r.value.to = int32(i)
			*rows = append(*rows, r)
		}
		if i = s.space(i); i >= len(s.text) {
			return -1
		}
		switch s.text[i] {
		case ',':
			i++
		case '}':
			return i + 1
		default:
			return -1
		}
	}
}

// array begins after the bracket.
func (s *scanner) array(i, depth int, rows *[]row) int {
	if depth > maxDepth {
		return -1
	}
	if i = s.space(i); i < len(s.text) && s.text[i] == ']' {
		return i + 1
	}
	for {
		i = s.space(i)
		from := i
		if i = s.value(i, depth); i < 0 {
			return -1
		}
		if rows != nil && len(*rows) <= maxEntries {
			*rows = append(*rows, row{value: span{int32(from), int32(i)}})
		}
		if i = s.space(i); i >= len(s.text) {
			return -1
		}
		switch s.text[i] {
		case ',':
			i++
		case ']':
			return i + 1
		default:
			return -1
		}
	}
}

// quoted begins after the opening quote.
func (s *scanner) quoted(i int) int {
	text := s.text
	for i < len(text) {
		if i+8 <= len(text) {
			ends := special(binary.LittleEndian.Uint64(text[i:]))
			if ends == 0 {
				i += 8
				continue
			}
			i += bits.TrailingZeros64(ends) / 8
		}
		switch c := text[i]; {
		case c == '"':
			return i + 1
		case c == '\\':
			n := escape(text[i:])
			if n == 0 {
				return -1
			}
			s.escapes++
			i += n
		case c < ' ':
			return -1
		default:
			i++
		}
	}
	return -1
}

// special has the highest bit of the first byte set that is a quote, a
// backslash or a control character. What it says of later bytes may be wrong.
func special(eight uint64) uint64 {
	const ones, highest = 0x0101010101010101, 0x8080808080808080
	quote, backslash := eight^(ones*'"'), eight^(ones*'\\')
	return ((quote-ones)&^quote | (backslash-ones)&^backslash | (eight-ones*' ')&^eight) & highest
}

// escape is the length of the escape that text begins with, or 0.
func escape(text []byte) int {
	if len(text) < 2 {
		return 0
	}
	switch text[1] {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		return 2
	case 'u':
		if _, ok := unit(text); ok {
			return 6
		}
	}
	return 0
}

// unit is the UTF-16 unit of the escape \uxxxx that text begins with.
func unit(text []byte) (rune, bool) {
	if len(text) < 6 || text[0] != '\\' || text[1] != 'u' {
		return 0, false
	}
	var r rune
	for _, c := range text[2:6] {
		switch {
		case '0' <= c && c <= '9':
			c -= '0'
		case 'a' <= c && c <= 'f':
			c -= 'a' - 10
		case 'A' <= c && c <= 'F':
			c -= 'A' - 10
		default:
			return 0, false
		}
		r = r<<4 | rune(c)
	}
	return r, true
}

func (s *scanner) number(i int) int {
	if i < len(s.text) && s.text[i] == '-' {
		i++
	}
	first := i
	if i = s.digits(i); i < 0 || (s.text[first] == '0' && i > first+1) {
		return -1
	}
	if i < len(s.text) && s.text[i] == '.' {
		if i = s.digits(i + 1); i < 0 {
			return -1
		}
	}
	if i < len(s.text) && (s.text[i] == 'e' || s.text[i] == 'E') {
		if i++; i < len(s.text) && (s.text[i] == '+' || s.text[i] == '-') {
			i++
		}
		i = s.digits(i)
	}
	return i
}

// digits wants at least one.
func (s *scanner) digits(i int) int {
	first := i
	for i < len(s.text) && '0' <= s.text[i] && s.text[i] <= '9' {
		i++
	}
	if i == first {
		return -1
	}
	return i
}
