package plog

import (
	"cmp"
	"context"
	"errors"
	"slices"
)

// A store that is opened with Options.Manual starts no goroutines. Instead a simulator runs
// the steps of the committer and the background writer from one goroutine, in a deterministic
// order. Truncate, Reset, Trim and Delete run the cycles that they wait for themselves.

// manualState is the committer's state in a store with Options.Manual.
type manualState struct {
	cycle *activeCycle // the cycle between StartCycle and EndCycle, or nil
	ended bool         // the committer has stopped after an error
}

// Pending reports whether StartCycle would start a cycle.
func (s *Store) Pending() bool { return s.manual.cycle == nil && !s.manual.ended && s.hasWork() }

// StartCycle runs a commit cycle up to its sync. It calls the owners' Seal, and later
// appends go into the next cycle. It reports whether it started a cycle.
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

// EndCycle syncs the cycle that StartCycle began and notifies the owners.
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

// Background runs one step of the background writer, if it has work. It does nothing during
// a cycle with direct writes, because the step would block until the caller ends that cycle.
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

// endDirect ends the current cycle of a Manual store if it has direct writes. Such a
// cycle holds io locks, and the only goroutine would deadlock waiting for one of them.
func (s *Store) endDirect() {
	if s.opts.Manual && s.manual.cycle != nil && s.directs > 0 {
		s.EndCycle()
	}
}

// lockFiles takes the log's io lock. The committer and the background writer must not use it.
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

// sortLogs sorts logs by ID and incarnation, which makes a Manual store deterministic.
func sortLogs(logs []*Log) []*Log {
	slices.SortFunc(logs, func(a, b *Log) int {
		return cmp.Or(compareIDs(a.id, b.id), cmp.Compare(a.incarnation, b.incarnation))
	})
	return logs
}
