package record

import (
	"encoding/binary"
	"math"
)

// AppendHole appends batches without records that span the offsets from …
// to-1, in a leader epoch: what stands for records that compaction has removed
// where a log may have no gap. Nothing is appended if there are no such offsets.
func AppendHole(dst []byte, from, to int64, epoch int32) []byte {
	for from < to {
		b := NewBuilder(CodecNone)
		b.Reset(from, epoch)
		last := min(to-1, from+math.MaxInt32-1)
		b.SetLastOffset(last)
		dst = b.Build(dst)
		from = last + 1
	}
	return dst
}

// Placeholder makes a control batch that spans the offsets first … last, at most 2^31,
// with one record at first. It stands for a hole where a reader advances only by
// records, and is never stored. The record is a commit marker of no producer: every
// Kafka client can parse it, and it ends no transaction.
func Placeholder(first, last int64, epoch int32) []byte {
	b := NewBuilder(CodecNone)
	b.Reset(first, epoch)
	b.SetControl()
	b.Append(-1, []byte{0, markerVersion, 0, byte(commitControlType)}, make([]byte, 6), nil)
	b.SetLastOffset(last)
	return b.Build(nil)
}

// AppendShortened appends a copy of a batch that ends at the offset last, which must
// not be below the offset of its last record.
func AppendShortened(dst, batch []byte, last int64) []byte {
	dst = append(dst, batch...)
	batch = dst[len(dst)-len(batch):]
	base := int64(binary.BigEndian.Uint64(batch[atBaseOffset:]))
	binary.BigEndian.PutUint32(batch[atLastOffsetDelta:], uint32(last-base))
	binary.BigEndian.PutUint32(batch[atCRC:], checksum(batch))
	return dst
}
