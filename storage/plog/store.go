package plog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/storage/journal"
	"github.com/chroniklog/chronik/storage/segment"
	"github.com/chroniklog/chronik/storage/vfs"
)

// Store is a data directory: its logs, the journal that they share, and the
// goroutines that serve them.
type Store struct {
	opts     Options
	id       [16]byte
	lock     io.Closer
	journal  *journal.Journal
	segFiles *segment.Files
	tree     vfs.Tree    // syncs all segments with one call; nil if the file system cannot
	gradual  vfs.Gradual // nil if the file system cannot write back and delete in steps

	journaled       atomic.Uint64 // journal frames below this log sequence number (LSN) are durable
	lastFileNumber  atomic.Uint64 // highest file number assigned so far
	unwritten       atomic.Int64  // bytes not yet in segments
	tailCost        atomic.Int64  // bytes of memory used by all logs' caches of recent batches
	replayBytes     atomic.Int64  // bytes that recovery would have to read
	measuredDirect  atomic.Int64  // see directBytes
	committedBytes  atomic.Int64  // that all commit cycles have written so far
	journaledBytes  atomic.Int64  // the journal space that they have used, in whole pages
	clock           clock
	arrivalsDirty   atomic.Bool // a segment's Late time has changed and is not in a checkpoint yet
	lastCycleDirect atomic.Bool // the last commit cycle has written directly, and no checkpoint was requested for that
	omitLate        atomic.Bool // checkpoints omit the segments' Late times; see PersistArrivalTimes
	savePurged      atomic.Bool // checkpoints record each log's PurgedOffset; see PersistPurgedOffsets
	// nextWriteBehind is the value of unwritten at which the background writer should next write batches to segments.
	nextWriteBehind atomic.Int64
	overlapAllowed  atomic.Bool // see AllowOverlap
	overlapping     atomic.Bool // see OverlapsCycles
	diskFull        atomic.Bool
	exhausted       atomic.Bool // the disk is too full even for replicated records; see DiskExhausted
	aborted         atomic.Bool
	// journalFull is set when a commit cycle has run out of disk space for the journal. The background
	// writer then writes all batches to segments, so that journal files can be recycled.
	journalFull atomic.Bool

	mu       sync.RWMutex // guards logs and replaced
	logs     map[ID]*Log
	replaced map[*Log]struct{} // logs that Create has replaced and that are still being deleted

	queueMu       sync.Mutex // guards the fields below
	queue         []*Log     // logs with new batches for the next commit cycle
	ops           []*op
	opsErr        error // once set, new operations fail with this error
	spareQueue    []*Log
	wakeup        chan struct{} // capacity 1; signals that queue or ops has work
	appendedEarly chan struct{} // capacity 1; signals an append to a log that is being written directly
	// transactional is set if a batch or marker of a transaction was appended since the last commit cycle began.
	transactional atomic.Bool

	// These fields belong to the goroutine that runs the commit cycles.
	lsn             uint64         // log sequence number of the next journal frame
	flights         []*activeCycle // the overlapping cycles that are not yet acknowledged, oldest first
	spareFrames     []journal.Frame
	spareParts      []part
	overlapPrepared bool          // the directory has overlapFormat
	overlapRetry    time.Duration // when to try again to raise it, on Options.Monotonic; 0 before a failure
	confirmDue      bool          // the next cycle must write a frame; see confirmDelay
	depth           depthControl
	liveSync        liveSync
	diskRate        diskRate
	// needsCheckpoint is set if the disk was too full for Open to write a checkpoint. The first commit cycle then
	// writes it. Before that, it syncs the logs in torn, whose last write to a segment was interrupted by a crash.
	needsCheckpoint bool
	torn            []*Log
	sinceSpaceCheck int64 // bytes written since a commit cycle last checked the free disk space
	// turns counts the starts and ends of commit cycles, so it is odd while one runs; see Turns.
	turns atomic.Uint64

	manual manualState // used only with Options.Manual

	// These fields belong to the background writer.
	seq        uint64 // sequence number of the last checkpoint
	nextCopy   int    // which of the checkpoint's two copies (0 or 1) to overwrite first
	writerWake chan struct{}

	requestMu      sync.Mutex // guards requests and requestsClosed
	requests       []request
	requestsClosed bool

	evictMu     sync.Mutex // guards cachedQueue
	cachedQueue refQueue

	trashMu      sync.Mutex // guards the fields below
	garbage      []string   // files that no log references any more
	emptying     bool       // a checkpoint has taken the list of garbage files and is still deleting them
	toQuarantine []logKey   // corrupt logs that were deleted or replaced
	notRemoved   []string   // files whose removal has failed; the next wipe tries again

	spaceMu        sync.Mutex // guards the fields below
	lastSpaceCheck time.Duration
	spaceChanged   chan struct{} // closed to wake Reserve calls; nil if none is waiting
	journalStalled chan struct{} // in the closed state while a commit cycle waits for disk space

	writebackTurn chan struct{} // capacity 1; full during a step of background work and its pause; see pacer
	writebackStep int64         // guarded by writebackTurn; 0 before the first step

	maint     maintenance
	deletions deletions
	wipes     wipes

	failMu sync.Mutex
	failed error

	committer sync.WaitGroup
	wg        sync.WaitGroup  // all goroutines except the committer
	running   context.Context // canceled to stop the background goroutines
	stop      context.CancelFunc
	stopping  chan struct{} // closed by Close and Abort
	closeOnce sync.Once
	closeErr  error

	preparations sync.WaitGroup // see prepareInBackground; the committer waits for them
	prepareSlots chan struct{}  // limits how many run concurrently
}

// MaxBatchBytes is the size of the largest batch that fits in a journal file, and so the limit for
// clients. Replicated batches may be larger, because the leader may have larger journal files.
func (s *Store) MaxBatchBytes() int { return s.journal.MaxPayload() }

// Create returns the log with the given id, creating it if necessary. It does no I/O: files are
// created on the first write.
//
// incarnation increases each time the replica is re-created. An existing log with a lower incarnation
// is deleted first, or quarantined if it is corrupt. If the existing log has a higher one, Create
// returns ErrStaleIncarnation. If it has the same one and is corrupt, Create returns ErrCorrupt.
func (s *Store) Create(id ID, cfg Config, incarnation uint32) (*Log, error) {
	if err := s.failure(); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.logs[id]
	if l != nil && l.incarnation < incarnation {
		s.replaced[l] = struct{}{}
		s.submit(s.deletion(l)) // ordered before any append to the new log
		l = nil
	}
	if l == nil {
		l = newLog(s, id, incarnation)
		l.cfg, l.claimed = cfg, true
		s.logs[id] = l
		return l, nil
	}
	if l.incarnation > incarnation {
		return nil, fmt.Errorf("create log %s: %w: %d, the store has %d", id, ErrStaleIncarnation, incarnation, l.incarnation)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unusable != nil {
		return nil, fmt.Errorf("create log %s: %w", id, l.unusable)
	}
	if l.claimed {
		l.cfg = cfg
	} else {
		l.claim(cfg)
	}
	return l, nil
}

// Log returns the log with the given id, if the store has it.
func (s *Store) Log(id ID) (*Log, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	l, ok := s.logs[id]
	return l, ok
}

// IDs returns the sorted IDs of all logs, including recovered logs for which Create was not called.
func (s *Store) IDs() []ID { return s.list(func(*Log) bool { return true }) }

// Unclaimed lists the recovered logs for which Create was not called. Their topics may be
// deleted, or not known to this node yet.
func (s *Store) Unclaimed() []ID {
	return s.list(func(l *Log) bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return !l.claimed
	})
}

func (s *Store) list(want func(*Log) bool) []ID {
	var ids []ID
	s.mu.RLock()
	for _, l := range s.logs {
		if want(l) {
			ids = append(ids, l.id)
		}
	}
	s.mu.RUnlock()
	slices.SortFunc(ids, compareIDs)
	return ids
}

// Size returns the total size of all logs in bytes. It locks one log at a time, and takes
// about 10 ms for 100,000 logs.
func (s *Store) Size() (bytes int64) {
	for _, l := range s.allLogs() {
		bytes += l.Size()
	}
	return bytes
}

// allLogs returns the current logs, and also those that Create has replaced and that are still being deleted.
func (s *Store) allLogs() []*Log {
	s.mu.RLock()
	defer s.mu.RUnlock()
	all := make([]*Log, 0, len(s.logs)+len(s.replaced))
	all = slices.AppendSeq(all, maps.Values(s.logs))
	all = slices.AppendSeq(all, maps.Keys(s.replaced))
	if s.opts.Manual {
		return sortLogs(all)
	}
	return all
}

// drop removes a deleted log from the store. If a newer log with the same ID has replaced it, the newer log stays.
func (s *Store) drop(l *Log) {
	s.mu.Lock()
	if s.logs[l.id] == l {
		delete(s.logs, l.id)
	}
	delete(s.replaced, l)
	s.mu.Unlock()
}

// failure returns ErrFailed with its cause if the store has failed, and nil otherwise.
func (s *Store) failure() error {
	s.failMu.Lock()
	defer s.failMu.Unlock()
	return s.failed
}

// fail marks the store as failed, so that it rejects all further work. Only the first call has an effect.
func (s *Store) fail(cause error) {
	s.failMu.Lock()
	first := s.failed == nil
	if first {
		s.failed = fmt.Errorf("%w: %w", ErrFailed, cause)
	}
	s.failMu.Unlock()
	if first {
		s.rejectOps(s.failed)
		if s.opts.Fatal != nil {
			s.opts.Fatal(cause)
		}
		s.wake()
	}
}

// failOwners reports err to every log's owner and to all queued operations.
func (s *Store) failOwners(err error) {
	for _, l := range s.allLogs() {
		l.failOwner(err)
	}
	s.rejectOps(err)
}

// failOwner unbinds the log's owner and calls its Failed method.
func (l *Log) failOwner(err error) {
	l.mu.Lock()
	o := l.owner
	l.owner = nil
	l.mu.Unlock()
	if o != nil {
		o.Failed(err)
	}
}

// rejectOps fails all queued and future operations with err.
func (s *Store) rejectOps(err error) {
	s.queueMu.Lock()
	ops := s.ops
	s.ops = nil
	if s.opsErr == nil {
		s.opsErr = err
	}
	s.queueMu.Unlock()
	for _, o := range ops {
		o.finish(err)
	}
}

// Close makes all appended data durable and closes the directory. Owners should have stopped appending.
// If ctx is done first, Close stops as Abort does; acknowledged data is safe in the journal.
func (s *Store) Close(ctx context.Context) error {
	s.closeOnce.Do(func() {
		s.closeErr = s.close(ctx)
	})
	return s.closeErr
}

// Abort stops the store without writing anything more, as if the process were killed. It is for tests.
func (s *Store) Abort() {
	s.closeOnce.Do(func() {
		s.aborted.Store(true)
		s.closeErr = s.close(context.Background())
	})
}

func (s *Store) close(ctx context.Context) error {
	close(s.stopping)
	s.stop()
	s.committer.Wait()
	s.abandonFlights()
	s.rejectOps(ErrClosed) // before wg.Wait: queued operations hold locks that the background writer may wait for
	s.wg.Wait()
	defer s.maint.lockAll()() // waits for running Maintain and Scrub calls
	var err error
	if s.failure() == nil && !s.aborted.Load() {
		undo := context.AfterFunc(ctx, func() { s.aborted.Store(true) })
		if err = s.checkpoint(true, true); s.aborted.Load() {
			err = context.Cause(ctx)
		}
		s.deleteStep(true) // an earlier release would never free these files
		undo()
	}
	for _, l := range s.allLogs() {
		l.failOwner(ErrClosed)
	}
	return errors.Join(err, s.closeFiles(), s.journal.Close(), s.lock.Close())
}

func (s *Store) closeFiles() error {
	err := s.segFiles.Close()
	if s.tree != nil {
		err = errors.Join(err, s.tree.Close())
	}
	return err
}
