package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/partition"
)

// keyUseTimeout limits the attempt to store a topic's first use by key. keyUseWait limits how long a request that
// can do without it waits for that.
const keyUseTimeout, keyUseWait = 5 * time.Second, 250 * time.Millisecond

// ErrKeysNotUpgraded means that some node supports neither conditions on a key's last record nor expiry times.
var ErrKeysNotUpgraded = errors.New("expect_key_offset and ttl require that all nodes are upgraded")

// KeyPlacement says where a key's records may be. Adding partitions moves no records.
type KeyPlacement struct {
	Partitions []int32          // that the topic has mapped the key to, the oldest first
	Layout     partition.Layout // the current one, which gives the last of them
	Copied     bool             // another cluster has placed records, so they may be in any partition
}

// PlaceKey returns the placement of a key.
func (b *Broker) PlaceKey(topic string, key []byte) (KeyPlacement, error) {
	e, err := b.cache.Topic(topic)
	if err != nil {
		return KeyPlacement{}, err
	}
	l := e.Layout()
	return KeyPlacement{topicmeta.KeyPartitions(nil, key, e.Former.Complete(l.Partitions), l.Partitioner, l.Partitions), l, e.Former.Unknown}, nil
}

// OfflinePartitions returns the partitions of a topic that have no leader.
func (b *Broker) OfflinePartitions(topic string) (offline []int32) {
	if e, err := b.cache.Topic(topic); err == nil {
		for _, p := range e.Partitions {
			if p.State().Leader == 0 {
				offline = append(offline, p.Number)
			}
		}
	}
	return offline
}

// AllowExpiry must succeed before a record with partition.ExpiresAtHeader is written, so that every later
// leader looks for expired keys. For a topic that does not exist yet, it only checks that all nodes support that.
func (b *Broker) AllowExpiry(ctx context.Context, id TopicID) error {
	e := b.cache.TopicByID(id)
	if e != nil && e.KeyUses&topicmeta.KeysExpire != 0 {
		return nil
	}
	if err := b.meta.RequireFormat(ctx, format.KeyStreams, ErrKeysNotUpgraded); err != nil || e == nil {
		return err
	}
	return b.storeKeyUse(ctx, id, topicmeta.KeysExpire)
}

func (b *Broker) allowKeyCondition(ctx context.Context, e *hosted.TopicEntry) error {
	if e.KeyUses == 0 { // otherwise the nodes have agreed
		if err := b.meta.RequireFormat(ctx, format.KeyStreams, ErrKeysNotUpgraded); err != nil {
			return err
		}
	}
	b.noteKeyUse(ctx, e, topicmeta.KeysLookedUp)
	return nil
}

// noteKeyUse makes all replicas index a topic. If that fails, the leader still does, and the next request tries again.
func (b *Broker) noteKeyUse(ctx context.Context, e *hosted.TopicEntry, use topicmeta.KeyUses) {
	if e.KeyUses&use != 0 || !b.meta.Allows(format.KeyStreams) || !b.meta.HasController() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, keyUseWait)
	defer cancel()
	_ = b.storeKeyUse(ctx, e.Topic.ID, use)
}

// noteValueUse is noteKeyUse for a request that only a compacted topic serves.
func (b *Broker) noteValueUse(ctx context.Context, topic string, use topicmeta.KeyUses) {
	if e, err := b.cache.Topic(topic); err == nil && e.Values.Compact {
		b.noteKeyUse(ctx, e, use)
	}
}

// storeKeyUse lets concurrent requests share one metadata command.
func (b *Broker) storeKeyUse(ctx context.Context, id TopicID, use topicmeta.KeyUses) error {
	done := b.keyUses.DoChan(fmt.Sprint(id, use), func() (any, error) {
		ctx, cancel := context.WithTimeout(b.ctx, keyUseTimeout)
		defer cancel()
		return nil, b.topicMeta.StoreKeyUse(ctx, id, use)
	})
	select {
	case res := <-done:
		return res.Err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
