package delivery

import (
	"fmt"
	"slices"
)

// Record is what the state machine needs to know about a record in the log.
type Record struct {
	Offset    int64
	Key       uint64 // from HashKey
	Timestamp int64  // 0 or less: none
	DeliverAt int64  // 0: no delay
}

// due returns when a record that is examined at a time became or becomes available.
func (r Record) due(examined int64) int64 {
	if r.Timestamp > 0 {
		examined = min(examined, r.Timestamp)
	}
	return max(examined, r.DeliverAt)
}

// Next returns the first offset that has not been examined.
func (s *State) Next() int64 { return s.next }

// Ready returns the number of examined records that can be delivered.
func (s *State) Ready() int { return s.count[ready] }

// AnyAvailable reports whether an examined record from first to end-1 still has to be delivered.
func (s *State) AnyAvailable(first, end int64) bool {
	return slices.ContainsFunc(s.between(first, end), func(e entry) bool { return e.available() })
}

// Examine adds the first record at or after Next. It returns false, and adds nothing, if
// MaxDelayed holds the record back, or if Unpark has to check keys first.
func (s *State) Examine(r Record) bool {
	if s.parkNew(r) {
		return true
	}
	if s.count[unchecked] >= s.uncheckedLimit() {
		return false
	}
	if waiting := s.waiting(); waiting >= s.maxWaiting() && !s.passesLimit(r.Offset, waiting) {
		_, behind := s.keys.ends[r.Key]
		if waiting > s.maxWaiting()+2*s.margin() || behind || r.DeliverAt > s.now {
			s.stalled = true
			return false
		}
	}
	s.Admit(r)
	return true
}

// passesLimit reports whether a record is canceled, or must be examined to reach one that was made due.
func (s *State) passesLimit(offset int64, waiting int) bool {
	return offset < s.notes.dueEnd && waiting < overdueFactor*s.maxWaiting() ||
		offset < s.notes.marksEnd && s.notes.get(offset).ending == Canceled
}

// Admit is Examine without the limit, for the records that a previous leader has examined.
func (s *State) Admit(r Record) {
	if s.parkNew(r) {
		return
	}
	s.SkipTo(r.Offset)
	var mark note
	if r.Offset < s.notes.marksEnd {
		if mark = s.notes.get(r.Offset); mark.dueNow {
			r.DeliverAt = 0
		}
	}
	s.entries = append(s.entries, entry{offset: r.Offset, due: r.due(s.now), key: r.Key, redrives: mark.redrives})
	s.count[ready]++
	e := &s.entries[len(s.entries)-1]
	s.link(e)
	if mark.ending == Canceled {
		s.finish(e) // it blocks its key until that is stored, because its mark may not be
		s.changed(r.Offset)
	} else {
		s.schedule(e)
	}
	s.next, s.stalled, s.blank = r.Offset+1, false, false
}

// SkipTo reports that the log has no record to deliver from Next to offset-1.
func (s *State) SkipTo(offset int64) {
	if offset <= s.next {
		return
	}
	if s.store.frontier == s.next {
		s.store.frontier = offset
	}
	s.next, s.stalled = offset, false
}

// Trim expires the unfinished records below the log's start. Unexamined offsets count as one record
// each, except in the first hole of a mirrored log. Records that can still be read from their dead letter remain.
func (s *State) Trim(logStart int64) {
	if logStart <= s.logStart {
		return
	}
	if s.blank && s.cfg.Mirrored {
		s.SkipTo(logStart)
	}
	s.blank = false
	trimmed := s.between(s.logStart, logStart)
	s.logStart = logStart
	s.trimParked()
	for i := range trimmed {
		e := &trimmed[i]
		// A dying record's letter may be in flight. If it is not, the caller reports it as Missing.
		if e.phase < dying && !s.restorable(e.offset) {
			s.Missing(e.offset)
		}
	}
	if logStart > s.next {
		_, canceled := s.notes.countMarks(s.next, logStart)
		s.countExpired(logStart - s.next - canceled)
		s.advanceFrontier(logStart)
		s.next, s.stalled = logStart, false
	}
	s.dropTrimmedNotes()
}

// Missing ends an unfinished record that can no longer be read. It counts as expired unless
// compaction or an aborted transaction has removed it.
func (s *State) Missing(offset int64) {
	if g := s.parked.find(offset); g != nil {
		s.parked.remove(g, offset)
		s.releaseAllKeys()
		s.changed(offset)
	}
	e := s.find(offset)
	if e == nil || !e.unfinished() {
		return
	}
	if offset < s.logStart || e.redrives > 0 {
		s.countExpired(1)
	}
	s.finish(e)
	s.changed(offset)
}

// Lost counts the offsets from first to end-1 as expired, because their records were lost to damage. Each must be
// unexamined, or about to be reported as Missing.
func (s *State) Lost(first, end int64) {
	s.countExpired(end - first)
	s.NoteFailure(fmt.Sprintf("offsets %d to %d were lost to damage", first, end-1))
	if end > s.next {
		s.advanceFrontier(end)
		s.next, s.stalled = end, false
	}
}

// Postpone delays a ready record that cannot be read now, so that it does not block the others.
func (s *State) Postpone(offset, until int64) {
	if e := s.find(offset); e != nil && e.phase == ready {
		e.due = until
		s.schedule(e)
	}
}

func (s *State) countExpired(n int64) {
	s.expired += n
	s.events.Expired += uint64(n)
}
