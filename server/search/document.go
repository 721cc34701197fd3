package search

import (
	"bytes"
	"errors"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
)

const (
	// maxEntries bounds the members and elements that are looked at in one record.
	maxEntries = 1 << 18
	// maxWalks bounds how often a document is walked through: once for each
	// level that an expression goes down.
	maxWalks = 64
)

var (
	errNull          = errors.New("value is null")
	errNoJSON        = errors.New("value is not valid JSON")
	errTooManyFields = errors.New("json has too many fields to be searched")
	errTooDeep       = errors.New("json is nested too deeply to be searched")
)

// document reads from a record's value what an expression asks for, and
// nothing else. All that it gives is valid until the next one is opened.
type document struct {
	scanner
	rows   []row // of all objects and arrays that were asked for
	walked int
	top    objectFields // if it is an object
	object table
}

// open begins with the document in value. Errors say why there is none.
func (d *document) open(value []byte) error {
	if value == nil {
		return errNull
	}
	if cap(d.rows) > 4096 {
		d.rows = nil
	}
	d.scanner = scanner{text: value}
	d.rows, d.walked = d.rows[:0], 0
	if !utf8.Valid(value) || !d.scanner.document(&d.rows) {
		return errNoJSON
	}
	if len(d.rows) > maxEntries {
		return errTooManyFields
	}
	d.top = objectFields{d: d, rows: d.rows, opened: true}
	d.object = table{entries: &d.top}
	return nil
}

// root is the whole document.
func (d *document) root() ref.Val {
	first := d.space(0)
	if d.text[first] == '{' {
		return &d.object
	}
	return d.at(span{int32(first), int32(len(d.text))})
}

// at is the value that begins a span.
func (d *document) at(s span) ref.Val {
	switch text := d.text[s.from:s.to]; text[0] {
	case '"':
		end := bytes.LastIndexByte(text, '"') // the document itself may have space behind it
		return types.String(unquote(text[1:end]))
	case '{':
		return &table{entries: &objectFields{d: d, at: s}}
	case '[':
		return &list{d: d, at: s}
	case 't':
		return types.True
	case 'f':
		return types.False
	case 'n':
		return types.NullValue
	default:
		return number(string(bytes.TrimRight(text, " \t\r\n")))
	}
}

// within returns the rows of the object or array at s. Without an end to it, an
// expression that goes down step by step would walk a deep document again for
// each of them.
func (d *document) within(s span) ([]row, error) {
	d.walked += int(s.to - s.from)
	if d.walked > maxWalks*len(d.text) {
		return nil, errTooDeep
	}
	before := len(d.rows)
	if d.text[s.from] == '{' {
		d.scanner.object(int(s.from)+1, 0, &d.rows)
	} else {
		d.scanner.array(int(s.from)+1, 0, &d.rows)
	}
	if len(d.rows) > maxEntries {
		return nil, errTooManyFields
	}
	return d.rows[before:len(d.rows):len(d.rows)], nil
}

// objectFields are those of an object in a document.
type objectFields struct {
	d      *document
	at     span
	opened bool
	rows   []row
}

func (m *objectFields) open() (err error) {
	if !m.opened {
		m.rows, err = m.d.within(m.at)
		m.opened = err == nil
	}
	return err
}

func (m *objectFields) count() int {
	if err := m.open(); err != nil {
		cancel(err)
	}
	return len(m.rows)
}

func (m *objectFields) name(i int) string {
	r := &m.rows[i]
	if text := m.d.text[r.name.from:r.name.to]; !r.escaped {
		return string(text)
	} else {
		return unquote(text)
	}
}

func (m *objectFields) find(name string) int {
	for i := len(m.rows) - 1; i >= 0; i-- {
		r := &m.rows[i]
		if !r.escaped {
			if string(m.d.text[r.name.from:r.name.to]) == name {
				return i
			}
		} else if m.name(i) == name {
			return i
		}
	}
	return -1
}

func (m *objectFields) value(i int) ref.Val {
	r := &m.rows[i]
	if r.read == nil {
		r.read = m.d.at(r.value)
	}
	return r.read
}

// cancel ends an evaluation. CEL does the same when it has cost too much, and
// returns it as an error.
func cancel(err error) {
	panic(interpreter.EvalCancelledError{Message: err.Error()})
}

// unquote is what the text between two quotes says. As in encoding/json, half
// of a surrogate pair is the replacement character.
func unquote(text []byte) string {
	plain := bytes.IndexByte(text, '\\')
	if plain < 0 {
		return string(text)
	}
	var b strings.Builder
	b.Grow(len(text))
	for plain >= 0 {
		b.Write(text[:plain])
		text = text[plain:]
		if text[1] != 'u' {
			b.WriteByte(escaped(text[1]))
			text = text[2:]
		} else {
			r, _ := unit(text)
			text = text[6:]
			if utf16.IsSurrogate(r) {
				second, _ := unit(text)
				if r = utf16.DecodeRune(r, second); r != utf8.RuneError {
					text = text[6:]
				}
			}
			b.WriteRune(r)
		}
		plain = bytes.IndexByte(text, '\\')
	}
	b.Write(text)
	return b.String()
}

func escaped(c byte) byte {
	switch c {
	case 'b':
		return '\b'
	case 'f':
		return '\f'
	case 'n':
		return '\n'
	case 'r':
		return '\r'
	case 't':
		return '\t'
	}
	return c // a quote, a backslash or a slash
}

// number is an int, or a uint if it is too big for that, when the number is
// whole, however it is written; else a double.
func number(text string) ref.Val {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return types.Int(n)
	}
	if digits, ok := wholeNumber(text); ok {
		if n, err := strconv.ParseInt(digits, 10, 64); err == nil {
			return types.Int(n)
		}
		if n, err := strconv.ParseUint(digits, 10, 64); err == nil {
			return types.Uint(n)
		}
	}
	n, _ := strconv.ParseFloat(text, 64) // out of range it is infinite
	return types.Double(n)
}

// wholeNumber writes a whole number without a point or an exponent: 1.20e3 is 1200.
func wholeNumber(text string) (string, bool) {
	sign := ""
	if text[0] == '-' {
		sign, text = "-", text[1:]
	}
	mantissa, exponent, power := text, 0, ""
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		mantissa, power = text[:i], text[i+1:]
		n, err := strconv.Atoi(power)
		if err != nil {
			return "", false
		}
		exponent = n
	}
	before, after, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(before+after, "0")
	if digits == "" {
		return "0", true
	}
	significant := strings.TrimRight(digits, "0")
	zeros := len(digits) - len(significant) + exponent - len(after)
	if zeros < 0 || zeros > 20 || len(significant)+zeros > 20 { // 64 bits have at most 20 digits
		return "", false
	}
	return sign + significant + strings.Repeat("0", zeros), true
}
