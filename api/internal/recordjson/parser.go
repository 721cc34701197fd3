package recordjson

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/when"
)

// parser is JSON text under the hands of a scanner.
type parser struct {
	buf   []byte
	pos   int
	arena []byte // what had to be decoded
	// keepLoneSurrogates decodes a lone surrogate to bytes that no character has, for comparing strings.
	keepLoneSurrogates bool
}

// syntaxError is the error for text that is not JSON.
func (p *parser) syntaxError(format string, args ...any) error {
	e := problem.New(problem.CodeInvalidJSON, format, args...)
	e.Detail += " (byte " + strconv.Itoa(p.pos) + ")"
	return e
}

// skipSpace skips white space.
func (p *parser) skipSpace() {
	for p.pos < len(p.buf) {
		switch p.buf[p.pos] {
		case ' ', '\t', '\n', '\r':
			p.pos++
		default:
			return
		}
	}
}

// peek is the next byte that is not white space, 0 at the end.
func (p *parser) peek() byte {
	p.skipSpace()
	if p.pos == len(p.buf) {
		return 0
	}
	return p.buf[p.pos]
}

// end returns an error unless only white space is left.
func (p *parser) end() error {
	if p.skipSpace(); p.pos != len(p.buf) {
		return p.syntaxError("unexpected data after the JSON document")
	}
	return nil
}

// object reads an object and calls member at each member's value, with its
// name, which is valid until then only.
func (p *parser) object(field func(name []byte) error) error {
	if p.peek() != '{' {
		return p.typeError("an object")
	}
	p.pos++
	if p.peek() == '}' {
		p.pos++
		return nil
	}
	for {
		if p.peek() != '"' {
			return p.syntaxError("expected a field name in double quotes, got %s", p.describeNext())
		}
		name, err := p.str()
		if err != nil {
			return err
		}
		if p.peek() != ':' {
			return p.syntaxError("expected a colon after the field name, got %s", p.describeNext())
		}
		p.pos++
		if err := field(name); err != nil {
			return err
		}
		switch p.peek() {
		case ',':
			p.pos++
		case '}':
			p.pos++
			return nil
		default:
			return p.syntaxError("expected a comma or the end of the object, got %s", p.describeNext())
		}
	}
}

// array reads an array and calls element at each element.
func (p *parser) array(element func(i int) error) error {
	if p.peek() != '[' {
		return p.typeError("an array")
	}
	p.pos++
	if p.peek() == ']' {
		p.pos++
		return nil
	}
	for i := 0; ; i++ {
		if err := element(i); err != nil {
			return err
		}
		switch p.peek() {
		case ',':
			p.pos++
		case ']':
			p.pos++
			return nil
		default:
			return p.syntaxError("expected a comma or the end of the array, got %s", p.describeNext())
		}
	}
}

// stringOrNull reads a string, or null as nil.
func (p *parser) stringOrNull() ([]byte, error) {
	switch p.peek() {
	case '"':
		return p.str()
	case 'n':
		if p.literal("null") {
			return nil, nil
		}
	}
	return nil, p.typeError("a string or null")
}

func (p *parser) literal(word string) bool {
	if len(p.buf)-p.pos < len(word) || string(p.buf[p.pos:p.pos+len(word)]) != word {
		return false
	}
	p.pos += len(word)
	return true
}

// integer reads a whole number from 0 to limit, which 10.0 and 1e3 are, too.
func (p *parser) integer(limit int64) (int64, error) {
	c := p.peek()
	if c == '-' {
		if p.skipNegative(0) {
			return 0, nil
		}
		return 0, problem.New(problem.CodeInvalidField, "expected an integer from 0 to %d, got a negative number", limit)
	}
	if c < '0' || c > '9' {
		return 0, p.typeError("an integer")
	}
	start := p.pos
	n := int64(0)
	for ; p.pos < len(p.buf) && p.buf[p.pos] >= '0' && p.buf[p.pos] <= '9'; p.pos++ {
		if n > limit {
			continue // stays above: the digits are only passed over
		}
		n = n*10 + int64(p.buf[p.pos]-'0') // limit < 2⁵³: no overflow
	}
	if p.pos < len(p.buf) && (p.buf[p.pos] == '.' || p.buf[p.pos] == 'e' || p.buf[p.pos] == 'E') {
		return p.fraction(start, limit)
	}
	if c == '0' && p.pos > start+1 {
		return 0, p.syntaxError("a number must not have a leading zero")
	}
	if n > limit {
		return 0, problem.New(problem.CodeInvalidField, "expected an integer from 0 to %d", limit)
	}
	return n, nil
}

// skipNegative skips the next value if it is a number with a minus sign that equals n.
func (p *parser) skipNegative(n int64) bool {
	if p.peek() != '-' {
		return false
	}
	number := p.buf[p.pos : p.pos+numberLen(p.buf[p.pos:])]
	if have, ok := wholeInt(number); !ok || have != n || !json.Valid(number) {
		return false
	}
	p.pos += len(number)
	return true
}

// fraction reads the number that began at start, at its point or exponent.
func (p *parser) fraction(start int, limit int64) (int64, error) {
	end := start + numberLen(p.buf[start:])
	if !json.Valid(p.buf[start:end]) {
		return 0, p.syntaxError("malformed number")
	}
	p.pos = end
	n, ok := wholeInt(p.buf[start:end])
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

// wholeInt is the value of a JSON number that is whole, however it is written.
func wholeInt(number []byte) (int64, bool) {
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

// wholeNumbers writes the numbers of a document without fraction and exponent
// where they are whole: some languages write 10.0, which encoding/json takes for
// no integer. A fractional timestamp becomes milliseconds. What is not JSON stays so.
func wholeNumbers(doc []byte) []byte {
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
				n, ok := wholeInt(number)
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

// typeError is the error for a value of another kind, if it is a value at all.
func (p *parser) typeError(kind string) error {
	c := p.peek()
	if strings.IndexByte(`"{[-0123456789`, c) >= 0 || p.nextLiteral() != "" {
		return problem.New(problem.CodeInvalidField, "expected %s, got %s", kind, p.describeNext())
	}
	return p.syntaxError("expected %s, got %s", kind, p.describeNext())
}

// nextLiteral is the word of JSON that stands at the position, if one does.
func (p *parser) nextLiteral() string {
	for _, w := range []string{"true", "false", "null"} {
		if bytes.HasPrefix(p.buf[p.pos:], []byte(w)) {
			return w
		}
	}
	return ""
}

// describeNext says what stands at the position.
func (p *parser) describeNext() string {
	switch c := p.peek(); {
	case c == 0 && p.pos == len(p.buf):
		return "the end of the input"
	case c == '"':
		return "a string"
	case c == '{':
		return "an object"
	case c == '[':
		return "an array"
	case p.nextLiteral() != "":
		return p.nextLiteral()
	case c == '-', c >= '0' && c <= '9':
		return "a number"
	case c > ' ' && c <= '~':
		return string(rune(c))
	}
	return "an invalid character"
}
