package delivery

// Status describes the examined records.
type Status struct {
	// Waiting are due and not locked. That includes those that wait for their key or dead letter.
	// It is lowered by the canceled records from Next on, because the caller adds those offsets.
	Waiting, Locked, Delayed, Dead, Expired int64
	// Start is the first offset that is not finished.
	Start int64
	// Oldest is the earliest due time of an unfinished record that is due, or Never.
	Oldest        int64
	LetterFailing bool
	LastFailure   Failure
}

// Status takes time in proportion to the entries and groups.
func (s *State) Status() Status {
	st := Status{Dead: int64(s.dead.count), Expired: s.expired, Start: s.next, Oldest: Never, LastFailure: s.lastFailure}
	for i := range s.entries {
		e := &s.entries[i]
		if !e.unfinished() {
			continue
		}
		st.Start = min(st.Start, e.offset)
		switch {
		case e.phase == delayed || e.phase == queued && e.due > s.now:
			st.Delayed++
			continue
		case e.phase == locked:
			st.Locked++
		default:
			st.Waiting++
		}
		st.Oldest = min(st.Oldest, e.due)
	}
	st.Start = s.parked.first(0, st.Start)
	for _, g := range s.parked.groups {
		due := g.dueBy(s.now)
		st.Waiting, st.Delayed = st.Waiting+due, st.Delayed+int64(g.count)-due
		if due > 0 {
			st.Oldest = min(st.Oldest, g.due, g.latest)
		}
	}
	_, canceled := s.notes.countMarks(s.next, maxOffset)
	st.Waiting -= canceled
	st.LetterFailing = s.dead.held > 0
	return st
}

// HasLocks reports whether a worker has a record.
func (s *State) HasLocks() bool { return s.count[locked] > 0 }
