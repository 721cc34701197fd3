package record

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/cespare/xxhash/v2"
)

// MarkStream is an attribute bit that only a node sets. The headers of the batch's records then close their
// keys' streams, or make them expire. In any other batch, such headers are ordinary data.
const MarkStream int16 = 1 << 11

const (
	// MaxErasureKeys limits the keys of one Erasure.
	MaxErasureKeys = 256
	// erasureKey is the key of an Erasure's control record: version 0, and the type "CE".
	erasureKey = "\x00\x00CE"
	purgeFlag  = 1
)

// KeyDigest identifies a key without containing it. It has the key's HashKey, and 12 bytes of its SHA-256.
type KeyDigest [16]byte

// HashKey returns a short hash of a key, which is much cheaper than its digest.
func HashKey(key []byte) uint32 { return uint32(xxhash.Sum64(key) >> 32) }

// DigestOf returns the digest of a key.
func DigestOf(key []byte) (d KeyDigest) {
	sum := sha256.Sum256(key)
	binary.BigEndian.PutUint32(d[:], HashKey(key))
	copy(d[4:], sum[:])
	return d
}

// Hash returns the HashKey of the key.
func (d KeyDigest) Hash() uint32 { return binary.BigEndian.Uint32(d[:]) }

// Erasure is a marker that erases all earlier records of some keys in its partition.
type Erasure struct {
	Keys  []KeyDigest
	Time  int64 // Unix milliseconds
	Purge bool  // the records must leave the files at once
}

// Batch returns the marker as a control batch, which takes one offset.
func (e *Erasure) Batch() []byte {
	value := make([]byte, 1, 1+len(e.Keys)*len(KeyDigest{}))
	if e.Purge {
		value[0] = purgeFlag
	}
	for _, d := range e.Keys {
		value = append(value, d[:]...)
	}
	b := NewBuilder(CodecNone)
	b.SetControl()
	b.Append(e.Time, []byte(erasureKey), value, nil)
	return b.Build(nil)
}

// ParseErasure returns the marker in a batch. ok is false for any other batch.
func ParseErasure(b []byte) (e Erasure, ok bool, err error) {
	h, err := ParseHeader(b)
	if err != nil || !h.Control() || h.Transactional() {
		return e, false, err
	}
	var r Reader
	if _, err := r.Reset(b, 0); err != nil {
		return e, false, err
	}
	var rec Record
	if !r.Next(&rec) || string(rec.Key) != erasureKey {
		return e, false, r.Err()
	}
	const size = len(KeyDigest{})
	if len(rec.Value)%size != 1 {
		return e, false, ErrRecord
	}
	e = Erasure{Keys: make([]KeyDigest, 0, len(rec.Value)/size), Time: rec.Timestamp, Purge: rec.Value[0]&purgeFlag != 0}
	for d := range slices.Chunk(rec.Value[1:], size) {
		e.Keys = append(e.Keys, KeyDigest(d))
	}
	return e, true, nil
}

// Erases reports whether a control record is an Erasure of a key.
func Erases(control *Record, key []byte) bool {
	if string(control.Key) != erasureKey || len(control.Value) == 0 {
		return false
	}
	want := DigestOf(key)
	for d := range slices.Chunk(control.Value[1:], len(want)) {
		if bytes.Equal(d, want[:]) {
			return true
		}
	}
	return false
}

// ErasedKey is a key and the offset of a marker that erases it.
type ErasedKey struct {
	Digest KeyDigest
	Offset int64
}

// Erasures is a set of markers of one partition. The zero value is empty. It is not safe for concurrent use.
type Erasures struct {
	// Oldest is the earliest time of the markers, and Purge is set if any of them has it.
	Oldest int64
	Purge  bool
	// Trimmed is the log's start offset, or 0. The records before it are covered whatever their key.
	Trimmed int64

	keys   []ErasedKey
	sorted bool
}

// Add adds the marker at an offset.
func (s *Erasures) Add(offset int64, e *Erasure) {
	if len(s.keys) == 0 || e.Time < s.Oldest {
		s.Oldest = e.Time
	}
	s.Purge, s.sorted = s.Purge || e.Purge, false
	for _, d := range e.Keys {
		s.keys = append(s.keys, ErasedKey{d, offset})
	}
}

// Len is at least the number of keys.
func (s *Erasures) Len() int { return len(s.keys) }

// Keys returns each key with its last marker, in the order of their hashes. The result is read-only.
func (s *Erasures) Keys() []ErasedKey {
	if !s.sorted {
		slices.SortFunc(s.keys, func(a, b ErasedKey) int {
			return cmp.Or(bytes.Compare(a.Digest[:], b.Digest[:]), cmp.Compare(b.Offset, a.Offset))
		})
		s.keys, s.sorted = slices.CompactFunc(s.keys, func(a, b ErasedKey) bool { return a.Digest == b.Digest }), true
	}
	return s.keys
}

// Covers reports whether a marker erases the record with a key and an offset.
func (s *Erasures) Covers(key []byte, offset int64) bool {
	if offset < s.Trimmed || key == nil {
		return offset < s.Trimmed
	}
	keys, hash := s.Keys(), HashKey(key)
	for i := sort.Search(len(keys), func(i int) bool { return keys[i].Digest.Hash() >= hash }); i < len(keys) && keys[i].Digest.Hash() == hash; i++ {
		if offset < keys[i].Offset && keys[i].Digest == DigestOf(key) {
			return true
		}
	}
	return false
}

// Filter returns a batch without its erased records, and how many those were. If there are none, the result is
// the batch itself. Otherwise it spans the same offsets, even if it is empty.
func (s *Erasures) Filter(batch []byte) (out []byte, erased int, err error) {
	var r Reader
	h, err := r.Reset(batch, 0)
	if err != nil || h.Control() {
		return batch, 0, err
	}
	var b *Builder
	var rec Record
	for records := r; r.Next(&rec); {
		switch covered := s.Covers(rec.Key, rec.Offset); {
		case covered && b == nil:
			b = rebuildBelow(&h, records, rec.Offset)
			erased++
		case covered:
			erased++
		case b != nil:
			b.AppendAt(rec.Offset, rec.Timestamp, rec.Key, rec.Value, rec.Headers)
		}
	}
	if b == nil || r.Err() != nil {
		return batch, 0, r.Err()
	}
	if b.Count() == 0 { // an empty batch belongs to no producer or transaction
		b.SetCodec(CodecNone)
		b.Reset(h.BaseOffset, h.LeaderEpoch)
	}
	if !h.CompactionGaps() { // every replica gets the marker, so no replica needs the missing records
		b.AddAttributes(MarkSourceGaps)
	}
	b.SetLastOffset(h.LastOffset())
	return b.Build(nil), erased, nil
}

// rebuildBelow begins a copy of a batch with its records below an offset.
func rebuildBelow(h *Header, r Reader, offset int64) *Builder {
	b := NewBuilder(h.Codec())
	b.Reset(h.BaseOffset, h.LeaderEpoch)
	b.SetProducer(h.ProducerID, h.ProducerEpoch, h.BaseSequence)
	b.AddAttributes(h.Attributes)
	if h.LogAppendTime() {
		b.SetAppendTime(h.MaxTimestamp)
	}
	for rec := (Record{}); r.Next(&rec) && rec.Offset < offset; {
		b.AppendAt(rec.Offset, rec.Timestamp, rec.Key, rec.Value, rec.Headers)
	}
	return b
}
