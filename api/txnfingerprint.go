package api

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/chroniklog/chronik/api/internal/recordjson"
)

// fingerprint identifies the content of a transaction regardless of whitespace, field
// order and escapes. It is stored, so its input must not change between releases.
func (t *transaction) fingerprint() [16]byte {
	b := binary.AppendVarint(nil, int64(len(t.records)))
	for i := range t.records {
		rec := &t.records[i]
		kind, value := byte('b'), rec.Value
		if rec.Document {
			if canonical, err := appendCanonical(nil, &recordjson.Text{Buf: value, AnySurrogates: true}); err == nil {
				kind, value = 'j', canonical
			}
		}
		sum := bodyHash(rec.Key, value, rec.Headers, -1)
		b = appendSized(append(append(b, kind), sum[:]...), rec.Topic)
		b = binary.AppendVarint(binary.AppendVarint(b, int64(rec.Partition)), rec.Timestamp)
	}
	if c := t.commit; c != nil {
		if c.Ack != nil {
			b = appendSized(append(b, 'a'), *c.Ack)
		}
		if c.Records != nil {
			b = binary.AppendVarint(append(b, 'r'), *c.Records)
		}
		if c.Group != nil {
			b = appendSized(append(b, 'g'), *c.Group)
		}
		for _, o := range c.Offsets {
			b = appendSized(append(b, 'o'), o.Topic)
			b = binary.AppendVarint(binary.AppendVarint(b, int64(o.Partition)), o.Offset)
		}
	}
	sum := sha256.Sum256(b)
	return [16]byte(sum[:16])
}

func appendSized[S string | []byte](dst []byte, s S) []byte {
	return append(binary.AppendVarint(dst, int64(len(s))), s...)
}

// appendCanonical appends a form of the next value that does not depend on its
// formatting. The text comes from text.document, which validates it and limits its depth.
// Decoding with encoding/json instead would equate documents that differ in a repeated
// field or a lone surrogate. Numbers stay as written: consumers may tell 1 from 1.0.
func appendCanonical(dst []byte, t *recordjson.Text) ([]byte, error) {
	switch t.Peek() {
	case '{':
		return appendCanonicalObject(dst, t)
	case '[':
		dst = append(dst, '[')
		err := t.Array(func(int) (err error) {
			dst, err = appendCanonical(dst, t)
			return err
		})
		return append(dst, ']'), err
	case '"':
		s, err := t.ReadString()
		return appendSized(append(dst, '"'), s), err
	}
	start := t.Pos
	t.Pos = t.ValueEnd()
	return appendSized(append(dst, '='), t.Buf[start:t.Pos]), nil
}

// appendCanonicalObject appends a hash of the fields in the order of their names. Appending
// the fields themselves would copy a nested value once for each level around it.
func appendCanonicalObject(dst []byte, t *recordjson.Text) ([]byte, error) {
	type field struct{ name, value, end int } // positions in dst
	var fields []field
	start := len(dst)
	err := t.Object(func(name []byte) (err error) {
		f := field{name: len(dst)}
		dst = appendSized(dst, name)
		f.value = len(dst)
		dst, err = appendCanonical(dst, t)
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
