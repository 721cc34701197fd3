package hosted

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// newTopicEntry builds a topic's cache entry. The caller fills in the partitions.
func (h *Replicas) newTopicEntry(t *meta.Topic) *TopicEntry {
	rf := int32(t.ReplicationFactor())
	values, err := topicconfig.Parse(h.nodes.WithDefaults(h.topicMeta.EffectiveConfigs(t.ID, t.Configs), t.Internal), rf)
	if err != nil { // stored by a newer release; unreadable values get their defaults
		h.o.Logger.Warn("topic config can't be read", "topic", t.Name, "error", err)
	}
	// A changed default or concurrent requests can combine these. Removing a tombstone would revive remote records.
	values.Compact = values.Compact && !values.Tiering.Enabled
	codec, _ := fixedCodec(&values)
	var readOnly error
	var standby string
	if !t.Internal { // a standby's mirror has every topic, so that one change makes them all writable
		h.meta.View(func(img *meta.Image) { readOnly, standby = readonly.Of(img).Err(), readonly.MirrorOf(img) })
		values.Mirror = cmp.Or(standby, values.Mirror)
	}
	history := h.topicMeta.Takeovers(t.ID)
	history.Restored = h.restoredAt(t)
	uses, former := h.topicMeta.KeyUses(t.ID), h.topicMeta.FormerLayouts(t)
	if values.Compact || t.Internal {
		values.KeyTTL = 0
	}
	if values.KeyTTL > 0 { // the first sweep stores these, so that they outlast the config
		uses |= topicmeta.KeysErased | topicmeta.KeysEnd
	}
	return &TopicEntry{
		KeyUses: uses, KeyUsesSpread: new(atomic.Uint32), Times: new(timeCaches), restoredAt: history.Restored,
		Topic: domain.Topic{
			ID: t.ID, Name: t.Name, Partitions: int32(len(t.Partitions)), ReplicationFactor: int16(rf),
			Configs: t.Configs, Internal: t.Internal, CreatedAt: time.UnixMilli(t.CreatedMs).UTC(), AutomaticReplication: !t.RFExplicit,
			UnevenReplication: slices.ContainsFunc(t.Partitions, func(p meta.Partition) bool { return len(p.Assigned()) < int(rf) }),
		},
		Values: values,
		Limits: domain.TopicLimits{
			MaxMessageBytes: min(values.MaxMessageBytes, h.store.MaxBatchBytes()), MaxDecompressed: h.o.MaxDecompressed,
			MaxBatchRecords: h.o.MaxBatchRecords, Compacted: values.Compact, Deletes: values.Delete, LogAppendTime: values.LogAppendTime,
			Compression: codec, Partitioner: record.Partitioner(values.Partitioner), Retention: values.Retention,
			WasCompacted: h.topicMeta.WasCompacted(t.ID), CheckTimes: func(t record.Times) error { return h.CheckTimes(&values, t) },
			Validation: values.Validation, Addressed: values.Compact && h.topicMeta.Addressed(t.ID), Losses: h.topicMeta.Losses(t.ID),
			ReadOnly: readOnly, Standby: standby != "", Takeovers: history, KeysMoved: len(former.Counts)+len(former.Partitioners) > 0,
			Erases: uses&topicmeta.KeysErased != 0, Ends: uses&topicmeta.KeysEnd != 0, WritersExpire: values.KeyTTLWriters, EraseLag: values.EraseLag,
		},
		Partitions: make([]*PartitionEntry, len(t.Partitions)), InitialCount: t.Born, Former: former,
	}
}

// restoredAt gives the records of a restored topic a whole retention period after clients can read them.
func (h *Replicas) restoredAt(t *meta.Topic) int64 {
	if h.meta.RestoreState(t.ID) == 0 {
		return 0
	}
	return t.CreatedMs
}

// restoredSegmentBytes lets the restore of a tiered partition free its disk space early.
const restoredSegmentBytes = 4 << 20

// jobDataLag limits how long the errors of jobs stay in the files after their queue was deleted.
const jobDataLag = 12 * time.Hour

// logConfigIn is logConfig for a partition that may be being restored.
func (h *Replicas) logConfigIn(e *TopicEntry, s *meta.Partition) plog.Config {
	cfg := e.logConfig()
	if s.Lost && h.remote != nil && e.Values.Tiering.Copies() {
		cfg.SegmentBytes = min(cfg.SegmentBytes, restoredSegmentBytes)
	}
	return cfg
}

func (e *TopicEntry) logConfig() plog.Config {
	cfg := logConfig(&e.Values)
	cfg.RestoredAt, cfg.Provisional = e.restoredAt, e.Limits.Standby
	if name := e.Topic.Name; e.Topic.Internal && (name == staterecord.Topic || name == domain.WebhookHistoryTopic) {
		cfg.MaxCompactionLag = jobDataLag
	}
	cfg.Listed = e.KeyUses&topicmeta.KeysListed != 0
	if t := e.Values.Tiering; t.Enabled {
		if cfg.LocalRetention, cfg.LocalRetentionBytes = t.LocalRetention, t.LocalRetentionBytes; t.LocalRetention == 0 || t.LocalRetentionBytes == 0 {
			cfg.LocalRetention = time.Millisecond
		}
	}
	return cfg
}

// logConfig translates a topic's configs for its logs, for which 0 means "not set". So a
// retention of 0 becomes the shortest one. The dirty ratio is raised minimally: with 0 any new
// data triggers compaction, and with 1 none does.
func logConfig(v *topicconfig.Values) plog.Config {
	retention := v.Retention
	if retention == 0 || v.RetentionBytes == 0 {
		retention = time.Millisecond
	}
	return plog.Config{
		SegmentBytes: v.SegmentBytes, SegmentAge: v.SegmentAge, Delete: v.Delete, Retention: retention,
		RetentionBytes: v.RetentionBytes, Compact: v.Compact, MinCompactionLag: v.MinCompactionLag,
		MaxCompactionLag: v.MaxCompactionLag, DeleteRetention: v.DeleteRetention, MinDirtyRatio: math.Nextafter(v.MinCleanableRatio, 2),
		LateAfter: v.KeyTTL / 2,
	}
}

// partitionConfig translates a topic's configs for one of its partitions.
func (h *Replicas) partitionConfig(e *TopicEntry, s *meta.Partition) partition.Config {
	v := &e.Values
	codec, _ := fixedCodec(v)
	return partition.Config{
		MaxMessageBytes: v.MaxMessageBytes, LogAppendTime: v.LogAppendTime, Compression: codec,
		MinISR: h.MinISR(e, s), Compact: v.Compact, WasCompacted: e.Limits.WasCompacted,
		Mirrored: v.Mirror != "", ReadOnly: e.Limits.ReadOnly != nil, Layout: e.Layout(),
		Erases: e.Limits.Erases, Ends: e.Limits.Ends, KeyTTL: v.KeyTTL,
	}
}

// MinISR is a partition's min.insync.replicas. It depends on that partition's replicas,
// because a reassignment can give each partition of a topic a different number.
func (h *Replicas) MinISR(e *TopicEntry, s *meta.Partition) int {
	if _, set := e.Topic.Configs["min.insync.replicas"]; set {
		return min(int(e.Values.MinInsyncReplicas), settledReplicas(s)) // as in Kafka
	}
	replicas := len(s.Assigned())
	if len(s.Former) > 0 { // or a partition that grows would reject writes until a new replica has caught up
		replicas = min(replicas, len(s.Former))
	}
	return h.DefaultMinISR(replicas)
}

// settledReplicas omits the replicas by which a partition is growing. Otherwise a topic that declares more than it has
// would reject writes until they have caught up.
func settledReplicas(s *meta.Partition) int {
	if len(s.Former) > 0 {
		return len(s.Former)
	}
	return len(s.Replicas)
}

// DefaultMinISR is min.insync.replicas for a partition whose topic does not set it.
func (h *Replicas) DefaultMinISR(replicas int) int {
	if h.o.MinInsync > 0 {
		return min(int(h.o.MinInsync), max(replicas, 1))
	}
	return topicconfig.DefaultMinInsyncReplicas(replicas)
}

// fixedCodec returns the codec and level that a topic stores all batches with. It returns
// false if producers choose; batches that the broker builds are then uncompressed.
func fixedCodec(v *topicconfig.Values) (record.Codec, bool) {
	if v.Compression == "producer" {
		return record.CodecNone, false
	}
	codec, err := record.ParseCodec(v.Compression)
	levels := [...]int{record.CodecGzip: v.GzipLevel, record.CodecLZ4: v.LZ4Level, record.CodecZstd: v.ZstdLevel}
	return codec.AtLevel(levels[codec]), err == nil
}

// Recode recompresses a client's batch with the topic's codec, if it has one. The size limit
// applies both before and after.
func (e *TopicEntry) Recode(r *partition.BatchAppend) error {
	codec, fixed := fixedCodec(&e.Values)
	if !fixed || codec.Plain() == r.Header.Codec() || r.Header.Control() {
		return nil
	}
	batch, h, err := record.Recode(r.Batch, codec, e.Limits.MaxDecompressed)
	if err != nil {
		return err
	}
	if most := e.Limits.MaxMessageBytes; len(batch)-r.Uncounted() > most {
		return fmt.Errorf("%w: batch of %d bytes as %s, the limit is %d", record.ErrTooLarge, len(batch), codec, most)
	}
	r.Batch, r.Header = batch, h
	return nil
}

// CheckTimes validates clients' timestamps against message.timestamp.before.max.ms and
// after.max.ms (KIP-937). Log append times and records without a timestamp are exempt.
func (h *Replicas) CheckTimes(v *topicconfig.Values, t record.Times) error {
	if v.LogAppendTime || t.First == record.NoTimestamp {
		return nil
	}
	now := h.o.Now().UnixMilli()
	if after := limitMillis(v.TimestampAfter); t.Last > now && t.Last-now > after {
		return domain.NewTimestampError("timestamp %d is %d ms ahead of the node's clock; message.timestamp.after.max.ms is %d",
			t.Last, t.Last-now, after)
	}
	if before := limitMillis(v.TimestampBefore); t.First < now-before {
		return domain.NewTimestampError("timestamp %d is %d ms behind the node's clock; message.timestamp.before.max.ms is %d",
			t.First, uint64(now-t.First), before)
	}
	return nil
}

// limitMillis converts a limit that was capped at the longest Duration, 292 years, back to the largest number.
func limitMillis(d time.Duration) int64 {
	if d == math.MaxInt64 {
		return math.MaxInt64
	}
	return d.Milliseconds()
}

// CheckWritable rejects clients' appends to internal and mirrored topics.
func (e *TopicEntry) CheckWritable(p int32) error {
	if e.Topic.Internal {
		return fmt.Errorf("append %s/%d: %w", e.Topic.Name, p, domain.ErrReservedTopic)
	}
	return e.CheckNotMirrored()
}

// CheckNotMirrored rejects a client's change to a mirrored topic, or in a read-only cluster.
func (e *TopicEntry) CheckNotMirrored() error {
	if e.Values.Mirror == "" || e.Limits.ReadOnly != nil {
		return e.Limits.ReadOnly
	}
	return domain.MirroredError(e.Values.Mirror, e.Topic.Name)
}
