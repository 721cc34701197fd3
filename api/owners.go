package api

import (
	"context"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
)

// keyScoper is a Broker that scopes Idempotency-Keys and producer names by user;
// *server.Broker is one.
type keyScoper interface {
	KeyOwner(user string) partition.Owner
	ChoosePartitionFor(ctx context.Context, t server.Topic, key []byte, k partition.Attempt) (int32, error)
	ProducerIDFor(ctx context.Context, user, name string) (int64, error)
	RecordDiffers(ctx context.Context, at server.TransactionRecord, same func(key, value []byte) bool) bool
}

var _ keyScoper = (*server.Broker)(nil)

// userOf is the principal that owns a caller's keys and ids, whichever credential was
// used. It is empty for an anonymous caller.
func userOf(who *auth.Identity) string {
	if who == nil || !who.Known() {
		return ""
	}
	return who.Principal
}

// setIdempotencyKey sets the request's Idempotency-Key and its owner.
func (p *produce) setIdempotencyKey(s *Server, key string) {
	p.idemKey = key
	if b, ok := s.broker.(keyScoper); ok {
		p.owner = b.KeyOwner(userOf(p.who))
	}
}

// scoped returns an Idempotency-Key of the request with its owner.
func (p *produce) scoped(idemKey string) partition.ScopedKey {
	return partition.ScopedKey{Owner: p.owner, Key: idemKey}
}

// choosePartition picks the partition of a record of the request. hash is its bodyHash.
func (p *produce) choosePartition(ctx context.Context, s *Server, key []byte, idemKey string, hash [16]byte) (int32, error) {
	if idemKey != "" {
		if b, ok := s.broker.(keyScoper); ok {
			return b.ChoosePartitionFor(ctx, p.topic, key, partition.Attempt{ScopedKey: p.scoped(idemKey), BodyHash: hash})
		}
	}
	return s.broker.ChoosePartition(ctx, p.topic, key, idemKey)
}

// producerID maps the request's Producer-Id header to a producer id.
func (p *produce) producerID(ctx context.Context, s *Server, name string) (int64, error) {
	if b, ok := s.broker.(keyScoper); ok {
		return b.ProducerIDFor(ctx, userOf(p.who), name)
	}
	return s.broker.ProducerID(ctx, name)
}
