package replica

import (
	"bytes"
	"context"
	"errors"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// SkipPermanent returns the first offset, from the given one on, whose record may have an expiry time.
func (r *Replica) SkipPermanent(offset int64) int64 {
	if r.Config().KeyTTL > 0 {
		return offset
	}
	return r.keyIndex().SkipPermanent(offset)
}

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

// noteCopied calls Options.OnExpiring and OnStreams if batches from another cluster are the first to need that.
func (r *Replica) noteCopied(batches []byte) error {
	cfg := r.Config()
	var reader record.Reader
	for len(batches) > 0 {
		batch, rest, err := record.Split(batches)
		if err != nil {
			break // the append reports a malformed batch
		}
		h, _ := record.ParseHeader(batch)
		_, erases, _ := record.ParseErasure(batch)
		if ends := h.Attributes&record.MarkStream != 0; r.opts.OnStreams != nil && (ends && !cfg.Ends || erases && !cfg.Erases) {
			if err := r.opts.OnStreams(ends); err != nil {
				return err
			}
		}
		if r.opts.OnExpiring != nil && cfg.Compact && !r.expiring.Load() {
			_, err = reader.Reset(batch, 0)
			if err == nil && bytes.Contains(reader.Rest(), []byte(partition.ExpiresAtHeader)) {
				if err := r.opts.OnExpiring(); err != nil {
					return err
				}
				r.expiring.Store(true)
			}
		}
		batches = rest
	}
	return nil
}
