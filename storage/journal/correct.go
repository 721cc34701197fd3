package journal

import (
	"encoding/binary"
	"hash/crc32"
	"math/bits"

	"github.com/chroniklog/chronik/storage/record"
)

// correctFrame corrects one flipped bit in the frame with the given LSN at the start of b, and reports whether it did.
// Otherwise such a bit would stop the node, or in the last cycle pass for a torn write and lose acknowledged records.
//
// A torn frame of n bits has a chance of n in 2^32 to look like that. So a large frame must also pass its batch's CRC.
func correctFrame(b []byte, salt uint32, lsn uint64) bool {
	if len(b) < FrameBytes || bits.OnesCount64(binary.LittleEndian.Uint64(b[atLSN:])^lsn) > 1 {
		return false
	}
	try := func(bit int) bool {
		var f Frame
		b[bit/8] ^= 1 << (bit % 8)
		if decodeFrame(b, salt, &f) > 0 && f.LSN == lsn && (f.Kind != Data || record.CheckCRC(f.Payload) == nil) {
			return true
		}
		b[bit/8] ^= 1 << (bit % 8)
		return false
	}
	if end := FrameBytes + int64(binary.LittleEndian.Uint32(b[atLength:])); end <= int64(len(b)) {
		difference := crc32.Update(salt, castagnoli, b[atLength:end]) ^ binary.LittleEndian.Uint32(b[atCRC:])
		if bit, ok := record.FlippedBit(int(end-atLength), difference); ok && try(8*atLength+bit) {
			return true
		} else if bits.OnesCount32(difference) == 1 {
			return try(8*atCRC + bits.TrailingZeros32(difference))
		}
	}
	for bit := range 32 {
		if try(8*atLength + bit) {
			return true
		}
	}
	return false
}
