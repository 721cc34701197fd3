package delivery

import "time"

// timeoutGrace lets a worker report a timeout itself, with the place where its handler hangs.
const timeoutGrace = time.Second

const reasonTooOld = "the job exceeded the queue's max_age_ms"

// timeLimit returns when the lock of a delivery that starts now ends at the latest.
func (s *State) timeLimit() int64 {
	if s.cfg.Timeout == 0 || s.cfg.Mutation.IgnoresLimits {
		return Never
	}
	return after(s.now, s.cfg.Timeout+timeoutGrace)
}

// Outdate ends a Candidate that first became due more than Config.MaxAge ago, and reports whether it did.
func (s *State) Outdate(r Record) bool {
	e := s.find(r.Offset)
	old := s.isTooOld(e, r.firstDue(), s.now)
	if old {
		s.outdate(e)
	}
	return old
}

// NoteAge lets a locked record end instead of waiting for a retry that would be too late. It would block its key for nothing.
func (s *State) NoteAge(r Record) { s.locks.at(r.Offset).firstDue = r.firstDue() }

func (r Record) firstDue() int64 { return max(r.Timestamp, r.DeliverAt) }

// isTooOld exempts a redriven record, because an operator has asked for it.
func (s *State) isTooOld(e *entry, firstDue, at int64) bool {
	return s.cfg.MaxAge > 0 && e.redrives == 0 && firstDue > 0 && at > after(firstDue, s.cfg.MaxAge) && !s.cfg.Mutation.IgnoresLimits
}

// outdate makes a record that has failed dead instead of skipped, so that its failure is not hidden.
func (s *State) outdate(e *entry) {
	s.events.TooOld++
	s.changed(e.offset)
	last := s.notes.get(e.offset).cause
	if e.failures == 0 && last.reason == "" { // a webhook's attempts during an outage have only a reason
		s.noteError(e, s.now, cause{reason: reasonTooOld})
		s.skipNow(e)
		return
	}
	c := cause{reasonTooOld, last.traceback}
	if last.reason != "" {
		c.reason += " after this error: " + last.reason
	}
	s.noteError(e, s.now, c)
	s.kill(e, c)
}

// skipNow does not let the key wait for the write, because a new leader would skip the record too.
func (s *State) skipNow(e *entry) {
	s.noteEnding(e.offset, Skipped, e.failures, 0)
	if e.key != 0 {
		s.releaseKey(e.key)
	}
	s.retire(e)
}

// DetailSuperseded is the Job.Detail of a record that Supersede has skipped.
const DetailSuperseded = "its key has a later job"

// Supersede skips a record that waits for a delivery and was never redriven, because its key has a later record.
func (s *State) Supersede(r Record) {
	s.Recall(r)
	e := s.find(r.Offset)
	if e == nil || !e.available() || e.redrives > 0 {
		return
	}
	s.events.Superseded++
	s.setNote(note{offset: r.Offset, cause: cause{reason: DetailSuperseded}})
	s.skipNow(e)
}
