package plog

import (
	"cmp"
	"context"
	"slices"
)

// A store that is opened with Options.Manual starts no goroutines. Instead a simulator runs the commit
// cycles and the background writer's steps from one goroutine, in a deterministic order. Truncate, Reset,
// Trim and Delete run commit cycles themselves until their change is durable.

// manualState tracks the commit cycles of a store that a simulator drives step by step (Options.Manual).
type manualState struct {
	cycle *activeCycle // a cycle between StartCycle and EndCycle that overlaps no other, or nil
	ended bool         // an error has occurred, so no more commit cycles run
}

// Pending reports whether StartCycle would start a commit cycle.
func (s *Store) Pending() bool {
	return s.manual.cycle == nil && !s.manual.ended && s.mayBegin() && (s.hasWork() || s.manualConfirmDue())
}

func (s *Store) manualConfirmDue() bool { return len(s.flights) == 0 && s.journal.Unconfirmed() }

// Running returns the number of commit cycles that have started and not ended.
func (s *Store) Running() int {
	if s.manual.cycle != nil {
		return 1
	}
	return len(s.flights)
}

// StartCycle runs a commit cycle up to, but not including, its sync, and reports whether it started one. It
// calls Owner.Seal to collect the buffered batches; later appends go into the next cycle. If the cycle cannot
// overlap others, StartCycle ends those.
func (s *Store) StartCycle() bool {
	if !s.Pending() {
		return false
	}
	if err := s.failure(); err != nil {
		s.stopManual(err)
		return false
	}
	s.confirmDue = s.manualConfirmDue()
	u := s.gather()
	if !s.launch(u) {
		s.runAlone(u)
		s.manual.cycle = u
	}
	return true
}

// SyncCycle writes and syncs the overlapping cycle that has i running cycles before it, if there is one. The cycle is
// not acknowledged before its EndCycle.
func (s *Store) SyncCycle(i int) {
	if i < 0 || i >= len(s.flights) {
		return
	}
	select {
	case <-s.flights[i].synced:
	default:
		u := s.flights[i]
		s.syncFlight(u)
		if s.opts.AckOutOfOrder && u.err == nil {
			u.acknowledge()
		}
	}
}

// EndCycle syncs the oldest commit cycle that StartCycle began, and notifies the logs' owners.
func (s *Store) EndCycle() {
	var err error
	if u := s.manual.cycle; u != nil {
		s.manual.cycle = nil
		err = s.complete(u)
	} else if len(s.flights) > 0 {
		err = s.land()
	}
	if err != nil {
		s.stopManual(err)
	}
}

func (s *Store) stopManual(err error) {
	s.manual.ended = true
	s.stopCycles(err)
}

// writesDirectly reports whether a simulated cycle holds file locks for its direct writes.
func (s *Store) writesDirectly() bool { return s.manual.cycle != nil && s.manual.cycle.directs > 0 }

// Background runs one step of the background writer, if it has work. It does nothing while a commit cycle
// writes directly to segments. Such a cycle holds file locks until EndCycle, so the step would block.
func (s *Store) Background() {
	if s.writesDirectly() {
		return
	}
	select {
	case <-s.writerWake:
	default:
		return
	}
	err := s.failure()
	if err == nil {
		err = s.writerStep(s.running)
	}
	switch {
	case isDiskFull(err):
		s.noteDiskFull(err)
		s.kickWriter()
	case err != nil:
		s.fail(err)
	}
	for _, r := range s.takeRequests(s.failure() != nil) { // there is no writer goroutine to complete them
		r.done <- err
	}
}

// endDirect prevents a deadlock in simulations (Options.Manual), which have only one goroutine. A commit cycle
// that writes directly to segments holds file locks. endDirect ends such a cycle, so that the caller can take one.
func (s *Store) endDirect() {
	if s.opts.Manual && s.writesDirectly() {
		s.EndCycle()
	}
}

// lockFiles takes the log's file lock (Log.io). The commit goroutine and the background writer must not call it.
func (l *Log) lockFiles() {
	l.s.endDirect()
	l.io.Lock()
}

// await waits until an operation is durable.
func (s *Store) await(ctx context.Context, o *op) error {
	for s.opts.Manual && len(o.done) == 0 && !s.manual.ended {
		s.EndCycle()
		s.StartCycle()
	}
	return o.wait(ctx)
}

// sortLogs sorts logs by ID and incarnation, so that simulations (Options.Manual) process them in a fixed order.
func sortLogs(logs []*Log) []*Log {
	slices.SortFunc(logs, func(a, b *Log) int {
		return cmp.Or(compareIDs(a.id, b.id), cmp.Compare(a.incarnation, b.incarnation))
	})
	return logs
}
