package schema

import (
	"bytes"
	"encoding/binary"

	"github.com/chroniklog/chronik/storage/record"
)

// MayDecode reports whether a value in an uncompressed batch may have a schema.
func (d *Decoder) MayDecode(batch []byte) bool {
	return !d.schemas.unused() && mayHaveSchemaIDs(batch[record.HeaderLen:], &d.schemas.prefixes, d.schemas.mayBeNamedBy)
}

// MayNameSchema is MayDecode for any schema, which need not be registered.
func (*Decoder) MayNameSchema(batch []byte) bool {
	return mayHaveSchemaIDs(batch[record.HeaderLen:], new(*prefixFilter), func([]byte) bool { return true })
}

// mayHaveSchemaIDs checks the encoded records of a batch, and returns true if it cannot parse them.
// A search of plain JSON pays this for each batch that it skips, so unlike record.Reader it reads only lengths.
// confirm decides on a value that begins like a prefix and that the filter does not exclude. It may set the filter.
func mayHaveSchemaIDs(records []byte, filter **prefixFilter, confirm func(value []byte) bool) bool {
	for end := 0; end < len(records); {
		size, at := lengthAt(records, end)
		if end = at + size; size == 0 || end > len(records) {
			return true
		}
		size, at = lengthAt(records, skipVarint(records, skipVarint(records, at+1))) // the key follows the attributes, timestamp and offset
		size, at = lengthAt(records, at+size)
		if at+size > end {
			return true
		}
		if size > 0 && records[at] <= magicGUID {
			if value := records[at : at+size]; !(*filter).excludes(value) && confirm(value) {
				return true
			}
		}
		if at += size; end-at > len(ValueHeader) && bytes.Contains(records[at:end], []byte(ValueHeader)) {
			return true
		}
	}
	return false
}

// lengthAt reads a zigzag varint, with 0 for the -1 of null. next exceeds len(b) if there is none.
func lengthAt(b []byte, at int) (length, next int) {
	for shift := uint(0); uint(at) < uint(len(b)) && shift < 7*binary.MaxVarintLen32; shift += 7 {
		c := int(b[at])
		if at++; c < 0x80 {
			return (length | c<<(shift&31)) >> 1, at
		}
		length |= c & 0x7f << (shift & 31)
	}
	return 0, len(b) + 1
}

func skipVarint(b []byte, at int) int {
	for at < len(b) && b[at] >= 0x80 {
		at++
	}
	return at + 1
}
