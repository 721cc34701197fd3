package recordjson

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/when"
)

// Text is JSON text under the hands of a scanner.
type Text struct {
	Buf   []byte
	Pos   int
	arena []byte // what had to be decoded
	// AnySurrogates decodes a lone surrogate to bytes that no character has, for comparing strings.
	AnySurrogates bool
}

// Syntax is the error for text that is not JSON.
func (t *Text) Syntax(format string, args ...any) error {
	e := problem.New(problem.CodeInvalidJSON, format, args...)
	e.Detail += " (byte " + strconv.Itoa(t.Pos) + ")"
	return e
}

// Space skips white space.
func (t *Text) Space() {
	for t.Pos < len(t.Buf) {
		switch t.Buf[t.Pos] {
		case ' ', '\t', '\n', '\r':
			t.Pos++
		default:
			return
		}
	}
}

// Peek is the next byte that is not white space, 0 at the end.
func (t *Text) Peek() byte {
	t.Space()
	if t.Pos == len(t.Buf) {
		return 0
	}
	return t.Buf[t.Pos]
}

// end returns an error unless only white space is left.
func (t *Text) end() error {
	if t.Space(); t.Pos != len(t.Buf) {
		return t.Syntax("unexpected data after the JSON document")
	}
	return nil
}

// Object reads an object and calls member at each member's value, with its
// name, which is valid until then only.
func (t *Text) Object(member func(name []byte) error) error {
	if t.Peek() != '{' {
		return t.want("an object")
	}
	t.Pos++
	if t.Peek() == '}' {
		t.Pos++
		return nil
	}
	for {
		if t.Peek() != '"' {
			return t.Syntax("expected a field name in double quotes, got %s", t.have())
		}
		name, err := t.ReadString()
		if err != nil {
			return err
		}
		if t.Peek() != ':' {
			return t.Syntax("expected a colon after the field name, got %s", t.have())
		}
		t.Pos++
		if err := member(name); err != nil {
			return err
		}
		switch t.Peek() {
		case ',':
			t.Pos++
		case '}':
			t.Pos++
			return nil
		default:
			return t.Syntax("expected a comma or the end of the object, got %s", t.have())
		}
	}
}

// Array reads an array and calls element at each element.
func (t *Text) Array(element func(i int) error) error {
	if t.Peek() != '[' {
		return t.want("an array")
	}
	t.Pos++
	if t.Peek() == ']' {
		t.Pos++
		return nil
	}
	for i := 0; ; i++ {
		if err := element(i); err != nil {
			return err
		}
		switch t.Peek() {
		case ',':
			t.Pos++
		case ']':
			t.Pos++
			return nil
		default:
			return t.Syntax("expected a comma or the end of the array, got %s", t.have())
		}
	}
}

// stringOrNull reads a string, or null as nil.
func (t *Text) stringOrNull() ([]byte, error) {
	switch t.Peek() {
	case '"':
		return t.ReadString()
	case 'n':
		if t.literal("null") {
			return nil, nil
		}
	}
	return nil, t.want("a string or null")
}

func (t *Text) literal(word string) bool {
	if len(t.Buf)-t.Pos < len(word) || string(t.Buf[t.Pos:t.Pos+len(word)]) != word {
		return false
	}
	t.Pos += len(word)
	return true
}

// integer reads a whole number from 0 to limit, which 10.0 and 1e3 are, too.
func (t *Text) integer(limit int64) (int64, error) {
	c := t.Peek()
	if c == '-' {
		if t.negative(0) {
			return 0, nil
		}
		return 0, problem.New(problem.CodeInvalidField, "expected an integer from 0 to %d, got a negative number", limit)
	}
	if c < '0' || c > '9' {
		return 0, t.want("an integer")
	}
	start := t.Pos
	n := int64(0)
	for ; t.Pos < len(t.Buf) && t.Buf[t.Pos] >= '0' && t.Buf[t.Pos] <= '9'; t.Pos++ {
		if n > limit {
			continue // stays above: the digits are only passed over
		}
		n = n*10 + int64(t.Buf[t.Pos]-'0') // limit < 2⁵³: no overflow
	}
	if t.Pos < len(t.Buf) && (t.Buf[t.Pos] == '.' || t.Buf[t.Pos] == 'e' || t.Buf[t.Pos] == 'E') {
		return t.fraction(start, limit)
	}
	if c == '0' && t.Pos > start+1 {
		return 0, t.Syntax("a number must not have a leading zero")
	}
	if n > limit {
		return 0, problem.New(problem.CodeInvalidField, "expected an integer from 0 to %d", limit)
	}
	return n, nil
}

// negative skips the next value if it is a number with a minus sign that equals n.
func (t *Text) negative(n int64) bool {
	if t.Peek() != '-' {
		return false
	}
	number := t.Buf[t.Pos : t.Pos+numberLen(t.Buf[t.Pos:])]
	if have, ok := whole(number); !ok || have != n || !json.Valid(number) {
		return false
	}
	t.Pos += len(number)
	return true
}

// fraction reads the number that began at start, at its point or exponent.
func (t *Text) fraction(start int, limit int64) (int64, error) {
	end := start + numberLen(t.Buf[start:])
	if !json.Valid(t.Buf[start:end]) {
		return 0, t.Syntax("malformed number")
	}
	t.Pos = end
	n, ok := whole(t.Buf[start:end])
	if !ok || n > limit {
		return 0, problem.New(problem.CodeInvalidField, "expected an integer from 0 to %d", limit)
	}
	return n, nil
}

// numberLen is the length of the number that b begins with.
func numberLen(b []byte) int {
	for i, c := range b {
		if (c < '0' || c > '9') && strings.IndexByte("+-.eE", c) < 0 {
			return i
		}
	}
	return len(b)
}

// whole is the value of a JSON number that is whole, however it is written.
func whole(number []byte) (int64, bool) {
	mantissa, exponent, has := strings.Cut(strings.ToLower(string(number)), "e")
	if strings.Trim(mantissa, "-0.") == "" {
		return 0, true // with any exponent
	}
	shift := 0
	if has {
		n, err := strconv.Atoi(exponent)
		if err != nil {
			return 0, false
		}
		shift = n
	}
	digits, fraction, _ := strings.Cut(mantissa, ".")
	fraction = strings.TrimRight(fraction, "0")
	digits += fraction
	for shift -= len(fraction); shift < 0 && strings.HasSuffix(digits, "0"); shift++ {
		digits = digits[:len(digits)-1]
	}
	if shift < 0 || shift > 18 { // more than an int64 has
		return 0, false
	}
	n, err := strconv.ParseInt(digits+strings.Repeat("0", shift), 10, 64)
	return n, err == nil
}

// WholeNumbers writes the numbers of a document without fraction and exponent
// where they are whole: some languages write 10.0, which encoding/json takes for
// no integer. A fractional timestamp becomes milliseconds. What is not JSON stays so.
func WholeNumbers(doc []byte) []byte {
	var out []byte
	done := 0
	for i := 0; i < len(doc); i++ {
		switch c := doc[i]; {
		case c == '"':
			for i++; i < len(doc) && doc[i] != '"'; i++ {
				if doc[i] == '\\' {
					i++
				}
			}
		case c == '-' || c >= '0' && c <= '9':
			number := doc[i : i+numberLen(doc[i:])]
			if bytes.ContainsAny(number, ".eE") && json.Valid(number) {
				n, ok := whole(number)
				if !ok && isValueOf(doc[:i], `"timestamp"`) {
					n, ok = when.Fractional(string(number))
				}
				if ok {
					out = strconv.AppendInt(append(out, doc[done:i]...), n, 10)
					done = i + len(number)
				}
			}
			i += len(number) - 1
		}
	}
	if done == 0 {
		return doc
	}
	return append(out, doc[done:]...)
}

// isValueOf reports whether the value that follows before belongs to the field with the quoted name.
func isValueOf(before []byte, name string) bool {
	return bytes.HasSuffix(bytes.TrimRight(before, ": \t\r\n"), []byte(name))
}

// want is the error for a value of another kind, if it is a value at all.
func (t *Text) want(kind string) error {
	c := t.Peek()
	if strings.IndexByte(`"{[-0123456789`, c) >= 0 || t.word() != "" {
		return problem.New(problem.CodeInvalidField, "expected %s, got %s", kind, t.have())
	}
	return t.Syntax("expected %s, got %s", kind, t.have())
}

// word is the word of JSON that stands at the position, if one does.
func (t *Text) word() string {
	for _, w := range []string{"true", "false", "null"} {
		if bytes.HasPrefix(t.Buf[t.Pos:], []byte(w)) {
			return w
		}
	}
	return ""
}

// have says what stands at the position.
func (t *Text) have() string {
	switch c := t.Peek(); {
	case c == 0 && t.Pos == len(t.Buf):
		return "the end of the input"
	case c == '"':
		return "a string"
	case c == '{':
		return "an object"
	case c == '[':
		return "an array"
	case t.word() != "":
		return t.word()
	case c == '-', c >= '0' && c <= '9':
		return "a number"
	case c > ' ' && c <= '~':
		return string(rune(c))
	}
	return "an invalid character"
}
