package hosted

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/plog"
)

// DescribeConfigs lists every config that a topic has, by name, with its effective value.
func (h *Replicas) DescribeConfigs(t domain.Topic) []domain.ConfigEntry {
	entries := topicconfig.Describe(h.topicMeta.EffectiveConfigs(t.ID, t.Configs), int32(t.ReplicationFactor))
	defaults := h.nodes.WithDefaults(nil, t.Internal)
	list := make([]domain.ConfigEntry, len(entries))
	for i, e := range entries {
		value, overridden := defaults[e.Name]
		if e.Name == "min.insync.replicas" && h.o.MinInsync > 0 {
			value, overridden = strconv.Itoa(h.DefaultMinISR(int(t.ReplicationFactor))), true
		}
		if overridden {
			e.Default = value
			if !e.Set {
				e.Value = value
			}
		}
		list[i] = domain.ConfigEntry{Name: e.Name, Value: h.inEffect(t, e.Name, e.Value), Default: e.Default, IsDefault: !e.Set}
	}
	return list
}

// inEffect lowers a config's value to what the topic provides. For min.insync.replicas, its weakest partition counts.
func (h *Replicas) inEffect(t domain.Topic, name, value string) string {
	replicas := int(t.ReplicationFactor)
	if e := h.cache.TopicByID(t.ID); e != nil && name == "min.insync.replicas" {
		for _, p := range e.Partitions {
			replicas = min(replicas, settledReplicas(p.State()))
		}
	}
	switch {
	case !format.IsCapped(name, value, replicas):
		return value
	case name == "min.insync.replicas":
		return strconv.Itoa(replicas)
	case name == "max.message.bytes":
		return strconv.Itoa(min(topicconfig.MaxMessageBytes, h.store.MaxBatchBytes()))
	}
	return "false" // unclean.leader.election.enable
}

// TopicLimits returns the limits for a topic's records and batches.
func (h *Replicas) TopicLimits(t domain.Topic) domain.TopicLimits {
	if e := h.cache.TopicByID(t.ID); e != nil {
		return e.Limits
	}
	return h.newTopicEntry(&meta.Topic{Name: t.Name, Configs: t.Configs}).Limits
}

// DescribeParallel limits the concurrent requests to leaders, which package peer batches.
const DescribeParallel = 128

// Partitions describes every partition of a topic.
func (h *Replicas) Partitions(ctx context.Context, topic string) ([]domain.PartitionInfo, error) {
	e, err := h.cache.Topic(topic)
	if err != nil {
		return nil, err
	}
	list := make([]domain.PartitionInfo, len(e.Partitions))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(DescribeParallel)
	for i, p := range e.Partitions {
		g.Go(func() (err error) {
			list[i], err = h.describe(ctx, e, p)
			return err
		})
	}
	return list, g.Wait()
}

// Partition describes one partition.
func (h *Replicas) Partition(ctx context.Context, topic string, p int32) (domain.PartitionInfo, error) {
	e, part, err := h.cache.Partition(topic, p)
	if err != nil {
		return domain.PartitionInfo{}, err
	}
	return h.describe(ctx, e, part)
}

// describe returns a partition's metadata, and its offsets if the leader is reachable.
func (h *Replicas) describe(ctx context.Context, e *TopicEntry, p *PartitionEntry) (domain.PartitionInfo, error) {
	info, err := h.describeOffsets(ctx, e, p)
	h.describeTiering(ctx, e, p, &info)
	return info, err
}

// describeOffsets does not open a partition that was never used, because that is empty.
func (h *Replicas) describeOffsets(ctx context.Context, e *TopicEntry, p *PartitionEntry) (domain.PartitionInfo, error) {
	info := h.partitionInfo(e, p)
	log, used := h.store.Log(domain.LogID(e.Topic.ID, p.Number))
	if used {
		info.Bytes = log.Size()
	}
	if info.ServingLeader() != h.o.Node {
		return h.describeRemote(ctx, e, info), nil
	}
	if _, tiered := p.Remote(); !used && !tiered {
		info.Offsets.LeaderEpoch, info.OffsetsKnown = info.LeaderEpoch, true
		return info, nil
	}
	r, err := h.Open(e, p)
	if err != nil {
		return info, err
	}
	info.Offsets, info.OffsetsKnown = r.Offsets(), true
	return info, nil
}

// describeRemote adds the offsets from a leader on another node. They stay unknown if it does
// not respond within a second.
func (h *Replicas) describeRemote(ctx context.Context, e *TopicEntry, info domain.PartitionInfo) domain.PartitionInfo {
	if h.nodes.Peers == nil || info.ServingLeader() == 0 {
		return info
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	o, err := h.nodes.Peers.Leader(info.Leader).Offsets(ctx, domain.LogID(e.Topic.ID, info.Partition))
	if err == nil {
		info.Offsets, info.OffsetsKnown = o, true
	}
	return info
}

// PartitionStates describes a topic's partitions from the metadata alone, without offsets.
// Unlike Partitions it opens no replica, so listing every topic is cheap. The caller must not
// modify Replicas and ISR.
func (h *Replicas) PartitionStates(topic string) ([]domain.PartitionInfo, error) {
	e, err := h.cache.Topic(topic)
	if err != nil {
		return nil, err
	}
	list := make([]domain.PartitionInfo, len(e.Partitions))
	for i, p := range e.Partitions {
		list[i] = h.partitionInfo(e, p)
	}
	return list, nil
}

// PartitionState is PartitionStates for one partition.
func (h *Replicas) PartitionState(topic string, p int32) (domain.PartitionInfo, error) {
	e, part, err := h.cache.Partition(topic, p)
	if err != nil {
		return domain.PartitionInfo{}, err
	}
	return h.partitionInfo(e, part), nil
}

func (h *Replicas) partitionInfo(e *TopicEntry, p *PartitionEntry) domain.PartitionInfo {
	s := p.State()
	return domain.PartitionInfo{
		Partition: p.Number, Leader: s.Leader, LeaderEpoch: s.LeaderEpoch, PartitionEpoch: s.PartitionEpoch,
		Replicas: s.Replicas, ISR: s.ISR, Eligible: s.Eligible, Target: s.Target, WaitingFor: h.WaitingFor(e.Topic.ID, p.Number, s.LeaderEpoch),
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
	// RemoteBytes is the size of all partitions in tiered storage. It overlaps Bytes.
	RemoteBytes int64
	// Unavailable counts the partitions that the sums lack because no leader responded.
	Unavailable int32
	// HighWatermarkSum is the sum over the partitions that reported a high watermark, and HighWatermarks counts them.
	HighWatermarkSum int64
	HighWatermarks   int32
}

// TopicStats returns the size of each topic. It sends one request per leader and statsMax
// partitions, to all leaders concurrently, and opens no replica.
func (h *Replicas) TopicStats(ctx context.Context, topics []domain.Topic) []TopicStats {
	sums := make([]TopicStats, len(topics))
	index := make(map[domain.TopicID]int, len(topics))
	byLeader := map[domain.NodeID][]plog.ID{}
	for i, t := range topics {
		index[t.ID], sums[i].Unavailable = i, t.Partitions
		e := h.cache.TopicByID(t.ID)
		if e == nil {
			continue // deleted since it was listed
		}
		for _, p := range e.Partitions[:min(len(e.Partitions), int(t.Partitions))] {
			remote, _ := p.Remote()
			sums[i].RemoteBytes += remote.Bytes()
			if leader := h.partitionInfo(e, p).ServingLeader(); leader != 0 {
				byLeader[leader] = append(byLeader[leader], domain.LogID(t.ID, p.Number))
			}
		}
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for leader, ids := range byLeader {
		wg.Go(func() {
			stats := h.statsFrom(ctx, leader, ids)
			mu.Lock()
			defer mu.Unlock()
			for i, s := range stats {
				sum := &sums[index[ids[i].Topic]]
				if s.HasHighWatermark {
					sum.HighWatermarkSum += s.HighWatermark
					sum.HighWatermarks++
				}
				if s.Known {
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
func (h *Replicas) statsFrom(ctx context.Context, node domain.NodeID, ids []plog.ID) (all []forward.LogStats) {
	if node == h.o.Node {
		return h.LogStats(ids)
	}
	if h.nodes.Peers == nil {
		return nil
	}
	for chunk := range slices.Chunk(ids, statsMax) {
		ctx, cancel := context.WithTimeout(ctx, statsTimeout)
		stats, err := h.nodes.Peers.Leader(node).LogProgress(ctx, chunk)
		cancel()
		if err != nil {
			break
		}
		all = append(all, stats...)
	}
	return all
}

// LogStats measures the listed logs that this node leads. It opens no replica.
func (h *Replicas) LogStats(ids []plog.ID) []forward.LogStats {
	stats := make([]forward.LogStats, len(ids))
	for i, id := range ids {
		_, p, err := h.cache.PartitionByID(id)
		if err != nil || p.State().Leader != h.o.Node || p.corrupt.Load() || p.removing.Load() {
			continue
		}
		stats[i].Known = true
		log, used := h.store.Log(id)
		if !used {
			// A tiered partition without a local log does not end at 0.
			_, tiered := p.Remote()
			stats[i].HasHighWatermark = !tiered
			continue
		}
		// Without an open replica no write is in flight, and the stored high watermark may be stale.
		remote, _ := p.Remote()
		start, end := remote.LogStart(log.StartOffset()), log.EndOffset()
		if r := p.Replica(); r != nil {
			o := r.Offsets()
			start, end = o.LogStart, o.HighWatermark
		}
		stats[i].Records, stats[i].Bytes = max(end-start, 0), log.Size()
		stats[i].HighWatermark, stats[i].HasHighWatermark = end, true
	}
	return stats
}

// DiskUse measures this node's logs and disk. Its cost grows with the number of logs.
func (h *Replicas) DiskUse() forward.DiskUse {
	use := forward.DiskUse{LogBytes: h.store.Size()}
	if total, _, err := h.store.Volume(); err == nil {
		use.TotalBytes = total
	}
	return use
}

// LosesReplica reports whether a reassignment in progress removes the node's replica.
func LosesReplica(s *meta.Partition, id domain.NodeID) bool {
	return slices.Contains(s.Replicas, id) && !slices.Contains(s.Assigned(), id)
}

// MovingBytes estimates what this node must still send for the reassignments off a node, from
// the offsets and the log's size. It counts the bytes once for each new replica.
func (h *Replicas) MovingBytes(leaving int32) (bytes int64) {
	for _, e := range h.cache.All() {
		for _, n := range e.Led {
			p := e.Partitions[n]
			s := p.State()
			r := p.Replica()
			log, ok := h.store.Log(domain.LogID(e.Topic.ID, n))
			if r == nil || !ok || len(s.Target) == 0 || !LosesReplica(s, leaving) {
				continue
			}
			for _, id := range s.Target {
				if missing, total := r.Missing(id); total > 0 && !slices.Contains(s.ISR, id) {
					bytes += int64(float64(log.Size()) * float64(missing) / float64(total))
				}
			}
		}
	}
	return bytes
}
