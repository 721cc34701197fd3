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

// maxListed bounds one page of Topics.
const maxListed = 10_000

// Topic finds a topic by name.
func (b *Broker) Topic(name string) (Topic, error) {
	e, err := b.dir.topic(name)
	if err != nil {
		return Topic{}, err
	}
	return e.topic, nil
}

// TopicByID finds a topic by its UUID.
func (b *Broker) TopicByID(id TopicID) (Topic, error) {
	if e := b.dir.id(id); e != nil {
		return e.topic, nil
	}
	return Topic{}, fmt.Errorf("%w: id %x", ErrUnknownTopic, id)
}

// TopicsVersion counts the changes of topics that this node has seen: while it
// stands still, Topic, TopicByID and Topics say the same.
func (b *Broker) TopicsVersion() uint64 {
	b.dir.mu.RLock()
	defer b.dir.mu.RUnlock()
	return b.dir.version
}

// Topics lists topics by name: at most limit whose names have the prefix and
// come after the given one. more tells that there are others.
func (b *Broker) Topics(prefix, after string, limit int) (list []Topic, more bool) {
	entries, more := b.dir.list(prefix, after, min(max(limit, 0), maxListed))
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
			list[i].Default = strconv.Itoa(int(b.minInsync(int32(t.ReplicationFactor))))
			if !e.Set {
				list[i].Value = list[i].Default
			}
		}
	}
	return list
}

// minInsync is the node's default of min.insync.replicas, which no topic with
// fewer replicas could ever meet.
func (b *Broker) minInsync(rf int32) int32 { return min(int32(b.o.MinInsync), max(rf, 1)) }

// TopicLimits tells what a topic accepts.
func (b *Broker) TopicLimits(t Topic) TopicLimits {
	if e := b.dir.id(t.ID); e != nil {
		return e.limits
	}
	return b.newEntry(&meta.Topic{Name: t.Name, Configs: t.Configs}).limits
}

// describeParallel bounds the questions to leaders at once; they travel
// together.
const describeParallel = 128

// Partitions describes every partition of a topic.
func (b *Broker) Partitions(ctx context.Context, topic string) ([]PartitionInfo, error) {
	e, err := b.dir.topic(topic)
	if err != nil {
		return nil, err
	}
	list := make([]PartitionInfo, len(e.parts))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(describeParallel)
	for i, p := range e.parts {
		g.Go(func() (err error) {
			list[i], err = b.describe(ctx, e, p)
			return err
		})
	}
	return list, g.Wait()
}

// Partition describes one partition.
func (b *Broker) Partition(ctx context.Context, topic string, p int32) (PartitionInfo, error) {
	e, part, err := b.dir.part(topic, p)
	if err != nil {
		return PartitionInfo{}, err
	}
	return b.describe(ctx, e, part)
}

// describe tells a partition's offsets where its leader can be asked. One that
// was never used is not opened for that: it is empty.
func (b *Broker) describe(ctx context.Context, e *entry, p *part) (PartitionInfo, error) {
	s := p.state.Load()
	info := PartitionInfo{
		Partition: p.number, Leader: s.Leader, LeaderEpoch: s.LeaderEpoch, PartitionEpoch: s.PartitionEpoch,
		Replicas: s.Replicas, ISR: s.ISR, Eligible: s.Eligible, Target: s.Target,
	}
	log, used := b.store.Log(logID(e.topic.ID, p.number))
	if used {
		info.Bytes = log.Size()
	}
	if s.Leader != b.o.Node {
		return b.describeThere(ctx, e, info), nil
	}
	if !used {
		info.Offsets.LeaderEpoch, info.OffsetsKnown = s.LeaderEpoch, true
		return info, nil
	}
	r, err := b.replicaOf(e, p)
	if err != nil {
		return info, err
	}
	info.Offsets, info.OffsetsKnown = r.Offsets(), true
	return info, nil
}

// describeThere asks the node that leads; one that does not answer soon leaves
// the offsets unknown.
func (b *Broker) describeThere(ctx context.Context, e *entry, info PartitionInfo) PartitionInfo {
	if b.peers == nil || info.Leader == 0 {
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

// PartitionStates describes the partitions of a topic as the metadata says,
// without offsets: unlike Partitions it opens nothing, so that a listing of
// every topic stays cheap. The Replicas and ISR are shared and read-only.
func (b *Broker) PartitionStates(topic string) ([]PartitionInfo, error) {
	e, err := b.dir.topic(topic)
	if err != nil {
		return nil, err
	}
	list := make([]PartitionInfo, len(e.parts))
	for i, p := range e.parts {
		list[i] = p.info()
	}
	return list, nil
}

// PartitionState is PartitionStates for one partition.
func (b *Broker) PartitionState(topic string, p int32) (PartitionInfo, error) {
	_, part, err := b.dir.part(topic, p)
	if err != nil {
		return PartitionInfo{}, err
	}
	return part.info(), nil
}

func (p *part) info() PartitionInfo {
	s := p.state.Load()
	return PartitionInfo{
		Partition: p.number, Leader: s.Leader, LeaderEpoch: s.LeaderEpoch, PartitionEpoch: s.PartitionEpoch,
		Replicas: s.Replicas, ISR: s.ISR, Eligible: s.Eligible, Target: s.Target,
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
		e := b.dir.id(t.ID)
		if e == nil {
			continue // deleted since it was listed
		}
		for _, p := range e.parts[:min(len(e.parts), int(t.Partitions))] {
			if leader := p.state.Load().Leader; leader != 0 {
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
		_, p, err := l.part(id)
		if err != nil || p.state.Load().Leader != l.b.o.Node || p.corrupt.Load() || p.discarding.Load() {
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
