package avro

import (
	"encoding/base64"
	"encoding/json/jsontext"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// decoder prints the library's values as JSON. After a failure, its output is meaningless.
type decoder struct {
	guard
	// nextKey and nextBranch are positions in the guard's lists.
	nextKey, nextBranch int
	// datum is the library's target.
	datum any
	out   []byte
	// start is where the document begins in out.
	start int
	// steps is the work that remains for deciding whether unions need tags.
	steps int
	// floats counts the 32-bit floats so far.
	floats int
}

// reset drops all references to a record, but keeps the lists and the outermost map, which the library reuses.
func (d *decoder) reset() {
	const maxReusedValues = 1 << 10
	used := *d
	*d = decoder{}
	if codec.MaxValues-used.values > maxReusedValues {
		return
	}
	clear(used.keys)
	d.keys, d.branches = used.keys[:0], used.branches[:0]
	if fields, ok := used.datum.(map[string]any); ok {
		clear(fields)
		d.datum = fields
	}
}

func (d *decoder) value(n *node, datum any, depth int) (f *failure) {
	switch n.kind {
	case kindNull:
		d.out = append(d.out, "null"...)
	case kindBoolean:
		d.out = strconv.AppendBool(d.out, datum.(bool))
	case kindInt:
		d.out = n.appendInteger(d.out, int64(datum.(int32)))
	case kindLong:
		d.out = n.appendInteger(d.out, datum.(int64))
	case kindFloat:
		d.floats++
		d.out = appendFloat(d.out, float64(datum.(float32)), 32)
	case kindDouble:
		d.out = appendFloat(d.out, datum.(float64), 64)
	case kindBytes, kindFixed:
		if n.logical == logicalDecimal {
			d.out, f = n.appendDecimal(d.out, datum.([]byte))
		} else {
			d.out = append(base64.StdEncoding.AppendEncode(append(d.out, '"'), datum.([]byte)), '"')
		}
	case kindString, kindEnum:
		if f = quote(d, datum.(string)); f == nil && n.logical == logicalUUID {
			f = checkUUID(datum.(string))
		}
	case kindArray:
		f = d.array(n, datum.([]any), depth+1)
	case kindMap:
		f = d.entries(n, datum.(map[string]any), depth+1)
	case kindRecord:
		f = d.record(n, datum.(map[string]any), depth+1)
	case kindUnion:
		f = d.union(n, datum, depth)
	}
	if f == nil && len(d.out)-d.start > codec.MaxDocumentBytes {
		return tooLarge()
	}
	return f
}

func quote[T string | []byte](d *decoder, text T) *failure {
	// AppendQuote cannot stop at the limit, and most control characters become six bytes.
	if len(text) > codec.MaxDocumentBytes/6 {
		size := len(text)
		for i := range len(text) {
			if c := text[i]; c < ' ' && !strings.ContainsRune("\b\f\n\r\t", rune(c)) {
				size += 5
			}
		}
		if size > codec.MaxDocumentBytes {
			return tooLarge()
		}
	}
	var err error
	if d.out, err = jsontext.AppendQuote(d.out, text); err != nil {
		return failf("the string is not valid UTF-8")
	}
	return nil
}

func (d *decoder) array(n *node, items []any, depth int) *failure {
	d.out = append(d.out, '[')
	for i, item := range items {
		if i > 0 {
			d.out = append(d.out, ',')
		}
		if f := d.value(n.element, item, depth); f != nil {
			return f.at(i)
		}
	}
	d.out = append(d.out, ']')
	return nil
}

func (d *decoder) entries(n *node, entries map[string]any, depth int) *failure {
	d.out = append(d.out, '{')
	for i := range len(entries) {
		if i > 0 {
			d.out = append(d.out, ',')
		}
		key := d.keys[d.nextKey]
		d.nextKey++
		if f := quote(d, key); f != nil {
			return f
		}
		d.out = append(d.out, ':')
		if f := d.value(n.element, entries[string(key)], depth); f != nil {
			return f.in(string(key))
		}
	}
	d.out = append(d.out, '}')
	return nil
}

func (d *decoder) record(n *node, fields map[string]any, depth int) *failure {
	d.out = append(d.out, '{')
	for i := range n.fields {
		field := &n.fields[i]
		d.out = append(d.out, field.key...)
		if f := d.value(field.typ, fields[field.name], depth); f != nil {
			return f.in(field.name)
		}
	}
	d.out = append(d.out, '}')
	return nil
}
