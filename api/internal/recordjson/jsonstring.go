package recordjson

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"unicode/utf16"
	"unicode/utf8"
)

// str reads the next value, which must be a string. The result aliases the text,
// or the arena when something had to be decoded; it is never nil.
func (p *parser) str() ([]byte, error) {
	if p.peek() != '"' {
		return nil, p.typeError("a string")
	}
	b, start, ascii := p.buf, p.pos+1, true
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
			p.pos = len(b)
			return nil, p.syntaxError("unterminated string")
		}
		switch c := b[i]; {
		case c == '"':
			p.pos = i + 1
			if !ascii && !utf8.Valid(b[start:i]) {
				return nil, p.invalidUTF8()
			}
			return b[start:i:i], nil
		case c == '\\':
			return p.escaped(start, i)
		case c < ' ':
			p.pos = i
			return nil, p.syntaxError("a control character in a string must be escaped")
		default:
			ascii = ascii && c < utf8.RuneSelf
			i++
		}
	}
}

func (p *parser) invalidUTF8() error {
	return p.syntaxError(`is not valid UTF-8: send binary data as base64 with "encoding":"base64"`)
}

// escaped reads on at the first backslash, i, of the string that begins at
// start.
func (p *parser) escaped(start, i int) ([]byte, error) {
	b, begin := p.buf, len(p.arena)
	for {
		p.arena = append(p.arena, b[start:i]...)
		switch {
		case i >= len(b):
			p.pos = len(b)
			return nil, p.syntaxError("unterminated string")
		case b[i] == '"':
			p.pos = i + 1
			if !p.keepLoneSurrogates && !utf8.Valid(p.arena[begin:]) {
				return nil, p.invalidUTF8()
			}
			return slices.Clip(p.arena[begin:]), nil
		case b[i] < ' ':
			p.pos = i
			return nil, p.syntaxError("a control character in a string must be escaped")
		}
		var err error
		if start, err = p.escape(i); err != nil {
			return nil, err
		}
		for i = start; i < len(b) && b[i] != '"' && b[i] != '\\' && b[i] >= ' '; {
			i++
		}
	}
}

// escape decodes the escape sequence at i into the arena and returns where it
// ends.
func (p *parser) escape(i int) (int, error) {
	b := p.buf
	p.pos = i
	if i+1 >= len(b) {
		return 0, p.syntaxError("unterminated string")
	}
	switch c := b[i+1]; c {
	case '"', '\\', '/':
		p.arena = append(p.arena, c)
	case 'b':
		p.arena = append(p.arena, '\b')
	case 'f':
		p.arena = append(p.arena, '\f')
	case 'n':
		p.arena = append(p.arena, '\n')
	case 'r':
		p.arena = append(p.arena, '\r')
	case 't':
		p.arena = append(p.arena, '\t')
	case 'u':
		return p.unicode(i)
	default:
		return 0, p.syntaxError("a string has an unknown escape sequence")
	}
	return i + 2, nil
}

// unicode decodes \uXXXX, or a pair of surrogates; half of a pair has no
// UTF-8, and a replacement character would not be what the client sent.
func (p *parser) unicode(i int) (int, error) {
	r, ok := hex4(p.buf, i+2)
	if !ok {
		return 0, p.syntaxError("\\u must be followed by four hexadecimal digits")
	}
	i += 6
	if utf16.IsSurrogate(r) {
		low, ok := rune(0), false
		if i+1 < len(p.buf) && p.buf[i] == '\\' && p.buf[i+1] == 'u' {
			low, ok = hex4(p.buf, i+2)
		}
		half := r
		if r = utf16.DecodeRune(r, low); !ok || r == utf8.RuneError {
			if p.keepLoneSurrogates {
				p.arena = append(p.arena, 0xff, byte(half>>8), byte(half))
				return i, nil
			}
			return 0, p.syntaxError("unpaired UTF-16 surrogate: send binary data as base64")
		}
		i += 6
	}
	p.arena = utf8.AppendRune(p.arena, r)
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
