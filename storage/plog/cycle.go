package plog

import (
	"cmp"
	"fmt"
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

func (s *Store) wake() { signal(s.wakeup) }

// signal fills a channel of capacity 1.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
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

// Turns lets a watchdog detect a stuck commit goroutine. n grows whenever the oldest commit cycle begins, ends or
// retries on a full disk, and busy reports whether a cycle is running. If busy stays true and n does not
// change for a long time, the goroutine is stuck in a write, a sync or an Owner method.
func (s *Store) Turns() (n uint64, busy bool) {
	n = s.turns.Load()
	return n, n%2 == 1
}

// turn counts progress of the committer, and records whether a cycle is still running.
func (s *Store) turn(busy bool) {
	n := s.turns.Load() + 1
	if busy != (n%2 == 1) {
		n++
	}
	s.turns.Store(n)
}

func (s *Store) hasWork() bool {
	s.queueMu.Lock()
	defer s.queueMu.Unlock()
	return len(s.queue) > 0 || len(s.ops) > 0
}

// activeCycle is a commit cycle that has collected its work (gather) but is not yet acknowledged (finish).
type activeCycle struct {
	Cycle
	ops     []*op // trims, truncations, resets and deletions
	frames  []journal.Frame
	parts   []part
	directs int // number of logs that are written directly to segments
	err     error

	// These fields belong to a cycle that may overlap others; see committer.go.
	flight *journal.Flight
	synced chan struct{} // is closed when End and err are set
}

// gather begins a commit cycle: it applies the queued operations and collects the batches.
func (s *Store) gather() *activeCycle {
	u := &activeCycle{Cycle: Cycle{Start: s.opts.Now()}}
	u.err = s.deferredCheckpoint()
	if u.err == nil {
		u.err = s.prepareOverlap()
	}
	if u.err != nil {
		return u
	}
	u.frames, u.parts = s.spareFrames, s.spareParts
	s.spareFrames, s.spareParts = nil, nil
	var logs []*Log
	logs, u.ops = s.takeQueue()
	for _, o := range u.ops {
		s.apply(u, o)
	}
	s.opts.pause("between")
	for _, l := range logs {
		s.take(u, l)
	}
	if s.confirmDue && len(u.frames) == 0 && u.directs == 0 {
		u.frames = append(u.frames, journal.Frame{Kind: journal.Confirm, LSN: s.lsn})
		s.lsn++
	}
	s.confirmDue = false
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
			s.turn(true)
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

// complete makes a cycle that overlaps no other durable, and notifies the logs' owners and the waiting operations.
// writeDirect must have run.
func (s *Store) complete(u *activeCycle) error {
	if u.err == nil && len(u.frames) > 0 {
		s.opts.pause("between")
		u.ID, u.Journal = s.journal.NextCycle(), u.directs < len(u.parts)
		u.SyncStart = s.opts.Now()
		u.err = s.persist(u)
		u.End = s.opts.Now()
	}
	return s.finish(u)
}

// takeQueue returns the work for a cycle. An operation waits for the cycles in flight, because it changes the offsets
// that they will report. The logs then wait too, so that no append overtakes the operation.
func (s *Store) takeQueue() ([]*Log, []*op) {
	s.queueMu.Lock()
	defer s.queueMu.Unlock()
	if len(s.flights) > 0 && len(s.ops) > 0 {
		s.wake() // the caller has used their signal
		return nil, nil
	}
	logs, ops := s.queue, s.ops
	s.queue, s.ops = s.spareQueue[:0], nil
	s.spareQueue = logs
	return logs, ops
}

// take lets the log's owner append its buffered batches (Seal), and adds the log's new batches to the commit cycle.
func (s *Store) take(u *activeCycle, l *Log) {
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
	p.direct = s.wantsDirect(u, p.bytes, p.catchingUp) && l.io.TryLock()
	if p.direct && l.stale && !s.opts.Manual {
		p.direct = false
		s.prepareInBackground(l)
	}
	if p.catchingUp && l.preparing {
		return // no client waits for these batches, and the leader sends less until they are synced
	}
	l.direct = p.direct
	if p.locked = p.direct; p.direct {
		u.directs++
		p.batches = len(l.tail.batches()) - l.tail.from(l.taken)
	} else {
		p.batches = s.addData(u, &p)
	}
	u.Batches += p.batches
	u.Bytes += l.staged
	l.taken, l.staged = p.end, 0
	u.parts = append(u.parts, p)
}

// addData adds a journal frame for each batch of p, and returns their count. Batches that were appended after p
// was taken belong to the next cycle. The caller holds the log's mu.
func (s *Store) addData(u *activeCycle, p *part) int {
	l := p.log
	q := l.tail.batches()[l.tail.from(p.from):l.tail.from(p.end)]
	for i := range q {
		q[i].lsn = s.addFrame(u, l, journal.Frame{Kind: journal.Data, Epoch: q[i].epoch, Payload: q[i].b})
	}
	return len(q)
}

// addFrame adds a journal frame for l to the commit cycle, and returns the frame's log sequence number (LSN).
func (s *Store) addFrame(u *activeCycle, l *Log, f journal.Frame) uint64 {
	f.Topic, f.Partition, f.Incarnation = l.id.Topic, l.id.Partition, l.incarnation
	f.LSN = s.lsn
	u.frames = append(u.frames, f)
	s.lsn++
	return f.LSN
}

// writeJournal writes and syncs the journal frames of a cycle that overlaps no other.
func (s *Store) writeJournal(u *activeCycle) error {
	write := func() error {
		began := s.opts.Now()
		err := s.journal.Write(u.frames)
		s.liveSync.journal = s.opts.Now().Sub(began)
		return err
	}
	err := s.retryOnFullDisk(u, write(), write)
	if err == nil {
		s.journaled.Store(s.lsn)
	}
	return err
}

// retryOnFullDisk repeats the write of a cycle's frames, which has returned err, until there is space. Meanwhile
// nothing is acknowledged, but reads continue.
func (s *Store) retryOnFullDisk(u *activeCycle, err error, write func() error) error {
	if !isDiskFull(err) {
		return err
	}
	for isDiskFull(err) {
		if err := cmp.Or(s.emptyJournal(u.ops), s.awaitSpace(err)); err != nil {
			return err
		}
		s.turn(true) // count as progress, so that waiting for disk space does not look like a hang
		err = write()
	}
	if err == nil {
		s.endJournalStall()
	}
	return err
}

// finish runs once a commit cycle and all earlier cycles are durable, or u.err is set. It advances the flushed
// offsets, and notifies owners and operations.
func (s *Store) finish(u *activeCycle) error {
	if u.err == nil && len(u.frames) > 0 {
		s.measure(u)
		u.err = s.failure() // acknowledge nothing if another goroutine's sync has failed
	}
	if u.err != nil {
		u.releaseParts()
		for _, o := range u.ops {
			o.finish(fmt.Errorf("%w: %w", ErrFailed, u.err))
		}
		return u.err
	}
	u.releaseParts()
	s.opts.pause("between")
	u.acknowledge()
	for _, o := range u.ops {
		if o.kind == journal.Delete && o.err == nil {
			s.drop(o.log)
			o.log.failOwner(ErrDeleted)
		}
		o.finish(nil)
	}
	if len(u.frames) > 0 && u.frames[0].Kind != journal.Confirm && s.opts.Metrics.Cycle != nil {
		s.opts.Metrics.Cycle(&u.Cycle)
	}
	s.account(u)
	return nil
}

// measure updates the estimates of the disk's speed with a cycle that has just been synced.
func (s *Store) measure(u *activeCycle) {
	s.measureDisk(u)
	s.liveSync.observe(s.opts.Monotonic(), u.End.Sub(u.Start), u.parts)
	if u.directs == 0 && u.Bytes <= latencyBytes {
		s.depth.observe(u.Ahead, u.End.Sub(u.SyncStart))
	}
	s.overlapping.Store(s.maxFlights() > 1)
}

// acknowledge advances the flushed offsets of the cycle's logs, and notifies their owners.
func (u *activeCycle) acknowledge() {
	for i := range u.parts {
		p := &u.parts[i]
		p.log.mu.Lock()
		if p.log.unusable == nil {
			p.log.flushed.Store(p.end)
		}
		p.log.mu.Unlock()
		if p.owner != nil {
			p.owner.Flushed(p.end, &u.Cycle)
		}
	}
}

func wholePages(bytes int64) int64 { return (bytes + journal.PageBytes - 1) &^ (journal.PageBytes - 1) }

// account updates the store's counters after a commit cycle, evicts old batches from the logs' in-memory
// caches, and wakes the background writer if it has work.
func (s *Store) account(u *activeCycle) {
	written := int64(0)
	s.evictMu.Lock()
	for i := range u.parts {
		p := &u.parts[i]
		if p.bytes > 0 {
			s.cachedQueue.push(cachedRef{log: p.log, upto: p.end, cost: cost(int(p.bytes), p.batches)})
		}
		if p.direct {
			written += p.bytes
		}
	}
	s.evictMu.Unlock()
	journaled := int64(0)
	for i := range u.frames {
		journaled += int64(u.frames[i].Size())
	}
	if len(u.frames) > 0 {
		written = wholePages(written + journaled)
	}
	s.replayBytes.Add(written)
	s.committedBytes.Add(written)
	s.journaledBytes.Add(wholePages(journaled))
	s.sinceSpaceCheck += written
	clear(u.frames)
	clear(u.parts)
	s.spareFrames, s.spareParts = u.frames[:0], u.parts[:0]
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
