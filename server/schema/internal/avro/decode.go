package avro

import (
	"encoding/base64"
	"encoding/binary"
	"math"
	"strconv"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// decoder prints a payload as JSON in one pass. After a failure, its output is meaningless.
type decoder struct {
	reader
	out []byte
	// start is where the document begins in out.
	start int
	// steps is the work that remains for deciding whether unions need tags.
	steps int
	// floats counts the 32-bit floats so far.
	floats int
}

func (d *decoder) value(n *node, depth int) (f *failure) {
	if depth >= codec.MaxDepth && n.kind.nests() {
		return tooDeep()
	}
	switch n.kind {
	case kindNull:
		d.out = append(d.out, "null"...)
	case kindBoolean:
		var b bool
		b, f = d.boolean()
		d.out = strconv.AppendBool(d.out, b)
	case kindInt, kindLong:
		var i int64
		if i, f = d.integer(n.kind); n.logical == noLogical {
			d.out = strconv.AppendInt(d.out, i, 10)
		} else {
			d.out = n.appendTime(d.out, i)
		}
	case kindFloat, kindDouble:
		f = d.float(n.kind)
	case kindBytes, kindFixed:
		f = d.binary(n)
	case kindString:
		var text []byte
		if text, f = d.text(n); f == nil {
			f = d.quote(text)
		}
	case kindEnum:
		var symbol string
		symbol, f = d.symbol(n)
		d.out = append(append(append(d.out, '"'), symbol...), '"')
	case kindArray:
		f = d.collection(n, "[]", depth+1)
	case kindMap:
		f = d.collection(n, "{}", depth+1)
	case kindRecord:
		f = d.record(n, depth+1)
	case kindUnion:
		f = d.union(n, depth)
	}
	if f == nil && d.room() < 0 {
		return tooLarge()
	}
	return f
}

// room is the number of bytes by which the document can still grow.
func (d *decoder) room() int { return codec.MaxDocumentBytes - (len(d.out) - d.start) }

func (d *decoder) float(k kind) *failure {
	raw, f := d.take(int64(k.bits() / 8))
	if f != nil {
		return f
	}
	if k == kindFloat {
		d.floats++
		d.out = appendFloat(d.out, float64(math.Float32frombits(binary.LittleEndian.Uint32(raw))), 32)
	} else {
		d.out = appendFloat(d.out, math.Float64frombits(binary.LittleEndian.Uint64(raw)), 64)
	}
	return nil
}

func (d *decoder) binary(n *node) *failure {
	raw, f := d.bytes(n)
	if f != nil {
		return f
	}
	if n.logical == logicalDecimal {
		d.out, f = n.appendDecimal(d.out, raw)
	} else {
		d.out = append(base64.StdEncoding.AppendEncode(append(d.out, '"'), raw), '"')
	}
	return f
}

// quote appends valid UTF-8 as a JSON string. Unlike jsontext.AppendQuote, it scans eight bytes at a time,
// and stops when escapes make the document too large.
func (d *decoder) quote(text []byte) *failure {
	const hex = "0123456789abcdef"
	d.out = append(d.out, '"')
	for d.room() >= len(text) {
		plain := unescapedPrefix(text)
		d.out = append(d.out, text[:plain]...)
		if plain == len(text) {
			d.out = append(d.out, '"')
			return nil
		}
		switch c := text[plain]; c {
		case '"', '\\':
			d.out = append(d.out, '\\', c)
		case '\n':
			d.out = append(d.out, `\n`...)
		case '\r':
			d.out = append(d.out, `\r`...)
		case '\t':
			d.out = append(d.out, `\t`...)
		default:
			d.out = append(d.out, '\\', 'u', '0', '0', hex[c>>4], hex[c&0xf])
		}
		text = text[plain+1:]
	}
	return tooLarge()
}

// unescapedPrefix counts the bytes before the first control character, quote or backslash.
func unescapedPrefix(text []byte) int {
	const each = 0x0101010101010101
	rest := text
	for ; len(rest) >= 8; rest = rest[8:] {
		// A subtraction sets the high bit of an ASCII byte only if the word has a byte that needs an escape.
		word := binary.LittleEndian.Uint64(rest)
		if ((word-each*' ')|((word^each*'"')-each)|((word^each*'\\')-each))&^word&(each*0x80) != 0 {
			break
		}
	}
	for i, c := range rest {
		if c < ' ' || c == '"' || c == '\\' {
			return len(text) - len(rest) + i
		}
	}
	return len(text)
}

func (d *decoder) collection(n *node, brackets string, depth int) *failure {
	d.out = append(d.out, brackets[0])
	f := d.items(n, func(index int, key []byte) *failure {
		if index > 0 {
			d.out = append(d.out, ',')
		}
		if n.kind == kindMap {
			if f := d.quote(key); f != nil {
				return f
			}
			d.out = append(d.out, ':')
		}
		return d.value(n.element, depth)
	})
	d.out = append(d.out, brackets[1])
	return f
}

func (d *decoder) record(n *node, depth int) *failure {
	d.out = append(d.out, '{')
	for i := range n.fields {
		field := &n.fields[i]
		if f := d.spend(len(field.key)); f != nil {
			return f
		}
		d.out = append(d.out, field.key...)
		if f := d.value(field.typ, depth); f != nil {
			return f.in(field.name)
		}
	}
	d.out = append(d.out, '}')
	return nil
}
