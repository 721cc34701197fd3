package plog

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
)

// Log is one partition's log. Its methods are safe for concurrent use, but only its owner
// may call Append, Truncate and Reset.
type Log struct {
	s           *Store
	id          ID
	incarnation uint32

	dirty atomic.Bool // the log is queued for the next commit cycle
	// These offsets are atomic so that readers do not need mu.
	start, end, flushed atomic.Int64
	hw, stable          atomic.Int64
	purged, localPurged atomic.Int64
	backlogEnd          atomic.Int64 // see ExpectBacklog
	// settled is the offset that was passed to Settle.
	settled atomic.Int64
	// purgeLimit is the offset from which compaction must keep tombstones and transaction markers; see LimitPurge.
	purgeLimit  atomic.Int64
	purgePauses atomic.Int32 // see PausePurge
	compacting  atomic.Bool
	scrubSoon   atomic.Bool // a read has found damage, so the next pass verifies the whole log

	// io serializes changes to the log's files: by the background writer, direct writes,
	// truncation, retention and compaction. It is taken before mu.
	io    fileLock
	stale bool // the active segment's file may have discarded bytes past its end; guarded by io

	rewriteMu sync.Mutex // is held by a compaction, an erasure or a repair of this log; taken before all other locks

	stateMu       sync.Mutex // serializes access to the snapshot files; taken before mu
	stateDirDirty bool       // snapshots were removed without a directory sync; guarded by stateMu

	mu         sync.Mutex // guards the fields below; never held during I/O
	owner      Owner
	cfg        Config
	claimed    bool   // Store.Create was called for this log since Open, so cfg is set
	unusable   error  // ErrDeleted or the corruption error; nil while the log is usable
	deleteLSN  uint64 // journal sequence number of the frame that deletes the log
	wasCorrupt bool   // the log was corrupt when it was deleted, so its files are quarantined
	preparing  bool   // see prepareInBackground
	tail       tail
	staged     int64 // bytes of appended batches that no commit cycle has picked up yet
	taken      int64 // batches below this offset are durable or in the current commit cycle
	pending    int64 // bytes of in-memory batches that are not yet written to a segment
	epochs     epochs
	segs       []*segment.Segment // oldest first; each begins where the previous one ends
	emptyBase  int64              // base offset of the next segment while segs is empty
	direct     bool               // a commit cycle is writing this log directly to its segments, bypassing the journal
	// directLSN is the sequence number of the first journal frame of the direct write in progress, or 0.
	directLSN    uint64
	gen          uint64 // counts truncations and resets, so that readers can detect a concurrent one
	streamFailed bool   // a Stream failed, so all further reads go through Read
	cleaned      int64  // the log is compacted below this offset
	erased       int64  // see ErasedOffset
	late         []lateRange
	rewrites     uint64 // number of segments that compaction has replaced
	sparedSeg    uint64 // file number of a segment whose tombstones are kept only because they end the log
	replayedFrom int64  // Open replayed the batches from this offset on from the journal
	pendingSince int64  // when the oldest batch that is not in a segment arrived, in Unix milliseconds
	uploaded     int64  // see SetUploaded
	uploadedTime int64
	newest       newestRecord
	aborts       aborts
	hasAborts    bool       // the log may contain abort markers
	states       []stateRef // snapshots on disk, oldest first
}

func newLog(s *Store, id ID, incarnation uint32) *Log {
	l := &Log{s: s, id: id, incarnation: incarnation, io: newFileLock()}
	l.LimitPurge(NoPurgeLimit)
	return l
}

// ID returns the log's topic and partition.
func (l *Log) ID() ID { return l.id }

// Incarnation returns the number passed to Store.Create, which distinguishes re-created logs with the same ID.
func (l *Log) Incarnation() uint32 { return l.incarnation }

// Bind makes o the log's owner, which appends to the log and is notified when the data is durable.
func (l *Log) Bind(o Owner) {
	l.mu.Lock()
	l.owner = o
	l.mu.Unlock()
}

// SetConfig replaces the log's configuration.
func (l *Log) SetConfig(cfg Config) {
	l.mu.Lock()
	l.cfg = cfg
	l.mu.Unlock()
}

// StartOffset is the first offset that can be read.
func (l *Log) StartOffset() int64 { return l.start.Load() }

// EndOffset is the offset of the next batch to be appended. Batches below it may not be durable yet.
func (l *Log) EndOffset() int64 { return l.end.Load() }

// FlushedOffset is the offset below which all batches are durable.
func (l *Log) FlushedOffset() int64 { return l.flushed.Load() }

// SetHighWatermark sets the high watermark of a log without transactions. The next
// checkpoint stores it as a hint for restarts.
func (l *Log) SetHighWatermark(hw int64) { l.SetCommitted(hw, hw) }

// SetCommitted sets the high watermark and the last stable offset. Retention stays below
// the high watermark, and compaction below both.
func (l *Log) SetCommitted(hw, stable int64) {
	l.stable.Store(stable)
	l.hw.Store(hw)
}

// HighWatermark returns the high watermark that was last set or, after a restart, the checkpointed one.
func (l *Log) HighWatermark() int64 { return l.hw.Load() }

// MarkDirty makes the next commit cycle call the owner's Seal and write the appended batches. It is
// cheap and idempotent. The cycle starts as soon as Store.mayBegin allows, but see awaitTransaction.
func (l *Log) MarkDirty() {
	if l.dirty.Load() || l.dirty.Swap(true) {
		return
	}
	l.s.enqueue(l)
}

// maxBatch is the size limit of a batch in bytes. No node accepts a larger one from a client.
const maxBatch = 1 << 30

// Append adds a batch to the end of the log, in memory, and takes ownership of it. Read sees the batch
// immediately. Call MarkDirty to have it written to disk. Calls of Append must not overlap.
//
// h must be the batch's header. The batch must start at EndOffset and must not exceed 1 GiB. A batch
// that is larger than Store.MaxBatchBytes gets a journal file of its own.
func (l *Log) Append(batch []byte, h record.Header) {
	if len(batch) > maxBatch || h.Size() != len(batch) {
		panic(fmt.Sprintf("plog: log %s: batch of %d bytes, header says %d, limit is %d",
			l.id, len(batch), h.Size(), maxBatch))
	}
	l.mu.Lock()
	if l.unusable != nil { // the owner learns of this through Owner.Failed
		l.mu.Unlock()
		return
	}
	if end := l.end.Load(); h.BaseOffset != end || h.NextOffset() <= end {
		l.mu.Unlock()
		panic(fmt.Sprintf("plog: log %s ends at %d, batch has offsets %d to %d", l.id, end, h.BaseOffset, h.LastOffset()))
	}
	l.push(batch, &h)
	l.staged += int64(len(batch))
	early := l.direct && l.staged >= l.s.earlyBytes()
	l.mu.Unlock()
	if early {
		signal(l.s.appendedEarly)
	}
	if h.Transactional() {
		l.s.transactional.Store(true)
	}
}

// push appends a batch to the in-memory tail and updates the log's counters. The caller holds l.mu.
func (l *Log) push(b []byte, h *record.Header) {
	l.tail.push(b, h)
	now := l.s.clock.recent.Load()
	if l.cfg.LateAfter > 0 { // it can be shorter than the age of the recent time
		now = l.s.clock.latest()
	}
	if h.Count > 0 && l.isLate(h.MaxTimestamp, now) {
		l.noteLate(h.BaseOffset, h.NextOffset(), now)
		l.tail.q[len(l.tail.q)-1].late = now
	}
	if a, ok := abortedBy(h, b); ok {
		l.addAbort(a)
		l.hasAborts, l.tail.q[len(l.tail.q)-1].aborts = true, true
	}
	if l.pending == 0 {
		l.pendingSince = now
	}
	if h.CompactionGaps() {
		l.notePurged(h.NextOffset())
	}
	l.epochs.add(h.LeaderEpoch, h.BaseOffset)
	l.pending += int64(len(b))
	l.s.unwritten.Add(int64(len(b)))
	l.s.tailCost.Add(cost(len(b), 1))
	l.end.Store(h.NextOffset())
}

// EpochEnd implements OffsetForLeaderEpoch (KIP-101). It returns the log's largest epoch that
// is at most the requested one, and the offset after that epoch's last batch. For an epoch
// older than the log's first, it returns the requested epoch and the start of the first. It
// returns -1, -1 if the log has no epochs or the requested epoch is newer than all of them.
func (l *Log) EpochEnd(epoch int32) (foundEpoch int32, endOffset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.end(epoch, l.start.Load(), l.end.Load())
}

// EpochAt returns the leader epoch in which the record at offset was appended, even if
// compaction has removed the record. It returns -1 if offset is outside the log.
func (l *Log) EpochAt(offset int64) int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if offset < l.start.Load() || offset >= l.end.Load() {
		return -1
	}
	return l.epochs.at(offset)
}

// LastEpoch is the leader epoch of the last batch, -1 if there is none.
func (l *Log) LastEpoch() int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.epochs); n > 0 {
		return l.epochs[n-1].epoch
	}
	return -1
}

func (l *Log) checkUsable() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.unusable
}
