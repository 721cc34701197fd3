package record

import (
	"encoding/binary"
	"fmt"
)

// MarkSourceGaps is an attribute bit that a mirror sets on a batch with missing offsets. No replica ever had
// those records, so the gaps are no sign that compaction has removed a tombstone. Compaction clears the bit
// when it removes records from the batch.
const MarkSourceGaps int16 = 1 << 12

// SourceGaps reports whether the batch has offsets without a record, all of which a mirror's source has left out.
func (h Header) SourceGaps() bool {
	return h.Count <= h.LastOffsetDelta && h.Attributes&MarkSourceGaps != 0
}

// CompactionGaps reports whether the batch has offsets whose records this cluster's compaction may have removed.
func (h Header) CompactionGaps() bool {
	return h.Count <= h.LastOffsetDelta && h.Attributes&MarkSourceGaps == 0
}

// Detach makes a stored batch of another cluster a plain one, in place: it clears the producer, the transactional
// flag, the delete horizon, and the unknown attribute bits except keep. It sets MarkSourceGaps if offsets are
// missing. b must be exactly one valid batch, and h its header.
func Detach(b []byte, h Header, keep int16) { detach(b, h, keep, false) }

// DetachKeepingProducer is Detach for a cluster that continues the other's producer ids. Transactional producers must start again.
func DetachKeepingProducer(b []byte, h Header, keep int16) { detach(b, h, keep, !h.Transactional()) }

func detach(b []byte, h Header, keep int16, keepProducer bool) {
	detached := h
	if !keepProducer {
		detached.ProducerID, detached.ProducerEpoch, detached.BaseSequence = NoProducerID, -1, NoSequence
	}
	detached.Attributes &= codecMask | bitLogAppendTime | bitControl | keep
	if h.Count <= h.LastOffsetDelta {
		detached.Attributes |= MarkSourceGaps
	}
	if detached != h {
		detached.put(b)
		binary.BigEndian.PutUint32(b[atCRC:], checksum(b))
	}
}

// DecompressMessages decompresses the value of a message of format 0 or 1. It may change value.
func DecompressMessages(codec Codec, format int8, value []byte) ([]byte, error) {
	if codec == CodecNone || codec > CodecLZ4 {
		return nil, fmt.Errorf("%w: %d", ErrCodec, codec)
	}
	if codec == CodecLZ4 && format == 0 && len(value) > 6 && value[4]&lz4ContentSize == 0 {
		value[6] = byte(xxh32(value[4:6]) >> 8) // Kafka computed this checksum wrongly (KIP-57)
	}
	return decompress(codec, nil, value, HardMaxDecompressed)
}
