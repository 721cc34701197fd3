// Package logobject defines the objects that hold a partition's records in an object store. It
// is pure. FORMAT.md gives the layout.
//
// Objects are immutable and form chains: a key has the checksum of the chain before the object,
// and the checksum after it. So one Link identifies all the batches up to an offset, and a
// listing is enough to find their objects. Uploads of a deposed leader, records that an unclean
// election discarded, and other copies of a compacted log are different chains, which cannot mix.
package logobject

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

// Root is the directory of all log objects of a cluster.
const Root = "logs/"

// FormatKey names the object that every cluster has.
const FormatKey = "FORMAT"

// Dir returns the directory of a partition's objects. topicID is a UUID.
func Dir(topicID string, partition int32) string {
	return fmt.Sprintf("%s%s/%06d/", Root, topicID, partition)
}

// SplitDir returns the arguments of Dir.
func SplitDir(dir string) (topicID string, partition int32) {
	topicID, number, _ := strings.Cut(strings.TrimPrefix(dir, Root), "/")
	p, _ := strconv.ParseInt(strings.TrimSuffix(number, "/"), 10, 32)
	return topicID, int32(p)
}

// TopicDir returns the part of a Dir that all partitions of its topic share.
func TopicDir(dir string) string { return dir[:strings.LastIndexByte(dir[:len(dir)-1], '/')+1] }

// Link identifies the end of a chain.
type Link struct {
	Next int64  `json:"next"` // the offset after its last batch
	Sum  uint32 `json:"sum"`  // of all its batches
}

// Sum continues the checksum of a chain. Unlike the CRC of a batch, it covers offsets and epochs.
func Sum(sum uint32, batches []byte) uint32 { return crc32.Update(sum, crc32.IEEETable, batches) }

// SumBefore returns the checksum that n bytes of batches continue to after. own is their Sum from 0.
func SumBefore(after, own uint32, n int64) uint32 {
	// A CRC is linear: the bytes multiply the earlier checksum by x^(8n), modulo the polynomial.
	const one = 1 << 31
	inverse := uint32(crc32.IEEE&^one)<<1 | 1 // of x
	sum := after ^ own
	for bits := 8 * n; bits > 0; bits, inverse = bits>>1, multiply(inverse, inverse) {
		if bits&1 != 0 {
			sum = multiply(sum, inverse)
		}
	}
	return sum
}

// multiply works on polynomials in the bit order of a CRC, where the highest bit is x^0.
func multiply(a, b uint32) (product uint32) {
	for ; a != 0; a, b = a<<1, b>>1^b&1*crc32.IEEE {
		product ^= a >> 31 * b
	}
	return product
}

// Key describes an object. The zero Key stands for an empty chain.
type Key struct {
	Link
	First     int64
	ParentSum uint32 // Sum of the chain that ends at First; in a chain's first object, 0 or a salt
	Epoch     int32  // the leader epoch of the last batch
	// MaxTimestamp and Bytes are those of the whole chain up to Next.
	MaxTimestamp, Bytes int64
	// Own is zero unless the object is rewritten: it stands for a part of the chain, but lacks erased records.
	Own Content `json:",omitzero"`
}

// Content describes the batches of a rewritten object. Sum continues Key.ParentSum.
type Content struct{ Bytes, Sum uint32 }

// Rewritten reports whether the object's batches differ from those that its links describe.
func (k Key) Rewritten() bool { return k.Own.Bytes > 0 }

// ContentSum returns the checksum that the object's own batches lead to.
func (k Key) ContentSum() uint32 {
	if k.Rewritten() {
		return k.Own.Sum
	}
	return k.Sum
}

func (k Key) parent() Link { return Link{k.First, k.ParentSum} }

// String returns the object's name within Dir. Names sort by Next.
func (k Key) String() string {
	name := fmt.Sprintf("%019d-%019d-%010d-%019d-%019d-%010d-%010d", k.Next, k.First, k.Epoch, k.MaxTimestamp, k.Bytes, k.ParentSum, k.Sum)
	if k.Rewritten() {
		name += fmt.Sprintf("-%010d-%010d", k.Own.Bytes, k.Own.Sum)
	}
	return name
}

// Compare gives the order of the names.
func (k Key) Compare(o Key) int {
	return cmp.Or(cmp.Compare(k.Next, o.Next), cmp.Compare(k.First, o.First), cmp.Compare(k.Epoch, o.Epoch), cmp.Compare(k.MaxTimestamp, o.MaxTimestamp),
		cmp.Compare(k.Bytes, o.Bytes), cmp.Compare(k.ParentSum, o.ParentSum), cmp.Compare(k.Sum, o.Sum),
		cmp.Compare(k.Own.Bytes, o.Own.Bytes), cmp.Compare(k.Own.Sum, o.Own.Sum))
}

// ParseKey accepts only what Key.String returns.
func ParseKey(name string) (k Key, ok bool) {
	var n [9]int64
	for i, field := range strings.SplitN(name, "-", len(n)) {
		n[i], _ = strconv.ParseInt(field, 10, 64) // the comparison below rejects it
	}
	k = Key{Link{n[0], uint32(n[6])}, n[1], uint32(n[5]), int32(n[2]), n[3], n[4], Content{uint32(n[7]), uint32(n[8])}}
	return k, k.First < k.Next && k.String() == name
}
