package main

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"
)

// recordBatch builds one Kafka record batch (version 2, not compressed) of n
// records with the same value. Written here from the format's description, so
// that the node's own encoder is not what feeds it.
func recordBatch(n int, value []byte) []byte {
	values := make([][]byte, n)
	for i := range values {
		values[i] = value
	}
	return recordBatchOf(values)
}

func recordBatchOf(values [][]byte) []byte { return keyedBatch(nil, values) }

// keyedBatch has records without keys if keys is nil.
func keyedBatch(keys, values [][]byte) []byte {
	n := len(values)
	var records, r []byte
	for i, value := range values {
		r = append(r[:0], 0)                 // attributes
		r = binary.AppendVarint(r, 0)        // timestamp delta
		r = binary.AppendVarint(r, int64(i)) // offset delta
		if keys == nil {
			r = binary.AppendVarint(r, -1)
		} else {
			r = append(binary.AppendVarint(r, int64(len(keys[i]))), keys[i]...)
		}
		r = binary.AppendVarint(r, int64(len(value)))
		r = append(r, value...)
		r = binary.AppendVarint(r, 0) // no headers
		records = binary.AppendVarint(records, int64(len(r)))
		records = append(records, r...)
	}
	be, now := binary.BigEndian, uint64(time.Now().UnixMilli())
	var checked []byte // what the CRC covers
	checked = be.AppendUint16(checked, 0)
	checked = be.AppendUint32(checked, uint32(n-1)) // last offset delta
	checked = be.AppendUint64(checked, now)
	checked = be.AppendUint64(checked, now)
	checked = be.AppendUint64(checked, ^uint64(0)) // no producer
	checked = be.AppendUint16(checked, ^uint16(0))
	checked = be.AppendUint32(checked, ^uint32(0))
	checked = be.AppendUint32(checked, uint32(n))
	checked = append(checked, records...)

	b := be.AppendUint64(nil, 0)                       // base offset
	b = be.AppendUint32(b, uint32(4+1+4+len(checked))) // length after this field
	b = be.AppendUint32(b, ^uint32(0))                 // leader epoch, unknown
	b = append(b, 2)                                   // magic
	b = be.AppendUint32(b, crc32.Checksum(checked, crc32.MakeTable(crc32.Castagnoli)))
	return append(b, checked...)
}

// zstdBatch compresses the records of a batch.
func zstdBatch(plain []byte) []byte {
	const length, crc, attributes, header, codec = 8, 17, 21, 61, 4
	encoder, _ := zstd.NewWriter(nil) // only options can be invalid
	b, be := encoder.EncodeAll(plain[header:], slices.Clone(plain[:header])), binary.BigEndian
	be.PutUint32(b[length:], uint32(len(b)-length-4))
	be.PutUint16(b[attributes:], codec)
	be.PutUint32(b[crc:], crc32.Checksum(b[attributes:], crc32.MakeTable(crc32.Castagnoli)))
	return b
}
