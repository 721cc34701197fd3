package server

import (
	"fmt"
	"math"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// newTopicEntry builds a topic's cache entry. The caller fills in the partitions.
func (b *Broker) newTopicEntry(t *meta.Topic) *topicEntry {
	rf := int32(t.ReplicationFactor())
	values, err := topicconfig.Parse(b.withDefaults(b.effectiveConfigs(t.ID, t.Configs), t.Internal), rf)
	if err != nil { // stored by a newer release; unreadable values get their defaults
		b.o.Logger.Warn("topic config can't be read", "topic", t.Name, "error", err)
	}
	codec, _ := fixedCodec(&values)
	return &topicEntry{
		times: new(timeCaches),
		topic: Topic{
			ID: t.ID, Name: t.Name, Partitions: int32(len(t.Partitions)), ReplicationFactor: int16(rf),
			Configs: t.Configs, Internal: t.Internal, CreatedAt: time.UnixMilli(t.CreatedMs).UTC(),
		},
		values: values,
		limits: TopicLimits{
			MaxMessageBytes: min(values.MaxMessageBytes, b.store.MaxBatchBytes()), MaxDecompressed: b.o.MaxDecompressed,
			MaxBatchRecords: b.o.MaxBatchRecords, Compacted: values.Compact, Deletes: values.Delete, LogAppendTime: values.LogAppendTime,
			Compression: codec, Partitioner: record.Partitioner(values.Partitioner), Retention: values.Retention,
			WasCompacted: b.wasCompacted(t.ID), CheckTimes: func(t record.Times) error { return b.checkTimes(&values, t) },
			Validation: values.Validation,
		},
		partitions: make([]*partitionEntry, len(t.Partitions)), initialCount: t.Born, former: b.formerLayouts(t),
	}
}

func (e *topicEntry) partitioner() record.Partitioner {
	return record.Partitioner(e.values.Partitioner)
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
	}
}

// partitionConfig translates a topic's configs for one of its partitions.
func (b *Broker) partitionConfig(e *topicEntry, s *meta.Partition) partition.Config {
	v := &e.values
	codec, _ := fixedCodec(v)
	return partition.Config{
		MaxMessageBytes: v.MaxMessageBytes, LogAppendTime: v.LogAppendTime, Compression: codec,
		MinISR: b.minISR(e, s), Compact: v.Compact,
	}
}

// minISR is a partition's min.insync.replicas. It depends on that partition's replicas,
// because a reassignment can give each partition of a topic a different number.
func (b *Broker) minISR(e *topicEntry, s *meta.Partition) int {
	if _, set := e.topic.Configs["min.insync.replicas"]; set {
		return min(int(e.values.MinInsyncReplicas), len(s.Replicas)) // as in Kafka
	}
	replicas := len(s.Assigned())
	if len(s.Former) > 0 { // or a partition that grows would reject writes until a new replica has caught up
		replicas = min(replicas, len(s.Former))
	}
	return b.defaultMinISR(replicas)
}

// defaultMinISR is min.insync.replicas for a partition whose topic does not set it.
func (b *Broker) defaultMinISR(replicas int) int {
	if b.o.MinInsync > 0 {
		return min(int(b.o.MinInsync), max(replicas, 1))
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

// recode recompresses a client's batch with the topic's codec, if it has one. The size limit
// applies both before and after.
func (e *topicEntry) recode(r *partition.BatchAppend) error {
	codec, fixed := fixedCodec(&e.values)
	if !fixed || codec.Plain() == r.Header.Codec() || r.Header.Control() {
		return nil
	}
	batch, h, err := record.Recode(r.Batch, codec, e.limits.MaxDecompressed)
	if err != nil {
		return err
	}
	if most := e.limits.MaxMessageBytes; len(batch) > most {
		return fmt.Errorf("%w: batch of %d bytes as %s, the limit is %d", record.ErrTooLarge, len(batch), codec, most)
	}
	r.Batch, r.Header = batch, h
	return nil
}
