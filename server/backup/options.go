package backup

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/retry"
)

// Options say how to work. Now is required where a backup is taken.
type Options struct {
	// Parallel is how many partitions are worked on at once, each with some 8
	// MiB in memory. Default 4.
	Parallel int
	// Progress is told now and then how far the work has come; it may be called
	// from several goroutines.
	Progress func(Progress)
	// Release is written into the manifest.
	Release string
	Now     func() time.Time
	// Replication, when not 0, is the replication factor of every topic that is
	// restored, and min.insync.replicas at most that.
	Replication int16
	// Warn is called once for each thing that has changed or needs attention, and never concurrently.
	Warn func(string)
	// SecretFile, which is optional, is the secret file of the cluster that the client connects to. It
	// provides the key for the secrets in an object store, which nodes of earlier releases cannot.
	SecretFile string
	// BackupSecretFile is the secret file of the cluster that was backed up. If it is set, a restore
	// fails unless it decrypts the webhook secrets and mirror credentials.
	BackupSecretFile string
	// VerifyProgress is like Progress, for the verification that precedes a restore.
	VerifyProgress func(Progress)
	// NoTempFile makes a restore from S3 download the records again after their verification, instead of keeping them on disk.
	NoTempFile bool
	// UploadProgress reports the Bytes of the staged files that a backup to an object store has uploaded.
	UploadProgress func(Progress)

	// At selects the newest restore point at or before this time. Zero selects the newest of all.
	At time.Time
	// Cluster is the id of the cluster whose restore points are used. It is required if the location has several.
	Cluster string
	// AllowStale permits restoring a point whose stale partitions may lack parts of transactions.
	AllowStale bool
	// Selected is called with the restore point before it is verified.
	Selected func(clusterID string, at time.Time)
	// Attach leaves the records of a point's tiered topics in the store, and makes the new cluster take over the old one's
	// objects. The old cluster then stops uploading and deleting. Attached is called with the result.
	Attach   bool
	Attached func(Attached)

	// Topics, unless empty, are the only ones to verify or restore. ExcludedTopics are left out.
	Topics, ExcludedTopics []string
	// AllowGaps permits restoring a damaged backup, and backing up a cluster with damaged records. Damaged is called
	// with all that a damaged backup lacks, with or without AllowGaps.
	AllowGaps bool
	Damaged   func([]Gap)
}

func (o *Options) warn(text string) {
	if o.Warn != nil && text != "" {
		o.Warn(text)
	}
}

// Attached counts what a restore has left in tiered storage.
type Attached struct {
	Partitions     int
	Offsets, Bytes int64
}

// Progress is how far the work has come.
type Progress struct {
	Done, Partitions int // partitions that are done, and all
	Records, Bytes   int64
}

// meter adds progress up.
type meter struct {
	tell                 func(Progress)
	partitions           int
	done, records, bytes atomic.Int64
}

func newMeter(o *Options, partitions int) *meter {
	if o.Parallel <= 0 {
		o.Parallel = 4
	}
	return &meter{tell: o.Progress, partitions: partitions}
}

func (m *meter) add(done, records, bytes int64) {
	p := Progress{
		Done: int(m.done.Add(done)), Partitions: m.partitions,
		Records: m.records.Add(records), Bytes: m.bytes.Add(bytes),
	}
	if m.tell != nil {
		m.tell(p)
	}
}

const (
	// retryTimeout is how long a step is retried. An election takes seconds.
	retryTimeout = time.Minute
	// pause is the wait between two attempts.
	pause = 200 * time.Millisecond
)

// again runs an idempotent step, and retries it while the cluster reports a retryable error.
func again(ctx context.Context, step func() error) (err error) {
	var p *client.Problem
	attempt := func() bool {
		err = step()
		return errors.As(err, &p) && p.Retryable
	}
	wait := func(ctx context.Context) bool { return retry.Sleep(ctx, max(pause, p.RetryAfter)) }
	began := time.Now()
	if attempt() && !retry.Loop(ctx, retryTimeout-time.Since(began), wait, attempt) && ctx.Err() == nil {
		return fmt.Errorf("tried for %v: %w", retryTimeout, err)
	}
	return err
}

// code is the problem code of an error, empty if it has none.
func code(err error) string {
	if p, ok := errors.AsType[*client.Problem](err); ok {
		return p.Code
	}
	return ""
}

// gone tells that a topic was deleted, or its name is another one's.
func gone(err error) bool {
	switch code(err) {
	case "unknown_topic", "unknown_partition", "topic_id_mismatch":
		return true
	}
	return false
}
