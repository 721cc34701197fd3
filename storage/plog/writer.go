package plog

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/storage/vfs"
)

// The background writer moves batches from memory to segments, writes checkpoints and
// prepares a spare journal file. None of this work is on the path that acknowledges a write.

// request is a checkpoint request to the background writer, which sends the result to done.
type request struct {
	flush bool // write and sync everything first
	done  chan error
}

func (s *Store) kickWriter() { signal(s.writerWake) }

func (s *Store) writerHasWork() bool {
	return s.needsWriteBehind() || s.replayBytes.Load() >= s.opts.CheckpointBytes ||
		s.journal.NeedsSpare() && !s.diskFull.Load()
}

// Checkpoint writes all journaled batches to segments, syncs them and writes a
// checkpoint, which leaves recovery nothing to replay.
func (s *Store) Checkpoint(ctx context.Context) error {
	return s.requestCheckpoint(ctx, request{flush: true})
}

func (s *Store) requestCheckpoint(ctx context.Context, r request) error {
	r.done = make(chan error, 1)
	s.requestMu.Lock()
	if s.requestsClosed {
		s.requestMu.Unlock()
		return cmp.Or(s.failure(), ErrClosed)
	}
	s.requests = append(s.requests, r)
	s.requestMu.Unlock()
	s.kickWriter()
	if s.opts.Manual {
		s.endDirect()
		s.Background()
	}
	select {
	case err := <-r.done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// takeRequests removes and returns the queued checkpoint requests. If last is set, later requests are rejected.
func (s *Store) takeRequests(last bool) []request {
	s.requestMu.Lock()
	defer s.requestMu.Unlock()
	list := s.requests
	s.requests = nil
	s.requestsClosed = s.requestsClosed || last
	return list
}

func (s *Store) runWriter(ctx context.Context) {
	defer s.wg.Done()
	defer func() {
		for _, r := range s.takeRequests(true) {
			r.done <- cmp.Or(s.failure(), ErrClosed)
		}
	}()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.writerWake:
		}
		if s.failure() != nil {
			return
		}
		if err := s.writerStep(ctx); err != nil {
			if ctx.Err() != nil || errors.Is(err, ErrClosed) {
				return
			}
			if !isDiskFull(err) {
				s.fail(fmt.Errorf("background writer: %w", err))
				return
			}
			if s.awaitSpace(err) != nil {
				return
			}
			s.kickWriter()
		}
	}
}

func (s *Store) writerStep(ctx context.Context) error {
	if s.diskFull.Load() && s.hasTrash() { // free disk space first
		if err := s.checkpoint(false, false); err != nil {
			return err
		}
		s.checkSpace()
	}
	if s.journal.NeedsSpare() && !s.diskFull.Load() {
		if s.gradual != nil {
			s.wg.Go(func() { s.prepareSpare(ctx) })
		} else if err := s.journal.Prepare(ctx); err != nil && !isDiskFull(err) {
			return err
		}
	}
	requests := s.takeRequests(false)
	full := s.journalFull.Swap(false) || s.replayBytes.Load() >= s.opts.CheckpointBytes
	for _, r := range requests {
		full = full || r.flush
	}
	var err error
	switch {
	case full || len(requests) > 0:
		if err = s.checkpoint(full, false); err == nil && s.needsWriteBehind() {
			s.kickWriter() // this step has used the signal, and blocked producers would send no other
		}
	case s.needsWriteBehind():
		err = s.writeBehind()
	}
	s.evict(0)
	if isDiskFull(err) {
		s.setDiskFull(true, 0) // set before the callers that requested the checkpoint see the error
	}
	for _, r := range requests {
		r.done <- err
	}
	if err == nil && s.hasTrash() {
		err = s.checkpoint(false, false)
	}
	return err
}

// isDiskFull reports whether err comes from a write that ran out of space. A failed sync never counts as a full disk.
func isDiskFull(err error) bool { return vfs.IsFull(err) }
