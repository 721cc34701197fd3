package plog

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/chroniklog/chronik/storage/journal"
)

// A part is the range of one log's batches that a commit cycle writes.
type part struct {
	log     *Log
	owner   Owner
	from    int64 // offset of the first batch
	end     int64
	bytes   int64
	batches int
	direct  bool // written directly to the segments, bypassing the journal
	locked  bool // the commit cycle holds the log's file lock (Log.io) for a direct write

	catchingUp bool // see ExpectBacklog
}

func (s *Store) enqueue(l *Log) {
	s.queueMu.Lock()
	s.queue = append(s.queue, l)
	s.queueMu.Unlock()
	s.wake()
}

func (s *Store) wake() {
	select {
	case s.wakeup <- struct{}{}:
	default:
	}
}

// runCommitter runs commit cycles until the store is closed. Logs that get new batches during
// a cycle are written by the next one, which starts as soon as the current cycle's sync has returned.
func (s *Store) runCommitter() {
	defer s.committer.Done()
	defer s.preparations.Wait()
	for {
		idle := !s.hasWork()
		select {
		case <-s.wakeup:
			if idle {
				s.awaitTransaction()
			}
		case <-s.stopping:
			s.preparations.Wait() // each queues its log again
			if s.aborted.Load() || !s.hasWork() {
				return
			}
		}
		if err := s.failure(); err != nil {
			s.failOwners(err)
			return
		}
		// Let the producers that the last commit cycle acknowledged append their next batches first. One cycle for
		// all of them is cheaper than two smaller ones. Gosched returns at once if no other goroutine is runnable.
		runtime.Gosched()
		s.transactional.Store(false)
		s.opts.Staging.Lock()
		s.turns.Add(1)
		s.opts.Staging.Unlock()
		err := s.cycle()
		s.turns.Add(1)
		if err != nil {
			if !errors.Is(err, ErrClosed) {
				s.fail(err)
			}
			s.failOwners(cmp.Or(s.failure(), ErrClosed))
			return
		}
	}
}

// awaitTransaction delays the commit cycle of an idle store that has got part of a transaction. The parts for its other
// partitions arrive from their leaders moments later, and would otherwise wait for two syncs.
func (s *Store) awaitTransaction() {
	const (
		share   = 8                // the wait is this fraction of a commit cycle
		minWait = time.Millisecond // a shorter sleep takes about as long
		maxWait = 5 * time.Millisecond
	)
	if wait := time.Duration(s.liveSync.typical.Load()) / share; wait >= minWait && s.transactional.Load() {
		s.opts.sleep(s.running, min(wait, maxWait))
	}
}

// Turns lets a watchdog detect a stuck commit goroutine. n grows whenever a commit cycle begins, ends or
// retries on a full disk, and busy reports whether a cycle is running. If busy stays true and n does not
// change for a long time, the goroutine is stuck in a write, a sync or an Owner method.
func (s *Store) Turns() (n uint64, busy bool) {
	n = s.turns.Load()
	return n, n%2 == 1
}

func (s *Store) hasWork() bool {
	s.queueMu.Lock()
	defer s.queueMu.Unlock()
	return len(s.queue) > 0 || len(s.ops) > 0
}

// cycle runs one commit cycle. It applies the queued operations in order, collects the logs' new batches, and makes
// both durable. Batches go through the journal, unless a log has enough of them to write directly to its segments.
func (s *Store) cycle() error { return s.complete(s.gather()) }

// activeCycle is the state of a commit cycle that has collected its work (gather) but is not yet durable (complete).
type activeCycle struct {
	Cycle
	ops []*op
	err error
}

// gather begins a commit cycle: it applies the queued operations, collects the batches and starts the direct writes.
func (s *Store) gather() *activeCycle {
	u := &activeCycle{Cycle: Cycle{Start: s.opts.Now()}}
	var logs []*Log
	if u.err = s.deferredCheckpoint(); u.err != nil {
		return u
	}
	logs, u.ops = s.takeQueue()
	s.cycleOps = u.ops
	s.frames, s.parts, s.directs = s.frames[:0], s.parts[:0], 0
	for _, o := range u.ops {
		s.apply(o)
	}
	s.opts.pause("between")
	for _, l := range logs {
		s.take(l, &u.Cycle)
	}
	if s.directs > 0 {
		u.err = s.writeDirect()
	}
	return u
}

// deferredCheckpoint writes the checkpoint that Open could not write because the disk was
// full. It retries until there is space.
func (s *Store) deferredCheckpoint() error {
	if !s.needsCheckpoint {
		return nil
	}
	s.beginJournalStall()
	defer s.endJournalStall()
	for s.needsCheckpoint {
		err := s.syncTornLogs()
		if err == nil {
			err = s.requestCheckpoint(s.running, request{})
		}
		if isDiskFull(err) {
			err = s.awaitSpace(err)
			s.turns.Add(2)
		} else if err == nil {
			s.needsCheckpoint = false
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// syncTornLogs syncs the logs in s.torn. A crash interrupted their last write to a segment, and the
// disk was too full for Open to repair them.
func (s *Store) syncTornLogs() error {
	for len(s.torn) > 0 {
		l := s.torn[0]
		locked := l.io.TryLock()
		if !locked && !s.lockedForCycle(l) {
			time.Sleep(time.Millisecond) // a reader or background maintenance holds the log's file lock
			continue
		}
		err := l.flushAndSync()
		if locked {
			l.io.Unlock()
		}
		if err != nil {
			return err
		}
		s.torn = s.torn[1:]
	}
	return nil
}

// lockedForCycle reports whether a queued operation, such as a trim, holds the log's file lock (Log.io). That
// operation only waits for the commit goroutine. So the commit goroutine may write the log's files without the lock.
func (s *Store) lockedForCycle(l *Log) bool {
	s.queueMu.Lock()
	defer s.queueMu.Unlock()
	return slices.ContainsFunc(s.ops, func(o *op) bool { return o.log == l && o.unlock })
}

// complete makes the work that gather collected durable, and notifies the logs' owners and the waiting operations.
func (s *Store) complete(u *activeCycle) error {
	if u.err == nil {
		u.err = s.run(&u.Cycle)
	}
	if u.err != nil {
		s.releaseParts()
		for _, o := range u.ops {
			o.finish(fmt.Errorf("%w: %w", ErrFailed, u.err))
		}
		return u.err
	}
	s.finish(&u.Cycle, u.ops)
	s.account()
	return nil
}

// run writes and syncs the commit cycle's data, and records its timing in c.
func (s *Store) run(c *Cycle) error {
	if len(s.frames) == 0 {
		s.releaseParts()
		return nil
	}
	s.opts.pause("between")
	c.ID, c.Journal = s.journal.NextCycle(), s.directs < len(s.parts)
	c.SyncStart = s.opts.Now()
	if err := s.persist(); err != nil {
		return err
	}
	c.End = s.opts.Now()
	s.measureDisk(c)
	s.liveSync.observe(s.opts.Monotonic(), c.End.Sub(c.Start), s.parts)
	return s.failure() // acknowledge nothing if another goroutine's sync has failed
}

func (s *Store) takeQueue() ([]*Log, []*op) {
	s.queueMu.Lock()
	defer s.queueMu.Unlock()
	logs, ops := s.queue, s.ops
	s.queue, s.ops = s.spareQueue[:0], nil
	s.spareQueue = logs
	return logs, ops
}

// take lets the log's owner append its buffered batches (Seal), and adds the log's new batches to the commit cycle.
func (s *Store) take(l *Log, c *Cycle) {
	l.dirty.Store(false) // before Seal, so that a later MarkDirty queues the log again
	l.mu.Lock()
	owner := l.owner
	l.mu.Unlock()
	if owner != nil {
		owner.Seal()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unusable != nil {
		return
	}
	p := part{log: l, owner: owner, from: l.taken, end: l.end.Load(), bytes: l.staged}
	p.catchingUp = p.from < l.backlogEnd.Load()
	p.direct = s.wantsDirect(p.bytes, c.Bytes, p.catchingUp) && l.io.TryLock()
	if p.direct && l.stale && !s.opts.Manual {
		p.direct = false
		s.prepareInBackground(l)
	}
	if p.catchingUp && l.preparing {
		return // no client waits for these batches, and the leader sends less until they are synced
	}
	l.direct = p.direct
	if p.locked = p.direct; p.direct {
		s.directs++
		p.batches = len(l.tail.batches()) - l.tail.from(l.taken)
	} else {
		p.batches = s.addData(&p)
	}
	c.Batches += p.batches
	c.Bytes += l.staged
	l.taken, l.staged = p.end, 0
	s.parts = append(s.parts, p)
}

// addData adds a journal frame for each batch of p, and returns their count. Batches that were appended after p
// was taken belong to the next cycle. The caller holds the log's mu.
func (s *Store) addData(p *part) int {
	l := p.log
	q := l.tail.batches()[l.tail.from(p.from):l.tail.from(p.end)]
	for i := range q {
		q[i].lsn = s.addFrame(l, journal.Frame{Kind: journal.Data, Epoch: q[i].epoch, Payload: q[i].b})
	}
	return len(q)
}

// addFrame adds a journal frame for l to the commit cycle, and returns the frame's log sequence number (LSN).
func (s *Store) addFrame(l *Log, f journal.Frame) uint64 {
	f.Topic, f.Partition, f.Incarnation = l.id.Topic, l.id.Partition, l.incarnation
	f.LSN = s.lsn
	s.frames = append(s.frames, f)
	s.lsn++
	return f.LSN
}

// writeJournal writes and syncs the commit cycle's journal frames. On a full disk it retries until there is
// space. Meanwhile nothing is acknowledged, but reads continue.
func (s *Store) writeJournal() error {
	for stalled := false; ; stalled = true {
		began := s.opts.Now()
		err := s.journal.Write(s.frames)
		if err == nil {
			s.liveSync.journal = s.opts.Now().Sub(began)
			s.journaled.Store(s.lsn)
		}
		if stalled && err == nil {
			s.endJournalStall()
		}
		if !isDiskFull(err) {
			return err
		}
		if err := cmp.Or(s.emptyJournal(), s.awaitSpace(err)); err != nil {
			return err
		}
		s.turns.Add(2) // count as progress, so that waiting for disk space does not look like a hang
	}
}

// finish runs once a commit cycle is durable. It advances the flushed offsets, and notifies owners and operations.
func (s *Store) finish(c *Cycle, ops []*op) {
	s.opts.pause("between")
	for i := range s.parts {
		p := &s.parts[i]
		p.log.mu.Lock()
		if p.log.unusable == nil {
			p.log.flushed.Store(p.end)
		}
		p.log.mu.Unlock()
		if p.owner != nil {
			p.owner.Flushed(p.end, c)
		}
	}
	for _, o := range ops {
		if o.kind == journal.Delete && o.err == nil {
			s.drop(o.log)
			o.log.failOwner(ErrDeleted)
		}
		o.finish(nil)
	}
	if len(s.frames) > 0 && s.opts.Metrics.Cycle != nil {
		s.opts.Metrics.Cycle(c)
	}
}

func wholePages(bytes int64) int64 { return (bytes + journal.PageBytes - 1) &^ (journal.PageBytes - 1) }

// account updates the store's counters after a commit cycle, evicts old batches from the logs' in-memory
// caches, and wakes the background writer if it has work.
func (s *Store) account() {
	written := int64(0)
	s.evictMu.Lock()
	for i := range s.parts {
		p := &s.parts[i]
		if p.bytes > 0 {
			s.cachedQueue.push(cachedRef{log: p.log, upto: p.end, cost: cost(int(p.bytes), p.batches)})
		}
		if p.direct {
			written += p.bytes
		}
	}
	s.evictMu.Unlock()
	journaled := int64(0)
	for i := range s.frames {
		journaled += int64(s.frames[i].Size())
	}
	if len(s.frames) > 0 {
		written = wholePages(written + journaled)
	}
	s.replayBytes.Add(written)
	s.committedBytes.Add(written)
	s.journaledBytes.Add(wholePages(journaled))
	s.sinceSpaceCheck += written
	clear(s.frames)
	clear(s.parts)
	s.evict(written)
	if s.sinceSpaceCheck >= spaceCheckBytes {
		s.sinceSpaceCheck = 0
		s.checkSpace()
	}
	if m := s.opts.Metrics.Backlog; m != nil {
		m(s.unwritten.Load())
	}
	if s.writerHasWork() {
		s.kickWriter()
	}
}
