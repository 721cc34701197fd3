package avro

import (
	"encoding/base64"
	"math"
	"strings"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// A step is about the work of encoding one small value. Steps limit what defaults and union branches can multiply.
const (
	baseSteps       = 1 << 12
	stepsPerByte    = 256
	maxSteps        = 16 * codec.MaxValues
	bytesPerStep    = 8
	stepsPerFailure = 8
)

func stepsFor(inputBytes int) int {
	return baseSteps + stepsPerByte*min(inputBytes, maxSteps/stepsPerByte)
}

func tooMuchWork() *failure {
	return limitf("defaults, padding or union branches exceed the work limit for a value of this size; set all fields and tag unions")
}

// encoder converts JSON to the library's values. The library's own DecodeJSON reads Avro's JSON encoding, which has no base64.
type encoder struct {
	tags map[*node]string
	// inDefault is set inside a default: bytes are code points, there are no tags or logical types, and unknown fields are ignored.
	inDefault bool
	// steps is the work that remains.
	steps int
	totals
	choices map[choiceKey]choice
}

// totals describe the result so far, without the union branches that were tried and discarded.
type totals struct {
	values, records int
	// size counts the bytes of strings, keys and binary values.
	size int
	// loss is the sum of the losses that parseFloat reports.
	loss int
}

func (e *encoder) value(n *node, v *value, depth int) (any, *failure) {
	e.steps -= 1 + len(n.fields) + (len(v.key)+len(v.text))/bytesPerStep
	switch {
	case e.steps < 0:
		return nil, tooMuchWork()
	case e.size > codec.MaxDocumentBytes:
		return nil, tooLarge()
	case e.values > codec.MaxValues:
		return nil, tooManyValues()
	case e.records > maxObjects:
		return nil, tooManyObjects()
	case !n.accepts(v.kind):
		return nil, mismatch(n, v)
	case depth >= codec.MaxDepth && n.kind.nests():
		return nil, tooDeep()
	}
	switch n.kind {
	case kindBoolean:
		return v.kind == jsonTrue, nil
	case kindInt:
		i, f := e.integer(n, v)
		return int32(i), f
	case kindLong:
		return e.integer(n, v)
	case kindFloat:
		x, f := e.float(n, v)
		return float32(x), f
	case kindDouble:
		return e.float(n, v)
	case kindBytes, kindFixed:
		return e.bytes(n, v)
	case kindString:
		if e.size += len(v.text); n.logical == logicalUUID {
			return v.text, checkUUID(v.text)
		}
		return v.text, nil
	case kindEnum:
		if i, ok := n.index[v.text]; ok {
			return i, nil
		}
		return nil, failf("%s is not a symbol of %s; use one of %s", v, n, listOf(n.symbols, abbreviate))
	case kindArray:
		return e.array(n, v, depth+1)
	case kindMap:
		return e.entries(n, v, depth+1)
	case kindRecord:
		return e.record(n, v, depth+1)
	case kindUnion:
		c := e.union(n, v, depth)
		return c.datum, c.failure
	}
	return nil, nil
}

func mismatch(n *node, v *value) *failure {
	if n.logical == logicalDecimal {
		return failf("expected a decimal number, got %s", v)
	}
	return failf("expected %s, got %s", n, v)
}

func (e *encoder) integer(n *node, v *value) (int64, *failure) {
	if v.kind == jsonString {
		if e.inDefault {
			return 0, mismatch(n, v)
		}
		return n.parseTime(v)
	}
	if i, ok := parseInteger(v.text, n.kind.bits()); ok {
		return i, nil
	}
	return 0, failf("expected %s, a whole number of %d bits, got %s", n, n.kind.bits(), v)
}

func (e *encoder) float(n *node, v *value) (float64, *failure) {
	if x, ok := parseNonFinite(v.text); ok {
		return x, nil
	}
	// Java accepts a quoted number as a default.
	if v.kind == jsonString && (!e.inDefault || !isNumber(v.text)) {
		return 0, mismatch(n, v)
	}
	x, loss, f := parseFloat(v.text, n.kind)
	if !e.inDefault {
		e.loss += loss
	}
	return x, f
}

func (e *encoder) bytes(n *node, v *value) (raw []byte, f *failure) {
	switch {
	case e.inDefault && v.kind != jsonString:
		return nil, failf(`expected a string with one character per byte, such as "\u0000", got %s`, v)
	case e.inDefault:
		if raw, f = latin1Bytes(v); f == nil && n.logical == logicalDecimal {
			_, _, f = n.unscaledDigits(nil, raw)
		}
	case n.logical == logicalDecimal && n.size > e.steps:
		return nil, tooMuchWork()
	case n.logical == logicalDecimal:
		raw, f = decimalBytes(n, v)
		e.steps -= len(raw)
	default:
		raw, f = base64Bytes(v)
	}
	if f == nil && n.kind == kindFixed && len(raw) != n.size {
		return nil, failf("expected %d bytes for %s, got %d", n.size, n, len(raw))
	}
	e.size += len(raw)
	return raw, f
}

// base64Bytes is strict, so that text which a union takes as bytes decodes to the same text.
func base64Bytes(v *value) ([]byte, *failure) {
	raw, err := base64.StdEncoding.Strict().DecodeString(v.text)
	if err != nil || strings.ContainsAny(v.text, "\r\n") {
		return nil, failf("expected standard base64 with padding on one line, got %s", v)
	}
	return raw, nil
}

func latin1Bytes(v *value) ([]byte, *failure) {
	raw := make([]byte, 0, len(v.text))
	for _, r := range v.text {
		if r > math.MaxUint8 {
			return nil, failf("%U is not a byte", r)
		}
		raw = append(raw, byte(r))
	}
	return raw, nil
}

// array grows its result item by item, like entries, so that a union branch which fails early costs little.
func (e *encoder) array(n *node, v *value, depth int) (any, *failure) {
	e.values += len(v.items)
	items := []any{}
	for i, item := range v.items {
		datum, f := e.value(n.element, item, depth)
		if f != nil {
			return nil, f.at(i)
		}
		items = append(items, datum)
	}
	return items, nil
}

func (e *encoder) entries(n *node, v *value, depth int) (any, *failure) {
	e.values += len(v.items)
	var entries []mapEntry
	for _, item := range v.items {
		e.size += len(item.key)
		datum, f := e.value(n.element, item, depth)
		if f != nil {
			return nil, f.in(item.key)
		}
		entries = append(entries, mapEntry{item.key, datum})
	}
	return orderedMap{entries}, nil
}

func (e *encoder) record(n *node, v *value, depth int) (any, *failure) {
	given := make([]*value, len(n.fields))
	for _, item := range v.items {
		e.steps -= 1 + len(item.key)/bytesPerStep
		if i, ok := n.index[item.key]; ok {
			given[i] = item
		} else if !e.inDefault {
			return nil, failf("unknown field in %s; remove it or add it to the schema", n).in(item.key)
		}
	}
	e.records++
	e.values += len(n.fields)
	fields := make(map[string]any, len(n.fields))
	for i := range n.fields {
		field := &n.fields[i]
		datum, f := e.field(field, given[i], depth)
		if f != nil {
			return nil, f.in(field.name)
		}
		fields[field.name] = datum
	}
	return fields, nil
}

func (e *encoder) field(field *field, given *value, depth int) (any, *failure) {
	switch {
	case given != nil:
		return e.value(field.typ, given, depth)
	case field.defaultValue == nil && field.typ.nullable():
		return nil, nil
	case field.defaultValue == nil:
		return nil, failf("missing, and the schema has no default; set it to a value of type %s", field.typ)
	}
	outer := e.inDefault
	e.inDefault = true
	datum, f := e.value(field.typ, field.defaultValue, depth)
	e.inDefault = outer
	if f != nil && !f.limit && !outer {
		return nil, failf("missing, and its default is invalid: %v", f.fieldError())
	}
	return datum, f
}
