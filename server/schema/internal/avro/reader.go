package avro

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// Names, symbols and nulls take space in JSON but little or none in a payload. A search decodes millions of records,
// so this expansion is limited relative to the size of the payload.
const (
	baseExpansion    = 16 << 10
	expansionPerByte = 256
	// expansionPerValue is charged for every value, in addition to its name.
	expansionPerValue = len("null,")
)

// reader reads the binary encoding within the limits for one record.
//
// The library decodes only to Go values, and does not limit their total number: with nested records of nulls,
// an empty payload exhausts memory. Printing those values would also take longer than decoding them.
type reader struct {
	payload []byte
	offset  int
	// values and expansion are what remains of the limits.
	values, expansion int
}

func newReader(payload []byte) reader {
	expansion := min(baseExpansion+expansionPerByte*int64(len(payload)), 2*codec.MaxDocumentBytes)
	return reader{payload: payload, values: codec.MaxValues, expansion: int(expansion)}
}

// finish returns the error for a record, given the result of reading its value.
func (r *reader) finish(f *failure) error {
	if f == nil && r.offset < len(r.payload) {
		f = failf("the value ends after %d of %d bytes; check that it was written with this schema", r.offset, len(r.payload))
	}
	if f != nil {
		return f.fieldError()
	}
	return nil
}

// spend accounts for one value and its name.
func (r *reader) spend(nameBytes int) *failure {
	r.values--
	r.expansion -= expansionPerValue + nameBytes
	if r.values|r.expansion < 0 {
		return r.exhausted()
	}
	return nil
}

func (r *reader) exhausted() *failure {
	if r.values < 0 {
		return tooManyValues()
	}
	return limitf("a record of %d bytes exceeds its expansion limit of %d bytes of JSON", len(r.payload), newReader(r.payload).expansion)
}

func truncated() *failure {
	return failf("the record ends inside this value; check that it was written with this schema")
}

func (r *reader) integer(k kind) (int64, *failure) {
	i, size := binary.Varint(r.payload[r.offset:])
	if size == 0 {
		return 0, truncated()
	}
	if size < 0 || k == kindInt && (size > binary.MaxVarintLen32 || i != int64(int32(i))) {
		return 0, failf("the %s has more than %d bits", k, k.bits())
	}
	r.offset += size
	return i, nil
}

func (r *reader) take(size int64) ([]byte, *failure) {
	if size < 0 {
		return nil, failf("the length %d is negative", size)
	}
	if size > int64(len(r.payload)-r.offset) {
		return nil, truncated()
	}
	start := r.offset
	r.offset += int(size)
	return r.payload[start:r.offset], nil
}

func (r *reader) boolean() (bool, *failure) {
	raw, f := r.take(1)
	if f != nil {
		return false, f
	}
	if raw[0] > 1 {
		return false, failf("a boolean must be 0 or 1, not %d", raw[0])
	}
	return raw[0] == 1, nil
}

// bytes reads a fixed value, or one that follows its length.
func (r *reader) bytes(n *node) ([]byte, *failure) {
	if n.kind == kindFixed {
		return r.take(int64(n.size))
	}
	size, f := r.integer(kindLong)
	if f != nil {
		return nil, f
	}
	return r.take(size)
}

// text reads a string, or a key of a map.
func (r *reader) text(n *node) ([]byte, *failure) {
	raw, f := r.bytes(n)
	switch {
	case f != nil:
		return nil, f
	case n.logical == logicalUUID:
		return raw, checkUUID(raw)
	case !utf8.Valid(raw):
		return nil, failf("the string is not valid UTF-8")
	}
	return raw, nil
}

// position reads the index of a symbol or branch.
func (r *reader) position(n *node, count int) (int, *failure) {
	i, f := r.integer(kindInt)
	if f == nil && (i < 0 || i >= int64(count)) {
		return 0, failf("%s has no index %d", n, i)
	}
	return int(i), f
}

func (r *reader) symbol(n *node) (string, *failure) {
	i, f := r.position(n, len(n.symbols))
	if f != nil {
		return "", f
	}
	if r.expansion -= len(n.symbols[i]); r.expansion < 0 {
		return "", r.exhausted()
	}
	return n.symbols[i], nil
}

// block reads the header of a block of items. End is the offset after the block, or -1 if the header has no size.
func (r *reader) block() (count, end int64, f *failure) {
	if count, f = r.integer(kindLong); f != nil {
		return 0, 0, f
	}
	if count > int64(r.values) || count < -int64(r.values) {
		return 0, 0, tooManyValues()
	}
	if count >= 0 {
		return count, -1, nil
	}
	size, f := r.integer(kindLong)
	if f == nil && (size < 0 || size > int64(len(r.payload))) {
		f = failf("the block size %d is invalid", size)
	}
	return -count, int64(r.offset) + size, f
}

// items calls read for each item of an array or entry of a map.
func (r *reader) items(n *node, read func(index int, key []byte) *failure) *failure {
	keys := make([][]byte, 0, 8)
	for index := 0; ; {
		count, end, f := r.block()
		if f != nil {
			return f
		}
		if count == 0 {
			return checkUnique(keys)
		}
		for range count {
			if f := r.spend(0); f != nil {
				return f
			}
			if n.kind == kindMap {
				key, f := r.text(n)
				if f != nil {
					return f
				}
				if f := read(index, key); f != nil {
					return f.in(string(key))
				}
				keys = append(keys, key)
			} else if f := read(index, nil); f != nil {
				return f.at(index)
			}
			index++
		}
		if end >= 0 && end != int64(r.offset) {
			return failf("a block ends at byte %d, but its header says %d", r.offset, end)
		}
	}
}

func checkUnique(keys [][]byte) *failure {
	slices.SortFunc(keys, bytes.Compare)
	for i := 1; i < len(keys); i++ {
		if bytes.Equal(keys[i-1], keys[i]) {
			return duplicateKey(string(keys[i]))
		}
	}
	return nil
}

// validate reads a value as the decoder does, without printing it.
func (r *reader) validate(n *node, depth int) (f *failure) {
	if depth >= codec.MaxDepth && n.kind.nests() {
		return tooDeep()
	}
	switch n.kind {
	case kindBoolean:
		_, f = r.boolean()
	case kindInt, kindLong:
		_, f = r.integer(n.kind)
	case kindFloat, kindDouble:
		_, f = r.take(int64(n.kind.bits() / 8))
	case kindBytes, kindFixed:
		var raw []byte
		if raw, f = r.bytes(n); f == nil && n.logical == logicalDecimal {
			_, _, f = n.unscaledDigits(make([]byte, 0, maxInt64Digits), raw)
		}
	case kindString:
		_, f = r.text(n)
	case kindEnum:
		_, f = r.symbol(n)
	case kindArray, kindMap:
		f = r.items(n, func(int, []byte) *failure { return r.validate(n.element, depth+1) })
	case kindRecord:
		for i := range n.fields {
			field := &n.fields[i]
			if f := r.spend(len(field.key)); f != nil {
				return f
			}
			if f := r.validate(field.typ, depth+1); f != nil {
				return f.in(field.name)
			}
		}
	case kindUnion:
		var i int
		if i, f = r.position(n, len(n.branches)); f == nil {
			f = r.validate(n.branches[i], depth)
		}
	}
	return f
}
