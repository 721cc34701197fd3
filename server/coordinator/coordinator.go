package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/route"
	shards "github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/server/txn"
)

// Topic is the internal topic of groups and their offsets.
const Topic = "__consumer_offsets"

// The conditions under which a coordinator can't be asked.
var (
	ErrNotCoordinator = shards.ErrNotCoordinator
	ErrLoading        = shards.ErrLoading
	ErrUnavailable    = shards.ErrUnavailable
)

// Topics is what the coordinator asks of the cluster; *server.Broker is one.
type Topics interface {
	EnsureInternalTopic(ctx context.Context, spec server.TopicSpec) (server.Topic, error)
	Topic(name string) (server.Topic, error)
	PartitionState(topic string, p int32) (server.PartitionInfo, error)
	TopicByID(id server.TopicID) (server.Topic, error)
	Topics(prefix, after string, limit int) (list []server.Topic, more bool)
	// TopicsVersion changes whenever a topic does.
	TopicsVersion() uint64
}

// Logs are the logs that this node leads; *server.LedLogs are.
type Logs = shards.Logs

// Options make a Coordinator. Topics, Logs, Node and Now are required.
type Options struct {
	Topics Topics
	Logs   Logs
	Node   server.NodeID
	Now    func() time.Time
	// Monotonic is the time since some moment; it never jumps, as Now may. Nil:
	// by Now, which has such a reading if it is time.Now.
	Monotonic func() time.Duration
	Logger    *slog.Logger // nil: discards
	Group     group.Config
	// Partitions is how many the topic gets when it is created. Default 50.
	Partitions int32
	// MaxGroups bounds the groups of one partition. Default 100,000.
	MaxGroups int
	// MaxBytes is the memory of this node's groups at which new ones are rejected. 0 means no limit.
	MaxBytes int64
	// OffsetRetention is how long the offsets of a group without members are
	// kept, unless the group has the config offsets.retention.minutes. Default 7 days.
	OffsetRetention time.Duration
	// LoadWait is how long a request waits for a shard that loads, and
	// WriteWait for a write. Defaults 5 s, 15 s.
	LoadWait, WriteWait time.Duration
	// LoadEvery is how often the shards that this node leads are loaded without a request, so that idle groups
	// have metrics and their offsets expire. 0 means never.
	LoadEvery time.Duration
	// IsQueue reports whether a queue has this name, which no new group may then take. Optional.
	IsQueue func(name string) bool
	// InitialPartitions returns how many partitions a topic was created with, or 0 if that is unknown. Optional.
	InitialPartitions func(server.TopicID) int32
	// StoresKnownPartitions reports whether the cluster may store group.Commit.KnownPartitions and log starts.
	// nil means that it may.
	StoresKnownPartitions func() bool
	// StoresMixedGroups reports whether the cluster may store groups whose members use both protocols. nil means that it may.
	StoresMixedGroups func() bool
	// IsRestoring reports whether a restore may still bring back offsets in a topic.
	// For the zero id, it reports whether the cluster is being restored. Optional.
	IsRestoring func(server.TopicID) bool
	// WasRestored reports whether a topic restore has created a topic. Optional.
	WasRestored func(server.TopicID) bool
	// Rewinds returns the unclean elections and restores of a topic. Optional.
	Rewinds func(server.TopicID) *domain.Rewinds
	// MirroredSince returns those of the topics on which a mirror copies a group's offsets, as in Front.Mirror.
	// SourceOffsets reads these offsets now. Both are optional, but only together.
	MirroredSince func(group string, topics []string) map[string]int64
	SourceOffsets func(ctx context.Context, group string, topics []string) (SourceOffsets, error)
	// CopyStart returns the first offset that a mirror has copied to a partition, or 0. Optional.
	CopyStart func(topic server.Topic, partition int32) int64
	// DetachGroup, if set, precedes the deletion of a group's offsets, so that SourceOffsets does not bring them back.
	DetachGroup func(ctx context.Context, group string) error
}

func (o *Options) setDefaults() {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.Partitions = cmp.Or(max(o.Partitions, 0), 50)
	o.MaxGroups = cmp.Or(max(o.MaxGroups, 0), 100_000)
	o.OffsetRetention = cmp.Or(max(o.OffsetRetention, 0), 7*24*time.Hour)
	if o.StoresMixedGroups == nil {
		o.StoresMixedGroups = func() bool { return true }
	}
}

// Coordinator is one node's coordinator of consumer groups. Its methods may be
// called concurrently. Errors are those of this package and of package group,
// and of the broker where the log refuses a write.
type Coordinator struct {
	o      Options
	clock  *shards.Clock
	shards *shards.Set[*shard]
	router route.Router[request, response] // Front.router adds the way to other nodes
}

// New makes a coordinator that has loaded nothing.
func New(o Options) *Coordinator {
	o.setDefaults()
	c := &Coordinator{o: o, clock: shards.NewClock(o.Now, o.Monotonic)}
	c.shards = shards.New(shards.Options{
		Topic: Topic, What: "consumer groups", Topics: o.Topics, Logs: o.Logs, Node: o.Node, Clock: c.clock, Logger: o.Logger,
		LoadWait: o.LoadWait, WriteWait: o.WriteWait, Sweep: c.Expire,
	}, func(l *shards.Log) *shard { return newShard(c, l) })
	c.router = route.Router[request, response]{
		Topic: route.Topic{Metadata: o.Topics, Spec: route.CompactedSpec(Topic, o.Partitions), PartitionOf: PartitionOf},
		Node:  o.Node, Now: o.Now, Find: c.Find, Handle: c.handle, Errors: wireerr.Table(ForwardedErrors()),
	}
	if o.LoadEvery > 0 {
		c.shards.Go(func() {
			retry.Every(c.shards.Context(), o.LoadEvery, func() { c.shards.Lead(c.router.Topic.Partitions()) })
		})
	}
	return c
}

// Close drops every shard and waits for what runs. What was acknowledged is in
// the log.
func (c *Coordinator) Close() { c.shards.Close() }

// Bytes estimates the memory of the groups that this node coordinates.
func (c *Coordinator) Bytes() int64 { return c.shards.Bytes() }

// steady is the time that sessions, rebalances and the age of offsets go by.
func (c *Coordinator) steady() int64 { return c.clock.Steady() }

// PartitionOf is the partition of Topic, which has n, that a group belongs to:
// Java's hash of the name without its sign. Stored groups are found by it.
func PartitionOf(group string, n int32) int32 { return (txn.JavaHash(group) & 0x7fffffff) % n }

// Find returns the node that coordinates a group. It creates Topic if necessary.
func (c *Coordinator) Find(ctx context.Context, id string) (server.NodeID, error) {
	_, node, err := c.find(ctx, id)
	return node, err
}

// Home returns the partition of Topic that stores a group's offsets. Like Find, it
// creates the topic if necessary, and fails if the partition has no leader.
func (c *Coordinator) Home(ctx context.Context, id string) (int32, error) {
	p, _, err := c.find(ctx, id)
	return p, err
}

func (c *Coordinator) find(ctx context.Context, id string) (int32, server.NodeID, error) {
	p, err := c.router.Topic.Ensure(ctx, id)
	if err != nil {
		return 0, 0, err
	}
	node, err := c.router.Topic.Leader(p)
	if err != nil {
		return 0, 0, fmt.Errorf("%w: group %q: no leader", ErrUnavailable, id)
	}
	return p, node, nil
}

// shardOf returns the loaded shard of a group that this node coordinates.
func (c *Coordinator) shardOf(ctx context.Context, id string) (*shard, error) {
	if id == "" {
		return nil, group.ErrInvalidGroup
	}
	p, err := c.router.Topic.Partition(id)
	if err != nil {
		return nil, err
	}
	return c.shards.Get(ctx, p)
}

// currentShardOf is shardOf for a request that may write nothing. A coordinator that is cut off
// would otherwise respond from old state, or keep a member waiting forever.
func (c *Coordinator) currentShardOf(ctx context.Context, id string) (*shard, error) {
	s, err := c.shardOf(ctx, id)
	if err != nil {
		return nil, err
	}
	return s, s.CheckLeader(ctx)
}
