package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// maxErasureCalls limits the concurrent calls of one erasure, or of one request for its progress.
	maxErasureCalls = 64
	// progressTimeout limits the wait for a replica's progress.
	progressTimeout = 2 * time.Second
)

var errStreamsNotUpgraded = fmt.Errorf("closing, expiring and erasing a key's history: %w", ErrKeysNotUpgraded)

// AllowStreams must succeed before a batch with record.MarkStream is written. For a topic that does not exist yet,
// it only checks that all nodes support that.
func (b *Broker) AllowStreams(ctx context.Context, id TopicID) error {
	if e := b.cache.TopicByID(id); e != nil && !e.Limits.Ends {
		if err := b.awaitKeyIndexes(ctx, e); err != nil {
			return err
		}
	}
	return b.requireKeyUses(ctx, id, topicmeta.KeysErased, topicmeta.KeysEnd)
}

// awaitKeyIndexes returns once the leaders can look up any key. Otherwise all writes to a large topic would wait for that.
func (b *Broker) awaitKeyIndexes(ctx context.Context, e *hosted.TopicEntry) error {
	if err := b.requireKeyUses(ctx, e.Topic.ID, topicmeta.KeysErased); err != nil {
		return err
	}
	var calls errgroup.Group
	calls.SetLimit(maxErasureCalls)
	for _, part := range e.Partitions {
		if part.State().Leader == 0 {
			continue
		}
		calls.Go(func() error { // the search for an absent key reaches the start of the log
			_, err := b.KeyStream(ctx, e.Topic.Name, part.Number, e.Topic.ID[:], MaxOffset)
			return err
		})
	}
	return calls.Wait()
}

// requireKeyUses returns once every live node knows the uses, so that none reads an erased record or appends to a closed stream.
func (b *Broker) requireKeyUses(ctx context.Context, id TopicID, uses ...topicmeta.KeyUses) error {
	e := b.cache.TopicByID(id)
	if e != nil && e.KeyUsesSpread.Load()&uint32(uses[len(uses)-1]) != 0 {
		return nil
	}
	if err := b.meta.RequireFormat(ctx, format.Erasures, errStreamsNotUpgraded); err != nil || e == nil {
		return err
	}
	if err := e.CheckNotMirrored(); err != nil && !e.Topic.Internal {
		return err
	}
	for _, use := range uses {
		if err := b.storeKeyUse(ctx, id, use); err != nil {
			return err
		}
	}
	if err := b.nodes.AwaitAllNodes(ctx, b.meta.AppliedIndex()); err != nil {
		return fmt.Errorf("%w: %v", ErrUnavailable, err)
	}
	for _, use := range uses {
		e.KeyUsesSpread.Or(uint32(use))
	}
	return nil
}

// KeyStream returns the committed state of a key's stream in a partition. It ignores the erasures below from.
func (b *Broker) KeyStream(ctx context.Context, topic string, p int32, key []byte, from int64) (partition.KeyStream, error) {
	if !b.meta.Allows(format.Erasures) {
		return partition.KeyStream{}, errors.ErrUnsupported
	}
	return callLeaderWithRetry(ctx, b, topic, p, "look up a key in", &forward.KeyStream, forward.Keys{From: from, Keys: [][]byte{key}})
}

// KeyStream implements forward.Streams.
func (l *Local) KeyStream(ctx context.Context, id plog.ID, key []byte, from int64) (s partition.KeyStream, err error) {
	e, p, err := l.readablePartition(ctx, id)
	if err != nil {
		return s, err
	}
	rep, err := l.b.replicas.Open(e, p)
	if err == nil {
		s, err = rep.KeyStream(ctx, key, from)
	}
	return s, l.b.wrapError("look up a key in", e, p.Number, err)
}

// EraseKey erases a key's records in all partitions of a topic.
func (b *Broker) EraseKey(ctx context.Context, topic string, key []byte, purge bool) (Erasure, error) {
	placed, err := b.PlaceKey(topic, key)
	if err == nil {
		err = b.checkNotInternal(topic, "erase a key of")
	}
	if err != nil {
		return Erasure{}, err
	}
	// A marker in the key's own partitions also reaches copies of records that their leaders no longer have.
	return b.erase(ctx, topic, forward.Erasure{Keys: []record.KeyDigest{record.DigestOf(key)}, Purge: purge}, placed.Partitions)
}

// EraseDigests writes a marker for keys that are known only from another marker. It also works on internal topics.
func (b *Broker) EraseDigests(ctx context.Context, topic string, p int32, keys []record.KeyDigest, purge bool) (offset int64, err error) {
	e, part, err := b.cache.Partition(topic, p)
	if err == nil {
		err = b.requireKeyUses(ctx, e.Topic.ID, topicmeta.KeysErased)
	}
	if err != nil {
		return 0, err
	}
	return callLeaderOf(ctx, b, e, part, "erase a key in", &forward.Erase, forward.Erasure{Keys: keys, Purge: purge, Always: true})
}

func (b *Broker) erase(ctx context.Context, topic string, request forward.Erasure, always []int32) (Erasure, error) {
	done := Erasure{Time: b.o.ClusterTime(), Purge: request.Purge, Markers: map[int32]int64{}}
	e, err := b.cache.Topic(topic)
	if err == nil {
		err = cmp.Or(e.CheckNotMirrored(), b.requireKeyUses(ctx, e.Topic.ID, topicmeta.KeysErased))
	}
	if err != nil {
		return done, err
	}
	var mu sync.Mutex
	var calls errgroup.Group
	calls.SetLimit(maxErasureCalls)
	for _, part := range e.Partitions {
		q := request
		q.Always = slices.Contains(always, part.Number)
		calls.Go(func() error {
			return b.retryOnFailover(ctx, func() error {
				offset, err := callLeaderOf(ctx, b, e, part, "erase a key in", &forward.Erase, q)
				mu.Lock()
				defer mu.Unlock()
				if err == nil && offset != partition.NoOffset {
					done.Markers[part.Number] = offset
				}
				return err
			})
		})
	}
	err = calls.Wait()
	if err != nil { // another partition or an earlier attempt may have a marker
		err = fmt.Errorf("%w: the key may remain, so repeat the request: %v", ErrOutcomeUnknown, err)
	}
	return done, err
}

// Erase implements forward.Streams.
func (l *Local) Erase(ctx context.Context, id plog.ID, q forward.Erasure) (offset int64, err error) {
	e, p, err := l.readablePartition(ctx, id)
	if err != nil {
		return 0, err
	}
	rep, err := l.b.replicas.Open(e, p)
	if err == nil {
		offset, err = rep.Erase(ctx, q.Keys, q.Purge, q.Always)
	}
	if err == nil && offset == partition.NoOffset { // a later leader may have the key
		err = l.b.confirmLeadership(ctx, e, rep)
	}
	return offset, l.b.wrapError("erase a key in", e, p.Number, err)
}

// ErasedTo implements forward.Streams.
func (l *Local) ErasedTo(id plog.ID) (int64, error) { return l.b.replicas.ErasedTo(id), nil }

// ErasureHolders returns the replicas that may still have the records of an erasure.
func (b *Broker) ErasureHolders(ctx context.Context, t Topic, erasure Erasure) ([]Holder, error) {
	ctx, cancel := context.WithTimeout(ctx, progressTimeout)
	defer cancel()
	var all []*Holder
	var calls errgroup.Group
	calls.SetLimit(maxErasureCalls)
	for _, number := range slices.Sorted(maps.Keys(erasure.Markers)) {
		e, _, err := b.cache.PartitionByID(domain.LogID(t.ID, number))
		if err != nil {
			_ = calls.Wait()
			return nil, err
		}
		for _, node := range b.meta.Registered() { // a replica may have moved away from a node that still has its files
			h := &Holder{Kind: domain.HolderReplica, Partition: &number, Node: node}
			all = append(all, h)
			calls.Go(func() error {
				h.Detail = b.purgeState(ctx, e, number, node, erasure.Markers[number])
				return nil
			})
		}
	}
	_ = calls.Wait()
	var holders []Holder
	for _, h := range all {
		if h.Detail != "" {
			holders = append(holders, *h)
		}
	}
	return holders, nil
}

// purgeState says why a node may still have the records of a marker, or is empty.
func (b *Broker) purgeState(ctx context.Context, e *hosted.TopicEntry, p int32, node NodeID, marker int64) string {
	id := domain.LogID(e.Topic.ID, p)
	var erasedTo int64
	var err error
	switch {
	case node == b.o.Node:
		erasedTo = b.replicas.ErasedTo(id)
	case b.nodes.Peers == nil || b.meta.Fenced(node):
		err = forward.ErrUnreachable
	default:
		erasedTo, err = forward.ErasedTo.There(ctx, b.nodes.Peers.Leader(node), id, struct{}{})
	}
	switch {
	case err != nil:
		return "the node is offline, and removes any such records when it returns; if it never will, destroy its disk and remove it from the cluster"
	case erasedTo == hosted.Quarantined:
		return "the node has damaged files of this partition in logs/quarantine; delete them once you no longer need them"
	case erasedTo <= marker:
		return "the replica has yet to rewrite its files"
	}
	return ""
}
