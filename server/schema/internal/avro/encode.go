package avro

import (
	"encoding/base64"
	"encoding/binary"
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

// dialect is a way to read JSON as Avro.
type dialect uint8

const (
	plainJSON dialect = iota
	// defaultJSON is for defaults: bytes are code points, there are no tags or logical types, and unknown fields are ignored.
	defaultJSON
	// defaultCheck does not expand other defaults and, like Java, takes any string for bytes, fixed and enum types.
	defaultCheck
)

// encoder converts JSON to the binary encoding.
//
// The library reads Avro's JSON encoding, which has no base64, and it truncates times. It also encodes maps from Go maps,
// whose random order would send equal keys to different partitions.
type encoder struct {
	out []byte
	// start is where the payload begins in out.
	start   int
	dialect dialect
	// steps is the work that remains.
	steps int
	// loss is the sum of the losses that parseFloat reports.
	loss    int
	choices map[choiceKey]choice
}

func (e *encoder) value(n *node, v *value, depth int) *failure {
	e.steps -= 1 + len(n.fields) + (len(v.key)+len(v.text))/bytesPerStep
	switch {
	case e.steps < 0:
		return tooMuchWork()
	case len(e.out)-e.start > codec.MaxDocumentBytes:
		return tooLarge()
	case !n.accepts(v.kind):
		return mismatch(n, v)
	case depth >= codec.MaxDepth && n.kind.nests():
		return tooDeep()
	}
	switch n.kind {
	case kindBoolean:
		var b byte
		if v.kind == jsonTrue {
			b = 1
		}
		e.out = append(e.out, b)
	case kindInt, kindLong:
		return e.integer(n, v)
	case kindFloat, kindDouble:
		return e.float(n, v)
	case kindBytes, kindFixed:
		return e.bytes(n, v)
	case kindString:
		e.text(v.text)
		if n.logical == logicalUUID && e.dialect != defaultCheck {
			return checkUUID(v.text)
		}
	case kindEnum:
		i, ok := n.index[v.text]
		if !ok && e.dialect != defaultCheck {
			return failf("%s is not a symbol of %s; use one of %s", v, n, listOf(n.symbols, abbreviate))
		}
		e.count(i)
	case kindArray, kindMap:
		return e.collection(n, v, depth+1)
	case kindRecord:
		return e.record(n, v, depth+1)
	case kindUnion:
		_, f := e.union(n, v, depth)
		return f
	}
	return nil
}

func mismatch(n *node, v *value) *failure {
	if n.logical == logicalDecimal {
		return failf("expected a decimal number, got %s", v)
	}
	return failf("expected %s, got %s", n, v)
}

func (e *encoder) count(i int) { e.out = binary.AppendVarint(e.out, int64(i)) }

func (e *encoder) text(text string) {
	e.count(len(text))
	e.out = append(e.out, text...)
}

func (e *encoder) integer(n *node, v *value) *failure {
	if v.kind == jsonString {
		if e.dialect != plainJSON {
			return mismatch(n, v)
		}
		ticks, f := n.parseTime(v)
		e.out = binary.AppendVarint(e.out, ticks)
		return f
	}
	i, ok := parseInteger(v.text, n.kind.bits())
	if !ok {
		return failf("expected %s, a whole number of %d bits, got %s", n, n.kind.bits(), v)
	}
	e.out = binary.AppendVarint(e.out, i)
	return nil
}

func (e *encoder) float(n *node, v *value) (f *failure) {
	x, nonFinite := parseNonFinite(v.text)
	if !nonFinite {
		// Java accepts a quoted number as a default.
		if v.kind == jsonString && (e.dialect == plainJSON || !isNumber(v.text)) {
			return mismatch(n, v)
		}
		var loss int
		if x, loss, f = parseFloat(v.text, n.kind); e.dialect == plainJSON {
			e.loss += loss
		}
	}
	if n.kind == kindFloat {
		e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(x)))
	} else {
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(x))
	}
	return f
}

func (e *encoder) bytes(n *node, v *value) (f *failure) {
	var raw []byte
	switch {
	case e.dialect != plainJSON && v.kind != jsonString:
		return failf(`expected a string with one character per byte, such as "\u0000", got %s`, v)
	case e.dialect == defaultCheck:
		return nil
	case e.dialect == defaultJSON:
		raw, f = latin1Bytes(v)
	case n.logical == logicalDecimal && n.size > e.steps:
		return tooMuchWork()
	case n.logical == logicalDecimal:
		raw, f = decimalBytes(n, v)
		e.steps -= len(raw)
	default:
		raw, f = base64Bytes(v)
	}
	switch {
	case f != nil:
		return f
	case n.kind == kindBytes:
		e.count(len(raw))
	case len(raw) != n.size:
		return failf("expected %d bytes for %s, got %d", n.size, n, len(raw))
	}
	e.out = append(e.out, raw...)
	return nil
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

func (e *encoder) collection(n *node, v *value, depth int) *failure {
	if len(v.items) > 0 {
		e.count(len(v.items))
	}
	for i, item := range v.items {
		if n.kind == kindMap {
			e.text(item.key)
		}
		if f := e.value(n.element, item, depth); f != nil {
			if n.kind == kindMap {
				return f.in(item.key)
			}
			return f.at(i)
		}
	}
	e.count(0)
	return nil
}

func (e *encoder) record(n *node, v *value, depth int) *failure {
	given := make([]*value, len(n.fields))
	for _, item := range v.items {
		e.steps -= 1 + len(item.key)/bytesPerStep
		if i, ok := n.index[item.key]; ok {
			given[i] = item
		} else if e.dialect == plainJSON {
			return failf("unknown field in %s; remove it or add it to the schema", n).in(item.key)
		}
	}
	for i := range n.fields {
		field := &n.fields[i]
		var f *failure
		if given[i] != nil {
			f = e.value(field.typ, given[i], depth)
		} else {
			f = e.missing(field, depth)
		}
		if f != nil {
			return f.in(field.name)
		}
	}
	return nil
}

func (e *encoder) missing(field *field, depth int) *failure {
	switch {
	case field.defaultValue == nil:
		return failf("missing, and the schema has no default; set it to a value of type %s", field.typ)
	case e.dialect == defaultCheck:
		return nil
	}
	outer := e.dialect
	e.dialect = defaultJSON
	f := e.value(field.typ, field.defaultValue, depth)
	e.dialect = outer
	if f != nil && !f.limit && outer == plainJSON {
		return failf("missing, and its default is invalid: %v", f.fieldError())
	}
	return f
}
