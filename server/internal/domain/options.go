package domain

import (
	"context"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/server/internal/keyindex"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
)

// Options configure a server.Broker. Node, Now, Logger and Metrics are required.
type Options struct {
	Node NodeID
	// Incarnation is a random id of this process, and Directory one of the data directory.
	Incarnation, Directory [16]byte
	// HTTP, Kafka and Peer are the advertised addresses, host:port.
	HTTP, Kafka, Peer string
	// Listeners are the advertised addresses of the named listeners.
	Listeners Listeners
	// Rack is the node's failure domain; empty: none.
	Rack string

	Now     func() time.Time
	Logger  *slog.Logger
	Metrics *telemetry.Metrics
	Tracer  trace.Tracer // nil: no spans
	// ClusterTime is the clock by which keys expire. The default is Now.
	ClusterTime func() time.Time

	// Audited reserves AuditTopic.
	Audited bool
	// HasObjectStore allows tiered topics.
	HasObjectStore bool
	// AutoCreate lets ResolveTopic create topics.
	AutoCreate bool
	// Partitions, Replication and MinInsync are the defaults of new topics.
	// Replication 0 is min(3, members); MinInsync 0 follows the replication.
	Partitions  int32
	Replication int16
	MinInsync   int16
	// MaxPartitions limits the partitions of all topics together.
	MaxPartitions int
	// MaxBatchRecords and MaxDecompressed limit one batch.
	MaxBatchRecords, MaxDecompressed int
	// Idempotency is the memory for the replicas' idempotency state. The broker runs it. nil means no limit.
	Idempotency *replica.Budget
	// Keys holds the replicas' key indexes. The broker runs it. If it is nil, only the newest records are indexed.
	Keys *keyindex.Set
	// MaxProducerBytes limits the memory of HTTP producers' names. 0 means no limit.
	MaxProducerBytes int64

	// BeforeHandover stores what the next leaders of some logs need from this node, until ctx is done. It is optional.
	BeforeHandover func(ctx context.Context, ids []plog.ID)

	// OrphanAge is how long a transaction may be open before the partition's leader checks that it
	// still has a coordinator. The default of 16 minutes exceeds the longest transaction timeout.
	OrphanAge time.Duration

	// Mutation is for tests that check that other tests detect a bug.
	Mutation Mutation
	// Tuning is for tests that exceed internal limits.
	Tuning Tuning
}

// Mutation disables safeguards of a broker, to check that tests then fail. The zero value is
// the production broker, and no flag, variable or file of a node changes it.
type Mutation struct {
	// HidesLosses sets damaged records aside without a notice to readers.
	HidesLosses bool
	// Unconfirmed lets a leader skip the check that no other leader has been elected.
	Unconfirmed bool
	// AcknowledgesWithoutLease lets a leader acknowledge acks=leader and accept appends while it is cut off.
	AcknowledgesWithoutLease bool
	// ForgetsRewinds elects a replica with an incomplete log, and does not record that its offsets are reused.
	ForgetsRewinds bool
	// OldAssignment deletes a replica based on this node's metadata, which may be stale.
	OldAssignment bool
	// KeepsRemoteRecords trims only the disks of a tiered partition.
	KeepsRemoteRecords bool
	// AttachesTooLittle omits the oldest objects of a partition that is restored in place.
	AttachesTooLittle bool
	// Partition applies to every partition.
	Partition partition.Mutation
}

// Tuning lowers internal limits and timers so that a short test exceeds them. Zero
// fields keep their defaults. No flag, variable or file of a node sets it.
type Tuning struct {
	// Partition are the limits of every partition.
	Partition partition.Limits
	// SnapshotBytes and SnapshotInterval are those of replica.Options.
	SnapshotBytes    int64
	SnapshotInterval time.Duration
	// KeyIndex applies to every key index.
	KeyIndex keyindex.Tuning
	// LogCheckGrace is how long a restarted leader waits for offline replicas that it does not require.
	LogCheckGrace time.Duration
	// AssumeCleanShutdown suspects no log after a crash, as if the metadata were as old as a stale disk.
	AssumeCleanShutdown bool
	// OrphanInterval is how often leaders look for orphaned transactions.
	OrphanInterval time.Duration
}
