package schedule

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/spec/timetable"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// clockSkew is how far the clocks of two nodes may differ for a search after a restore, in milliseconds.
const clockSkew = 5 * 60_000

// restoredLogs finds the runs that a backup's logs have, but its metadata lacks. A scheduler reads each
// part of a partition for that at most once, however many schedules write to it.
type restoredLogs struct {
	mu         sync.Mutex
	partitions map[restoredPartition]*restoredLog
}

type restoredPartition struct {
	topic     server.TopicID
	partition int32
}

// restoredLog is what is known of one partition.
type restoredLog struct {
	turn chan struct{} // held while the other fields are used
	// The records from the offset start on, which include all from the time since on, have been read, except for unread.
	start, since int64
	unread       search
	// runs has, by the schedule's ID, up to MaxBacklog runs that its state lacks, oldest first.
	runs map[string][]timetable.Run
}

// of returns the entry of a write's partition. end must be at or above the end of the restored records.
func (l *restoredLogs) of(w *write, end int64) *restoredLog {
	l.mu.Lock()
	defer l.mu.Unlock()
	key := restoredPartition{w.topic.ID, w.partition}
	if l.partitions[key] == nil {
		l.partitions[key] = &restoredLog{turn: make(chan struct{}, 1), start: end, since: timetable.Never, runs: map[string][]timetable.Run{}}
	}
	return l.partitions[key]
}

// mayBeRestored reports whether the cluster was restored from a backup that may have a due time's record.
func (s *Service) mayBeRestored(due int64) bool {
	e, ok := s.meta.Entry(spaces.ScheduleState, spaces.ScheduleRestoredKey)
	at, err := strconv.ParseInt(string(e.Value), 10, 64)
	return ok && (err != nil || due <= at+clockSkew)
}

// findRestored returns the run of the intent's due time if the restored log has it, or nil.
func (a *attempt) findRestored(ctx context.Context, w *write, intent timetable.Intent) (*timetable.Run, error) {
	if !a.mayBeRestored(intent.Due) {
		return nil, nil
	}
	log := a.restored.of(w, intent.From)
	select {
	case log.turn <- struct{}{}:
		defer func() { <-log.turn }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if err := a.readRestored(ctx, log); err != nil { // what an earlier attempt had no time for
		return nil, err
	}
	if since := intent.Due - clockSkew; since < log.since {
		from, _, ok, err := a.o.Broker.OffsetForTime(ctx, w.topic.Name, w.partition, since)
		if err != nil {
			return nil, err
		}
		if log.since = since; ok && from < log.start {
			log.unread, log.start = search{w.topic, w.partition, from, log.start}, from
		}
		if err := a.readRestored(ctx, log); err != nil {
			return nil, err
		}
	}
	runs := log.runs[a.schedule.ID]
	if i, ok := slices.BinarySearchFunc(runs, intent.Due, compareDue); ok {
		return new(runs[i]), nil
	}
	return nil, nil
}

func compareDue(r timetable.Run, due int64) int { return cmp.Compare(r.Due, due) }

// readRestored adds the runs of log.unread. After a failure, the next call continues.
func (s *Service) readRestored(ctx context.Context, log *restoredLog) error {
	type progress struct {
		schedule *Schedule // without its record
		through  int64
	}
	known := map[string]progress{}
	_, err := s.scan(ctx, &log.unread, func(r *record.Record) bool {
		i := slices.IndexFunc(r.Headers, func(h record.HeaderKV) bool { return h.Key == nameHeader })
		if i < 0 {
			return false
		}
		name := addedHeaders.Text(r.Headers, r.Headers[i].Value)
		p, ok := known[name]
		if !ok {
			sc, err := s.lookup(name)
			if err != nil { // it does not run
				return false
			}
			_, state, _ := s.timetableOf(sc) // without a state, all its runs are kept
			p = progress{&Schedule{Name: name, Definition: timetable.Definition{ID: sc.ID}}, state.Through}
			known[name] = p
		}
		if run := log.unread.runOf(r); run.Due > p.through && partition.HasKeyOf(r.Headers[0].Value, new(scheduledRecord(p.schedule, run.Due))) {
			log.add(p.schedule.ID, run)
		}
		return false
	})
	return err
}

func (l *restoredLog) add(id string, run timetable.Run) {
	if i, ok := slices.BinarySearchFunc(l.runs[id], run.Due, compareDue); !ok {
		runs := slices.Insert(l.runs[id], i, run)
		l.runs[id] = runs[max(len(runs)-timetable.MaxBacklog, 0):] // older ones count as missed
	}
}
