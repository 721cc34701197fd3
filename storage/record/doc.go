// Package record parses, validates, reads, builds and rewrites Kafka record
// batches in format version 2 (KIP-98). It is pure: no I/O, clock or goroutine.
//
// # Layout
//
// A batch is a 61-byte header followed by its records. Numbers are big-endian.
// Lengths and deltas inside records are zigzag varints.
//
//	 0 base offset int64      21 attributes int16         43 producer id int64
//	 8 length int32           23 last offset delta int32  51 producer epoch int16
//	12 leader epoch int32     27 base timestamp int64     53 base sequence int32
//	16 magic int8 (2)         35 max timestamp int64      57 count int32
//	17 CRC-32C uint32                                     61 records
//
// The length counts from byte 12. The CRC covers byte 21 to the end, so Place can
// set the base offset and leader epoch without recomputing it. Attributes: bits
// 0-2 codec, 3 log append time, 4 transactional, 5 control, 6 delete horizon.
// Chronik adds bit 12 (MarkSourceGaps), and package partition bits 13 and 14.
// The codec compresses the records, never the header.
//
// # Usage
//
// A node that receives a batch from a client calls Validate once, stores the bytes
// unchanged, and calls Place when it knows the offset. Replicas and scrubbers call
// CheckCRC. Use Split and ParseHeader to iterate over stored batches, and a Reader
// to get their records. A Builder creates batches for producers that send records
// one at a time.
//
// # Dense and sparse
//
// A client's batch is dense: its records have the offset deltas 0..n-1, and
// Validate rejects anything else. A batch rewritten by compaction may have holes,
// or no records at all, but still spans its original offsets. Reader and
// Builder.AppendAt handle both kinds.
//
// # Untrusted input
//
// Every count and length is checked against the remaining bytes before memory is
// allocated for it. Decompression stops at the caller's limit. Memory grows only
// with the bytes actually produced, or that the input could actually expand to, so
// a decompression bomb fails cheaply.
//
// # Errors
//
// Each condition has a sentinel error, which also matches one of two classes:
// ErrCorrupt if the bytes are damaged or not a batch, and ErrInvalid if they are
// well-formed but rejected.
package record
