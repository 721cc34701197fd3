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

// part is the range of one log's batches that a cycle writes.
type part struct {
	log     *Log
	owner   Owner
	from    int64 // offset of the first batch
	end     int64
	bytes   int64
	batches int
	direct  bool // written directly to the segments, bypassing the journal
	locked  bool // the log's io is held, for a direct write
}

// enqueue queues a log for the next cycle.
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

// runCommitter runs commit cycles until the store is closed. There is no timer: logs that
// become dirty during a cycle form the next one, which starts as soon as the sync has returned.
func (s *Store) runCommitter() {
	defer s.committer.Done()
	for {
		select {
		case <-s.wakeup:
		case <-s.stopping:
			if s.aborted.Load() || !s.hasWork() {
				return
			}
		}
		if err := s.failure(); err != nil {
			s.failOwners(err)
			return
		}
		// Yield so that the producers that the last cycle woke can stage their next batches:
		// one cycle for all of them is cheaper than two smaller ones. This returns immediately
		// if no goroutine is runnable.
		runtime.Gosched()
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

// Turns returns a counter that grows whenever the committer begins or ends a cycle or
// retries on a full disk, and whether a cycle is running. If busy stays true and n does not
// change for a long time, the committer is stuck in a write, a sync or an Owner method.
func (s *Store) Turns() (n uint64, busy bool) {
	n = s.turns.Load()
	return n, n%2 == 1
}

func (s *Store) hasWork() bool {
	s.queueMu.Lock()
	defer s.queueMu.Unlock()
	return len(s.queue) > 0 || len(s.ops) > 0
}

// cycle runs one commit cycle. It applies the queued operations in order, collects the batches of the
// dirty logs, and makes both durable. Small parts go through the journal; see direct.go for large ones.
func (s *Store) cycle() error { return s.complete(s.gather()) }

// activeCycle is the state of a cycle between gather and complete.
type activeCycle struct {
	Cycle
	ops []*op
	err error
}

// gather applies the queued operations, collects the cycle's frames and writes its direct parts.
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

// syncTornLogs writes and syncs the logs in s.torn, for which Open had no disk space.
func (s *Store) syncTornLogs() error {
	for len(s.torn) > 0 {
		l := s.torn[0]
		locked := l.io.TryLock()
		if !locked && !s.lockedForCycle(l) {
			time.Sleep(time.Millisecond) // a reader or a maintenance pass holds io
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

// lockedForCycle reports whether a queued operation holds the log's io lock. The lock is then held
// until that operation's cycle ends, so the committer may write the log's files without taking it.
func (s *Store) lockedForCycle(l *Log) bool {
	s.queueMu.Lock()
	defer s.queueMu.Unlock()
	return slices.ContainsFunc(s.ops, func(o *op) bool { return o.log == l && o.unlock })
}

// complete makes a gathered cycle durable and notifies its owners and operations.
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

// run writes and syncs the cycle.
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

// take calls the owner's Seal and adds the log's staged batches to the cycle.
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
	p.direct = s.wantsDirect(&p) && l.io.TryLock()
	l.direct = p.direct
	if p.locked = p.direct; p.direct {
		s.directs++
		p.batches = len(l.tail.batches()) - l.tail.from(l.taken)
	} else {
		p.batches = s.addData(l, l.taken)
	}
	c.Batches += p.batches
	c.Bytes += l.staged
	l.taken, l.staged = p.end, 0
	s.parts = append(s.parts, p)
}

// addData adds a data frame for each batch from offset from on, and returns their number. Under l.mu.
func (s *Store) addData(l *Log, from int64) int {
	q := l.tail.batches()[l.tail.from(from):]
	for i := range q {
		q[i].lsn = s.addFrame(l, journal.Frame{Kind: journal.Data, Epoch: q[i].epoch, Payload: q[i].b})
	}
	return len(q)
}

// addFrame adds a frame for l to the cycle and returns the LSN that it assigned.
func (s *Store) addFrame(l *Log, f journal.Frame) uint64 {
	f.Topic, f.Partition, f.Incarnation = l.id.Topic, l.id.Partition, l.incarnation
	f.LSN = s.lsn
	s.frames = append(s.frames, f)
	s.lsn++
	return f.LSN
}

// writeJournal writes and syncs the cycle's frames. On a full disk it retries until there
// is space. Meanwhile nothing is acknowledged, but reads continue.
func (s *Store) writeJournal() error {
	for stalled := false; ; stalled = true {
		err := s.journal.Write(s.frames)
		if err == nil {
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
		s.turns.Add(2) // waiting for space does not count as being stuck; see Turns
	}
}

// finish advances the flushed offsets and notifies the owners and operations that the cycle is durable.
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

// account updates the store's counters after a cycle, evicts old batches from the tails,
// and wakes the background writer if it has work.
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
	for i := range s.frames {
		written += int64(s.frames[i].Size())
	}
	if len(s.frames) > 0 {
		written = (written + journal.PageBytes - 1) &^ (journal.PageBytes - 1)
	}
	s.replayBytes.Add(written)
	s.sinceSpaceCheck += written
	clear(s.frames)
	clear(s.parts)
	s.evict()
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

// Direct writes. A large part of a cycle is written straight to the log's segments, which are synced
// in parallel with the journal. The journal gets one small frame per segment, an extent, with the
// written range. So the journal still orders all changes: an extent supersedes its log's earlier
// data frames, whose batches were written to the segment with it, and later frames are replayed on
// top of it. A log can therefore switch between journaled and direct writes in any cycle.

// maxDirect limits the number of logs that one cycle writes directly. Each needs its own
// sync, and more than a few syncs cost more than writing the bytes twice.
const maxDirect = 4

// wantsDirect reports whether a part is large enough to justify its own sync. A journal sync
// is faster at any size, because it overwrites existing blocks while a segment has to grow:
// 1.2 to 1.3 ms against 1.6 to 1.9 ms for 512 KiB to 1 MiB on ext4 (BenchmarkCrossover). But
// journaled bytes are written twice. Sustained throughput at 1 MiB per cycle was 650 MB/s
// journaled and 930 MB/s direct (a plain append and sync reaches 690 MB/s); at 400 KiB it
// was 390 and 260 MB/s. The default threshold lies between these sizes.
func (s *Store) wantsDirect(p *part) bool {
	return s.opts.DirectBytes >= 0 && p.bytes >= s.opts.DirectBytes && p.bytes > 0 && s.directs < maxDirect
}
