package server

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/plog"
)

// maxListed limits one page of Topics.
const maxListed = 10_000

// Topic finds a topic by name.
func (b *Broker) Topic(name string) (Topic, error) {
	e, err := b.cache.topic(name)
	if err != nil {
		return Topic{}, err
	}
	return e.topic, nil
}

// TopicByID finds a topic by its UUID.
func (b *Broker) TopicByID(id TopicID) (Topic, error) {
	if e := b.cache.topicByID(id); e != nil {
		return e.topic, nil
	}
	return Topic{}, fmt.Errorf("%w: id %x", ErrUnknownTopic, id)
}

// TopicsVersion counts the topic changes that this node has seen. While it is unchanged, so
// are the results of Topic, TopicByID and Topics.
func (b *Broker) TopicsVersion() uint64 {
	b.cache.mu.RLock()
	defer b.cache.mu.RUnlock()
	return b.cache.version
}

// Topics lists up to limit topics whose names have the prefix and sort after the given name.
// more reports whether others follow.
func (b *Broker) Topics(prefix, after string, limit int) (list []Topic, more bool) {
	entries, more := b.cache.list(prefix, after, min(max(limit, 0), maxListed))
	list = make([]Topic, len(entries))
	for i, e := range entries {
		list[i] = e.topic
	}
	return list, more
}

// DescribeConfigs lists every config that a topic has, by name, with its
// effective value.
func (b *Broker) DescribeConfigs(t Topic) []ConfigEntry {
	entries := topicconfig.Describe(b.effectiveConfigs(t.ID, t.Configs), int32(t.ReplicationFactor))
	defaults := b.withDefaults(nil, t.Internal)
	list := make([]ConfigEntry, len(entries))
	for i, e := range entries {
		list[i] = ConfigEntry{Name: e.Name, Value: e.Value, Default: e.Default, IsDefault: !e.Set}
		if value, ok := defaults[e.Name]; ok {
			list[i].Default = value
			if !e.Set {
				list[i].Value = value
			}
		}
		if e.Name == "min.insync.replicas" && b.o.MinInsync > 0 {
			list[i].Default = strconv.Itoa(b.defaultMinISR(int(t.ReplicationFactor)))
			if !e.Set {
				list[i].Value = list[i].Default
			}
		}
	}
	return list
}

// TopicLimits returns the limits for a topic's records and batches.
func (b *Broker) TopicLimits(t Topic) TopicLimits {
	if e := b.cache.topicByID(t.ID); e != nil {
		return e.limits
	}
	return b.newTopicEntry(&meta.Topic{Name: t.Name, Configs: t.Configs}).limits
}

// describeParallel limits the concurrent requests to leaders, which package peer batches.
const describeParallel = 128

// Partitions describes every partition of a topic.
func (b *Broker) Partitions(ctx context.Context, topic string) ([]PartitionInfo, error) {
	e, err := b.cache.topic(topic)
	if err != nil {
		return nil, err
	}
	list := make([]PartitionInfo, len(e.partitions))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(describeParallel)
	for i, p := range e.partitions {
		g.Go(func() (err error) {
			list[i], err = b.describe(ctx, e, p)
			return err
		})
	}
	return list, g.Wait()
}

// Partition describes one partition.
func (b *Broker) Partition(ctx context.Context, topic string, p int32) (PartitionInfo, error) {
	e, part, err := b.cache.partition(topic, p)
	if err != nil {
		return PartitionInfo{}, err
	}
	return b.describe(ctx, e, part)
}

// describe returns a partition's metadata, and its offsets if the leader is reachable. It does
// not open a partition that was never used, because that is empty.
func (b *Broker) describe(ctx context.Context, e *topicEntry, p *partitionEntry) (PartitionInfo, error) {
	info := b.partitionInfo(e, p)
	log, used := b.store.Log(logID(e.topic.ID, p.number))
	if used {
		info.Bytes = log.Size()
	}
	if info.ServingLeader() != b.o.Node {
		return b.describeRemote(ctx, e, info), nil
	}
	if !used {
		info.Offsets.LeaderEpoch, info.OffsetsKnown = info.LeaderEpoch, true
		return info, nil
	}
	r, err := b.replicaOf(e, p)
	if err != nil {
		return info, err
	}
	info.Offsets, info.OffsetsKnown = r.Offsets(), true
	return info, nil
}

// describeRemote adds the offsets from a leader on another node. They stay unknown if it does
// not respond within a second.
func (b *Broker) describeRemote(ctx context.Context, e *topicEntry, info PartitionInfo) PartitionInfo {
	if b.peers == nil || info.ServingLeader() == 0 {
		return info
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	o, err := b.peers.Leader(info.Leader).Offsets(ctx, logID(e.topic.ID, info.Partition))
	if err == nil {
		info.Offsets, info.OffsetsKnown = o, true
	}
	return info
}

// PartitionStates describes a topic's partitions from the metadata alone, without offsets.
// Unlike Partitions it opens no replica, so listing every topic is cheap. The caller must not
// modify Replicas and ISR.
func (b *Broker) PartitionStates(topic string) ([]PartitionInfo, error) {
	e, err := b.cache.topic(topic)
	if err != nil {
		return nil, err
	}
	list := make([]PartitionInfo, len(e.partitions))
	for i, p := range e.partitions {
		list[i] = b.partitionInfo(e, p)
	}
	return list, nil
}

// PartitionState is PartitionStates for one partition.
func (b *Broker) PartitionState(topic string, p int32) (PartitionInfo, error) {
	e, part, err := b.cache.partition(topic, p)
	if err != nil {
		return PartitionInfo{}, err
	}
	return b.partitionInfo(e, part), nil
}

func (b *Broker) partitionInfo(e *topicEntry, p *partitionEntry) PartitionInfo {
	s := p.state.Load()
	return PartitionInfo{
		Partition: p.number, Leader: s.Leader, LeaderEpoch: s.LeaderEpoch, PartitionEpoch: s.PartitionEpoch,
		Replicas: s.Replicas, ISR: s.ISR, Eligible: s.Eligible, Target: s.Target, WaitingFor: b.WaitingFor(e.topic.ID, p.number, s.LeaderEpoch),
	}
}

const (
	// statsTimeout limits one request to a leader.
	statsTimeout = time.Second
	// statsMax limits the partitions in one request, to the longest list of IDs that a node decodes.
	statsMax = forward.MaxYield
)

// TopicStats is the size of a topic, summed over the leaders of its partitions.
type TopicStats struct {
	// Records counts offsets, including those of compacted records and transaction markers.
	Records int64
	// Bytes is the size of one replica of each partition.
	Bytes int64
	// Unavailable counts the partitions that the sums lack because no leader responded.
	Unavailable int32
}

// TopicStats returns the size of each topic. It sends one request per leader and statsMax
// partitions, to all leaders concurrently, and opens no replica.
func (b *Broker) TopicStats(ctx context.Context, topics []Topic) []TopicStats {
	sums := make([]TopicStats, len(topics))
	index := make(map[TopicID]int, len(topics))
	byLeader := map[NodeID][]plog.ID{}
	for i, t := range topics {
		index[t.ID], sums[i].Unavailable = i, t.Partitions
		e := b.cache.topicByID(t.ID)
		if e == nil {
			continue // deleted since it was listed
		}
		for _, p := range e.partitions[:min(len(e.partitions), int(t.Partitions))] {
			if leader := b.partitionInfo(e, p).ServingLeader(); leader != 0 {
				byLeader[leader] = append(byLeader[leader], logID(t.ID, p.number))
			}
		}
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for leader, ids := range byLeader {
		wg.Go(func() {
			stats := b.statsFrom(ctx, leader, ids)
			mu.Lock()
			defer mu.Unlock()
			for i, s := range stats {
				if sum := &sums[index[ids[i].Topic]]; s.Known {
					sum.Records += s.Records
					sum.Bytes += s.Bytes
					sum.Unavailable--
				}
			}
		})
	}
	wg.Wait()
	return sums
}

// statsFrom returns the sizes that a node reports, in the order of ids. The result ends
// at the first request that fails.
func (b *Broker) statsFrom(ctx context.Context, node NodeID, ids []plog.ID) (all []forward.LogStats) {
	if node == b.o.Node {
		return b.local.LogStats(ids)
	}
	if b.peers == nil {
		return nil
	}
	for chunk := range slices.Chunk(ids, statsMax) {
		ctx, cancel := context.WithTimeout(ctx, statsTimeout)
		stats, err := b.peers.Leader(node).LogStats(ctx, chunk)
		cancel()
		if err != nil {
			break
		}
		all = append(all, stats...)
	}
	return all
}

var _ forward.LogMeasurer = (*Local)(nil)

// LogStats implements forward.LogMeasurer. It opens no replica.
func (l *Local) LogStats(ids []plog.ID) []forward.LogStats {
	stats := make([]forward.LogStats, len(ids))
	for i, id := range ids {
		_, p, err := l.partition(id)
		if err != nil || p.state.Load().Leader != l.b.o.Node || p.corrupt.Load() || p.removing.Load() {
			continue
		}
		stats[i].Known = true
		log, used := l.b.store.Log(id)
		if !used {
			continue
		}
		// Without an open replica no write is in flight, and the stored high watermark may be stale.
		start, end := log.StartOffset(), log.EndOffset()
		if r := p.replica.Load(); r != nil {
			o := r.Offsets()
			start, end = o.LogStart, o.HighWatermark
		}
		stats[i].Records, stats[i].Bytes = max(end-start, 0), log.Size()
	}
	return stats
}
