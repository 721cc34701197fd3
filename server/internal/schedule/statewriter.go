package schedule

import (
	"context"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/spec/timetable"
)

const (
	// batchBytes is the size at which a batch of state changes is closed.
	batchBytes    = 128 << 10
	commitTimeout = 10 * time.Second
)

// stateWriter stores the state of many schedules with one command. Each command also rewrites the
// guard entry, and requires the version that the previous one gave it. So after any command has succeeded,
// no other controller has changed anything since this one read the guard.
type stateWriter struct {
	meta     *metalog.Log
	guard    uint64
	requests chan stateChange
}

type stateChange struct {
	meta.EntryChange
	stored chan struct{}
}

func newStateWriter(log *metalog.Log) *stateWriter {
	guard, _ := log.Entry(spaces.ScheduleState, timetable.GuardKey)
	return &stateWriter{meta: log, guard: guard.Version, requests: make(chan stateChange)}
}

// store replaces the state with this id, or deletes it if value is nil. It returns once this node's metadata
// has the change. ctx must be that of run, because the caller cannot continue without knowing the outcome.
func (w *stateWriter) store(ctx context.Context, id string, value []byte) error {
	change := stateChange{meta.EntryChange{Key: id, Value: value}, make(chan struct{})}
	select {
	case w.requests <- change:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	select {
	case <-change.stored:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// run returns at the first failure, after which the scheduler must start over from the metadata.
func (w *stateWriter) run(ctx context.Context) error {
	for {
		select {
		case first := <-w.requests:
			if err := w.commit(ctx, w.collect(first)); err != nil {
				return fmt.Errorf("store the state of schedules: %w", err)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// collect adds the changes that are waiting.
func (w *stateWriter) collect(first stateChange) []stateChange {
	batch := []stateChange{first}
	for size := len(first.Value); size < batchBytes; {
		select {
		case change := <-w.requests:
			batch, size = append(batch, change), size+len(change.Value)+metalog.EntryOverhead
		default:
			return batch
		}
	}
	return batch
}

func (w *stateWriter) commit(ctx context.Context, batch []stateChange) (err error) {
	cmd := &meta.SetEntries{
		Space:   spaces.ScheduleState,
		Changes: []meta.EntryChange{{Key: timetable.GuardKey, Value: []byte{1}}},
		While: []meta.EntryAt{
			{Space: spaces.ScheduleState, Key: timetable.GuardKey, Version: w.guard},
			{Space: spaces.Restore, Key: spaces.RestoreKey}, // absent
		},
	}
	for _, change := range batch {
		cmd.Changes = append(cmd.Changes, change.EntryChange)
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	res, err := w.meta.Propose(ctx, cmd)
	if err == nil {
		err = w.meta.Await(ctx, res.Index)
	}
	if err != nil {
		return err
	}
	w.guard = uint64(res.Value)
	for _, change := range batch {
		close(change.stored)
	}
	return nil
}
