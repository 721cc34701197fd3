package partition

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
)

// uploadSnapshot is a copy of an uploadIndex. It is the last section of a snapshot of version 3 or later.
type uploadSnapshot struct {
	batches   []*uploadBatch
	evicted   map[ScopedKey]eviction
	evictedAt int64
}

func (x *uploadIndex) snapshot() uploadSnapshot {
	sn := uploadSnapshot{batches: slices.Clone(x.queue), evicted: map[ScopedKey]eviction{}, evictedAt: x.evictedAt}
	for key, u := range x.byKey {
		if u.evicted.below > 0 {
			sn.evicted[key] = u.evicted
		}
	}
	return sn
}

func (sn *uploadSnapshot) append(b []byte, version byte) []byte {
	size := 0
	for _, u := range sn.batches {
		size += len(u.encoded) + 4*binary.MaxVarintLen64
	}
	b = binary.AppendUvarint(slices.Grow(b, size+64), uint64(len(sn.batches)))
	for _, u := range sn.batches {
		b = append(binary.AppendUvarint(b, uint64(len(u.encoded))), u.encoded...)
		b = binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(b, u.base), u.appendTime), u.at)
	}
	b = binary.AppendUvarint(b, uint64(len(sn.evicted)))
	order := func(a, b ScopedKey) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), bytes.Compare(a.Owner[:], b.Owner[:]))
	}
	for _, k := range slices.SortedFunc(maps.Keys(sn.evicted), order) {
		if b = appendString(b, k.Key); version > 3 {
			b = appendOwner(b, k.Owner)
		}
		e := sn.evicted[k]
		b = binary.AppendVarint(binary.AppendVarint(b, e.below), e.at)
	}
	return binary.AppendVarint(b, sn.evictedAt)
}

func (s *State) restoreUploads(d *decoder, version byte) {
	x := &s.idem.uploads
	for n := d.Count(1); n > 0 && !d.Failed(); n-- {
		m, err := ParseManifest(bytes.Clone(d.Bytes()))
		base, appendTime, at := d.offset(), d.Varint(), d.Varint()
		if err != nil {
			d.Fail("bad manifest")
		} else if !d.Failed() {
			s.StageUpload(at, m, base, appendTime)
		}
	}
	for n := d.Count(1); n > 0 && !d.Failed(); n-- {
		key := ScopedKey{Key: d.string(MaxIdempotencyKey)}
		if version > 3 {
			key.Owner = d.optionalOwner()
		}
		e := eviction{below: d.offset(), at: d.Varint()}
		if u := x.byKey[key]; u != nil {
			u.evicted = eviction{below: max(e.below, u.evicted.below), at: max(e.at, u.evicted.at)}
		}
	}
	x.evictedAt = max(x.evictedAt, d.Varint())
}
