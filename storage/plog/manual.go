package plog

import (
	"cmp"
	"context"
	"errors"
	"slices"
)

// A store that is opened with Options.Manual starts no goroutines. Instead a simulator runs the commit
// cycles and the background writer's steps from one goroutine, in a deterministic order. Truncate, Reset,
// Trim and Delete run commit cycles themselves until their change is durable.

// manualState tracks the commit cycles of a store that a simulator drives step by step (Options.Manual).
type manualState struct {
	cycle *activeCycle // the cycle between StartCycle and EndCycle, or nil
	ended bool         // an error has occurred, so no more commit cycles run
}

// Pending reports whether StartCycle would start a commit cycle.
func (s *Store) Pending() bool { return s.manual.cycle == nil && !s.manual.ended && s.hasWork() }

// StartCycle runs a commit cycle up to, but not including, its sync, and reports whether it started one. It
// calls Owner.Seal to collect the buffered batches; later appends go into the next cycle.
func (s *Store) StartCycle() bool {
	if !s.Pending() {
		return false
	}
	if err := s.failure(); err != nil {
		s.manual.ended = true
		s.failOwners(err)
		return false
	}
	s.manual.cycle = s.gather()
	return true
}

// EndCycle syncs the commit cycle that StartCycle began, and notifies the logs' owners.
func (s *Store) EndCycle() {
	u := s.manual.cycle
	if u == nil {
		return
	}
	s.manual.cycle = nil
	if err := s.complete(u); err != nil {
		s.manual.ended = true
		if !errors.Is(err, ErrClosed) {
			s.fail(err)
		}
		s.failOwners(cmp.Or(s.failure(), ErrClosed))
	}
}

// Background runs one step of the background writer, if it has work. It does nothing while a commit cycle
// writes directly to segments. Such a cycle holds file locks until EndCycle, so the step would block.
func (s *Store) Background() {
	if s.manual.cycle != nil && s.directs > 0 {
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
	if s.opts.Manual && s.manual.cycle != nil && s.directs > 0 {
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
