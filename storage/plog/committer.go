package plog

import (
	"cmp"
	"errors"
	"path"
	"runtime"
	"slices"
	"time"

	"github.com/chroniklog/chronik/storage/journal"
)

// On a disk with slow syncs, a write should not wait for the sync of other writes. So small cycles that use only the
// journal overlap: the committer collects each of them, another goroutine writes and syncs it, and the committer
// acknowledges them in order. Every other cycle runs alone, on the committer's goroutine.

// MaxCommitDepth is the limit of Options.CommitDepth.
const MaxCommitDepth = journal.MaxFlights

// confirmDelay is how long the journal of an idle store may end with overlapping cycles. Recovery would take damage in
// any of them for a torn write, so another cycle then records that they are durable.
const confirmDelay = 100 * time.Millisecond

// overlapRetryDelay is the pause after a failure to raise the directory's format.
const overlapRetryDelay = time.Minute

// AllowOverlap lets commit cycles overlap. Before the first of them does, the directory gets a format that releases up
// to 0.5.0 cannot open, and the store then remembers this call.
func (s *Store) AllowOverlap() { s.overlapAllowed.Store(true) }

// prepareOverlap raises the directory's format once cycles may and should overlap. An older release then reports that
// version, where it would call the journal corrupt.
func (s *Store) prepareOverlap() error {
	if s.overlapPrepared || !s.overlapAllowed.Load() || s.wantedFlights() == 1 || s.overlapRetry != 0 && s.opts.Monotonic() < s.overlapRetry {
		return nil
	}
	err := s.writeFile(path.Join(s.opts.Dir, formatName), []byte(formatText(s.id, overlapFormat)))
	if err != nil { // cycles can go on alone, unless a sync has failed
		s.opts.Logger.Warn("commit cycles cannot overlap yet", "error", err)
		s.overlapRetry = s.opts.Monotonic() + overlapRetryDelay
		return s.failure()
	}
	s.overlapPrepared = true
	s.journal.AllowOverlap()
	return nil
}

// OverlapsCycles reports whether the store starts commit cycles without waiting for the previous cycle's sync.
func (s *Store) OverlapsCycles() bool { return s.overlapping.Load() }

// runCommitter runs commit cycles until the store is closed or fails.
func (s *Store) runCommitter() {
	defer s.committer.Done()
	defer s.preparations.Wait()
	confirm := time.NewTimer(confirmDelay)
	defer confirm.Stop()
	for {
		idle := len(s.flights) == 0 && !s.hasWork()
		var confirmDue <-chan time.Time
		if idle && s.journal.Unconfirmed() {
			confirmDue = confirm.C
		}
		var oldestSynced, wakeup, stopping <-chan struct{}
		if len(s.flights) > 0 {
			oldestSynced = s.flights[0].synced
		} else {
			stopping = s.stopping
		}
		if s.mayBegin() && (len(s.flights) == 0 || s.running.Err() == nil) {
			wakeup = s.wakeup
		}
		var err error
		select {
		case <-oldestSynced:
			err = s.land()
			if len(s.flights) == 0 && s.journal.Unconfirmed() {
				confirm.Reset(confirmDelay)
			}
		case <-wakeup:
			if idle {
				s.awaitTransaction()
			}
			err = s.cycle()
		case <-confirmDue:
			s.confirmDue = true
			err = s.cycle()
		case <-stopping:
			s.preparations.Wait() // each queues its log again
			if s.aborted.Load() || !s.hasWork() {
				return
			}
			err = s.cycle()
		}
		if err != nil {
			s.stopCycles(err)
			s.turn(false)
			return
		}
		if len(s.flights) == 0 {
			s.turn(false)
		}
	}
}

// stopCycles ends all commit cycles after an error. No cycle in flight is acknowledged, even if its own sync succeeds.
func (s *Store) stopCycles(err error) {
	if !errors.Is(err, ErrClosed) {
		s.fail(err)
	}
	s.failOwners(cmp.Or(s.failure(), ErrClosed))
	s.abandonFlights()
}

// abandonFlights waits for the cycles in flight, and does not acknowledge them.
func (s *Store) abandonFlights() {
	for _, u := range s.flights {
		if !s.opts.Manual {
			<-u.synced
		}
		s.journal.End(u.flight)
	}
	s.flights = nil
}

// cycle begins a commit cycle. If the cycle cannot overlap others, it waits for them, and then completes.
func (s *Store) cycle() error {
	if err := s.failure(); err != nil {
		return err
	}
	// Let the producers that the last commit cycle acknowledged append their next batches first. One cycle for
	// all of them is cheaper than two smaller ones. Gosched returns at once if no other goroutine is runnable.
	// It also lets the background writer pass through a log's file lock, which a direct write needs.
	if len(s.flights) == 0 {
		runtime.Gosched()
	}
	s.transactional.Store(false)
	s.opts.Staging.Lock()
	if len(s.flights) == 0 { // otherwise only the end of the oldest cycle is progress
		s.turn(true)
	}
	s.opts.Staging.Unlock()
	u := s.gather()
	if s.launch(u) {
		if u.flight != nil {
			go func() { // land or abandonFlights waits for it
				runtime.Gosched() // the followers get the batches first, because their syncs end later
				s.syncFlight(u)
			}()
		}
		return nil
	}
	s.runAlone(u)
	return s.complete(u)
}

// maxFlights returns the number of cycles that may be in flight together now.
func (s *Store) maxFlights() int {
	if !s.journal.Overlaps() {
		return 1
	}
	return s.wantedFlights()
}

func (s *Store) wantedFlights() int {
	return min(cmp.Or(s.opts.CommitDepth, s.depth.depth()), MaxCommitDepth)
}

// mayBegin reports whether another cycle may begin now. It waits while the bytes in flight keep the disk busy,
// because a larger cycle is cheaper, and while an operation needs a cycle that runs alone.
func (s *Store) mayBegin() bool {
	if len(s.flights) == 0 {
		return true
	}
	var bytes int64
	for _, u := range s.flights {
		bytes += u.Bytes
	}
	s.queueMu.Lock()
	defer s.queueMu.Unlock()
	return len(s.flights) < s.maxFlights() && bytes < bandwidthBytes && len(s.ops) == 0
}

// launch adds a collected cycle to those in flight, and reports whether that was possible. The caller must then run
// syncFlight if u.flight is set.
func (s *Store) launch(u *activeCycle) bool {
	if u.err != nil || len(u.ops) > 0 || u.directs > 0 || u.Bytes >= bandwidthBytes {
		return false
	}
	n := len(s.flights)
	if len(u.frames) == 0 {
		if n > 0 { // the offsets that it would report are durable with the newest cycle
			s.flights[n-1].parts = append(s.flights[n-1].parts, u.parts...)
		}
		return n > 0
	}
	if s.maxFlights() == 1 {
		return false
	}
	u.ID = s.journal.NextCycle()
	u.flight = s.journal.Begin(u.frames)
	if u.flight == nil {
		return false
	}
	u.Journal, u.Ahead, u.SyncStart, u.synced = true, n, s.opts.Now(), make(chan struct{})
	s.flights = append(s.flights, u)
	return true
}

func (s *Store) syncFlight(u *activeCycle) {
	u.err = u.flight.Sync()
	u.End = s.opts.Now()
	close(u.synced)
}

// land waits for the sync of the oldest cycle in flight, and acknowledges that cycle.
func (s *Store) land() error {
	u := s.flights[0]
	if s.opts.Manual {
		s.SyncCycle(0)
	}
	<-u.synced
	if isDiskFull(u.err) {
		u.err = s.retryOnFullDisk(u, u.err, u.flight.Sync)
		u.End = s.opts.Now()
	}
	s.flights = slices.Delete(s.flights, 0, 1)
	s.journal.End(u.flight)
	s.turn(true)
	if u.err == nil {
		s.journaled.Store(u.frames[len(u.frames)-1].LSN + 1)
		s.lastCycleDirect.Store(false)
		s.liveSync.journal = u.End.Sub(u.SyncStart)
	}
	return s.finish(u)
}

// runAlone prepares a collected cycle for complete. It waits for the cycles in flight first, because a direct write
// copies their batches to segments too, and must do so only once they are durable.
func (s *Store) runAlone(u *activeCycle) {
	for u.err == nil && len(s.flights) > 0 {
		u.err = s.land()
	}
	if u.err == nil && u.directs > 0 {
		u.err = s.writeDirect(u)
	}
}
