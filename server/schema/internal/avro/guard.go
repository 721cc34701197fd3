package avro

import (
	"bytes"
	"encoding/binary"
	"slices"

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

// maxObjects limits the records and maps in a payload, each of which the library holds in a Go map of over 300 bytes.
const maxObjects = codec.MaxValues / 4

func tooManyObjects() *failure {
	return limitf("the record exceeds the limit of %d nested records and maps", maxObjects)
}

// guard skips through a payload before the library decodes it. The library does not limit the total number of values:
// with records that each contain the next one twice, an empty payload exhausts memory.
//
// The guard also sees what the library's results omit: the position of an error in an array, duplicate keys, and invalid booleans.
type guard struct {
	payload []byte
	offset  int
	// values and expansion are what remains of the limits.
	values, expansion int
	// objects counts the records and maps so far.
	objects int
	// keys and branches have every map key and union index, in the order of the payload.
	// Go maps lose that order, and the library's TaggedUnions option allocates a map for each union.
	keys     [][]byte
	branches []int
}

func (g *guard) check(root *node, payload []byte) *failure {
	if len(payload) > codec.MaxDocumentBytes {
		return tooLarge()
	}
	g.payload, g.values, g.expansion = payload, codec.MaxValues, expansionLimit(payload)
	return g.skip(root, 0)
}

func expansionLimit(payload []byte) int {
	return int(min(baseExpansion+expansionPerByte*int64(len(payload)), 2*codec.MaxDocumentBytes))
}

// spend accounts for one value and its name.
func (g *guard) spend(nameBytes int) *failure {
	g.values--
	g.expansion -= expansionPerValue + nameBytes
	if g.values|g.expansion < 0 {
		return g.exhausted()
	}
	return nil
}

func (g *guard) exhausted() *failure {
	if g.values < 0 {
		return tooManyValues()
	}
	return limitf("a record of %d bytes exceeds its expansion limit of %d bytes of JSON", len(g.payload), expansionLimit(g.payload))
}

func truncated() *failure {
	return failf("the record ends inside this value; check that it was written with this schema")
}

func (g *guard) integer(k kind) (int64, *failure) {
	i, size := binary.Varint(g.payload[g.offset:])
	if size == 0 {
		return 0, truncated()
	}
	if size < 0 || k == kindInt && (size > binary.MaxVarintLen32 || i != int64(int32(i))) {
		return 0, failf("the %s has more than %d bits", k, k.bits())
	}
	g.offset += size
	return i, nil
}

func (g *guard) take(size int64) ([]byte, *failure) {
	if size < 0 {
		return nil, failf("the length %d is negative", size)
	}
	if size > int64(len(g.payload)-g.offset) {
		return nil, truncated()
	}
	start := g.offset
	g.offset += int(size)
	return g.payload[start:g.offset], nil
}

// bytes reads a fixed value, or one that follows its length.
func (g *guard) bytes(n *node) ([]byte, *failure) {
	if n.kind == kindFixed {
		return g.take(int64(n.size))
	}
	size, f := g.integer(kindLong)
	if f != nil {
		return nil, f
	}
	return g.take(size)
}

// position reads the index of a symbol or branch.
func (g *guard) position(n *node, count int) (int, *failure) {
	i, f := g.integer(kindInt)
	if f == nil && (i < 0 || i >= int64(count)) {
		return 0, failf("%s has no index %d", n, i)
	}
	return int(i), f
}

// block reads the header of a block of items. End is the offset after the block, or -1 if the header has no size.
func (g *guard) block() (count, end int64, f *failure) {
	if count, f = g.integer(kindLong); f != nil {
		return 0, 0, f
	}
	if count > int64(g.values) || count < -int64(g.values) {
		return 0, 0, tooManyValues()
	}
	if count >= 0 {
		return count, -1, nil
	}
	size, f := g.integer(kindLong)
	if f == nil && (size < 0 || size > int64(len(g.payload))) {
		f = failf("the block size %d is invalid", size)
	}
	return -count, int64(g.offset) + size, f
}

func (g *guard) items(n *node, depth int) *failure {
	keys := make([][]byte, 0, 8)
	for index := 0; ; {
		count, end, f := g.block()
		if f != nil {
			return f
		}
		if count == 0 {
			return checkUnique(keys)
		}
		if n.kind == kindArray {
			// For each block, the library copies all earlier items.
			if g.expansion -= index; g.expansion < 0 {
				return limitf("the array has too many blocks for the expansion limit; write larger blocks")
			}
		}
		for range count {
			if f := g.spend(0); f != nil {
				return f
			}
			if n.kind == kindMap {
				key, f := g.bytes(n)
				if f != nil {
					return f
				}
				keys, g.keys = append(keys, key), append(g.keys, key)
				if f := g.skip(n.element, depth); f != nil {
					return f.in(string(key))
				}
			} else if f := g.skip(n.element, depth); f != nil {
				return f.at(index)
			}
			index++
		}
		if end >= 0 && end != int64(g.offset) {
			return failf("a block ends at byte %d, but its header says %d", g.offset, end)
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

func (g *guard) skip(n *node, depth int) (f *failure) {
	if depth >= codec.MaxDepth && n.kind.nests() {
		return tooDeep()
	}
	if n.kind == kindRecord || n.kind == kindMap {
		if g.objects++; g.objects > maxObjects {
			return tooManyObjects()
		}
	}
	switch n.kind {
	case kindBoolean:
		var raw []byte
		if raw, f = g.take(1); f == nil && raw[0] > 1 {
			return failf("a boolean must be 0 or 1, not %d", raw[0])
		}
	case kindInt, kindLong:
		_, f = g.integer(n.kind)
	case kindFloat, kindDouble:
		_, f = g.take(int64(n.kind.bits() / 8))
	case kindBytes, kindFixed, kindString:
		_, f = g.bytes(n)
	case kindEnum:
		var i int
		if i, f = g.position(n, len(n.symbols)); f == nil {
			if g.expansion -= len(n.symbols[i]); g.expansion < 0 {
				return g.exhausted()
			}
		}
	case kindArray, kindMap:
		f = g.items(n, depth+1)
	case kindRecord:
		for i := range n.fields {
			field := &n.fields[i]
			if f := g.spend(len(field.key)); f != nil {
				return f
			}
			if f := g.skip(field.typ, depth+1); f != nil {
				return f.in(field.name)
			}
		}
	case kindUnion:
		var i int
		if i, f = g.position(n, len(n.branches)); f == nil {
			g.branches = append(g.branches, i)
			f = g.skip(n.branches[i], depth)
		}
	}
	return f
}
