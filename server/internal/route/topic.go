package route

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/shard"
)

// Metadata is the cluster's metadata; *server.Broker implements it.
type Metadata interface {
	EnsureInternalTopic(ctx context.Context, spec server.TopicSpec) (server.Topic, error)
	Topic(name string) (server.Topic, error)
	PartitionState(topic string, p int32) (server.PartitionInfo, error)
}

// Topic is the internal topic whose partition leaders are the coordinators.
type Topic struct {
	Metadata    Metadata
	Spec        server.TopicSpec // used to create it
	PartitionOf func(key string, partitions int32) int32
}

// CompactedSpec returns the settings that the topics of all coordinators share.
// Segments are small, because a new coordinator must replay the active one, which is not compacted.
func CompactedSpec(name string, partitions int32) server.TopicSpec {
	return server.TopicSpec{Name: name, Partitions: partitions, Configs: map[string]string{
		"cleanup.policy": "compact", "max.message.bytes": "16777216", "segment.bytes": "16777216",
	}}
}

// Partitions returns the number of partitions, or 0 if the topic does not exist yet.
func (t Topic) Partitions() int32 {
	topic, err := t.Metadata.Topic(t.Spec.Name)
	if err != nil {
		return 0
	}
	return topic.Partitions
}

// Partition returns the partition of a key. It does not create the topic.
func (t Topic) Partition(key string) (int32, error) {
	n := t.Partitions()
	if n == 0 {
		return 0, fmt.Errorf("%w: find the coordinator first", shard.ErrNotCoordinator)
	}
	return t.PartitionOf(key, n), nil
}

// Ensure returns the partition of a key, and creates the topic if necessary.
func (t Topic) Ensure(ctx context.Context, key string) (int32, error) {
	topic, err := t.Metadata.EnsureInternalTopic(ctx, t.Spec)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", shard.ErrUnavailable, err)
	}
	return t.PartitionOf(key, topic.Partitions), nil
}

// Find returns the coordinator of a key, and creates the topic if necessary.
func (t Topic) Find(ctx context.Context, key string) (server.NodeID, error) {
	p, err := t.Ensure(ctx, key)
	if err != nil {
		return 0, err
	}
	return t.Leader(p)
}

// Leader returns the leader of a partition, or shard.ErrUnavailable.
func (t Topic) Leader(p int32) (server.NodeID, error) {
	info, err := t.Metadata.PartitionState(t.Spec.Name, p)
	if err != nil || info.Leader == 0 {
		return 0, fmt.Errorf("%w: %s/%d has no leader", shard.ErrUnavailable, t.Spec.Name, p)
	}
	return info.Leader, nil
}

func (t Topic) partitionsByLeader() (map[server.NodeID][]int32, error) {
	led := map[server.NodeID][]int32{}
	for p := range t.Partitions() {
		node, err := t.Leader(p)
		if err != nil {
			return nil, err
		}
		led[node] = append(led[node], p)
	}
	return led, nil
}
