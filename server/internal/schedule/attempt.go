package schedule

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/spec/schedulespec"
	"github.com/chroniklog/chronik/server/internal/spec/timetable"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/schema"
)

// attemptTimeout limits the requests of one attempt to partition leaders.
const attemptTimeout = 15 * time.Second

// errChanged ends an attempt whose schedule has changed. The next one starts at once.
var errChanged = errors.New("the schedule has changed")

// attempt writes at most one record of a schedule. There is one at a time for each schedule.
type attempt struct {
	*Service
	restored *restoredLogs
	schedule *Schedule
	table    timetable.Timetable
	state    timetable.State
	// save stores state. That also proves that no other controller has changed it.
	save func() error
}

// attempt returns why the due record could not be written. ctx is that of the writer.
func (s *Service) attempt(ctx context.Context, writer *stateWriter, restored *restoredLogs, name string) (err error) {
	a := attempt{Service: s, restored: restored}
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
	former, moved := a.formerTopic()
	// An unavailable former topic holds up the schedule only until the intent's time is missed.
	if found, err := a.resolveIntent(ctx); err != nil && moved && a.table.TooLate(a.state.Intent.Due, a.now()) {
		a.state = a.state.Abandon()
		return nil
	} else if found || err != nil {
		return err
	}
	var due int64
	if a.state, due = a.table.Advance(a.state, a.now()); due == timetable.Never {
		return nil
	}
	if moved && a.state.Intent.Open() {
		return a.finishIn(ctx, former)
	}
	return a.write(ctx, a.schedule, due)
}

// formerTopic returns the topic of the open intent if it still exists, but is no longer the schedule's.
func (a *attempt) formerTopic() (name string, moved bool) {
	if !a.state.Intent.Open() {
		return "", false
	}
	topic, err := a.o.Broker.TopicByID(a.state.Intent.TopicID)
	return topic.Name, err == nil && topic.Name != a.schedule.Topic
}

// finishIn closes an intent of the schedule's former topic. An append to that may still be in flight, so the due
// time must not be written to the new topic. It is missed if the former topic rejects the record for a lasting reason.
func (a *attempt) finishIn(ctx context.Context, topic string) error {
	if a.state.Intent.Revision >= a.schedule.RecordRevision { // a newer record is not meant for that topic's readers
		former := *a.schedule
		former.Topic = topic
		if err := a.write(ctx, &former, a.state.Intent.Due); !lasting(err) {
			return err
		}
	}
	a.state = a.state.Abandon()
	return nil
}

// lasting reports whether a write would be rejected again until a user changes something.
func lasting(err error) bool {
	_, setting := errors.AsType[*schedulespec.SettingError](err)
	_, invalid := errors.AsType[*schema.RecordError](err)
	_, concealed := errors.AsType[*invalidRecordError](err)
	return setting || invalid || concealed || errors.Is(err, schedulespec.ErrOwnerDenied) ||
		errors.Is(err, server.ErrTooLarge) || errors.Is(err, partition.ErrMirrored)
}

// write stores the intent, and appends the record of a due time.
func (a *attempt) write(ctx context.Context, sc *Schedule, due int64) error {
	w, err := a.prepare(ctx, sc, scheduledRecord(sc, due), a.state.FailureOf(&sc.Definition))
	if err != nil {
		return err
	}
	defer a.refund(&w)
	first := a.state.Intent.TopicID != w.topic.ID // so only this attempt can have sent the record
	if !first {
		w.partition = a.state.Intent.Partition // only that partition would recognize an append that is still in flight
	} else if found, err := a.openIntent(ctx, &w, due); found || err != nil {
		return err
	}
	a.state.Intent.Revision = sc.Revision
	if err := a.save(); err != nil {
		return err
	}
	a.afterStep(ctx, stepIntended)
	// The metadata is now at least as new as the intent, even on a controller that has been replaced.
	if current, err := a.lookup(sc.Name); err != nil || current.ID != sc.ID || current.Revision != sc.Revision {
		if first && err == nil && current.Topic != sc.Topic {
			a.state.Intent = timetable.Intent{}
		}
		return errChanged
	}
	appended, err := a.append(ctx, &w)
	if err != nil {
		if first && !errors.Is(err, server.ErrOutcomeUnknown) {
			a.state.Intent = timetable.Intent{} // there is nothing to look for
		}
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
	intent := timetable.Intent{Due: due, TopicID: w.topic.ID, Partition: w.partition, From: offsets.HighWatermark}
	run, err := a.findRestored(ctx, w, intent)
	if err != nil {
		return false, fmt.Errorf("look for restored runs in %s/%d: %w", w.topic.Name, w.partition, err)
	}
	if a.state.Intent = intent; run != nil {
		a.complete(*run)
	}
	return run != nil, nil
}

// resolveIntent searches the log for the record of an open intent, and completes the run if it is there.
func (a *attempt) resolveIntent(ctx context.Context) (found bool, err error) {
	intent := &a.state.Intent
	if !intent.Open() || a.o.Mutation.SkipsSearch {
		return false, nil
	}
	topic, err := a.o.Broker.TopicByID(intent.TopicID)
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

func (s *Service) afterStep(ctx context.Context, step string) {
	if s.o.AfterStep != nil {
		s.o.AfterStep(ctx, step)
	}
}
