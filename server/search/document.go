package search

import (
	"bytes"
	"errors"
	"strconv"
	"unicode/utf8"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"

	"github.com/chroniklog/chronik/server/jsonscan"
)

const (
	// maxEntries limits the fields and elements that are indexed in one record.
	maxEntries = 1 << 18
	// maxWalks limits how often a document is scanned: once for each
	// level that an expression goes down.
	maxWalks = 64
)

var (
	errNull          = errors.New("value is null")
	errNoJSON        = errors.New("value is not valid JSON")
	errTooManyFields = errors.New("json has too many fields to be searched")
	errTooDeep       = errors.New("json is nested too deeply to be searched")
)

// document reads from a record's value only what an expression asks for. The values that
// it returns are valid until the next call of open.
type document struct {
	text    []byte
	entries []jsonscan.Entry // of all objects and arrays that were indexed
	values  []ref.Val        // cache of the entries' values; may be shorter than entries
	walked  int              // bytes that were scanned again
	top     objectFields     // if the document is an object
	object  table
}

// open validates value, and indexes its fields if it is an object.
func (d *document) open(value []byte) error {
	if value == nil {
		return errNull
	}
	if cap(d.entries) > 4096 {
		d.entries, d.values = nil, nil
	}
	d.text, d.entries, d.values, d.walked = value, d.entries[:0], d.values[:0], 0
	if !utf8.Valid(value) {
		return errNoJSON
	}
	i := jsonscan.Space(value, 0)
	if i < len(value) && value[i] == '{' {
		d.entries, i = jsonscan.Index(d.entries, maxEntries+1, value, i)
	} else {
		i = jsonscan.Value(value, i)
	}
	if i < 0 || jsonscan.Space(value, i) != len(value) {
		return errNoJSON
	}
	if len(d.entries) > maxEntries {
		return errTooManyFields
	}
	d.top = objectFields{d: d, entries: d.entries, opened: true}
	d.object = table{entries: &d.top}
	return nil
}

// root returns the whole document.
func (d *document) root() ref.Val {
	first := jsonscan.Space(d.text, 0)
	if d.text[first] == '{' {
		return &d.object
	}
	return d.at(jsonscan.Span{From: int32(first), To: int32(len(bytes.TrimRight(d.text, " \t\r\n")))})
}

// at returns the value at s. Objects and arrays are indexed only when they are used.
func (d *document) at(s jsonscan.Span) ref.Val {
	switch raw := d.rawValue(s); raw.kind {
	case isQuoted:
		return types.String(unquote(raw.text))
	case isNested:
		if d.text[s.From] == '[' {
			return &list{d: d, at: s}
		}
		return &table{entries: &objectFields{d: d, at: s}}
	case isTrue, isFalse:
		return types.Bool(raw.kind == isTrue)
	case isNull:
		return types.NullValue
	default:
		return raw.number()
	}
}

// index appends the entries of the object or array at s to d.entries, and returns them.
// Each level of nesting scans its bytes again, so the total is limited.
func (d *document) index(s jsonscan.Span) ([]jsonscan.Entry, error) {
	d.walked += int(s.To - s.From)
	if d.walked > maxWalks*len(d.text) {
		return nil, errTooDeep
	}
	before := len(d.entries)
	if d.entries, _ = jsonscan.Index(d.entries, maxEntries+1, d.text, int(s.From)); len(d.entries) > maxEntries {
		return nil, errTooManyFields
	}
	return d.entries[before:], nil
}

// objectFields are the entries of a JSON object.
type objectFields struct {
	d       *document
	at      jsonscan.Span
	opened  bool
	entries []jsonscan.Entry
	first   int // position of entries[0] in d.entries
}

func (m *objectFields) open() (err error) {
	if !m.opened {
		m.first = len(m.d.entries)
		m.entries, err = m.d.index(m.at)
		m.opened = err == nil
	}
	return err
}

func (m *objectFields) count() int {
	if err := m.open(); err != nil {
		cancel(err)
	}
	return len(m.entries)
}

func (m *objectFields) name(i int) string {
	r := &m.entries[i]
	return unquote(m.d.text[r.Name.From:r.Name.To])
}

func (m *objectFields) find(name string) int {
	for i := len(m.entries) - 1; i >= 0; i-- {
		r := &m.entries[i]
		if !r.Escaped {
			if string(m.d.text[r.Name.From:r.Name.To]) == name {
				return i
			}
		} else if m.name(i) == name {
			return i
		}
	}
	return -1
}

func (m *objectFields) value(i int) ref.Val {
	d := m.d
	d.values = append(d.values, make([]ref.Val, len(d.entries)-len(d.values))...)
	cached := &d.values[m.first+i]
	if *cached == nil {
		*cached = d.at(m.entries[i].Value)
	}
	return *cached
}

// cancel ends an evaluation. CEL does the same when it has cost too much, and
// returns it as an error.
func cancel(err error) {
	panic(interpreter.EvalCancelledError{Message: err.Error()})
}

// unquote decodes a JSON string without its quotes. A lone surrogate becomes U+FFFD.
func unquote(text []byte) string {
	if bytes.IndexByte(text, '\\') >= 0 {
		text, _ = jsonscan.AppendUnescaped(make([]byte, 0, len(text)), text, utf8.AppendRune)
	}
	return string(text)
}

// number is an int, or a uint if it is too big for that, when the number is
// whole, however it is written; else a double.
func number(text string) ref.Val {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return types.Int(n)
	}
	if digits, ok := jsonscan.Whole(text); ok {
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
