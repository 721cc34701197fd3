package server

import (
	"time"

	"github.com/chroniklog/chronik/server/partition"
)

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
