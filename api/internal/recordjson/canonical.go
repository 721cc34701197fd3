package recordjson

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/chroniklog/chronik/server/jsonscan"
)

// Canonical returns a binary form of a JSON document that does not depend on white space,
// field order or escapes. Stored transaction fingerprints are hashes of it, so it must
// not change between releases.
//
// Decoding with encoding/json instead would equate documents that differ in a duplicate
// field or a lone surrogate. Numbers stay as written: consumers may tell 1 from 1.0.
func Canonical(doc []byte) ([]byte, error) {
	if !valid(doc) { // this also limits the depth
		return nil, errors.New("the value is not valid JSON")
	}
	// No UTF-8 text has the byte 0xff, so lone surrogates stay distinct from all characters.
	lone := func(dst []byte, r rune) []byte { return append(dst, 0xff, byte(r>>8), byte(r)) }
	return appendCanonical(nil, &parser{buf: doc, loneSurrogate: lone})
}

// SameValue reports whether two record values are equal, or are the same JSON document.
func SameValue(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	a, errA := Canonical(a)
	b, errB := Canonical(b)
	return errA == nil && errB == nil && bytes.Equal(a, b)
}

// appendCanonical appends the canonical form of the next value, which must be valid.
func appendCanonical(dst []byte, p *parser) ([]byte, error) {
	switch p.peek() {
	case '{':
		return appendCanonicalObject(dst, p)
	case '[':
		dst = append(dst, '[')
		err := p.array(func(int) (err error) {
			dst, err = appendCanonical(dst, p)
			return err
		})
		return append(dst, ']'), err
	case '"':
		s, err := p.str()
		return appendSized(append(dst, '"'), s), err
	}
	start := p.pos
	p.pos = jsonscan.Value(p.buf, p.pos)
	return appendSized(append(dst, '='), p.buf[start:p.pos]), nil
}

// appendCanonicalObject appends a hash of the fields in the order of their names. Appending
// the fields themselves would copy a nested value once for each level around it.
func appendCanonicalObject(dst []byte, p *parser) ([]byte, error) {
	type field struct{ name, value, end int } // positions in dst
	var fields []field
	start := len(dst)
	err := p.object(func(name []byte) (err error) {
		f := field{name: len(dst)}
		dst = appendSized(dst, name)
		f.value = len(dst)
		dst, err = appendCanonical(dst, p)
		f.end = len(dst)
		fields = append(fields, f)
		return err
	})
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(fields, func(a, b field) int { return bytes.Compare(dst[a.name:a.value], dst[b.name:b.value]) })
	h := sha256.New()
	for _, f := range fields {
		h.Write(dst[f.name:f.end])
	}
	return h.Sum(append(dst[:start], '{')), nil
}

func appendSized(dst, b []byte) []byte {
	return append(binary.AppendVarint(dst, int64(len(b))), b...)
}
