package recordjson

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"unicode/utf16"
	"unicode/utf8"
)

// ReadString reads the next value, which must be a string. The result aliases the text,
// or the arena when something had to be decoded; it is never nil.
func (t *Text) ReadString() ([]byte, error) {
	if t.Peek() != '"' {
		return nil, t.want("a string")
	}
	b, start, ascii := t.Buf, t.Pos+1, true
	for i := start; ; {
		for i+8 <= len(b) {
			m := special(binary.LittleEndian.Uint64(b[i:]))
			if m != 0 {
				i += bits.TrailingZeros64(m) >> 3
				break
			}
			i += 8
		}
		if i >= len(b) {
			t.Pos = len(b)
			return nil, t.Syntax("unterminated string")
		}
		switch c := b[i]; {
		case c == '"':
			t.Pos = i + 1
			if !ascii && !utf8.Valid(b[start:i]) {
				return nil, t.notUTF8()
			}
			return b[start:i:i], nil
		case c == '\\':
			return t.escaped(start, i)
		case c < ' ':
			t.Pos = i
			return nil, t.Syntax("a control character in a string must be escaped")
		default:
			ascii = ascii && c < utf8.RuneSelf
			i++
		}
	}
}

func (t *Text) notUTF8() error {
	return t.Syntax(`is not valid UTF-8: send binary data as base64 with "encoding":"base64"`)
}

// escaped reads on at the first backslash, i, of the string that begins at
// start.
func (t *Text) escaped(start, i int) ([]byte, error) {
	b, begin := t.Buf, len(t.arena)
	for {
		t.arena = append(t.arena, b[start:i]...)
		switch {
		case i >= len(b):
			t.Pos = len(b)
			return nil, t.Syntax("unterminated string")
		case b[i] == '"':
			t.Pos = i + 1
			if !t.AnySurrogates && !utf8.Valid(t.arena[begin:]) {
				return nil, t.notUTF8()
			}
			return slices.Clip(t.arena[begin:]), nil
		case b[i] < ' ':
			t.Pos = i
			return nil, t.Syntax("a control character in a string must be escaped")
		}
		var err error
		if start, err = t.escape(i); err != nil {
			return nil, err
		}
		for i = start; i < len(b) && b[i] != '"' && b[i] != '\\' && b[i] >= ' '; {
			i++
		}
	}
}

// escape decodes the escape sequence at i into the arena and returns where it
// ends.
func (t *Text) escape(i int) (int, error) {
	b := t.Buf
	t.Pos = i
	if i+1 >= len(b) {
		return 0, t.Syntax("unterminated string")
	}
	switch c := b[i+1]; c {
	case '"', '\\', '/':
		t.arena = append(t.arena, c)
	case 'b':
		t.arena = append(t.arena, '\b')
	case 'f':
		t.arena = append(t.arena, '\f')
	case 'n':
		t.arena = append(t.arena, '\n')
	case 'r':
		t.arena = append(t.arena, '\r')
	case 't':
		t.arena = append(t.arena, '\t')
	case 'u':
		return t.unicode(i)
	default:
		return 0, t.Syntax("a string has an unknown escape sequence")
	}
	return i + 2, nil
}

// unicode decodes \uXXXX, or a pair of surrogates; half of a pair has no
// UTF-8, and a replacement character would not be what the client sent.
func (t *Text) unicode(i int) (int, error) {
	r, ok := hex4(t.Buf, i+2)
	if !ok {
		return 0, t.Syntax("\\u must be followed by four hexadecimal digits")
	}
	i += 6
	if utf16.IsSurrogate(r) {
		low, ok := rune(0), false
		if i+1 < len(t.Buf) && t.Buf[i] == '\\' && t.Buf[i+1] == 'u' {
			low, ok = hex4(t.Buf, i+2)
		}
		half := r
		if r = utf16.DecodeRune(r, low); !ok || r == utf8.RuneError {
			if t.AnySurrogates {
				t.arena = append(t.arena, 0xff, byte(half>>8), byte(half))
				return i, nil
			}
			return 0, t.Syntax("unpaired UTF-16 surrogate: send binary data as base64")
		}
		i += 6
	}
	t.arena = utf8.AppendRune(t.arena, r)
	return i, nil
}

func hex4(b []byte, i int) (r rune, ok bool) {
	if i+4 > len(b) {
		return 0, false
	}
	for _, c := range b[i : i+4] {
		switch {
		case c >= '0' && c <= '9':
			c -= '0'
		case c >= 'a' && c <= 'f':
			c -= 'a' - 10
		case c >= 'A' && c <= 'F':
			c -= 'A' - 10
		default:
			return 0, false
		}
		r = r<<4 | rune(c)
	}
	return r, true
}

// EscapeBytes is the length of \u0061, which counts as one byte of its line.
const EscapeBytes = 6
