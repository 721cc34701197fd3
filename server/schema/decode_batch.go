package schema

import (
	"bytes"
	"encoding/binary"

	"github.com/chroniklog/chronik/storage/record"
)

// MayDecode reports whether a value in an uncompressed batch may have a schema.
func (d *Decoder) MayDecode(batch []byte) bool {
	return d.schemas.highestID() != 0 && mayHaveSchemaIDs(batch[record.HeaderLen:], d.schemas.mayBeNamedBy)
}

// mayHaveSchemaIDs checks the encoded records of a batch, and returns true if it cannot parse them.
// A search of plain JSON pays this for each batch that it skips, so unlike record.Reader it reads only lengths.
// confirm decides on a value whose first byte is that of a prefix.
func mayHaveSchemaIDs(records []byte, confirm func(value []byte) bool) bool {
	for len(records) > 0 {
		size, at := lengthAt(records, 0)
		if size == 0 || size > len(records)-at {
			return true
		}
		rec := records[at : at+size]
		records = records[at+size:]
		size, at = lengthAt(rec, skipVarint(rec, skipVarint(rec, 1))) // the key follows the attributes, timestamp and offset
		size, at = lengthAt(rec, at+size)
		if size > len(rec)-at || mayHavePrefix(rec[at:at+size]) && confirm(rec[at:at+size]) {
			return true
		}
		if headers := rec[at+size:]; len(headers) > len(ValueHeader) && bytes.Contains(headers, []byte(ValueHeader)) {
			return true
		}
	}
	return false
}

// lengthAt reads a zigzag varint, with 0 for the -1 of null. next exceeds len(b) if there is none.
func lengthAt(b []byte, at int) (length, next int) {
	for shift := uint(0); at < len(b) && shift < 7*binary.MaxVarintLen32; shift += 7 {
		c := b[at]
		length |= int(c&0x7f) << shift
		if at++; c < 0x80 {
			return length >> 1, at
		}
	}
	return 0, len(b) + 1
}

func skipVarint(b []byte, at int) int {
	for at < len(b) && b[at] >= 0x80 {
		at++
	}
	return at + 1
}
