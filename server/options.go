package server

import (
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/telemetry"
)

// Options configure a Broker. Node, Now, Logger and Metrics are required.
type Options struct {
	Node NodeID
	// Incarnation is random, made anew by each start of the process;
	// Directory by each creation of the data directory.
	Incarnation, Directory [16]byte
	// HTTP, Kafka and Peer are the advertised addresses, host:port.
	HTTP, Kafka, Peer string
	// Listeners are those of all listeners that have names.
	Listeners Listeners

	Now     func() time.Time
	Logger  *slog.Logger
	Metrics *telemetry.Metrics
	Tracer  trace.Tracer // nil: no spans

	// Audited reserves AuditTopic.
	Audited bool
	// AutoCreate lets ResolveTopic create topics.
	AutoCreate bool
	// Partitions, Replication and MinInsync are the defaults of new topics.
	// Replication 0 is min(3, members); MinInsync 0 follows the replication.
	Partitions  int32
	Replication int16
	MinInsync   int16
	// MaxPartitions bounds the partitions of all topics together.
	MaxPartitions int
	// MaxBatchRecords and MaxDecompressed bound one batch.
	MaxBatchRecords, MaxDecompressed int

	// OrphanAge is for how long a transaction is open before its partition's leader
	// asks whether it still has a coordinator. Default 16 minutes: none may take so
	// long.
	OrphanAge time.Duration

	// Mutation is for tests of the tests.
	Mutation Mutation
	// Tuning is for tests that exceed internal limits.
	Tuning Tuning
}

// Mutation switches safeguards of a broker off, for tests that must fail then.
// The zero value is the real broker; no flag, variable or file of a node makes
// another.
type Mutation struct {
	// Unconfirmed lets a leader answer finally without asking whether another
	// was elected.
	Unconfirmed bool
	// OldAssignment deletes a replica by what this node shows, which may be old.
	OldAssignment bool
	// Partition is that of every partition.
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
	// LogCheckGrace is how long a restarted leader waits for replicas that are offline.
	LogCheckGrace time.Duration
	// OrphanInterval is how often leaders look for orphaned transactions.
	OrphanInterval time.Duration
}
