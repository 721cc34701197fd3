package plog

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/storage/journal"
)

// op is a trim, truncation, reset or deletion of a log. It is applied at the start of a commit cycle,
// before the log's appends, and its journal frame becomes durable with that cycle.
type op struct {
	log  *Log
	kind journal.Kind
	arg  int64
	// apply changes the log, with Log.mu held. It returns false if nothing changed; no journal frame is then written.
	apply func() (bool, error)
	err   error // the error that apply returned
	// If unlock or unlockStates is set, the submitter has locked Log.io or Log.stateMu, and finish unlocks it.
	unlock, unlockStates bool
	done                 chan error // buffered; receives the result once
}

// finish releases the operation's locks and delivers its result.
func (o *op) finish(err error) {
	if err == nil {
		err = o.err
	}
	if o.unlock {
		o.log.io.Unlock()
	}
	if o.unlockStates {
		o.log.stateMu.Unlock()
	}
	o.done <- err
}

func newOp(l *Log, kind journal.Kind, arg int64, apply func() (bool, error)) *op {
	return &op{log: l, kind: kind, arg: arg, apply: apply, done: make(chan error, 1)}
}

// submit queues an operation for the next commit cycle, or fails it if the store has stopped.
func (s *Store) submit(o *op) {
	s.queueMu.Lock()
	if s.opsErr != nil {
		err := s.opsErr
		s.queueMu.Unlock()
		o.finish(err)
		return
	}
	s.ops = append(s.ops, o)
	s.queueMu.Unlock()
	s.wake()
}

// apply runs an operation and, if it changed the log, adds its journal frame to the commit cycle.
func (s *Store) apply(u *activeCycle, o *op) {
	o.log.mu.Lock()
	changed, err := o.apply()
	o.err = err
	o.log.mu.Unlock()
	if !changed {
		return
	}
	s.addFrame(u, o.log, journal.Frame{Kind: o.kind, Payload: binary.LittleEndian.AppendUint64(nil, uint64(o.arg))})
}

// wait blocks until the operation is durable. If ctx is done first, the operation is not canceled.
func (o *op) wait(ctx context.Context) error {
	select {
	case err := <-o.done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Trim durably advances the log's start offset to before. Segments entirely below it are
// removed later. Trim does nothing if the start is already at or above before, and
// returns ErrBeyondEnd if before is above the log's end.
func (l *Log) Trim(ctx context.Context, before int64) error {
	l.lockFiles()
	return l.wrap("trim", l.doLocked(ctx, l.trimOp(before, nil)))
}

// trimOp returns the operation for Trim. If dropped is not nil, it is called with the segments and bytes removed.
func (l *Log) trimOp(before int64, dropped func(segments int, bytes int64)) *op {
	return newOp(l, journal.Trim, before, func() (bool, error) {
		switch {
		case l.unusable != nil:
			return false, l.unusable
		case before > l.end.Load():
			return false, fmt.Errorf("%w: %d, the end is %d", ErrBeyondEnd, before, l.end.Load())
		case before <= l.start.Load():
			return false, nil
		}
		segments, bytes := l.trimTo(before)
		if dropped != nil {
			dropped(segments, bytes)
		}
		return true, nil
	})
}

// Truncate removes the batch that contains the offset to and all later batches, whether durable or not.
// It does nothing if the log already ends at or below that offset. If the first removed batch begins
// below the log's start offset, the log becomes empty at its start offset. The truncation is durable
// when Truncate returns, and before any later append. Truncate can return ErrTrimmed or ErrCorrupt.
func (l *Log) Truncate(ctx context.Context, to int64) error {
	l.stateMu.Lock() // keeps SaveState from saving a snapshot of the truncated range
	l.lockFiles()
	c, err := l.planCut(to)
	if err == nil {
		err = l.dropStates(to)
	}
	if err != nil {
		l.io.Unlock()
		l.stateMu.Unlock()
		return l.wrap("truncate", err)
	}
	o := newOp(l, journal.Truncate, to, nil)
	o.apply = func() (bool, error) {
		switch {
		case l.unusable != nil:
			return false, l.unusable
		case to < l.start.Load():
			return false, fmt.Errorf("%w: %d, the start is %d", ErrTrimmed, to, l.start.Load())
		case to >= l.end.Load():
			return false, nil
		}
		if start := l.start.Load(); l.cutEnd(to, c) < start {
			// The log's start offset is inside the removed batch, so the log becomes empty there. Journal a reset,
			// which names that offset. A replayed truncation might find a different start offset.
			o.kind, o.arg = journal.Reset, start
			l.resetTo(start)
			return true, nil
		}
		l.cutTo(to, c)
		return true, nil
	}
	o.unlockStates = true
	return l.wrap("truncate", l.doLocked(ctx, o))
}

// Reset empties the log and makes start its next offset, as for a follower that has
// fallen behind the leader's log start. The reset is durable on return, and before any
// later append. A crash during the call may leave the log empty at offset 0.
func (l *Log) Reset(ctx context.Context, start int64) error {
	if start < 0 {
		return l.wrap("reset", fmt.Errorf("offset %d is negative", start))
	}
	l.stateMu.Lock()
	if err := l.dropAllStates(ctx); err != nil {
		l.stateMu.Unlock()
		return l.wrap("reset", err)
	}
	l.lockFiles()
	o := l.resetOp(start)
	o.unlockStates = true
	return l.wrap("reset", l.doLocked(ctx, o))
}

// Empty is Reset to the log's end, except that it keeps the state snapshots. The log must be synced.
func (l *Log) Empty(ctx context.Context) error {
	l.lockFiles()
	return l.wrap("empty", l.doLocked(ctx, l.resetOp(l.EndOffset())))
}

func (l *Log) resetOp(start int64) *op {
	return newOp(l, journal.Reset, start, func() (bool, error) {
		if l.unusable != nil {
			return false, l.unusable
		}
		l.resetTo(start)
		return true, nil
	})
}

// dropAllStates removes the state snapshots (see SaveState) of a log that is being reset. It empties the log
// first. Otherwise a crash could leave records without a snapshot, and the state cannot be rebuilt from a trimmed
// or compacted log. Snapshots of an empty log are harmless: recovery removes them. The caller holds l.stateMu.
func (l *Log) dropAllStates(ctx context.Context) error {
	l.mu.Lock()
	saved := len(l.states) > 0
	l.mu.Unlock()
	if saved {
		l.lockFiles()
		if err := l.doLocked(ctx, l.resetOp(0)); err != nil {
			return err
		}
	}
	return l.dropStates(-1)
}

// doLocked submits an operation and waits for it. The caller holds the file lock l.io, which keeps the
// log's files unchanged until the operation is durable. The operation releases l.io when it finishes.
func (l *Log) doLocked(ctx context.Context, o *op) error {
	o.unlock = true
	l.s.submit(o)
	return l.s.await(ctx, o)
}

// Delete durably deletes a log. Its files are removed later. It returns ErrUnknownLog if
// there is no such log.
func (s *Store) Delete(ctx context.Context, id ID) error {
	l, ok := s.Log(id)
	if !ok {
		return fmt.Errorf("delete log %s: %w", id, ErrUnknownLog)
	}
	l.stateMu.Lock()
	defer l.stateMu.Unlock()
	l.mu.Lock()
	states, corrupt := slices.Clone(l.states), l.unusable != nil
	l.mu.Unlock()
	o := s.deletion(l)
	s.submit(o)
	if err := s.await(ctx, o); err != nil || corrupt { // a corrupt log's files are kept
		return l.wrap("delete", err)
	}
	// Remove the state snapshots now, or a re-created log with the same incarnation number would load them.
	// Removing them before the deletion was durable would be unsafe: a trimmed or compacted log could survive
	// a crash without the snapshot that it needs. If a crash leaves snapshots behind, recovery removes them.
	return l.wrap("delete", l.removeStates(states))
}

func (s *Store) deletion(l *Log) *op {
	return newOp(l, journal.Delete, 0, func() (bool, error) {
		if errors.Is(l.unusable, ErrDeleted) {
			return false, ErrDeleted
		}
		l.remove()
		l.deleteLSN = s.lsn
		return true, nil
	})
}

func (l *Log) wrap(what string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s log %s: %w", what, l.id, err)
}

// The functions below change the log's in-memory state, both for live operations and during journal
// replay. The caller holds l.mu. All of them except remove also need the file lock l.io.

func (l *Log) trimTo(before int64) (segments int, bytes int64) {
	l.start.Store(before)
	l.epochs.trim(before)
	return l.dropSegs(before)
}

// cutEnd returns the log's end after a truncation to offset to, which is rounded down to a batch boundary.
func (l *Log) cutEnd(to int64, c *cutPoint) int64 {
	end := to
	if q := l.tail.batches(); len(q) > 0 {
		if i := l.tail.from(to); i < len(q) {
			end = min(end, q[i].base)
		}
	}
	if c != nil {
		end = min(end, c.at.Next)
	}
	return end
}

func (l *Log) cutTo(to int64, c *cutPoint) {
	end := l.cutEnd(to, c)
	l.s.releaseTailCost(l.tail.cut(to))
	l.cutSegs(c)
	l.markStale() // a write that ran out of space may have left discarded batches in the file
	l.gen++
	l.end.Store(end)
	l.flushed.Store(min(l.flushed.Load(), end))
	l.taken = min(l.taken, end)
	l.cleaned, l.erased = min(l.cleaned, end), min(l.erased, end)
	l.purged.Store(min(l.purged.Load(), end))
	l.localPurged.Store(min(l.localPurged.Load(), end))
	l.recount()
	l.epochs.cut(end)
	l.aborts.cut(end)
	// The records that replace the removed ones are not committed yet. A removed abort marker also reopens
	// its transaction, and only the owner knows where that began.
	stable := min(l.stable.Load(), end)
	if l.hasAborts {
		stable = 0
	}
	l.SetCommitted(min(l.hw.Load(), end), stable)
}

func (l *Log) resetTo(start int64) {
	l.clear()
	l.gen++
	l.epochs, l.aborts, l.hasAborts = nil, aborts{from: start}, false
	l.emptyBase, l.cleaned, l.taken, l.erased = start, start, start, 0
	l.purged.Store(0)
	l.localPurged.Store(0)
	l.start.Store(start)
	l.end.Store(start)
	l.flushed.Store(start)
	l.SetCommitted(min(l.hw.Load(), start), min(l.stable.Load(), start))
}

func (l *Log) remove() {
	if l.wasCorrupt = l.unusable != nil; l.wasCorrupt { // keep a corrupt log's files for manual recovery
		l.s.quarantine(logKey{l.id, l.incarnation})
		l.segs, l.states = nil, nil
	}
	if l.end.Load() > 0 || l.gen > 0 {
		l.s.wipes.deleted.Store(l.id, l.s.wipes.removals.Add(1))
	}
	l.clear()
	l.unusable = ErrDeleted
	for _, ref := range l.states {
		l.s.trash(l.s.path(l.stateName(ref)))
	}
	l.states = nil
}

// clear drops all batches and segments.
func (l *Log) clear() {
	l.s.releaseTailCost(l.tail.cut(-1))
	l.tail = tail{}
	for _, seg := range l.segs {
		l.s.trash(seg.Name, seg.Index.Name)
	}
	l.segs = nil
	l.s.unwritten.Add(-l.pending)
	l.pending, l.staged, l.directLSN = 0, 0, 0
}
