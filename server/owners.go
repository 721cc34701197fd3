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
func (b *Broker) ChoosePartitionFor(ctx context.Context, t Topic, key []byte, k partition.Attempt) (int32, error) {
	e := b.dir.id(t.ID)
	if e == nil { // deleted since: the append will say so
		return 0, nil
	}
	return b.choose(ctx, e, t.Partitions, key, k)
}

// remembers asks a partition's leader for an Idempotency-Key, and waits through a failover.
func (b *Broker) remembers(ctx context.Context, topic string, p int32, k partition.Attempt) (bool, error) {
	if k.Owner.Unknown() { // the leader may be of an older release
		return askAgain(ctx, b, topic, p, "ask", &forward.Remembers, k.Key)
	}
	return askAgain(ctx, b, topic, p, "ask", &forward.RemembersFor, k)
}

// TransactionRecord is where a transaction has stored a record.
type TransactionRecord struct {
	Topic         string
	Partition     int32
	Offset        int64
	ProducerID    int64
	ProducerEpoch int16
}

// RecordDiffers compares a transaction's stored record with that of a possible retry. It is
// false if same accepts the record, or if the record can't be read. That includes an offset
// that holds another writer's record, as it may after the topic was deleted and created again.
func (b *Broker) RecordDiffers(ctx context.Context, at TransactionRecord, same func(key, value []byte) bool) bool {
	res, err := b.Read(ctx, ReadRequest{Topic: at.Topic, Partition: at.Partition, Offset: at.Offset, MaxBytes: 1})
	if err != nil {
		return false
	}
	var reader record.Reader
	h, err := reader.Reset(res.Batches, 0)
	if err != nil || h.Control() || h.ProducerID != at.ProducerID || h.ProducerEpoch != at.ProducerEpoch {
		return false
	}
	for stored := (record.Record{}); reader.Next(&stored); {
		if stored.Offset == at.Offset {
			return !same(stored.Key, stored.Value)
		}
	}
	return false
}

// RemembersFor implements forward.KeyScoper.
func (l *Local) RemembersFor(_ context.Context, id plog.ID, k partition.Attempt) (bool, error) {
	r, err := l.usedReplica(id)
	return r != nil && r.RemembersFor(k), err
}
