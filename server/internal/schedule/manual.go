package schedule

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/spec/timetable"
)

// manualRun identifies the run that a user's request starts.
func manualRun(user, idempotencyKey string) string {
	if idempotencyKey == "" {
		return randomID()
	}
	sum := sha256.Sum256([]byte(user + "\x00" + idempotencyKey))
	return hex.EncodeToString(sum[:16])
}

// RunNow writes a schedule's record once. A retry by the same user with the same idempotencyKey, which
// may be empty, returns the first run with repeated set.
func (s *Service) RunNow(ctx context.Context, sc *Schedule, user, idempotencyKey string) (run timetable.Run, repeated bool, err error) {
	key, now := manualRun(user, idempotencyKey), s.now()
	if run, ok := sc.ManualRun(key); ok {
		return run, true, nil
	}
	if s.meta.RestoreInProgress() {
		return run, false, fmt.Errorf("%w: schedules do not run while a backup is being restored", server.ErrNodeState)
	}
	w, err := s.prepare(ctx, sc, recordOf(sc, now, key), nil)
	if err != nil {
		return run, false, err
	}
	defer s.refund(&w)
	appended, err := s.append(ctx, &w)
	if err != nil {
		return run, false, err
	}
	run = s.runOf(&w, appended)
	run.Due = now
	if appended.Duplicate {
		run.Due = run.Written // unless the record can still be read
		if first, _ := s.find(ctx, &search{w.topic, w.partition, run.Offset, run.Offset + 1}, &w.RecordAppend); first != nil {
			run = *first
		}
	}
	run.Key = key
	if err := s.noteManual(ctx, sc, run); err != nil { // the request has succeeded all the same
		s.o.Logger.Warn("a manual run was written, but not added to the schedule's last runs", "schedule", sc.Name, "error", err)
	}
	return run, appended.Duplicate, nil
}

func (s *Service) noteManual(ctx context.Context, sc *Schedule, run timetable.Run) error {
	return metalog.RetryConflicts(ctx, func() error {
		current, err := s.latest(ctx, sc.Name)
		if err != nil {
			return err
		}
		if _, noted := current.ManualRun(run.Key); noted || current.ID != sc.ID {
			return nil
		}
		next := *current
		next.Definition = current.AddManual(run)
		return s.store(ctx, &next)
	})
}
