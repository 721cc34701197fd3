package plog

import (
	"cmp"
	"context"
	"crypto/rand"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/chroniklog/chronik/storage/vfs"
)

// Options configures a Store. Dir and Fatal are required.
type Options struct {
	FS     vfs.FS // default vfs.OS()
	Dir    string // data directory; created if it is missing
	Logger *slog.Logger
	// Now is the wall clock, used for retention and for the timestamps of commit cycles.
	Now func() time.Time
	// Monotonic is a clock that never jumps; its origin is arbitrary. Retention uses it to detect jumps of
	// Now. Default: the time since Open.
	Monotonic func() time.Duration
	// Random generates the store's id. Default crypto/rand.
	Random io.Reader

	// JournalFileBytes is the size of a journal file, which determines MaxBatchBytes. Default 64 MiB.
	JournalFileBytes int64
	// MaxUnwritten limits the bytes that are not yet in segments and are therefore pinned in
	// memory. Reserve blocks at the limit. Default 256 MiB.
	MaxUnwritten int64
	// WriteBehindBytes is how many journaled bytes may accumulate before the background
	// writer writes them to segments. Default MaxUnwritten/8, at most 8 MiB. With the default
	// DirectBytes, it is at most four times that.
	WriteBehindBytes int64
	// CheckpointBytes limits how much recovery has to read. A checkpoint is taken each time this many
	// bytes have been written, to the journal or directly to segments. Default 2 × JournalFileBytes.
	CheckpointBytes int64
	// DirectBytes is the size from which a log's batches in one commit cycle bypass the journal and are
	// written directly to the log's segment. Once a cycle has twice this size, an eighth is enough for
	// the remaining logs, as it is for a backlog. Negative disables direct writes. The default is 512 KiB, and
	// down to 64 KiB on a disk with little bandwidth.
	DirectBytes int64
	// CommitDepth is the number of commit cycles that may be in flight together, at most MaxCommitDepth; see
	// Store.AllowOverlap. The default depends on the measured time of a sync.
	CommitDepth int
	// TailBytes is the memory budget for caching the most recent batches of all logs. Default 64 MiB.
	TailBytes int64
	// AbortMarkers is the minimum number of recent transaction abort markers that a log keeps in memory.
	// Older ones are read from segments. Default 32,768. Tests lower it.
	AbortMarkers int
	// MaxOpenFiles limits the number of open segment and index files. Default 1024.
	MaxOpenFiles int
	// ReserveBytes is the disk space to keep free by rejecting appends. Default 1 GiB, but
	// at most 5% of the disk; negative disables the reserve.
	ReserveBytes   int64
	reserveDefault bool

	// MaintenanceInterval is the time between runs of retention, compaction and scrubbing (checksum
	// verification). Default 30 s. If it is negative, they run only when Maintain is called.
	MaintenanceInterval time.Duration
	// CompactionMemory limits the key map of one compaction pass, in bytes. Default 64 MiB.
	CompactionMemory int64
	// MaintenanceRate limits the reads of compaction and scrubbing, in bytes per second.
	// Default 64 MiB; negative means unlimited.
	MaintenanceRate int64
	// ScrubInterval is how often each segment is verified, unless its retention is short. Default 1 day; negative disables it.
	ScrubInterval time.Duration

	// Fatal is called once, with the cause, when a write or a sync fails. It must exit the
	// process, because the disk's contents are unknown.
	Fatal func(error)
	// OnCorrupt is called for a log whose durable data is unreadable, and must not block. If it is set, Open continues
	// with the other logs; otherwise Open fails. A log that is still usable has damage; see Log.Survey.
	OnCorrupt func(ID, error)
	Metrics   *Metrics

	treeFiles int // file count from which one file system sync replaces per-file syncs; tests set it
	// garbageBytes is how many bytes of replaced segment files compaction may accumulate before it requests
	// a checkpoint, which deletes those files. Tests set it.
	garbageBytes int64
	// spacePause is the time between retries on a full disk. Tests shorten it.
	spacePause time.Duration
	// directDefault lowers DirectBytes on a disk with little bandwidth.
	directDefault bool
	// sleep paces background work. Tests replace it.
	sleep func(context.Context, time.Duration)
	// pause is a test hook, called at points where other goroutines may interleave.
	pause func(where string)

	// Staging, if set, delays the start of a commit cycle while it is locked. A caller holds it to get the
	// batches of many clients into one cycle.
	Staging sync.Locker

	// NoSync skips every sync. It exists to prove that the crash tests detect missing syncs.
	NoSync bool
	// AckOutOfOrder makes SyncCycle acknowledge its cycle at once. It exists to prove that simulations detect that.
	AckOutOfOrder bool
	// Manual makes the store start no goroutines, for simulators; see StartCycle.
	Manual bool
	// Room is called when the disk is full and Manual is set, instead of waiting for space. It must free disk space.
	Room func()
}

// Metrics are callbacks for the store's events. Nil funcs are skipped; none may block.
type Metrics struct {
	Cycle      func(*Cycle)                          // a commit cycle ended
	Backlog    func(bytes int64)                     // bytes not yet in segments, after each commit cycle
	Journal    func(files int, bytes int64)          // size of the journal files in use, after each checkpoint
	Checkpoint func(took time.Duration, bytes int64) // bytes is the size of the checkpoint file
	Retained   func(segments int, bytes int64)       // retention removed these segments
	Compacted  func(before, after int64)             // size in bytes of the segments that a compaction rewrote
	Scrubbed   func(bytes int64)
	Corrupt    func()
}

func (o *Options) setDefaults() {
	o.FS = cmp.Or(o.FS, vfs.OS())
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Monotonic == nil {
		start := time.Now()
		o.Monotonic = func() time.Duration { return time.Since(start) }
	}
	o.Random = cmp.Or(o.Random, rand.Reader)
	if o.Metrics == nil {
		o.Metrics = &Metrics{}
	}
	if o.Staging == nil {
		o.Staging = new(sync.Mutex)
	}
	if o.pause == nil {
		o.pause = func(string) {}
	}
	if o.sleep == nil {
		o.sleep = sleep
	}
	o.sizes()
}

func (o *Options) sizes() {
	o.JournalFileBytes = cmp.Or(o.JournalFileBytes, 64<<20)
	o.MaxUnwritten = cmp.Or(o.MaxUnwritten, 256<<20)
	o.WriteBehindBytes = cmp.Or(o.WriteBehindBytes, min(o.MaxUnwritten/8, 8<<20))
	o.CheckpointBytes = cmp.Or(o.CheckpointBytes, 2*o.JournalFileBytes)
	o.directDefault = o.DirectBytes == 0
	o.DirectBytes = cmp.Or(o.DirectBytes, 512<<10)
	o.TailBytes = cmp.Or(o.TailBytes, 64<<20)
	o.reserveDefault = o.ReserveBytes == 0
	o.ReserveBytes = cmp.Or(o.ReserveBytes, 1<<30)
	o.CompactionMemory = cmp.Or(o.CompactionMemory, 64<<20)
	o.MaintenanceRate = cmp.Or(o.MaintenanceRate, 64<<20)
	o.garbageBytes = cmp.Or(o.garbageBytes, 256<<20)
	o.spacePause = cmp.Or(o.spacePause, 200*time.Millisecond)
	o.treeFiles = cmp.Or(o.treeFiles, defaultTreeFiles)
	if o.AbortMarkers <= 0 {
		o.AbortMarkers = recentAborts
	}
	o.MaxOpenFiles = cmp.Or(o.MaxOpenFiles, 1024)
	o.MaintenanceInterval = cmp.Or(o.MaintenanceInterval, 30*time.Second)
	o.ScrubInterval = cmp.Or(o.ScrubInterval, 24*time.Hour)
}

// Config is the part of a topic's configuration that applies to its logs. The zero value
// keeps everything, in segments of 1 GiB.
type Config struct {
	SegmentBytes int64         // maximum size of a segment; 0 means 1 GiB
	SegmentAge   time.Duration // age at which the active segment is sealed; 0 means never
	// RestoredAt, in Unix milliseconds, is the earliest time from which Retention counts for any record.
	RestoredAt int64
	// Delete enables retention (cleanup.policy=delete). It removes records that are older than
	// Retention, and the oldest records in excess of RetentionBytes. A limit of 0 or less is disabled.
	Delete         bool
	Retention      time.Duration
	RetentionBytes int64
	// LocalRetention and LocalRetentionBytes are additional limits for uploaded records; see Log.SetUploaded.
	LocalRetention      time.Duration
	LocalRetentionBytes int64
	// Compact keeps only the last record of each key (cleanup.policy=compact).
	Compact bool
	// Listed means that clients read the whole log for its current values. See Log.outgrown.
	Listed bool
	// Provisional means that committed records may still be replaced, so compaction stays below Log.SettledEnd.
	Provisional bool
	// MinCompactionLag is the age that a record must reach before it is compacted.
	MinCompactionLag time.Duration
	// MaxCompactionLag forces compaction, regardless of MinDirtyRatio, when an uncompacted
	// segment reaches this age. The active segment is sealed at this age too. 0 disables it.
	MaxCompactionLag time.Duration
	// DeleteRetention is how long a tombstone is kept after its segment was first compacted.
	DeleteRetention time.Duration
	// MinDirtyRatio is the share of a log's bytes that must be uncompacted for maintenance
	// to compact it (min.cleanable.dirty.ratio). Default 0.5.
	MinDirtyRatio float64
	// LateAfter, unless 0, is an age from which the arrival time of a batch is kept; see Log.LateArrivalOf.
	LateAfter time.Duration
}

// sealAge returns the age at which the active segment is sealed, or 0 if there is no age limit.
func (c *Config) sealAge() time.Duration {
	if c.Compact && c.MaxCompactionLag > 0 && (c.SegmentAge <= 0 || c.MaxCompactionLag < c.SegmentAge) {
		return c.MaxCompactionLag
	}
	return c.SegmentAge
}

const maxSegmentBytes = 1<<32 - 1<<20 // a segment's index stores byte positions in 32 bits

func (c *Config) segmentBytes() int64 {
	if c.SegmentBytes <= 0 {
		return 1 << 30
	}
	return min(c.SegmentBytes, maxSegmentBytes)
}
