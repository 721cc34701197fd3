package topicadmin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// CheckConfigChanges returns ErrInvalidConfig for changes that a node of an older release could not read,
// or that need an object store.
func (a *Admin) CheckConfigChanges(ctx context.Context, changes map[string]*string) error {
	set := metalog.AlterConfig(domain.TopicID{}, changes).Set
	return cmp.Or(a.checkMirrorConfig(set), a.checkStore(nil, set), a.CheckConfigsAllowed(ctx, set))
}

func (a *Admin) checkMirrorConfig(configs map[string]string) error {
	if a.mirror || configs[topicconfig.Mirror] == "" {
		return nil
	}
	return fmt.Errorf("%w: %s is read-only: use chronik mirror create", domain.ErrInvalidConfig, topicconfig.Mirror)
}

func (a *Admin) checkNotMirrored(e *hosted.TopicEntry) error {
	if a.mirror {
		return nil
	}
	return e.CheckNotMirrored()
}

// allowedChanges rejects a client's changes to a mirrored topic. The result never resets chronik.mirror,
// because e may be older than an adoption.
func (a *Admin) allowedChanges(e *hosted.TopicEntry, changes map[string]*string) (map[string]*string, error) {
	if a.mirror {
		return changes, nil
	}
	if err := e.Topic.CheckMirroredConfigs(changes); err != nil {
		return nil, err
	}
	allowed := maps.Clone(changes)
	delete(allowed, topicconfig.Mirror)
	return allowed, a.checkMirrorConfig(metalog.AlterConfig(e.Topic.ID, changes).Set)
}

// checkStore applies only when tiering is enabled, because a topic can be restored into a cluster without a store.
func (a *Admin) checkStore(before, after map[string]string) error {
	if a.o.HasObjectStore || after[topicconfig.RemoteStorage] != "true" || before[topicconfig.RemoteStorage] == "true" {
		return nil
	}
	return fmt.Errorf("%w: %s=true: %v", domain.ErrInvalidConfig, topicconfig.RemoteStorage, storestatus.ErrNotConfigured)
}

// checkTiering validates what package topicconfig cannot know.
func (a *Admin) checkTiering(before, after map[string]string, internal bool) error {
	if after[topicconfig.RemoteStorage] != "true" {
		return nil
	} else if internal {
		return fmt.Errorf("%w: an internal topic cannot be tiered, because the cluster must start without its object store", domain.ErrInvalidConfig)
	}
	return cmp.Or(a.checkStore(before, after), topicconfig.CheckTiering(a.nodes.WithDefaults(after, false)))
}

// CheckConfigsAllowed rejects topic configs that some node could not read.
func (a *Admin) CheckConfigsAllowed(ctx context.Context, configs map[string]string) error {
	return a.checkConfigsAllowed(ctx, configs, 0)
}

// checkConfigsAllowed is CheckConfigsAllowed for a topic whose replication factor is known.
func (a *Admin) checkConfigsAllowed(ctx context.Context, configs map[string]string, replicas int) error {
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		needed := max(format.KafkaConfigs, format.Feature(topicconfig.Since(name)))
		if name == topicconfig.RemoteStorage && configs[name] == "true" {
			needed = format.TieredStorage
		}
		if format.IsCapped(name, configs[name], replicas) && !a.meta.AwaitAllowed(ctx, format.CappedConfigs) {
			return fmt.Errorf("%w: %s=%.128q is more than the topic can provide: lower it, or to declare it anyway, %s",
				domain.ErrInvalidConfig, name, configs[name], a.meta.ExplainUpgrade(ctx))
		}
		if (needed == format.TieredStorage || format.NeedsKafkaConfigs(name, configs[name])) && !a.meta.AwaitAllowed(ctx, needed) {
			return fmt.Errorf("%w: %s=%.128q: %s", domain.ErrInvalidConfig, name, configs[name], a.meta.ExplainUpgrade(ctx))
		}
	}
	return nil
}

// CheckGrowth returns the error with which AddPartitions would reject g, and changes nothing.
func (a *Admin) CheckGrowth(name string, g domain.Growth) error {
	e, err := a.cache.Topic(name)
	if err != nil {
		return err
	}
	if err := a.checkGrowth(e, g); err != nil {
		return fmt.Errorf("add partitions to %q: %w", name, err)
	}
	return nil
}

func (a *Admin) checkGrowth(e *hosted.TopicEntry, g domain.Growth) error {
	t := &e.Topic
	if t.Internal { // its keys would map to other partitions
		return domain.ErrReservedTopic
	}
	if err := cmp.Or(a.checkNotMirrored(e), a.checkPartitions(t.Name, t.Partitions, g.Total)); err != nil || g.Total == t.Partitions {
		return err
	}
	limits := e.Limits
	limits.Addressed = a.topicMeta.Addressed(t.ID) // the cache may be older
	return limits.CheckGrowth(t.Name, g)
}

// checkPartitions validates a change of a topic's partition count.
func (a *Admin) checkPartitions(name string, from, to int32) error {
	switch {
	case to < 1 || to > meta.MaxPartitions:
		return fmt.Errorf("%w: %d: expected 1 to %d", domain.ErrInvalidPartitions, to, meta.MaxPartitions)
	case to < from:
		return fmt.Errorf("%w: the topic has %d partitions, and the count cannot be reduced to %d", domain.ErrInvalidPartitions, from, to)
	}
	var total int
	a.meta.View(func(img *meta.Image) {
		_, total = img.Counts()
		if t, ok := img.Topic(name); ok { // a concurrent request may have created or grown it
			from = int32(len(t.Partitions))
		}
	})
	if a.o.MaxPartitions > 0 && total+int(to-from) > a.o.MaxPartitions {
		return fmt.Errorf("%w: %d more would exceed --max-partitions=%d (there are %d)",
			domain.ErrInvalidPartitions, to-from, a.o.MaxPartitions, total)
	}
	return nil
}

// checkAssignment validates an explicit assignment. Every partition needs the same number of
// distinct, registered nodes.
func checkAssignment(assignment [][]domain.NodeID, brokers []domain.NodeID) error {
	rf := len(assignment[0])
	if rf == 0 {
		return fmt.Errorf("%w: partition 0 has no replica", domain.ErrInvalidReplication)
	}
	for p, replicas := range assignment {
		if len(replicas) != rf {
			return fmt.Errorf("%w: partition %d has %d replicas and partition 0 has %d",
				domain.ErrInvalidReplication, p, len(replicas), rf)
		}
		for i, r := range replicas {
			if slices.Contains(replicas[:i], r) {
				return fmt.Errorf("%w: partition %d lists node %d twice", domain.ErrInvalidReplication, p, r)
			}
			if !slices.Contains(brokers, r) {
				return fmt.Errorf("%w: partition %d lists node %d, which is not registered",
					domain.ErrInvalidReplication, p, r)
			}
		}
	}
	return nil
}

// Reserves reports whether a name is a ReservedTopic, or is AuditTopic and this node uses that. A mirror may copy any
// topic that a client could have created.
func (a *Admin) Reserves(name string) bool {
	if a.mirror && name == domain.WebhookHistoryTopic {
		return false
	}
	return domain.ReservedTopic(name) || a.o.Audited && name == domain.AuditTopic
}

// CheckNewName validates the name of a topic that a client wants to create in this cluster.
func (a *Admin) CheckNewName(ctx context.Context, name string) error {
	if err := domain.CheckTopicName(name); err != nil {
		return err
	}
	if a.Reserves(name) {
		return fmt.Errorf("%w: %q is an internal topic", domain.ErrReservedTopic, name)
	}
	return a.checkPrefix(ctx, name)
}

// CheckRestoredName is CheckNewName for a client's topic that is restored under the name that it had.
func (a *Admin) CheckRestoredName(ctx context.Context, name string) error {
	if name != domain.WebhookHistoryTopic {
		return a.CheckNewName(ctx, name)
	}
	if e, err := a.cache.Topic(name); err == nil && e.Topic.Internal {
		return fmt.Errorf("%w: %q is an internal topic in this cluster; choose another name (--as)", domain.ErrReservedTopic, name)
	}
	return a.checkPrefix(ctx, name)
}

func (a *Admin) checkPrefix(ctx context.Context, name string) error {
	if strings.HasPrefix(name, "__") && !a.meta.AwaitAllowed(ctx, format.UnderscoreTopics) {
		return fmt.Errorf(`%w: %q: older releases reserve names that begin with "__": %s`, domain.ErrReservedTopic, name, a.meta.ExplainUpgrade(ctx))
	}
	return nil
}
