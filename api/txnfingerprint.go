package api

import (
	"crypto/sha256"
	"encoding/binary"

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
			if canonical, err := recordjson.Canonical(value); err == nil {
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

func appendSized(dst []byte, s string) []byte {
	return append(binary.AppendVarint(dst, int64(len(s))), s...)
}
