package partition

import (
	"cmp"
	"time"

	"github.com/chroniklog/chronik/storage/record"
)

// Config holds the topic configs that affect a partition.
type Config struct {
	// MaxMessageBytes is the maximum size of a stored record batch (max.message.bytes). It
	// therefore also limits a single record plus its overhead.
	MaxMessageBytes int
	// LogAppendTime replaces the clients' timestamps by the broker's (message.timestamp.type).
	LogAppendTime bool
	// Compression (compression.type) is the codec for batches that the partition builds from single records.
	// The values "producer" and "uncompressed" mean none. Batches that a client built are never recompressed.
	Compression record.Codec
	// MinISR is min.insync.replicas.
	MinISR int
	// Compact is set if cleanup.policy includes compact. Every record must then have a key.
	Compact bool
	// WasCompacted is set if an earlier cleanup.policy may have removed records.
	WasCompacted bool
	// Erases is set if the log may have erasure markers. Ends is set if a key's stream may be closed or expire.
	Erases, Ends bool
	// KeyTTL is chronik.key.ttl.ms, or 0 if idle keys stay.
	KeyTTL time.Duration
	// Mirrored is set while only a mirror may append.
	Mirrored bool
	// ReadOnly rejects the appends of clients with ErrReadOnly.
	ReadOnly bool
	// Layout maps the topic's keys to its partitions.
	Layout Layout
}

// EverCompacted reports whether the log may lack batches above its start, so that a replay of it is incomplete.
func (c Config) EverCompacted() bool { return c.Compact || c.WasCompacted || c.Erases }

// DefaultConfig returns the configuration of a topic without overrides.
func DefaultConfig() Config {
	return Config{MaxMessageBytes: 1048588, Compression: record.CodecNone, MinISR: 1}
}

// DefaultIdempotencyTTL is the default of Limits.IdempotencyTTL.
const DefaultIdempotencyTTL = 24 * time.Hour

// Limits holds a partition's memory limits and timeouts. Zero fields take the default.
type Limits struct {
	// Producers is the maximum number of idempotent producers that are tracked. The one that has
	// been idle longest is evicted first. Default 10,000.
	Producers int
	// ProducerIdle is how long a producer's state is kept after its last append. Default 24 h.
	ProducerIdle time.Duration
	// IdempotencyKeys is the maximum number of Idempotency-Keys that are kept. The oldest is
	// evicted first. Default 100,000.
	IdempotencyKeys int
	// IdempotencyTTL is how long an Idempotency-Key is kept. Default 24 h.
	IdempotencyTTL time.Duration
	// UploadBytes limits the state for deduplicating bulk uploads. Each uploaded batch has a Manifest of about
	// 180 bytes, plus its Idempotency-Key, plus 5 bytes per record. The oldest manifest is evicted first. The
	// default, 24 MiB, keeps a snapshot of the partition's state small enough to send to a follower.
	UploadBytes int
	// Keys limits the index of ActivateKeys, and that of a replica without index files. A node uses neither.
	// Default 200,000.
	Keys int
	// FollowerLag is how long a follower may lag behind the log's end before
	// the leader proposes to remove it from the ISR. Default 10 s.
	FollowerLag time.Duration
}

func (l Limits) withDefaults() Limits {
	l.Producers = cmp.Or(max(l.Producers, 0), 10_000)
	l.ProducerIdle = cmp.Or(max(l.ProducerIdle, 0), 24*time.Hour)
	l.IdempotencyKeys = cmp.Or(max(l.IdempotencyKeys, 0), 100_000)
	l.IdempotencyTTL = cmp.Or(max(l.IdempotencyTTL, 0), DefaultIdempotencyTTL)
	l.UploadBytes = cmp.Or(max(l.UploadBytes, 0), 24<<20)
	l.Keys = cmp.Or(max(l.Keys, 0), 200_000)
	l.FollowerLag = cmp.Or(max(l.FollowerLag, 0), 10*time.Second)
	return l
}
