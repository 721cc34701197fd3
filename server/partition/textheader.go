package partition

import (
	"encoding/base64"

	"github.com/chroniklog/chronik/storage/record"
)

// The value of an IdempotencyHeader has a binary form, which releases up to 0.4.0 write, and a text form, because
// many Kafka consumers decode every header as a string. The text is the binary form in unpadded base64url. The first
// byte tells them apart: a version byte is not printable.
//
// Size limits count the binary form, so that a record and its retry are accepted whichever form is in use.

func isText(value []byte) bool { return len(value) > 0 && value[0] >= ' ' }

// TextSize returns the size of the text form of n bytes of an IdempotencyHeader.
func TextSize(n int) int { return base64.RawURLEncoding.EncodedLen(n) }

func appendText(dst, value []byte) []byte { return base64.RawURLEncoding.AppendEncode(dst, value) }

// binaryForm returns the binary form of a value in either form, or nil if it is malformed text.
func binaryForm(value []byte) []byte {
	if !isText(value) {
		return value
	}
	b, err := base64.RawURLEncoding.AppendDecode(nil, value)
	if err != nil {
		return nil
	}
	return b
}

// AsText returns a copy of m whose Header has the text form.
func (m *Manifest) AsText() *Manifest {
	c := *m
	c.text = true
	return &c
}

// Header returns the value of the IdempotencyHeader that holds m. The caller must not change it.
func (m *Manifest) Header() []byte {
	if m.text {
		return appendText(nil, m.encoded)
	}
	return m.encoded
}

// Uncounted returns the bytes of the batch that do not count toward max.message.bytes.
func (a *BatchAppend) Uncounted() int {
	if a.Upload == nil || !a.Upload.text {
		return 0
	}
	const lengthBytes = 2 // the lengths of the header and the record may each need another byte
	return TextSize(len(a.Upload.encoded)) - len(a.Upload.encoded) + lengthBytes
}

// HasTextHeader reports whether a stored batch has an IdempotencyHeader in the text form.
func HasTextHeader(batch []byte, h *record.Header) bool {
	if !Marked(h) {
		return false
	}
	var reader record.Reader
	if _, err := reader.Reset(batch, 0); err != nil {
		return false
	}
	for r := (record.Record{}); reader.Next(&r); {
		all := r.Headers
		HideIdempotency(h, &r)
		if len(r.Headers) < len(all) && isText(all[0].Value) {
			return true
		}
	}
	return false
}
