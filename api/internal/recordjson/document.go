package recordjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"unicode/utf8"
)

// document reads any value and returns its text: numbers and strings as they were
// written, without spaces between the tokens.
func (p *parser) document() ([]byte, error) {
	if p.peek() == 0 {
		return nil, p.typeError("a value")
	}
	raw, begin := p.buf[p.pos:p.ValueEnd()], len(p.arena)
	if !utf8.Valid(raw) {
		return nil, p.invalidUTF8()
	}
	out := bytes.NewBuffer(p.arena)
	if err := json.Compact(out, raw); err != nil {
		var at *json.SyntaxError
		if errors.As(err, &at) {
			p.pos += int(at.Offset)
		}
		return nil, p.syntaxError("%s", err)
	}
	p.pos += len(raw)
	p.arena = out.Bytes()
	return slices.Clip(p.arena[begin:]), nil
}

// ValueEnd is where the value at the position ends, if it is one.
func (p *parser) ValueEnd() int {
	depth, quoted := 0, false
	for i := p.pos; i < len(p.buf); i++ {
		c := p.buf[i]
		switch {
		case quoted && c == '\\':
			i++
		case quoted && c != '"':
		case c == '"':
			if quoted = !quoted; !quoted && depth == 0 {
				return i + 1
			}
		case c == '{', c == '[':
			depth++
		case c == '}', c == ']':
			if depth--; depth == 0 {
				return i + 1
			}
			if depth < 0 {
				return i
			}
		case depth == 0 && (c == ',' || c <= ' '):
			return i
		}
	}
	return len(p.buf)
}
