package peer

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/chroniklog/chronik/storage/binread"
)

// kind is what a frame is. A message is a concatenation of frames:
//
//	call    1, id uvarint, method u8, milliseconds left uvarint (0: no limit), payload
//	answer  2, id uvarint, payload
//	refusal 3, id uvarint, payload
//	cancel  4, id uvarint
//
// with each payload behind its length, a uvarint.
type kind uint8

const (
	kindCall kind = iota + 1
	kindAnswer
	kindRefusal
	kindCancel
)

type frame struct {
	kind    kind
	id      uint64
	method  Method
	left    time.Duration // 0: no limit
	payload []byte        // aliases the message
}

func (f *frame) append(dst []byte) []byte {
	dst = append(dst, byte(f.kind))
	dst = binary.AppendUvarint(dst, f.id)
	if f.kind == kindCall {
		dst = append(dst, byte(f.method))
		dst = binary.AppendUvarint(dst, uint64(f.left.Milliseconds()))
	}
	if f.kind != kindCancel {
		dst = binary.AppendUvarint(dst, uint64(len(f.payload)))
		dst = append(dst, f.payload...)
	}
	return dst
}

// decode reads the first frame of b and returns the rest.
func (f *frame) decode(b []byte) (rest []byte, err error) {
	r := binread.New(b)
	*f = frame{kind: kind(r.Byte())}
	if f.kind < kindCall || f.kind > kindCancel {
		r.Fail("unknown kind")
	}
	f.id = r.Uvarint()
	if f.kind == kindCall {
		f.method = Method(r.Byte())
		f.left = time.Duration(r.UvarintMax(math.MaxInt32)) * time.Millisecond
	}
	if f.kind != kindCancel {
		f.payload = r.Take(int(r.UvarintMax(maxPayload)))
	}
	return r.Rest(), r.Err(ErrFrame)
}
