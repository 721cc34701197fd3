package delivery

const reasonRetention = "retention would delete the record before it is due; raise retention.ms, or use a shorter delay"

// Waits reports whether any record is delayed or waits for its key.
func (s *State) Waits() bool { return s.waiting()+s.parked.count > 0 }

// restorable reports whether a record can also be read from its dead letter.
func (s *State) restorable(offset int64) bool {
	_, ok := s.dead.redriven[offset]
	return ok
}

// Expiring reports that retention is about to delete the records from first to end-1, at a time.
// Those that are due later become dead letters. Without dead letters, a retry is due immediately,
// but a first delivery is never early.
func (s *State) Expiring(first, end, at int64) {
	list := s.between(first, end)
	for i := range list {
		e := &list[i]
		if !e.available() || e.due <= max(at, s.now) || s.restorable(e.offset) {
			continue
		}
		s.NoteFailure(reasonRetention)
		if s.cfg.DeadLetters {
			s.noteError(e, s.now, cause{reason: reasonRetention})
			s.kill(e, cause{reason: reasonRetention})
		} else if e.failures > 0 || e.tried {
			s.retry(e, s.now, 0)
		}
	}
}

// Defers reports whether an acknowledgement is valid, and delays a record which only the log has.
func (s *State) Defers(a Ack) (until int64, ok bool) {
	e := s.find(a.First)
	if e == nil || e.phase != locked || s.locks.get(e.offset).lease != a.Lease || s.restorable(e.offset) {
		return 0, false
	}
	return after(s.now, a.Delay), a.Delay > 0 && (a.Action == Return || a.Action == Release && int(e.failures)+1 < s.cfg.MaxDeliveries)
}

// NextUnfinished returns the offset of the first unfinished record at or after from that only the log has.
func (s *State) NextUnfinished(from int64) (offset int64, ok bool) {
	parked := s.parked.first(from, s.next)
	for i := s.search(from); i < len(s.entries) && s.entries[i].offset < parked; i++ {
		if e := &s.entries[i]; e.unfinished() && !s.restorable(e.offset) {
			return e.offset, true
		}
	}
	return parked, parked < s.next
}

// Removed reports that compaction has removed a record. It returns false, and has to be called
// again, while a worker holds the record or its dead letter may be in flight.
func (s *State) Removed(offset int64) bool {
	if s.Parked(offset) {
		s.Missing(offset)
	}
	e := s.find(offset)
	if e == nil || s.restorable(offset) {
		return true
	}
	if e.available() {
		s.Missing(offset)
	}
	return !e.unfinished()
}
