package server

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/format"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// agreementTimeout is how long a request waits for a cluster that was just upgraded
// to agree on a version, which takes one heartbeat from each node.
const agreementTimeout = 3 * time.Second

const upgradeRemedy = "every node of the cluster must be upgraded and running first; remove nodes that are permanently down"

// explainUpgrade is upgradeRemedy with the nodes that it applies to.
func (b *Broker) explainUpgrade(ctx context.Context) string {
	return upgradeRemedy + "; " + raft.AwaitedNodes(ctx, b.meta)
}

// allows reports whether f may be stored. A single node needs no agreement.
func (b *Broker) allows(f format.Feature) (yes bool) {
	b.meta.View(func(img *meta.Image) {
		if yes = f.Allowed(img.Version()); !yes {
			brokers := img.Brokers()
			yes = len(img.Members()) <= 1 && len(brokers) == 1 && brokers[0].ID == b.o.Node
		}
	})
	return yes
}

// agreedOn reports whether the cluster has agreed on a version that includes f.
func (b *Broker) agreedOn(f format.Feature) (yes bool) {
	b.meta.View(func(img *meta.Image) { yes = f.Allowed(img.Version()) })
	return yes
}

// awaitAllowed is like allows, but waits up to agreementTimeout. Once that has
// expired, the cluster is mixed, and no call waits until one of its nodes changes.
func (b *Broker) awaitAllowed(ctx context.Context, f format.Feature) bool {
	changes := b.nodeChanges.Load()
	if at := b.mixedAt.Load(); at != nil && *at == changes {
		return b.allows(f)
	}
	limited, cancel := context.WithTimeout(ctx, agreementTimeout)
	defer cancel()
	err := b.cache.await(limited, func() bool { return b.allows(f) })
	if err != nil && ctx.Err() == nil {
		b.mixedAt.Store(&changes)
	}
	return err == nil
}

// Upgraded reports whether every node of the cluster accepts ack tokens of version 2.
func (b *Broker) Upgraded() (yes bool) { return b.allows(format.OrderedAcks) }

// ExtendedCursors reports whether every node of the cluster accepts read cursors of version 2.
func (b *Broker) ExtendedCursors() bool { return b.allows(format.ExtendedCursors) }

// StoresOwners reports whether every node can read the owners of keys and transactions.
func (b *Broker) StoresOwners() bool { return b.allows(format.Owners) }

// CheckConfigChanges returns ErrInvalidConfig if AlterConfigs would reject the changes
// because a node of an older release could not read them.
func (b *Broker) CheckConfigChanges(ctx context.Context, changes map[string]*string) error {
	return b.checkConfigsAllowed(ctx, alterConfig(TopicID{}, changes).Set)
}

// checkConfigsAllowed rejects topic configs that some node could not read.
func (b *Broker) checkConfigsAllowed(ctx context.Context, configs map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		needed := max(format.KafkaConfigs, format.Feature(topicconfig.Since(name)))
		if format.NeedsKafkaConfigs(name, configs[name]) && !b.awaitAllowed(ctx, needed) {
			return fmt.Errorf("%w: %s=%.128q: %s", ErrInvalidConfig, name, configs[name], b.explainUpgrade(ctx))
		}
	}
	return nil
}

// checkRestoreAllowed rejects a part of a backup that some node could not read.
func (b *Broker) checkRestoreAllowed(ctx context.Context, f format.Feature, what string) error {
	if b.awaitAllowed(ctx, f) {
		return nil
	}
	return fmt.Errorf("%w: the backup contains %s: %s", ErrNodeState, what, b.explainUpgrade(ctx))
}
