package server

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// Group configs outlive their group, so both their number and their keys need limits.
const maxConfiguredGroups, maxConfiguredGroupID = 10_000, 512

// GroupConfigs returns the configs that are set for a consumer group, which need not exist.
func (b *Broker) GroupConfigs(group string) (configs map[string]string) {
	if e, ok := b.meta.Entry(spaces.GroupConfigs, group); ok {
		_ = json.Unmarshal(e.Value, &configs) // an unreadable entry sets nothing
	}
	return configs
}

// ConfiguredGroups returns the sorted ids of the consumer groups that have configs.
func (b *Broker) ConfiguredGroups() (ids []string) {
	for _, e := range b.meta.Entries(spaces.GroupConfigs) {
		ids = append(ids, e.Key)
	}
	return ids
}

// AlterGroupConfigs changes the configs of a consumer group. change modifies and validates a copy of
// them, and is called again after a concurrent change. With validateOnly, nothing is stored.
func (b *Broker) AlterGroupConfigs(ctx context.Context, group string, validateOnly bool, change func(configs map[string]string) error) error {
	return b.meta.Update(ctx, func() error {
		old, exists := b.meta.Entry(spaces.GroupConfigs, group)
		before := map[string]string{}
		maps.Copy(before, b.GroupConfigs(group))
		configs := maps.Clone(before)
		if err := change(configs); err != nil || maps.Equal(before, configs) {
			return err
		}
		switch {
		case len(group) > maxConfiguredGroupID:
			return fmt.Errorf("%w: the id of a group with configs can have at most %d bytes", ErrInvalidConfig, maxConfiguredGroupID)
		case !exists && len(b.meta.Entries(spaces.GroupConfigs)) >= maxConfiguredGroups:
			return fmt.Errorf("%w: at most %d groups can have configs; delete the configs of unused groups", ErrInvalidConfig, maxConfiguredGroups)
		}
		if err := b.meta.RequireFormat(ctx, format.GroupConfigs, ErrInvalidConfig); err != nil || validateOnly {
			return err
		}
		value, _ := json.Marshal(configs) // strings cannot fail
		return b.meta.ProposeAndAwait(ctx, fmt.Sprintf("alter configs of group %q", group), &meta.SetEntry{
			Space: spaces.GroupConfigs, Key: group, Value: value, Delete: len(configs) == 0, Check: true, IfVersion: old.Version,
		})
	})
}
