package timetable

import (
	"cmp"
	"slices"
)

// KeptRuns is how many past runs a schedule shows.
const KeptRuns = 5

// The keys of the state's metadata space that are not the ID of a schedule.
const (
	// GuardKey is written with every change of state, so its version orders them.
	GuardKey = "guard"
)

// State is the part of a schedule that the controller changes. Its methods do not modify shared memory.
type State struct {
	// Through is the last due time that was written or missed. It never decreases, whatever the clock does.
	Through int64
	// Skipped counts the due times that were missed since the last run.
	Skipped int64
	Intent  Intent
	Runs    []Run // newest first
	Failure *Failure
}

// Intent is stored before a record is appended. If that record exists, it is in this partition, at or after From.
type Intent struct {
	Due       int64
	TopicID   [16]byte
	Partition int32
	From      int64
	// Revision is that of the definition whose record was meant for this topic.
	Revision int64
}

// Open reports whether there is an intent.
func (i Intent) Open() bool { return i.TopicID != [16]byte{} }

// Run is a record that a schedule has written.
type Run struct {
	Due       int64  `json:"due"`
	Written   int64  `json:"written"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition,omitempty"`
	Offset    int64  `json:"offset"`
	Skipped   int64  `json:"skipped,omitempty"`
	// Key identifies the request of a manual run. It is empty for others.
	Key string `json:"key,omitempty"`
}

// Failure is why a due record cannot be written.
type Failure struct {
	Reason   string
	Since    int64
	Revision int64 // of the definition that has failed
}

// Complete closes the intent, whose record is r.
func (s State) Complete(r Run) State {
	r.Due, r.Skipped = s.Intent.Due, s.Skipped
	return State{Through: max(s.Through, r.Due), Runs: append([]Run{r}, s.Runs[:min(len(s.Runs), KeptRuns-1)]...)}
}

// Abandon closes the intent and counts its due time as missed. That time is never planned again, because an
// append may still be in flight.
func (s State) Abandon() State {
	s.Through, s.Skipped, s.Intent = s.Intent.Due, s.Skipped+1, Intent{}
	return s
}

// Fail notes a failed attempt.
func (s State) Fail(d *Definition, reason string, now int64) State {
	if f := s.FailureOf(d); f != nil {
		now = f.Since
	}
	s.Failure = &Failure{Reason: reason, Since: now, Revision: d.Revision}
	return s
}

// FailureOf returns nil if the last attempt has succeeded, or the definition has changed since.
func (s State) FailureOf(d *Definition) *Failure {
	if s.Failure == nil || s.Failure.Revision != d.Revision {
		return nil
	}
	return s.Failure
}

// LastRuns returns the last scheduled and manual runs, newest first.
func (s State) LastRuns(d *Definition) []Run { return latestRuns(d.Manual, s.Runs) }

func latestRuns(a, b []Run) []Run {
	runs := slices.Concat(a, b)
	slices.SortStableFunc(runs, func(x, y Run) int {
		if x.Written == y.Written && x.Topic == y.Topic && x.Partition == y.Partition {
			return cmp.Compare(y.Offset, x.Offset)
		}
		return cmp.Compare(y.Written, x.Written)
	})
	return runs[:min(len(runs), KeptRuns)]
}
