package plog

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/chroniklog/chronik/storage/segment"
)

// flushers is the number of logs that are written and synced concurrently. Concurrent
// syncs of small files share the file system's journal commits.
const flushers = 8

// minWriteBehind is the least number of unwritten bytes for which writeBehind writes a log to its segment. A
// smaller write would take about as long, so it is better to wait for more data.
const minWriteBehind = 32 << 10

// writeBehind writes journaled batches from memory to segments, without a sync. It normally skips logs with little
// to write. Once half of Options.MaxUnwritten is in use, it writes all logs, because producers block at that limit.
func (s *Store) writeBehind() error {
	minBytes := int64(minWriteBehind)
	if s.unwritten.Load() >= s.opts.MaxUnwritten/2 || s.opts.WriteBehindBytes < minWriteBehind {
		minBytes = 1
	}
	var logs atomic.Int64
	err := s.eachLog(func(l *Log) error {
		logs.Add(1)
		return l.writeBack(minBytes)
	})
	// A pass visits every log, so many logs make passes rarer.
	step := max(s.writeBehindBytes()/4, min(logs.Load()<<10, s.opts.MaxUnwritten/32))
	// Producers block at MaxUnwritten, so a threshold near it might never be reached.
	s.nextWriteBehind.Store(min(s.unwritten.Load()+step, s.opts.MaxUnwritten/2))
	if err != nil {
		return err
	}
	return s.writeBackSegments(minWriteBehind)
}

// needsWriteBehind reports whether enough bytes are waiting in memory to run writeBehind. That function skips
// small logs, so their bytes remain. nextWriteBehind keeps those bytes from triggering one run after another.
func (s *Store) needsWriteBehind() bool {
	return s.unwritten.Load() >= max(s.writeBehindBytes(), s.nextWriteBehind.Load())
}

// writeBack writes the log's journaled batches to segments if they total at least minBytes. The background writer
// calls it. While a commit cycle waits for journal space, writeBack skips a locked log to avoid a deadlock. The
// lock may be held until that cycle ends, and the cycle cannot end until the background writer frees space.
func (l *Log) writeBack(minBytes int64) error {
	l.mu.Lock()
	idle := l.unusable != nil || l.pending < minBytes
	l.mu.Unlock()
	if idle {
		return nil
	}
	if !l.io.LockUnless(l.s.journalStall()) {
		return nil
	}
	defer l.io.Unlock()
	err := l.flush(l.flushed.Load(), 0)
	l.s.wakeReservers()
	return err
}

// defaultTreeFiles is the file count from which one sync of the whole file system is faster than one
// sync per file. For 10,000 small files on ext4, the single sync took 0.2 to 0.8 s and the separate
// syncs 0.8 to 1.9 s. The single sync also delayed the journal's syncs less.
const defaultTreeFiles = 128

// flushAll writes all journaled batches to segments and syncs them.
func (s *Store) flushAll() error {
	if err := s.eachLog(func(l *Log) error { return l.writeBack(1) }); err != nil {
		return err
	}
	s.nextWriteBehind.Store(0)
	if err := s.writeBackSegments(1); err != nil {
		return err
	}
	var todo []unsynced
	files := 0
	for _, l := range s.allLogs() {
		if u := l.unsyncedMarks(); len(u.segs) > 0 {
			todo = append(todo, u)
			files += len(u.segs)
		}
	}
	if s.tree != nil && files >= s.opts.treeFiles && !s.opts.NoSync {
		if err := s.failOnSyncError(s.segFiles.SyncAll()); err != nil {
			return err
		}
	} else if err := s.parallel(len(todo), flushers, func(i int) error { return todo[i].sync() }); err != nil {
		return err
	}
	var named [shards]bool
	for i := range todo {
		if shard := shardOf(todo[i].log.id); todo[i].needsDirSync && !named[shard] {
			if err := s.syncDir(shard); err != nil {
				return err
			}
			named[shard] = true
		}
	}
	for i := range todo {
		s.opts.pause("between")
		todo[i].publish()
	}
	return nil
}

// unsynced is a point-in-time list of a log's segments that have unsynced data.
type unsynced struct {
	log          *Log
	gen          uint64
	segs         []*segment.Segment
	copies       []segment.Segment // the state of segs when the list was taken
	needsDirSync bool              // a file's directory entry is not durable yet
}

func (l *Log) unsyncedMarks() unsynced {
	l.mu.Lock()
	defer l.mu.Unlock()
	u := unsynced{log: l, gen: l.gen}
	// Skip a log during a direct write, which syncs the segments itself and may still be undone.
	if l.unusable != nil || l.direct {
		return u
	}
	for _, seg := range l.unsyncedSegs() {
		u.segs = append(u.segs, seg)
		u.copies = append(u.copies, *seg)
		u.needsDirSync = u.needsDirSync || !seg.Named
	}
	return u
}

func (u *unsynced) sync() error {
	for i := range u.copies {
		if err := u.log.s.syncSeg(&u.copies[i]); err != nil {
			return u.log.unlessDeleted(err)
		}
	}
	return nil
}

// publish marks the segments as synced. A segment that has changed since the list was
// taken stays unsynced until the next flushAll.
func (u *unsynced) publish() {
	l := u.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unusable != nil || l.gen != u.gen || l.direct {
		return
	}
	for i, seg := range u.segs {
		seg.Named = true
		if seg.End == u.copies[i].End && seg.Index.Name == u.copies[i].Index.Name {
			seg.Synced, seg.SyncedPages = seg.End, u.copies[i].Index.Pages
		}
	}
}

// eachLog calls do for every log, several at a time, until a call fails.
func (s *Store) eachLog(do func(*Log) error) error {
	logs := s.allLogs()
	return s.parallel(len(logs), flushers, func(i int) error { return do(logs[i]) })
}

// parallel calls do for 0 to n-1, up to workers at a time, until a call fails.
func (s *Store) parallel(n, workers int, do func(int) error) error {
	var (
		wg   sync.WaitGroup
		mu   sync.Mutex
		next int
		errs error
	)
	work := func() {
		for {
			mu.Lock()
			i := next
			next++
			stop := i >= n || errs != nil
			mu.Unlock()
			if stop {
				return
			}
			if err := do(i); err != nil {
				mu.Lock()
				errs = errors.Join(errs, err)
				mu.Unlock()
			}
		}
	}
	for i := 1; i < min(workers, n) && !s.opts.Manual; i++ {
		wg.Go(work)
	}
	work()
	wg.Wait()
	return errs
}
