// Package binread reads the fields of a binary message with bounds checks. The
// decoders of Chronik's stored formats and network protocols are built on it.
package binread

import (
	"encoding/binary"
	"fmt"
	"math"
)

// Reader consumes a byte slice from the front and never allocates. The first
// failure is sticky: it discards the remaining input, so every later read
// returns a zero value and a decoder needs to check only once, at the end.
type Reader struct {
	b      []byte
	reason string // of the first failure
}

// New returns a Reader of b. The slices that it returns alias b.
func New(b []byte) Reader { return Reader{b: b} }

// Len returns the number of unread bytes.
func (r *Reader) Len() int { return len(r.b) }

// Rest returns the unread bytes without consuming them.
func (r *Reader) Rest() []byte { return r.b }

// Fail rejects the input. The reason must not be empty; only the first is kept.
func (r *Reader) Fail(reason string) {
	if r.reason == "" {
		r.reason = reason
	}
	r.b = nil
}

// Failed reports whether the input has been rejected.
func (r *Reader) Failed() bool { return r.reason != "" }

// Err returns sentinel wrapped with the reason of the first failure, or nil.
func (r *Reader) Err(sentinel error) error {
	if r.reason == "" {
		return nil
	}
	return fmt.Errorf("%w: %s", sentinel, r.reason)
}

// End is like Err, but also rejects unread bytes.
func (r *Reader) End(sentinel error) error {
	if len(r.b) > 0 {
		r.Fail("trailing bytes")
	}
	return r.Err(sentinel)
}

// Take reads n bytes. The result has no spare capacity, and is nil on failure.
func (r *Reader) Take(n int) []byte {
	if uint(n) > uint(len(r.b)) {
		r.Fail("truncated message")
		return nil
	}
	b := r.b[:n:n]
	r.b = r.b[n:]
	return b
}

// Fill reads len(dst) bytes into dst, which is unchanged on failure.
func (r *Reader) Fill(dst []byte) { copy(dst, r.Take(len(dst))) }

// Byte reads one byte.
func (r *Reader) Byte() byte {
	if b := r.Take(1); b != nil {
		return b[0]
	}
	return 0
}

// Bool reads a byte that must be 0 or 1.
func (r *Reader) Bool() bool {
	v := r.Byte()
	if v > 1 {
		r.Fail("bad bool")
	}
	return v == 1
}

// Int16 reads two bytes in big-endian order.
func (r *Reader) Int16() int16 {
	if b := r.Take(2); b != nil {
		return int16(binary.BigEndian.Uint16(b))
	}
	return 0
}

// Int32 reads four bytes in big-endian order.
func (r *Reader) Int32() int32 {
	if b := r.Take(4); b != nil {
		return int32(binary.BigEndian.Uint32(b))
	}
	return 0
}

// Uvarint reads an unsigned varint.
func (r *Reader) Uvarint() uint64 { return r.UvarintMax(math.MaxUint64) }

// UvarintMax reads an unsigned varint that must not exceed limit.
func (r *Reader) UvarintMax(limit uint64) uint64 {
	v, n := binary.Uvarint(r.b)
	switch {
	case n <= 0:
		r.Fail("bad varint")
	case v > limit:
		r.Fail("number out of range")
	default:
		r.b = r.b[n:]
		return v
	}
	return 0
}

// Varint reads a zigzag-encoded varint.
func (r *Reader) Varint() int64 {
	v, n := binary.Varint(r.b)
	if n <= 0 {
		r.Fail("bad varint")
		return 0
	}
	r.b = r.b[n:]
	return v
}

// VarintIn reads a zigzag-encoded varint that must be from low to high, inclusive.
func (r *Reader) VarintIn(low, high int64) int64 {
	v := r.Varint()
	if v < low || v > high {
		r.Fail("number out of range")
		return 0
	}
	return v
}

// Count reads the length of a list, an unsigned varint. It fails unless the
// unread bytes can hold that many elements of minSize bytes, so that a short
// input cannot cause a large allocation.
func (r *Reader) Count(minSize int) int {
	n := r.Uvarint()
	if n > uint64(len(r.b)/minSize) {
		r.Fail("length exceeds the remaining bytes")
		return 0
	}
	return int(n)
}

// Bytes reads an unsigned varint and that many bytes.
func (r *Reader) Bytes() []byte { return r.Take(r.Count(1)) }
