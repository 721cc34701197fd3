package verify

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"maps"

	"github.com/chroniklog/chronik/storage/record"
)

// defaultMaxKeys needs about 100 MB.
const defaultMaxKeys = 1_500_000

var errTooManyKeys = errors.New("the keys do not fit in memory")

// values are the offsets of a key's value on both sides, plus one. Zero means that the key is absent or deleted.
type values struct{ here, there int64 }

// compareKeys splits the keys into more and more shares, until each fits in memory.
func (c *comparison) compareKeys(ctx context.Context) error {
	for shares := uint32(1); ; shares *= 4 {
		var err error
		c.result.Records = 0
		for share := uint32(0); share < shares && err == nil; share++ {
			err = c.compareShare(ctx, func(key record.KeyDigest) bool { return binary.BigEndian.Uint32(key[:])%shares == share })
		}
		if !errors.Is(err, errTooManyKeys) {
			return err
		}
	}
}

func (c *comparison) compareShare(ctx context.Context, inShare func(record.KeyDigest) bool) error {
	keys := map[record.KeyDigest]values{}
	local, remote := c.readers()
	err := c.merge(ctx, local, remote, func(here, there *record.Record) error {
		r := cmp.Or(here, there)
		if r.Key == nil { // Kafka's compaction removes such a record, and Chronik's keeps it
			return nil
		}
		key := record.DigestOf(r.Key)
		if !inShare(key) {
			return nil
		}
		v, at := keys[key], r.Offset+1
		if r.Value == nil {
			at = 0
		}
		if here != nil {
			v.here = at
		}
		if there != nil {
			v.there = at
		}
		if keys[key] = v; len(keys) > cmp.Or(c.target.MaxKeys, defaultMaxKeys) {
			return errTooManyKeys
		}
		return nil
	})
	if err != nil {
		return err
	}
	maps.DeleteFunc(keys, func(_ record.KeyDigest, v values) bool {
		c.result.Records += min(v.here, 1)
		return v.here == v.there
	})
	if len(keys) == 0 {
		return nil
	}
	// Compaction may have removed a value for a later record beyond the range.
	there, err := remote.offsets(ctx)
	if err == nil {
		err = forgetRewritten(ctx, keys, remote, there.Stable)
	}
	if err == nil {
		err = forgetRewritten(ctx, keys, local, c.target.Log.Offsets().LastStable)
	}
	if err == nil && len(keys) > 0 {
		err = c.erased.readMarkers(ctx)
	}
	for _, key := range c.erased.markers.Keys() {
		if v := keys[key.Digest]; max(v.here, v.there) <= key.Offset {
			delete(keys, key.Digest)
		}
	}
	return cmp.Or(err, firstDifference(keys))
}

func forgetRewritten(ctx context.Context, keys map[record.KeyDigest]values, r reader, end int64) error {
	for len(keys) > 0 {
		rec, err := r.next(ctx, end)
		if rec == nil || err != nil {
			return err
		}
		delete(keys, record.DigestOf(rec.Key))
	}
	return nil
}

func firstDifference(keys map[record.KeyDigest]values) error {
	var first values
	for _, v := range keys {
		if first == (values{}) || max(v.here, v.there) < max(first.here, first.there) {
			first = v
		}
	}
	switch offset := max(first.here, first.there) - 1; {
	case len(keys) == 0:
		return nil
	case first.there == 0:
		return differs(offset, "the key of the record at offset %d is deleted at the source, but not here", offset)
	case first.there > first.here:
		return differs(offset, "the record at offset %d is the latest of its key at the source, but not here", offset)
	default:
		return differs(offset, "the record at offset %d is the latest of its key here, but not at the source", offset)
	}
}
