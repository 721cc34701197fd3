package timetable

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
)

// KeptRuns is how many past runs a schedule shows.
const KeptRuns = 5

// The keys of the state's metadata space that are not the ID of a schedule.
const (
	// GuardKey is written with every change of state, so its version orders them.
	GuardKey = "guard"
	// RestoredKey has the time of the cluster's restore as a decimal number.
	RestoredKey = "restored"
)

// State is the part of a schedule that the controller changes. Its methods do not modify shared memory.
type State struct {
	// Through is the last due time that was written or missed. It never decreases, whatever the clock does.
	Through int64 `json:"through,omitempty"`
	// Skipped counts the due times that were missed since the last run.
	Skipped int64    `json:"skipped,omitempty"`
	Intent  Intent   `json:"intent,omitzero"`
	Runs    []Run    `json:"runs,omitempty"` // newest first
	Failure *Failure `json:"failure,omitempty"`
}

// Intent is stored before a record is appended. If that record exists, it is in this partition, at or after From.
type Intent struct {
	Due       int64  `json:"due"`
	TopicID   string `json:"topic_id"`
	Partition int32  `json:"partition"`
	From      int64  `json:"from"`
}

// Open reports whether there is an intent.
func (i Intent) Open() bool { return i.TopicID != "" }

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
	Reason   string `json:"reason"`
	Since    int64  `json:"since"`
	Revision int64  `json:"revision"` // of the definition that has failed
}

// Complete closes the intent, whose record is r.
func (s State) Complete(r Run) State {
	r.Due, r.Skipped = s.Intent.Due, s.Skipped
	return State{Through: max(s.Through, r.Due), Runs: append([]Run{r}, s.Runs[:min(len(s.Runs), KeptRuns-1)]...)}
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

// Encode returns the stored form.
func (s State) Encode() []byte {
	value, _ := json.Marshal(s) // every field can be encoded
	return value
}

// DecodeState decodes and checks a stored state.
func DecodeState(value []byte) (s State, err error) {
	if err := json.Unmarshal(value, &s); err != nil {
		return s, err
	}
	if i := s.Intent; !plausible(s.Through) || !plausible(i.Due) || i.Partition < 0 || i.From < 0 || i.Open() != (i.Due > s.Through) {
		return s, errors.New("a field is out of range")
	}
	return s, nil
}
