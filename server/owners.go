package server

import (
	"context"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/format"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// StoresOwners reports whether every node can read the owners of keys and transactions.
func (b *Broker) StoresOwners() bool { return b.allows(format.Owners) }

// KeyOwner returns the owner of a user's Idempotency-Keys. user is a principal, or empty
// for an anonymous caller. The owner is unknown while some node can't store it.
func (b *Broker) KeyOwner(user string) partition.Owner {
	switch {
	case !b.StoresOwners():
		return partition.Owner{}
	case user == "":
		return partition.Anonymous()
	}
	return partition.OwnerOf(user)
}

// ChoosePartitionFor is ChoosePartition for an Idempotency-Key that has an owner.
func (b *Broker) ChoosePartitionFor(ctx context.Context, t Topic, key []byte, k partition.ScopedKey) (int32, error) {
	e := b.dir.id(t.ID)
	if e == nil { // deleted since: the append will say so
		return 0, nil
	}
	return b.choose(ctx, e, t.Partitions, key, k)
}

// remembers asks a partition's leader for an Idempotency-Key, and waits through a failover.
func (b *Broker) remembers(ctx context.Context, topic string, p int32, k partition.ScopedKey) (bool, error) {
	if k.Owner.Unknown() { // the leader may be of an older release
		return askAgain(ctx, b, topic, p, "ask", &forward.Remembers, k.Key)
	}
	return askAgain(ctx, b, topic, p, "ask", &forward.RemembersFor, k)
}

// RecordDiffers compares a transaction's stored record with that of a possible retry. It is
// false if same accepts the record, or if the record can't be read.
func (b *Broker) RecordDiffers(ctx context.Context, topic string, p int32, offset int64, same func(key, value []byte) bool) bool {
	res, err := b.Read(ctx, ReadRequest{Topic: topic, Partition: p, Offset: offset, MaxBytes: 1})
	if err != nil {
		return false
	}
	var reader record.Reader
	if h, err := reader.Reset(res.Batches, 0); err != nil || h.Control() {
		return false
	}
	for stored := (record.Record{}); reader.Next(&stored); {
		if stored.Offset == offset {
			return !same(stored.Key, stored.Value)
		}
	}
	return false
}

// RemembersFor implements forward.KeyScoper.
func (l *Local) RemembersFor(_ context.Context, id plog.ID, k partition.ScopedKey) (bool, error) {
	r, err := l.usedReplica(id)
	return r != nil && r.RemembersFor(k), err
}
