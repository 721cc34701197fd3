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

func (sn *uploadSnapshot) maxSize() (size int) {
	for _, u := range sn.batches {
		size += len(u.encoded) + 4*binary.MaxVarintLen64
	}
	return size
}

func (sn *uploadSnapshot) append(b []byte, version byte, spilled *Spilled, source SpillSource) ([]byte, error) {
	b = binary.AppendUvarint(b, uint64(spilled[SpilledBatches].Count+len(sn.batches)))
	b, err := appendSpilled(b, source, SpilledBatches, version)
	if err != nil {
		return nil, err
	}
	for _, u := range sn.batches {
		b = u.append(b)
	}
	b = binary.AppendUvarint(b, uint64(spilled[SpilledEvictions].Count+len(sn.evicted)))
	b, err = appendSpilled(b, source, SpilledEvictions, version)
	if err != nil {
		return nil, err
	}
	order := func(a, b ScopedKey) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), bytes.Compare(a.Owner[:], b.Owner[:]))
	}
	for _, k := range slices.SortedFunc(maps.Keys(sn.evicted), order) {
		b = sn.evicted[k].append(b, k, version)
	}
	return binary.AppendVarint(b, sn.evictedAt), nil
}

func (b *uploadBatch) append(dst []byte) []byte {
	dst = append(binary.AppendUvarint(dst, uint64(len(b.encoded))), b.encoded...)
	return binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(dst, b.base), b.appendTime), b.at)
}

// uploadBatch returns nil if the decoder has failed.
func (d *decoder) uploadBatch() *uploadBatch {
	m, err := ParseManifest(bytes.Clone(d.Bytes()))
	b := &uploadBatch{Manifest: m, base: d.offset(), appendTime: d.Varint(), at: d.Varint()}
	if err != nil {
		d.Fail("bad manifest")
	}
	if d.Failed() {
		return nil
	}
	return b
}

func (e eviction) append(b []byte, k ScopedKey, version byte) []byte {
	b = appendString(b, k.Key)
	if version > 3 {
		b = appendOwner(b, k.Owner)
	}
	return binary.AppendVarint(binary.AppendVarint(b, e.below), e.at)
}

func (d *decoder) eviction(version byte) (ScopedKey, eviction) {
	k := ScopedKey{Key: d.string(MaxIdempotencyKey)}
	if version > 3 {
		k.Owner = d.optionalOwner()
	}
	return k, eviction{below: d.offset(), at: d.Varint()}
}

func (s *State) restoreUploads(d *decoder, version byte, added func()) {
	x := &s.idem.uploads
	for n := d.Count(1); n > 0 && !d.Failed(); n-- {
		if b := d.uploadBatch(); b != nil && added != nil {
			x.put(b, s.limits.UploadBytes)
			added()
		}
	}
	for n := d.Count(1); n > 0 && !d.Failed(); n-- {
		if key, e := d.eviction(version); x.byKey[key] != nil || s.idem.spilled[SpilledBatches].Count > 0 {
			u := x.ensure(key)
			u.evicted = e.with(u.evicted)
			added()
		}
	}
	x.evictedAt = max(x.evictedAt, d.Varint())
}
