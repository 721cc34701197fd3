package plog

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/storage/segment"
)

// A record that has left its log stays in the journal, in replaced files, and after the end of a truncated segment.
// A wipe removes those copies. Maintenance runs a wipe after a deletion or a compaction. Each checkpoint records
// whether a wipe is due, so a restart does not cancel it.

const (
	// Maintenance pauses for wipePauseFactor times the duration of the last wipe, but at most for maxWipePause.
	wipePauseFactor = 50
	maxWipePause    = 10 * time.Minute
	// wipePoll is the pause before a wipe checks again for work that other goroutines finish.
	wipePoll = 10 * time.Millisecond
)

// wipes tracks the wipes of a store.
type wipes struct {
	turn     fileLock      // held during a wipe
	begun    atomic.Uint64 // counts wipes
	finished uint64        // the number of the last successful wipe; guarded by turn
	// removals counts deletions and rewrites, and covered is its value when the last successful wipe began.
	removals, covered atomic.Uint64
	notBefore         atomic.Int64 // of the next wipe by maintenance, on Options.Monotonic
	// deleted has the value of removals after each deletion that no wipe has covered, by log.
	// With inherited, the previous process may have left further deletions.
	deleted   sync.Map
	inherited atomic.Bool
}

func (w *wipes) due() bool { return w.covered.Load() != w.removals.Load() }

// Wipe durably removes the bytes of all records that left the logs before the call, through a rewrite, a trim, a
// truncation or a deletion. Appends continue meanwhile, and concurrent calls share the work.
//
// Two kinds of bytes stay. A segment that holds a log's start offset keeps the trimmed records before that offset, so
// a caller that erases records must rewrite that segment too. Quarantined files stay as well; see Quarantined.
func (s *Store) Wipe(ctx context.Context) error {
	w := &s.wipes
	begun := w.begun.Load()
	if !w.turn.LockUnless(ctx.Done()) {
		return context.Cause(ctx)
	}
	defer w.turn.Unlock()
	if w.finished > begun {
		return nil
	}
	number := w.begun.Add(1)
	removals, began := w.removals.Load(), s.opts.Monotonic()
	err := s.runPass(ctx, &s.maint.wipeMu, s.wipe)
	now := s.opts.Monotonic()
	w.notBefore.Store(int64(now + min(wipePauseFactor*(now-began), maxWipePause)))
	if err != nil {
		return fmt.Errorf("wipe removed records: %w", s.failOnSyncError(err))
	}
	w.finished = number
	w.covered.Store(removals)
	w.inherited.Store(false)
	for id, number := range w.deleted.Range {
		if number.(uint64) <= removals {
			w.deleted.CompareAndDelete(id, number)
		}
	}
	return nil
}

// AwaitsWipe reports whether the files may still have records of a deleted log with the id.
func (s *Store) AwaitsWipe(id ID) bool {
	_, deleted := s.wipes.deleted.Load(id)
	return deleted || s.wipes.inherited.Load()
}

func (s *Store) wipePass(ctx context.Context) error {
	if !s.wipes.due() || int64(s.opts.Monotonic()) < s.wipes.notBefore.Load() {
		return nil
	}
	return s.Wipe(ctx)
}

func (s *Store) wipe(ctx context.Context) error {
	for again := true; again; {
		tails, err := s.staleTails()
		if err == nil {
			err = s.wipeJournal(ctx)
		}
		if err != nil {
			return err
		}
		again = false
		for _, t := range tails {
			done, err := t.cut()
			if err != nil {
				return err
			}
			again = again || !done
		}
	}
	for _, l := range s.allLogs() {
		l.dropTrimmed()
	}
	if err := s.requestCheckpoint(ctx, request{}); err != nil { // it empties the trash, and follows all other removals
		return err
	}
	for added, gone := s.deletions.count(); gone < added; _, gone = s.deletions.count() {
		if err := context.Cause(ctx); err != nil {
			return err
		}
		s.opts.sleep(ctx, wipePoll)
	}
	return s.syncRemovals()
}

// wipeJournal removes all frames that were written before the call. A checkpoint then covers what they recorded.
func (s *Store) wipeJournal(ctx context.Context) error {
	s.journal.BeginWipe()
	for round := 0; ; round++ {
		// Spares come first, so that the next life begins in a clean file.
		done, err := s.journal.WipeSpares(ctx, s.journalPace())
		if err != nil || done && round > 0 {
			return err
		}
		if round > 1 && !s.opts.Manual {
			s.opts.sleep(ctx, wipePoll)
		}
		// An operation runs with no cycle in flight. This operation belongs to no log, and writes no frame.
		o := newOp(&Log{}, 0, 0, func() (bool, error) { return false, s.journal.EndMarkedLife() })
		s.submit(o)
		if err := s.await(ctx, o); err != nil {
			return err
		}
		if err := s.Checkpoint(ctx); err != nil {
			return err
		}
	}
}

// staleTail is a segment whose file is longer than the segment.
type staleTail struct {
	log  *Log
	view segment.Segment
	gen  uint64
}

func (s *Store) staleTails() (tails []staleTail, err error) {
	sizes := map[string]int64{}
	for n := range shards {
		infos, err := s.opts.FS.ReadDir(s.shard(n))
		if err != nil {
			return nil, err
		}
		for _, info := range infos {
			sizes[info.Name] = info.Size
		}
	}
	for _, l := range s.allLogs() {
		views, gen := l.segmentsWhere(func(seg *segment.Segment) bool {
			size := sizes[baseName(seg.Name)]
			return size > seg.End.Pos && (seg.Sealed || size > seg.Early)
		})
		for _, view := range views {
			tails = append(tails, staleTail{l, view, gen})
		}
	}
	return tails, nil
}

// cut truncates the file at the segment's end. It does nothing after a newer truncation of the log, because recovery
// could still need the bytes that were discarded then.
func (t *staleTail) cut() (done bool, err error) {
	l := t.log
	l.lockFiles()
	defer l.io.Unlock()
	l.mu.Lock()
	seg := l.liveSegment(&t.view)
	if seg == nil || l.gen != t.gen {
		l.mu.Unlock()
		return seg == nil, nil
	}
	seg.Early, seg.Reserved = 0, 0
	view := *seg
	l.mu.Unlock()
	err = view.TruncateFile(l.s.segFiles)
	if err == nil {
		err = l.s.syncSeg(&view)
	}
	return true, l.unlessDeleted(err)
}

// dropTrimmed drops the segments below the start offset. They exist if their batches were in memory during the trim.
func (l *Log) dropTrimmed() {
	l.mu.Lock()
	found := l.unusable == nil && len(l.segs) > 0 && l.segs[0].End.Next <= l.start.Load()
	l.mu.Unlock()
	if !found {
		return
	}
	l.lockFiles()
	defer l.io.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropSegs(l.start.Load())
}

// syncRemovals makes the removal of files durable. It fails if a file could not be removed.
func (s *Store) syncRemovals() error {
	s.trashMu.Lock()
	failed := s.notRemoved
	s.notRemoved = nil
	s.trashMu.Unlock()
	var errs []error
	for _, name := range failed {
		s.discard(name)
		if _, err := s.opts.FS.Stat(name); !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, fmt.Errorf("%s cannot be removed", name))
		}
	}
	dirs := []string{path.Join(s.opts.Dir, "journal")}
	if _, err := s.opts.FS.Stat(s.deletedDir()); err == nil {
		dirs = append(dirs, s.deletedDir())
	}
	for n := range shards {
		dirs = append(dirs, s.shard(n))
	}
	for _, dir := range dirs {
		errs = append(errs, s.syncDirAt(dir))
	}
	return errors.Join(errs...)
}

// Quarantined returns the paths of the log's files in the quarantine directory. They may have any record that the log
// ever had. The store never removes them, because they may be the only copy of other records.
func (s *Store) Quarantined(id ID) (names []string, err error) {
	dir := path.Join(s.opts.Dir, quarantineDir)
	infos, err := s.opts.FS.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, info := range infos {
		if strings.HasPrefix(info.Name, fmt.Sprintf("%x-%d-", id.Topic, id.Partition)) {
			names = append(names, path.Join(dir, info.Name))
		}
	}
	return names, err
}
