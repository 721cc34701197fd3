package replica

import (
	"bytes"
	"context"
	"errors"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// SkipPermanent returns the first offset, from the given one on, whose record may have an expiry time.
func (r *Replica) SkipPermanent(offset int64) int64 { return r.keyIndex().SkipPermanent(offset) }

// Expire stages the tombstone of an expired record, unless the key has a later one. It does not wait for the commit.
func (r *Replica) Expire(ctx context.Context, key []byte, offset, expiry int64) error {
	a := partition.RecordAppend{
		Key: key, Headers: partition.WithExpiry(nil, key, nil, expiry),
		Timestamp: -1, Acks: partition.AcksAll, Cond: partition.NoConditions,
	}
	a.Cond.Key = partition.KeyCondition{Check: partition.KeyExpiredAt, Offset: offset}
	p, err := r.BeginRecordContext(ctx, a)
	if err == nil {
		_, err = p.Decision()
	}
	if errors.Is(err, partition.ErrKeyPrecondition) {
		return nil
	}
	return err
}

// noteCopied calls Options.OnExpiring if batches from another cluster have the first expiry time.
func (r *Replica) noteCopied(batches []byte) error {
	if r.opts.OnExpiring == nil || r.expiring.Load() || !r.Config().Compact {
		return nil
	}
	var reader record.Reader
	for len(batches) > 0 {
		h, err := reader.Reset(batches, 0)
		if err != nil {
			break // the append reports a malformed batch
		}
		if bytes.Contains(reader.Rest(), []byte(partition.ExpiresAtHeader)) {
			err = r.opts.OnExpiring()
			r.expiring.Store(err == nil)
			return err
		}
		batches = batches[h.Size():]
	}
	return nil
}
