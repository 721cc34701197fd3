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
	if _, set := t.Configs["min.insync.replicas"]; !set {
		values.MinInsyncReplicas = b.defaultMinInsync(rf)
	}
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
			Compression: partitionConfig(&values).Compression, Partitioner: record.Partitioner(values.Partitioner), Retention: values.Retention,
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

// partitionConfig translates a topic's configs for its partitions.
func partitionConfig(v *topicconfig.Values) partition.Config {
	codec, _ := fixedCodec(v)
	return partition.Config{
		MaxMessageBytes: v.MaxMessageBytes, LogAppendTime: v.LogAppendTime, Compression: codec,
		MinISR: int(v.MinInsyncReplicas), Compact: v.Compact,
	}
}

// partitionConfig returns the config of one partition. While its replication factor is being
// raised, the default of min.insync.replicas stays that of the former factor. With the new
// one, the partition would reject writes until a new replica has caught up.
func (b *Broker) partitionConfig(e *topicEntry, s *meta.Partition) partition.Config {
	c := partitionConfig(&e.values)
	if _, set := e.topic.Configs["min.insync.replicas"]; !set && len(s.Former) > 0 {
		c.MinISR = min(c.MinISR, int(b.defaultMinInsync(int32(len(s.Former)))))
	}
	return c
}

// defaultMinInsync is min.insync.replicas for a topic that does not set it.
func (b *Broker) defaultMinInsync(rf int32) int32 {
	if b.o.MinInsync > 0 {
		return b.minInsync(rf)
	}
	values, _ := topicconfig.Parse(nil, rf)
	return values.MinInsyncReplicas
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
