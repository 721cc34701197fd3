// Package jsonscan finds, validates and unescapes JSON values in place, and splits a stream of
// them. It is pure. Request bodies and searches share it, because general JSON
// libraries make both measurably slower (see docs/internals/DESIGN.md).
//
// It accepts exactly what encoding/json accepts. Like encoding/json it does not check UTF-8;
// callers do that with utf8.Valid. Functions take a text and an offset into it, and return
// the offset after what they scanned.
package jsonscan

import (
	"strconv"
	"strings"
)

// MaxDepth is how deeply values may nest, as in encoding/json.
const MaxDepth = 10_000

// Span is a range of bytes in a text, which must be shorter than 2 GiB.
type Span struct{ From, To int32 }

// Entry locates a field of an object or an element of an array.
type Entry struct {
	Name    Span // without its quotes; empty for an element
	Value   Span
	Escaped bool // the name contains a backslash
}

// Space skips the white space at i.
func Space(text []byte, i int) int {
	for i < len(text) && text[i] <= ' ' && (text[i] == ' ' || text[i] == '\n' || text[i] == '\r' || text[i] == '\t') {
		i++
	}
	return i
}

// Value skips the value that begins at i. It returns -1 if the value is invalid.
func Value(text []byte, i int) int {
	s := scanner{text: text}
	return s.value(i, 0)
}

// Index is Value, but also appends the fields of an object or the elements of an array
// to entries, while there are fewer than limit.
func Index(entries []Entry, limit int, text []byte, i int) ([]Entry, int) {
	s := scanner{text, entries, limit}
	i = s.value(i, 0)
	return s.entries, i
}

// scanner is the state of Value and Index. Its methods return -1 for invalid text.
type scanner struct {
	text    []byte
	entries []Entry // of the outermost value
	limit   int
}

func (s *scanner) value(i, depth int) int {
	if i >= len(s.text) {
		return -1
	}
	switch s.text[i] {
	case '"':
		end, _ := String(s.text, i)
		return end
	case '{':
		return s.object(i+1, depth+1)
	case '[':
		return s.array(i+1, depth+1)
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
func (s *scanner) object(i, depth int) int {
	if depth > MaxDepth {
		return -1
	}
	text := s.text
	if i = Space(text, i); i < len(text) && text[i] == '}' {
		return i + 1
	}
	for {
		if i = Space(text, i); i >= len(text) || text[i] != '"' {
			return -1
		}
		name := i
		nameEnd, escaped := String(text, name)
		if nameEnd < 0 {
			return -1
		}
		if i = Space(text, nameEnd); i >= len(text) || text[i] != ':' {
			return -1
		}
		i = Space(text, i+1)
		from := i
		if i < len(text) && text[i] == '"' {
			i, _ = String(text, i)
		} else {
			i = s.value(i, depth)
		}
		if i < 0 {
			return -1
		}
		if depth == 1 && len(s.entries) < s.limit {
			s.entries = append(s.entries, Entry{Span{int32(name + 1), int32(nameEnd - 1)}, Span{int32(from), int32(i)}, escaped})
		}
		if i = Space(text, i); i >= len(text) {
			return -1
		}
		switch text[i] {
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
func (s *scanner) array(i, depth int) int {
	if depth > MaxDepth {
		return -1
	}
	if i = Space(s.text, i); i < len(s.text) && s.text[i] == ']' {
		return i + 1
	}
	for {
		i = Space(s.text, i)
		from := i
		if i = s.value(i, depth); i < 0 {
			return -1
		}
		if depth == 1 && len(s.entries) < s.limit {
			s.entries = append(s.entries, Entry{Value: Span{int32(from), int32(i)}})
		}
		if i = Space(s.text, i); i >= len(s.text) {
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

// digits skips one or more digits.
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

// Whole returns a valid number as a decimal integer, such as 1200 for 1.20e3. It returns
// false if the number has a fraction or more digits than a uint64.
func Whole(number string) (string, bool) {
	sign := ""
	if number[0] == '-' {
		sign, number = "-", number[1:]
	}
	power := "0"
	if i := strings.IndexAny(number, "eE"); i >= 0 {
		number, power = number[:i], number[i+1:]
	}
	before, after, _ := strings.Cut(number, ".")
	digits := strings.TrimLeft(before+after, "0")
	if digits == "" {
		return "0", true // with any exponent
	}
	exponent, err := strconv.Atoi(power)
	significant := strings.TrimRight(digits, "0")
	zeros := len(digits) - len(significant) + exponent - len(after)
	if err != nil || zeros < 0 || zeros > 20 || len(significant)+zeros > 20 {
		return "", false
	}
	return sign + significant + strings.Repeat("0", zeros), true
}
