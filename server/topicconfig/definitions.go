package topicconfig

import (
	"math"
	"strconv"
	"time"
)

// Kind is the type of a config's value.
type Kind int8

// The kinds of values.
const (
	KindInt     Kind = iota // a decimal integer
	KindSmall               // one that fits 32 bits
	KindBool                // true or false
	KindEnum                // one word of a list
	KindList                // words of a list, separated by commas
	KindRatio               // a number between 0 and 1
	KindPlaces              // partition:node pairs, separated by commas, or *
	KindSubject             // a subject of the schema registry, or empty
)

// String names the kind as Kafka's DescribeConfigs does.
func (k Kind) String() string {
	return [...]string{"long", "int", "boolean", "string", "list", "double", "list", "string"}[k]
}

// IsList tells whether a value of the kind has parts that can be added and
// taken out.
func (k Kind) IsList() bool { return k == KindList || k == KindPlaces }

// MaxMessageBytes limits the effect of max.message.bytes: a batch is held in memory while
// it is checked, synced and replicated.
const MaxMessageBytes = 64 << 20

// Partitioner is the name of the config that selects a record.Partitioner.
const Partitioner = "chronik.partitioner"

// Mirror is the name of the config that names the mirror of a read-only topic. Clients cannot change it.
const Mirror = "chronik.mirror"

// KeyIndex is the name of the config that says when a topic has a key index.
const KeyIndex = "chronik.key.index"

// Results is the name of the config that marks the topic with the results of a queue.
const Results = "chronik.results"

const (
	eraseLag      = "chronik.erase.max.lag.ms"
	keyTTL        = "chronik.key.ttl.ms"
	keyTTLWriters = "chronik.key.ttl.writers"
)

// definition is a row of the table. The zero min and max of an int mean "any
// value that fits".
type definition struct {
	name     string
	node     string // the name of the node config that sets the default, if there is one
	kind     Kind
	value    string // default
	min, max int64  // KindInt
	notZero  bool   // of min to max, 0 is refused
	words    []string
	prefix   string // may precede a word
	doc      string
	// idle marks a config without effect, which is accepted for clients that set it or copy it
	// from another cluster.
	idle bool
	// since is the first agreed version (meta.Image.Version) whose nodes all know the
	// config. It is 0 for those of release 0.2.0, which internal/metadata/format gates.
	since byte
}

// definitions is the table of topic configs, sorted by name. It is never modified.
var definitions = []definition{
	{
		name: eraseLag, value: "86400000", min: 1000, max: math.MaxInt64, since: 9,
		doc: "The time within which the records of an erased or expired key leave the disks and the object store.",
	},
	{
		name: KeyIndex, kind: KindEnum, value: "auto", words: []string{"auto", "true", "false"}, since: 8,
		doc: "When the topic's index for reads by key is built. With auto, the first read, lookup or conditional write by key " +
			"builds it. With true, it is built immediately. " +
			"With false, reads by key scan the log, unless key lookups, conditional writes or key expiry need the index anyway.",
	},
	{
		name: keyTTL, value: "-1", min: -1, max: math.MaxInt64, notZero: true, since: 9,
		doc: "In a topic without compaction, all records of a key are erased this long after the key's last record. " +
			"A ttl on that last record overrides this config; " +
			"-1 means never.",
	},
	{
		name: keyTTLWriters, kind: KindBool, value: "false", since: 9,
		doc: "Whether a writer without the Delete permission may set a ttl, which erases all records of the key when it expires.",
	},
	{
		name: Mirror, kind: KindSubject, since: 7, // an older node would accept writes
		doc: "The name of the mirror that copies this topic from another cluster. The topic is read-only until it is promoted, " +
			"which ends the copying. Only the mirror sets this config.",
	},
	{
		name: Partitioner, kind: KindEnum, value: "murmur2", words: []string{"murmur2", "crc32", "fnv1a"},
		since: 6, // an older node would write a key to another partition
		doc: "The hash that maps a key to a partition for HTTP writes: murmur2 as in the Java client, crc32 as in librdkafka, " +
			"fnv1a as in Sarama.",
	},
	{
		name: Results, kind: KindBool, value: "false", since: 9,
		doc: "Whether the topic QUEUE.results belongs to its queue, which stores results in it and sets its retention to result_ttl_ms.",
	},
	{
		name: ValueSchema, kind: KindSubject, since: validationVersion,
		doc: "The subject in the schema registry that the content of each value must conform to; empty accepts any value.",
	},
	{
		name: "cleanup.policy", node: "log.cleanup.policy", kind: KindList, value: "delete", words: []string{"compact", "delete"},
		doc: "How old records are removed: delete applies the retention limits, compact keeps the latest record of each key, " +
			"and compact,delete does both.",
	},
	{
		name: "compression.gzip.level", node: "compression.gzip.level", kind: KindSmall, value: "-1", min: -1, max: 9, notZero: true,
		doc: "The compression level when compression.type is gzip; -1 selects level 6.",
	},
	{
		name: "compression.lz4.level", node: "compression.lz4.level", kind: KindSmall, value: "9", min: 1, max: 17,
		doc: "The compression level when compression.type is lz4; 9 is the fast mode, and other levels use high compression.",
	},
	{
		name: "compression.type", node: "compression.type", kind: KindEnum, value: "producer",
		words: []string{"producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"},
		doc:   "The codec that batches are stored with; producer keeps the codec that the client used.",
	},
	{
		name: "compression.zstd.level", node: "compression.zstd.level", kind: KindSmall, value: "3", min: -131072, max: 22,
		doc: "The compression level when compression.type is zstd: levels below 3 are the fastest, and levels from 6 compress best.",
	},
	{
		name: KeyValidation, kind: KindBool, value: "false", since: validationVersion,
		doc: "Whether each key that is not null must carry the id of a schema that is registered under its subject.",
	},
	{
		name: KeyStrategy, kind: KindEnum, value: string(TopicName), words: strategies, prefix: strategyPackage, since: validationVersion,
		doc: "How confluent.key.schema.validation finds the subject; the name may include Confluent's Java package.",
	},
	{
		name: ValueValidation, kind: KindBool, value: "false", since: validationVersion,
		doc: "Whether each value that is not null must carry the id of a schema that is registered under its subject.",
	},
	{
		name: ValueStrategy, kind: KindEnum, value: string(TopicName), words: strategies, prefix: strategyPackage, since: validationVersion,
		doc: "How confluent.value.schema.validation finds the subject; the name may include Confluent's Java package.",
	},
	{
		name: "delete.retention.ms", node: "log.cleaner.delete.retention.ms", value: "86400000", max: math.MaxInt64,
		doc: "How long a compacted topic keeps tombstones.",
	},
	{
		name: "errors.deadletterqueue.group.enable", kind: KindBool, value: "false", idle: true, since: 9,
		doc: "Without effect: a share group can send dead letters to any topic that the user who chooses it may write to.",
	},
	{
		name: "file.delete.delay.ms", node: "log.segment.delete.delay.ms", value: "60000", max: math.MaxInt64, idle: true,
		doc: "Without effect: a file is deleted as soon as it has no readers.",
	},
	{
		name: "flush.messages", node: "log.flush.interval.messages", value: strconv.FormatInt(math.MaxInt64, 10), min: 1, max: math.MaxInt64,
		doc: "The value makes no difference, because every record is synced to disk before it is acknowledged.",
	},
	{
		name: "flush.ms", node: "log.flush.interval.ms", value: strconv.FormatInt(math.MaxInt64, 10), max: math.MaxInt64,
		doc: "The value makes no difference, because every record is synced to disk before it is acknowledged.",
	},
	{
		name: "follower.replication.throttled.replicas", kind: KindPlaces, idle: true,
		doc: "Without effect: a replication throttle applies to all partitions that are being moved.",
	},
	{
		name: "index.interval.bytes", node: "log.index.interval.bytes", kind: KindSmall, value: "4096", max: math.MaxInt32, idle: true,
		doc: "Without effect: the index has one entry per 16 KiB.",
	},
	{
		name: "leader.replication.throttled.replicas", kind: KindPlaces, idle: true,
		doc: "Without effect: a replication throttle applies to all partitions that are being moved.",
	},
	{
		name: "local.retention.bytes", node: "log.local.retention.bytes", value: "-2", min: -2, max: math.MaxInt64,
		doc: "With remote.storage.enable, the size of a replica above which its uploaded records are deleted from the node's disk; -2 means retention.bytes.",
	},
	{
		name: "local.retention.ms", node: "log.local.retention.ms", value: "-2", min: -2, max: math.MaxInt64,
		doc: "With remote.storage.enable, how long uploaded records stay on the disks; -2 means retention.ms.",
	},
	{
		name: "max.compaction.lag.ms", node: "log.cleaner.max.compaction.lag.ms", value: strconv.FormatInt(math.MaxInt64, 10), min: 1, max: math.MaxInt64,
		doc: "The maximum time that a record stays uncompacted; must be at least min.compaction.lag.ms.",
	},
	{
		name: "max.decompressed.message.bytes", kind: KindSmall, value: "2147483639", min: 1, max: 2147483639, idle: true, since: 9,
		doc: "Without effect: a node has one limit for the decompressed size of the batches of all topics.",
	},
	{
		name: "max.message.bytes", node: "message.max.bytes", kind: KindSmall, value: "1048588", min: 1, max: math.MaxInt32,
		doc: "The maximum size of a record batch as stored, after compression; values above 64 MiB act as 64 MiB.",
	},
	{
		name: "message.timestamp.after.max.ms", node: "log.message.timestamp.after.max.ms", value: "3600000", max: math.MaxInt64,
		doc: "How far a record's timestamp may be ahead of the node's clock.",
	},
	{
		name: "message.timestamp.before.max.ms", node: "log.message.timestamp.before.max.ms", value: strconv.FormatInt(math.MaxInt64, 10), max: math.MaxInt64,
		doc: "How far a record's timestamp may be behind the node's clock.",
	},
	{
		name: "message.timestamp.type", node: "log.message.timestamp.type", kind: KindEnum, value: "CreateTime",
		words: []string{"CreateTime", "LogAppendTime"},
		doc:   "Whether a record keeps the client's timestamp (CreateTime) or gets the time of the write (LogAppendTime).",
	},
	{
		name: "min.cleanable.dirty.ratio", node: "log.cleaner.min.cleanable.ratio", kind: KindRatio, value: "0.5",
		doc: "The fraction of a log's bytes that must be uncompacted to trigger compaction; with 0 any amount triggers it, " +
			"with 1 none does.",
	},
	{
		name: "min.compaction.lag.ms", node: "log.cleaner.min.compaction.lag.ms", value: "0", max: math.MaxInt64,
		doc: "The minimum time that a record stays uncompacted.",
	},
	{
		name: "min.insync.replicas", node: "min.insync.replicas", kind: KindSmall, value: "", min: 1, max: math.MaxInt16,
		doc: "The minimum number of in-sync replicas that must sync a record before an acks=all write is acknowledged; " +
			"the default is 2 for a partition with 3 or more replicas, otherwise 1, and a value above the number of replicas acts as that number.",
	},
	{
		name: "preallocate", node: "log.preallocate", kind: KindBool, value: "false",
		doc: "Any value is accepted: the node decides when to preallocate.",
	},
	{
		name: "remote.copy.lag.bytes", value: "-1", min: -1, max: math.MaxInt64, idle: true, since: 9,
		doc: "Without effect: uploads are not delayed, because the continuous backup uses them too.",
	},
	{
		name: "remote.copy.lag.ms", value: "0", min: -1, max: math.MaxInt64, idle: true, since: 9,
		doc: "Without effect: uploads are not delayed, because the continuous backup uses them too.",
	},
	{
		name: "remote.log.copy.disable", kind: KindBool, value: "false",
		doc: "Whether tiering is suspended: new records stay on the disks, and those in the object store remain readable.",
	},
	{
		name: "remote.log.delete.on.disable", kind: KindBool, value: "false",
		doc: "Whether remote.storage.enable may be reset to false, which deletes the records that are only in the object store.",
	},
	{
		name: RemoteStorage, kind: KindBool, value: "false",
		doc: "Whether old records move to the object store (tiered storage); needs --object-store and cleanup.policy=delete.",
	},
	{
		name: "retention.bytes", node: "log.retention.bytes", value: "-1", min: math.MinInt64, max: math.MaxInt64,
		doc: "The size limit of each partition, above which the oldest records are deleted; 0 keeps nothing, and -1 means no limit.",
	},
	{
		name: "retention.ms", node: "log.retention.ms", value: "604800000", min: -1, max: math.MaxInt64,
		doc: "How long records are kept, measured from their timestamps; 0 keeps nothing, and -1 means no limit.",
	},
	{
		name: "segment.bytes", node: "log.segment.bytes", kind: KindSmall, value: "268435456", min: 64 << 10, max: math.MaxInt32,
		doc: "The size at which a segment is closed and a new one is started; values above 1 GiB act as 1 GiB.",
	},
	{
		name: "segment.index.bytes", node: "log.index.size.max.bytes", kind: KindSmall, value: "10485760", min: 4, max: math.MaxInt32, idle: true,
		doc: "Without effect: an index grows with its segment.",
	},
	{
		name: "segment.jitter.ms", node: "log.roll.jitter.ms", value: "0", max: math.MaxInt64, idle: true,
		doc: "Without effect: segments are closed at segment.ms, without jitter.",
	},
	{
		name: "segment.ms", node: "log.roll.ms", value: "604800000", min: 1, max: math.MaxInt64,
		doc: "The age at which a segment is closed and a new one is started.",
	},
	{
		name: "unclean.leader.election.enable", node: "unclean.leader.election.enable", kind: KindBool, value: "false",
		doc: "Acts as false, whatever is set: a replica outside the ISR is never elected automatically.",
	},
}

// Values are a topic's effective configs. The type must stay comparable.
type Values struct {
	// Delete and Compact are the items of cleanup.policy; at least one is set.
	Delete, Compact bool
	// Retention is retention.ms; 0: nothing is kept; negative: without limit.
	Retention time.Duration
	// RetentionBytes is retention.bytes, per partition; 0: nothing is kept;
	// negative: without limit.
	RetentionBytes int64
	// SegmentBytes is segment.bytes, SegmentAge segment.ms: a segment that
	// reaches either is sealed.
	SegmentBytes int64
	SegmentAge   time.Duration
	// MaxMessageBytes is max.message.bytes: the largest batch, as stored.
	MaxMessageBytes int
	// LogAppendTime is message.timestamp.type=LogAppendTime.
	LogAppendTime bool
	// TimestampBefore and TimestampAfter are how far a client's timestamp may be behind or ahead
	// of the node's clock.
	TimestampBefore, TimestampAfter time.Duration
	// Compression is compression.type: "producer" keeps what the client chose.
	Compression string
	// GzipLevel, LZ4Level and ZstdLevel are compression levels, numbered as in Kafka.
	GzipLevel, LZ4Level, ZstdLevel int
	// MinInsyncReplicas is min.insync.replicas, which may exceed the replication factor.
	MinInsyncReplicas int32
	// DeleteRetention is how long a compacted topic keeps tombstones.
	DeleteRetention time.Duration
	// MinCompactionLag and MaxCompactionLag limit how long a record stays uncompacted.
	MinCompactionLag, MaxCompactionLag time.Duration
	// MinCleanableRatio is the fraction of uncompacted bytes that triggers compaction. With 0 any
	// amount does, and with 1 none.
	MinCleanableRatio float64
	// Partitioner is chronik.partitioner.
	Partitioner string
	// Validation is what the schema configs require of records.
	Validation Validation
	// Tiering has the remote.* and local.* configs.
	Tiering Tiering
	// Mirror is chronik.mirror.
	Mirror string
	// KeyIndex is chronik.key.index.
	KeyIndex string
	// KeyTTL is chronik.key.ttl.ms, or 0 if idle keys stay. KeyTTLWriters is chronik.key.ttl.writers.
	KeyTTL        time.Duration
	KeyTTLWriters bool
	// EraseLag is chronik.erase.max.lag.ms.
	EraseLag time.Duration
}

// Parse returns the effective values of a topic with the given stored configs
// and replication factor.
func Parse(configs map[string]string, replicas int32) (Values, error) {
	p := parser{configs: configs, replicas: replicas}
	v := Values{
		Retention:         p.millis("retention.ms"),
		RetentionBytes:    p.int64("retention.bytes"),
		SegmentBytes:      min(p.int64("segment.bytes"), maxSegmentBytes),
		SegmentAge:        p.millis("segment.ms"),
		MaxMessageBytes:   int(min(p.int64("max.message.bytes"), MaxMessageBytes)),
		LogAppendTime:     p.text("message.timestamp.type") == "LogAppendTime",
		TimestampBefore:   p.millis("message.timestamp.before.max.ms"),
		TimestampAfter:    p.millis("message.timestamp.after.max.ms"),
		Compression:       p.text("compression.type"),
		GzipLevel:         int(p.int64("compression.gzip.level")),
		LZ4Level:          int(p.int64("compression.lz4.level")),
		ZstdLevel:         int(p.int64("compression.zstd.level")),
		MinInsyncReplicas: int32(p.int64("min.insync.replicas")),
		DeleteRetention:   p.millis("delete.retention.ms"),
		MinCompactionLag:  p.millis("min.compaction.lag.ms"),
		MaxCompactionLag:  p.millis("max.compaction.lag.ms"),
		MinCleanableRatio: p.ratio("min.cleanable.dirty.ratio"),
		Partitioner:       p.text(Partitioner),
		Validation:        p.validation(),
		Tiering:           p.tiering(),
		Mirror:            p.text(Mirror),
		KeyIndex:          p.text(KeyIndex),
		KeyTTL:            max(p.millis(keyTTL), 0),
		KeyTTLWriters:     p.text(keyTTLWriters) == "true",
		EraseLag:          p.millis(eraseLag),
	}
	for _, policy := range splitList(p.text("cleanup.policy")) {
		v.Delete = v.Delete || policy == "delete"
		v.Compact = v.Compact || policy == "compact"
	}
	return v, p.err
}

// fallback is the default; min.insync.replicas follows the replication factor.
func (d *definition) fallback(replicas int32) string {
	if d.name != "min.insync.replicas" {
		return d.value
	}
	return strconv.Itoa(DefaultMinInsyncReplicas(int(replicas)))
}

// DefaultMinInsyncReplicas is min.insync.replicas for a partition with that many replicas.
func DefaultMinInsyncReplicas(replicas int) int {
	if replicas >= 3 {
		return 2
	}
	return 1
}
