package plog

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// maintenance holds the locks of retention, compaction, scrubbing and wiping. They run
// concurrently, so that a long compaction cannot keep retention from freeing space.
type maintenance struct {
	retentionMu, compactionMu, scrubMu, wipeMu sync.Mutex // each is held while its task runs

	throttleMu sync.Mutex // guards debt; held while throttle sleeps
	debt       time.Duration

	verified atomic.Int64 // see ScrubAge; in Unix milliseconds
}

// lockAll waits for running maintenance tasks to finish, and blocks new ones until release is called.
func (u *maintenance) lockAll() (release func()) {
	for _, part := range []*sync.Mutex{&u.retentionMu, &u.compactionMu, &u.scrubMu, &u.wipeMu} {
		part.Lock()
	}
	return func() {
		u.retentionMu.Unlock()
		u.compactionMu.Unlock()
		u.scrubMu.Unlock()
		u.wipeMu.Unlock()
	}
}

func (s *Store) startMaintenance(ctx context.Context) {
	if s.opts.MaintenanceInterval < 0 {
		return
	}
	retention := func(ctx context.Context) error {
		s.requestSnapshots(ctx)
		return s.retentionPass(ctx)
	}
	for _, pass := range []func(context.Context) error{retention, s.compactionPass, s.scrubPass, s.wipePass} {
		s.wg.Go(func() { s.runPeriodically(ctx, pass) })
	}
}

func (s *Store) runPeriodically(ctx context.Context, pass func(context.Context) error) {
	t := time.NewTicker(s.opts.MaintenanceInterval)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
		if err := pass(ctx); err != nil && ctx.Err() == nil && s.failure() == nil {
			s.opts.Logger.Warn("maintenance pass ended early", "error", err)
		}
	}
}

// Maintain runs one pass of all maintenance. It checks the free disk space, seals
// segments by age, applies retention, compacts, scrubs the segments that are due, and wipes removed records. An
// error in one log does not stop the others; the errors are joined.
func (s *Store) Maintain(ctx context.Context) error {
	return errors.Join(s.retentionPass(ctx), s.compactionPass(ctx), s.scrubPass(ctx), s.wipePass(ctx))
}

// retentionPass checks the free disk space, seals segments by age and applies retention.
func (s *Store) retentionPass(ctx context.Context) error {
	return s.runPass(ctx, &s.maint.retentionMu, func(ctx context.Context) error {
		s.checkSpace()
		return s.retainAll(ctx, s.clock.earliest())
	})
}

func (s *Store) compactionPass(ctx context.Context) error {
	return s.runPass(ctx, &s.maint.compactionMu, func(ctx context.Context) error {
		return s.compactAll(ctx, s.clock.earliest())
	})
}

func (s *Store) scrubPass(ctx context.Context) error {
	return s.runPass(ctx, &s.maint.scrubMu, func(ctx context.Context) error {
		return s.scrubAll(ctx, s.clock.earliest())
	})
}

// runPass runs one maintenance task under its lock, and cancels it if the store is closed. It then requests a
// checkpoint to remove the files that the task made obsolete.
func (s *Store) runPass(ctx context.Context, part *sync.Mutex, do func(context.Context) error) error {
	part.Lock()
	defer part.Unlock()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(s.running, func() { cancel(ErrClosed) })()
	if err := s.failure(); err != nil {
		return err
	}
	err := do(ctx)
	if s.hasTrash() {
		err = errors.Join(err, s.requestCheckpoint(ctx, request{}))
	}
	return err
}

// throttle accounts for n bytes of background reads, and sleeps as needed to stay within MaintenanceRate.
func (s *Store) throttle(ctx context.Context, n int64) error {
	if s.opts.MaintenanceRate <= 0 {
		return context.Cause(ctx)
	}
	u := &s.maint
	u.throttleMu.Lock()
	defer u.throttleMu.Unlock()
	u.debt += time.Duration(float64(n) / float64(s.opts.MaintenanceRate) * float64(time.Second))
	if u.debt < 20*time.Millisecond {
		return context.Cause(ctx)
	}
	t := time.NewTimer(u.debt)
	defer t.Stop()
	u.debt = 0
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// eachClaimed calls do, sequentially, for every usable log for which Create was called.
func (s *Store) eachClaimed(ctx context.Context, do func(*Log) error) error {
	var errs []error
	for _, l := range s.allLogs() {
		if err := context.Cause(ctx); err != nil {
			return errors.Join(append(errs, err)...)
		}
		l.mu.Lock()
		use := l.claimed && l.unusable == nil
		l.mu.Unlock()
		if !use {
			continue
		}
		if err := do(l); err != nil && !errors.Is(l.checkUsable(), ErrDeleted) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
