package search

import (
	"unicode/utf8"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/chroniklog/chronik/storage/record"
)

// activation holds the variables of the record that is being evaluated. Each is computed
// only if the expression uses it.
type activation struct {
	topic     types.String
	partition int32
	r         *record.Record
	headers   table
	document  document
	opened    bool
	noJSON    error // why there is no document
	text      types.String

	raw      rawValue // the value that a predicate has read
	err      error    // why the predicate failed
	nearMiss bool     // a predicate has compared values that are nearlyEqual
}

func (v *activation) reset(partition int32, r *record.Record) {
	v.partition, v.r, v.opened, v.text, v.nearMiss = partition, r, false, "", false
	v.headers = table{entries: (*headers)(&r.Headers)}
}

// open scans the record's value as JSON, once per record.
func (v *activation) open() error {
	if !v.opened {
		v.noJSON, v.opened = v.document.open(v.r.Value), true
	}
	return v.noJSON
}

// Parent implements cel.Activation.
func (v *activation) Parent() cel.Activation { return nil }

// ResolveName implements cel.Activation.
func (v *activation) ResolveName(name string) (any, bool) {
	switch name {
	case "topic":
		return v.topic, true
	case "partition":
		return types.Int(v.partition), true
	case "offset":
		return types.Int(v.r.Offset), true
	case "timestamp":
		return types.Int(v.r.Timestamp), true
	case "key":
		return textOf(v.r.Key), true
	case "value":
		return textOf(v.r.Value), true
	case "json":
		if err := v.open(); err != nil {
			return types.WrapErr(err), true
		}
		return v.document.root(), true
	case "headers":
		return &v.headers, true
	case "text":
		if v.text == "" { // it has a line feed at least
			v.text = types.String(allOf(v.r))
		}
		return v.text, true
	}
	return nil, false
}

// textOf is b, or null if it is not valid UTF-8.
func textOf(b []byte) ref.Val {
	if b == nil || !utf8.Valid(b) {
		return types.NullValue
	}
	return types.String(b)
}

// headers exposes a record's headers as the entries of a CEL map.
type headers []record.HeaderKV

func (h *headers) count() int          { return len(*h) }
func (h *headers) name(i int) string   { return (*h)[i].Key }
func (h *headers) value(i int) ref.Val { return textOf((*h)[i].Value) }

func (h *headers) find(name string) int {
	for i := len(*h) - 1; i >= 0; i-- {
		if (*h)[i].Key == name {
			return i
		}
	}
	return -1
}
