package recordjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"unicode/utf8"
)

// Document reads any value and returns its text: numbers and strings as they were
// written, without spaces between the tokens.
func (t *Text) Document() ([]byte, error) {
	if t.Peek() == 0 {
		return nil, t.want("a value")
	}
	raw, begin := t.Buf[t.Pos:t.ValueEnd()], len(t.arena)
	if !utf8.Valid(raw) {
		return nil, t.notUTF8()
	}
	out := bytes.NewBuffer(t.arena)
	if err := json.Compact(out, raw); err != nil {
		var at *json.SyntaxError
		if errors.As(err, &at) {
			t.Pos += int(at.Offset)
		}
		return nil, t.Syntax("%s", err)
	}
	t.Pos += len(raw)
	t.arena = out.Bytes()
	return slices.Clip(t.arena[begin:]), nil
}

// ValueEnd is where the value at the position ends, if it is one.
func (t *Text) ValueEnd() int {
	depth, quoted := 0, false
	for i := t.Pos; i < len(t.Buf); i++ {
		c := t.Buf[i]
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
	return len(t.Buf)
}
