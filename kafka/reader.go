package kafka

import "github.com/chroniklog/chronik/storage/binread"

// reader decodes the primitive types of the Kafka protocol. It never allocates
// according to a length on the wire that it has not checked.
type reader struct{ binread.Reader }

// uvarint reads an unsigned varint of at most five bytes.
func (r *reader) uvarint() int {
	before := r.Len()
	n := r.UvarintMax(1 << 31)
	if before-r.Len() > 5 {
		r.Fail("bad varint")
		return 0
	}
	return int(n)
}

// length reads the length of a string, bytes or array; -1 is null. wide means
// that the non-compact form has four bytes instead of two.
func (r *reader) length(compact, wide bool) int {
	switch {
	case compact:
		return r.uvarint() - 1
	case wide:
		return int(r.Int32())
	}
	return int(r.Int16())
}

// nullableString reads a string; null reads as empty.
func (r *reader) nullableString(compact bool) string {
	return string(r.nullable(r.length(compact, false)))
}

// nullableBytes reads a byte string, which aliases the input. It returns nil for null.
func (r *reader) nullableBytes(compact bool) []byte { return r.nullable(r.length(compact, true)) }

func (r *reader) nullable(length int) []byte {
	if length == -1 {
		return nil
	}
	return r.Take(length)
}

// count reads an array's length, and fails if the input cannot hold that many elements of
// minSize bytes. A null array has length 0.
func (r *reader) count(compact bool, minSize int) int {
	n := r.length(compact, true)
	if n < -1 || n > r.Len()/minSize {
		r.Fail("bad array length")
		return 0
	}
	return max(n, 0)
}

// tags skips the tagged fields (KIP-482), which no caller needs.
func (r *reader) tags() {
	for n := r.uvarint(); n > 0 && !r.Failed(); n-- {
		r.uvarint()
		r.Take(r.uvarint())
	}
}
