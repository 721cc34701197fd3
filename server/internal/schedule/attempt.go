package schedule

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/metalog"
	"github.com/chroniklog/chronik/server/internal/schedulespec"
	"github.com/chroniklog/chronik/server/internal/timetable"
)

const (
	// attemptTimeout limits the requests of one attempt to partition leaders.
	attemptTimeout = 15 * time.Second
	// clockSkew is how far the clocks of two nodes may differ for a search after a restore, in milliseconds.
	clockSkew = 5 * 60_000
)

// errChanged ends an attempt whose schedule has changed. The next one starts at once.
var errChanged = errors.New("the schedule has changed")

// attempt writes at most one record of a schedule. There is one at a time for each schedule.
type attempt struct {
	*Service
	schedule *Schedule
	table    timetable.Timetable
	state    timetable.State
	// save stores state. That also proves that no other controller has changed it.
	save func() error
}

// attempt returns why the due record could not be written. ctx is that of the writer.
func (s *Service) attempt(ctx context.Context, writer *stateWriter, name string) (err error) {
	a := attempt{Service: s}
	if a.schedule, err = s.lookup(name); errors.Is(err, schedulespec.ErrUnknown) {
		return nil
	} else if err != nil {
		return err
	}
	if a.table, a.state, err = s.timetableOf(a.schedule); err != nil {
		return err
	}
	stored, skipped := a.state.Encode(), a.state.Skipped
	a.save = func() error {
		value := a.state.Encode()
		if err := writer.store(ctx, a.schedule.ID, value); err != nil {
			return err
		}
		s.metrics.missed.Add(float64(max(a.state.Skipped-skipped, 0)))
		stored, skipped = value, a.state.Skipped
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	switch err = a.run(limited); {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, errChanged):
		err = nil
	case err != nil:
		a.state = a.state.Fail(&a.schedule.Definition, reasonOf(err), s.now())
	}
	if bytes.Equal(a.state.Encode(), stored) { // the same failure again
		return err
	}
	return errors.Join(err, a.save())
}

func (a *attempt) run(ctx context.Context) error {
	a.afterStep(ctx, stepDue)
	if found, err := a.resolveIntent(ctx); found || err != nil {
		return err
	}
	var due int64
	if a.state, due = a.table.Advance(a.state, a.now()); due == timetable.Never {
		return nil
	}
	w, err := a.prepare(ctx, a.schedule, scheduledRecord(a.schedule, due), a.state.FailureOf(&a.schedule.Definition))
	if err != nil {
		return err
	}
	if id := uuid.UUID(w.topic.ID).String(); a.state.Intent.TopicID == id {
		w.partition = a.state.Intent.Partition // only that partition would recognize an append that is still in flight
	} else if found, err := a.openIntent(ctx, &w, due); found || err != nil {
		return err
	}
	if err := a.save(); err != nil {
		return err
	}
	a.afterStep(ctx, stepIntended)
	// The metadata is now at least as new as the intent, even on a controller that has been replaced.
	if current, err := a.lookup(a.schedule.Name); err != nil || current.ID != a.schedule.ID || current.Revision != a.schedule.Revision {
		return errChanged
	}
	appended, err := a.append(ctx, &w)
	if err != nil {
		return err
	}
	a.afterStep(ctx, stepAppended)
	a.complete(a.runOf(&w, appended))
	return nil
}

func (a *attempt) complete(run timetable.Run) {
	a.state = a.state.Complete(run)
	a.metrics.runs.Inc()
}

// openIntent notes where the record of a due time will be. found is set if a restored log already has it.
func (a *attempt) openIntent(ctx context.Context, w *write, due int64) (found bool, err error) {
	offsets, err := a.o.Broker.Offsets(ctx, w.topic.Name, w.partition)
	if err != nil {
		return false, err
	}
	intent := timetable.Intent{Due: due, TopicID: uuid.UUID(w.topic.ID).String(), Partition: w.partition, From: offsets.HighWatermark}
	restored := false
	if a.mayBeRestored(due) {
		var from int64
		if from, _, restored, err = a.o.Broker.OffsetForTime(ctx, w.topic.Name, w.partition, due-clockSkew); err != nil {
			return false, err
		} else if restored {
			intent.From = from
		}
	}
	if a.state.Intent = intent; !restored {
		return false, nil
	}
	return a.resolveIntent(ctx)
}

// mayBeRestored reports whether the cluster was restored from a backup that may have a due time's record.
func (a *attempt) mayBeRestored(due int64) bool {
	e, ok := a.meta.Entry(metalog.ScheduleStateSpace, timetable.RestoredKey)
	at, err := strconv.ParseInt(string(e.Value), 10, 64)
	return ok && (err != nil || due <= at+clockSkew)
}

// resolveIntent searches the log for the record of an open intent, and completes the run if it is there.
func (a *attempt) resolveIntent(ctx context.Context) (found bool, err error) {
	intent := &a.state.Intent
	if !intent.Open() || a.o.Mutation.SkipsSearch {
		return false, nil
	}
	id, err := uuid.Parse(intent.TopicID)
	if err != nil {
		return false, err
	}
	topic, err := a.o.Broker.TopicByID(server.TopicID(id))
	if err != nil || intent.Partition >= topic.Partitions { // deleted, or not in the backup
		return false, nil
	}
	var run *timetable.Run
	offsets, err := a.o.Broker.Confirmed(ctx, topic.Name, intent.Partition)
	if err == nil {
		// The search includes uncommitted records. A restored log may end before the intent's offset.
		q := search{topic, intent.Partition, min(intent.From, offsets.HighWatermark), max(offsets.LogEnd, offsets.HighWatermark)}
		run, err = a.find(ctx, &q, new(scheduledRecord(a.schedule, intent.Due)))
		intent.From = q.from // so a long search continues in the next attempt
	}
	if err != nil {
		return false, fmt.Errorf("look for an interrupted run in %s/%d: %w", topic.Name, intent.Partition, err)
	}
	if run != nil {
		a.complete(*run)
	}
	return run != nil, nil
}

func (a *attempt) afterStep(ctx context.Context, step string) {
	if a.o.AfterStep != nil {
		a.o.AfterStep(ctx, step)
	}
}
