package replication

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/storage/binread"
)

// fragmentMark begins a fragment and a receipt. No other message does: it would be a negative partition in a
// response, and too many positions in a Fetch.
//
//	fragment: mark, bytes of the message after this fragment uvarint, bytes
//	receipt:  mark, fragments received since the last receipt uvarint, LiveSyncTime in microseconds uvarint
const fragmentMark = "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff"

// Fragmenting is implemented by a Led that knows whether its followers' release can reassemble fragments.
type Fragmenting interface {
	Fragments() bool
}

// appendMarked appends the header of a fragment or a receipt.
func appendMarked(dst []byte, n int) []byte {
	return binary.AppendUvarint(append(dst, fragmentMark...), uint64(n))
}

func isMarked(msg []byte) bool { return bytes.HasPrefix(msg, []byte(fragmentMark)) }

// decodeMarked returns the number in a marked message, and the bytes after it.
func decodeMarked(msg []byte) (n int, rest []byte, err error) {
	d := binread.New(msg[len(fragmentMark):])
	n = int(d.UvarintMax(MaxMessageBytes))
	return n, d.Rest(), d.Err(ErrMessage)
}

// maxLiveSync limits the time in a receipt.
const maxLiveSync = time.Minute

func appendReceipt(dst []byte, fragments int, liveSync time.Duration) []byte {
	return binary.AppendUvarint(appendMarked(dst, fragments), uint64(min(liveSync, maxLiveSync)/time.Microsecond))
}

func decodeReceipt(msg []byte) (fragments int, liveSync time.Duration, err error) {
	d := binread.New(msg[len(fragmentMark):])
	fragments = int(d.UvarintMax(MaxMessageBytes))
	liveSync = time.Duration(d.UvarintMax(uint64(maxLiveSync/time.Microsecond))) * time.Microsecond
	return fragments, liveSync, d.End(ErrMessage)
}

// reassembly collects the fragments of one message at a time.
type reassembly struct {
	msg     []byte
	missing int
}

// add returns the message that a fragment completes, or nil. The caller owns it.
func (r *reassembly) add(fragment []byte) ([]byte, error) {
	missing, part, err := decodeMarked(fragment)
	switch {
	case err != nil:
		return nil, err
	case r.missing > 0 && r.missing != len(part)+missing:
		return nil, fmt.Errorf("%w: a fragment does not continue its message", ErrMessage)
	case r.missing == 0 && missing == 0:
		return part, nil
	case r.missing == 0: // a false length must not force a large allocation
		r.msg = slices.Grow(r.msg, len(part)+min(missing, 2*maxResponseBytes))
	}
	r.msg, r.missing = append(r.msg, part...), missing
	if missing > 0 {
		return nil, nil
	}
	msg := r.msg
	r.msg = nil
	return msg, nil
}
