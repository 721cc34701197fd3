package record

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math/bits"
)

// AppendLost is AppendHole for records that were lost to damage. The batches have MarkSourceGaps, because no
// replica can supply those records.
func AppendLost(dst []byte, from, to int64, epoch int32) []byte {
	start := len(dst)
	dst = AppendHole(dst, from, to, epoch)
	for b := dst[start:]; len(b) > 0; b = b[HeaderLen:] {
		binary.BigEndian.PutUint16(b[atAttributes:], uint16(MarkSourceGaps))
		binary.BigEndian.PutUint32(b[atCRC:], checksum(b[:HeaderLen]))
	}
	return dst
}

// maxCorrected is the size of the largest control batch in which Restore corrects a bit. At this size, fewer than one
// in a million other kinds of damage look like one flipped bit to the CRC.
const maxCorrected = 256

// Restore returns the batch that the damaged bytes b were, or nil if its CRC does not prove that. It replaces the
// fields that the CRC does not cover. It also corrects one flipped bit in a control batch, on which other records depend.
func Restore(b []byte, base int64, epoch int32) []byte {
	if len(b) < HeaderLen {
		return nil
	}
	b = bytes.Clone(b)
	Place(b, base, epoch)
	binary.BigEndian.PutUint32(b[atLength:], uint32(len(b)-LogOverhead))
	b[atMagic] = magic
	if CheckCRC(b) == nil {
		return b
	}
	if len(b) > maxCorrected {
		return nil
	}
	difference := checksum(b) ^ binary.BigEndian.Uint32(b[atCRC:])
	if bit, ok := FlippedBit(len(b)-atAttributes, difference); ok {
		b[atAttributes+bit/8] ^= 1 << (bit % 8)
	} else if bits.OnesCount32(difference) == 1 {
		binary.BigEndian.PutUint32(b[atCRC:], checksum(b))
	}
	if b[atAttributes+1]&bitControl == 0 || CheckCRC(b) != nil {
		return nil
	}
	return b
}

// FlippedBit returns the bit in size bytes that changes their CRC-32C by difference. Bit 0 is the lowest of the first byte.
func FlippedBit(size int, difference uint32) (bit int, ok bool) {
	effect := uint32(crc32.Castagnoli) // of the last bit
	for bit = 8*size - 1; bit >= 0 && effect != difference; bit-- {
		effect = effect>>1 ^ crc32.Castagnoli*(effect&1)
	}
	return bit, bit >= 0
}

// Extent returns the base offset, the number of offsets and the size that a header states, without validating it.
// b must hold at least HeaderLen bytes.
func Extent(b []byte) (base, offsets, size int64) {
	return int64(binary.BigEndian.Uint64(b[atBaseOffset:])), int64(binary.BigEndian.Uint32(b[atLastOffsetDelta:])) + 1,
		int64(binary.BigEndian.Uint32(b[atLength:])) + LogOverhead
}
