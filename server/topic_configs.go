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

// newEntry makes a topic's entry, without parts.
func (b *Broker) newEntry(t *meta.Topic) *entry {
	rf := int32(t.ReplicationFactor())
	values, err := topicconfig.Parse(b.withDefaults(b.effectiveConfigs(t.ID, t.Configs), t.Internal), rf)
	if err != nil { // stored by a newer release: what can't be read has its default
		b.o.Logger.Warn("topic config can't be read", "topic", t.Name, "error", err)
	}
	if _, set := t.Configs["min.insync.replicas"]; !set {
		values.MinInsyncReplicas = b.defaultMinInsync(rf)
	}
	return &entry{
		times: new(timeCaches),
		topic: Topic{
			ID: t.ID, Name: t.Name, Partitions: int32(len(t.Partitions)), ReplicationFactor: int16(rf),
			Configs: t.Configs, Internal: t.Internal, CreatedAt: time.UnixMilli(t.CreatedMs).UTC(),
		},
		values: values,
		limits: TopicLimits{
			MaxMessageBytes: min(values.MaxMessageBytes, b.store.MaxBatchBytes()), MaxDecompressed: b.o.MaxDecompressed,
			MaxBatchRecords: b.o.MaxBatchRecords, Compacted: values.Compact, Deletes: values.Delete, LogAppendTime: values.LogAppendTime,
			Compression: partitionConfig(&values).Compression, Partitioner: record.Partitioner(values.Partitioner),
			CheckTimes: func(t record.Times) error { return b.checkTimes(&values, t) },
		},
		parts: make([]*part, len(t.Partitions)), born: t.Born, former: b.formerLayouts(t),
	}
}

func (e *entry) partitioner() record.Partitioner { return record.Partitioner(e.values.Partitioner) }

// logConfig is what a topic's configs mean to its logs, where 0 is "not set". A
// retention of 0 keeps nothing, as the least one does. A log is compacted when
// more than the ratio is new: with 0 whatever is, with 1 never.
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

// partitionConfig is what they mean to its partitions.
func partitionConfig(v *topicconfig.Values) partition.Config {
	codec, _ := fixedCodec(v)
	return partition.Config{
		MaxMessageBytes: v.MaxMessageBytes, LogAppendTime: v.LogAppendTime, Compression: codec,
		MinISR: int(v.MinInsyncReplicas), Compact: v.Compact,
	}
}

// partitionConfig is what a topic's configs mean to one of its partitions.
// While its replicas are being raised, min.insync.replicas, where nobody set
// it, is still that of the former number: with the new one the partition would
// take no records until a copy is complete.
func (b *Broker) partitionConfig(e *entry, s *meta.Partition) partition.Config {
	c := partitionConfig(&e.values)
	if _, set := e.topic.Configs["min.insync.replicas"]; !set && len(s.Former) > 0 {
		c.MinISR = min(c.MinISR, int(b.defaultMinInsync(int32(len(s.Former)))))
	}
	return c
}

// defaultMinInsync is min.insync.replicas where nobody set it for the topic.
func (b *Broker) defaultMinInsync(rf int32) int32 {
	if b.o.MinInsync > 0 {
		return b.minInsync(rf)
	}
	values, _ := topicconfig.Parse(nil, rf)
	return values.MinInsyncReplicas
}

// fixedCodec is the codec of everything that a topic stores, at the topic's
// level; false where each client chooses its own, and what is packed here stays
// plain.
func fixedCodec(v *topicconfig.Values) (record.Codec, bool) {
	if v.Compression == "producer" {
		return record.CodecNone, false
	}
	codec, err := record.ParseCodec(v.Compression)
	levels := [...]int{record.CodecGzip: v.GzipLevel, record.CodecLZ4: v.LZ4Level, record.CodecZstd: v.ZstdLevel}
	return codec.AtLevel(levels[codec]), err == nil
}

// recode makes of a client's batch what the topic stores: its own codec, if it
// names one. The limit holds for what the client sent and for what is stored.
func (e *entry) recode(r *partition.BatchAppend) error {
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
