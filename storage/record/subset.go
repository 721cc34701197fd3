package record

import (
	"encoding/binary"
	"slices"
)

// AppendSubset appends an uncompressed batch, of no producer, with some records of the batch that
// h describes. It spans only their offsets. spans are whole records from Reader.Rest that Next has
// accepted: at least one, and in order. They are copied without decoding their contents.
func AppendSubset(dst []byte, h Header, spans [][]byte) []byte {
	start, size := len(dst), HeaderLen
	for _, span := range spans {
		size += len(span)
	}
	dst = slices.Grow(dst, size)[:start+HeaderLen]
	var firstDelta int32
	h.Count = 0
	for _, span := range spans {
		for ; len(span) > 0; h.Count++ {
			length, n := getVarint32(span)
			body := span[n : n+int(length)]
			span = span[n+int(length):]
			_, n = getVarint(body[1:])
			before := body[:1+n] // the attributes and the timestamp
			delta, n := getVarint32(body[len(before):])
			if h.Count == 0 {
				firstDelta = delta
			}
			h.LastOffsetDelta = delta - firstDelta
			dst = appendVarint(dst, int64(len(body)-n+varintLen(int64(h.LastOffsetDelta))))
			dst = appendVarint(append(dst, before...), int64(h.LastOffsetDelta))
			dst = append(dst, body[len(before)+n:]...)
		}
	}
	batch := dst[start:]
	h.BaseOffset += int64(firstDelta)
	h.Length = int32(len(batch) - LogOverhead)
	h.Attributes &= bitLogAppendTime
	h.ProducerID, h.ProducerEpoch, h.BaseSequence = NoProducerID, -1, -1
	h.put(batch)
	binary.BigEndian.PutUint32(batch[atCRC:], checksum(batch))
	return dst
}
