package proof

import (
	"context"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/transactions"
)

// The optional methods that scope keys and ids by user. Around a fake that lacks them,
// they fall back to the methods without an owner.

type keyScoper interface {
	KeyOwner(user string) partition.Owner
	ChoosePartitionFor(ctx context.Context, t server.Topic, key []byte, k partition.Attempt) (int32, error)
	ProducerIDFor(ctx context.Context, user, name string) (int64, error)
	RecordDiffers(ctx context.Context, at server.TransactionRecord, same func(key, value []byte) bool) bool
}

func (j *httpBroker) KeyOwner(user string) partition.Owner {
	if b, ok := j.Broker.(keyScoper); ok {
		return b.KeyOwner(user)
	}
	return partition.Owner{}
}

func (j *httpBroker) ChoosePartitionFor(ctx context.Context, t server.Topic, key []byte, k partition.Attempt) (int32, error) {
	j.touch(ctx, "Broker.ChoosePartition", t.Name)
	if b, ok := j.Broker.(keyScoper); ok {
		return b.ChoosePartitionFor(ctx, t, key, k)
	}
	return j.Broker.ChoosePartition(ctx, t, key, k.Key)
}

func (j *httpBroker) ProducerIDFor(ctx context.Context, user, name string) (int64, error) {
	if b, ok := j.Broker.(keyScoper); ok {
		return b.ProducerIDFor(ctx, user, name)
	}
	return j.Broker.ProducerID(ctx, name)
}

// RecordDiffers is part of deduplicating a write.
func (j *httpBroker) RecordDiffers(ctx context.Context, at server.TransactionRecord, same func(key, value []byte) bool) bool {
	j.touch(ctx, "Broker.Append", at.Topic)
	b, ok := j.Broker.(keyScoper)
	return ok && b.RecordDiffers(ctx, at, same)
}

// LookUp needs no ACL if it is exact, because the owner may be the caller.
// TestUsersLookUpTheirOwnTransactions in test/servertest checks the other callers.
func (j *httpTransactions) LookUp(ctx context.Context, l transactions.Lookup) (transactions.Description, error) {
	front, ok := j.Transactions.(*transactions.Front)
	if !ok {
		return j.Describe(ctx, l.ID)
	}
	d, err := front.LookUp(ctx, l)
	if !l.Exact {
		j.book.touch(ctx, "Transactions.Describe", l.ID)
		j.described(ctx, l.ID, &d)
	}
	return d, err
}

// AbortSelected is checked like LookUp.
func (j *httpTransactions) AbortSelected(ctx context.Context, l transactions.Lookup) error {
	front, ok := j.Transactions.(*transactions.Front)
	if !ok {
		return j.Abort(ctx, l.ID)
	}
	if !l.Exact {
		j.book.touch(ctx, "Transactions.Abort", l.ID)
	}
	return front.AbortSelected(ctx, l)
}
