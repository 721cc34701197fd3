package delivery

// StoreExamined makes the next write cover all examined records, so that a new leader does not filter the
// log again from the first one that is unfinished.
func (s *State) StoreExamined() { s.advanceFrontier(s.next) }

// OnlySkipped reports whether nothing but progress over offsets without a record to deliver is unwritten.
func (s *State) OnlySkipped() bool {
	h := s.header()
	h.frontier = s.store.header.frontier
	return len(s.store.dirty) == 0 && h.frontier >= 0 && h == s.store.header
}

// NextAvailable returns the first examined record at or after an offset that waits for a delivery.
func (s *State) NextAvailable(from int64) (Item, bool) {
	parked := s.parked.first(from, s.next)
	for i := s.search(from); i < len(s.entries) && s.entries[i].offset < parked; i++ {
		if e := &s.entries[i]; e.available() {
			return s.item(e, int(e.failures)+1), true
		}
	}
	if g := s.parked.find(parked); g != nil {
		return Item{Offset: parked, Count: int(g.failures) + 1, Letter: NoLetter()}, true
	}
	return Item{}, false
}

// FilteredFrom returns the offset from which the current filter has selected the examined records.
func (s *State) FilteredFrom() int64 {
	if !s.outcomes.kept {
		return s.next
	}
	return s.outcomes.filterFrom
}

// Unfiltered reports that records were examined without the filter. As after a change of the filter, it then no
// longer shows how the records below Next have ended.
func (s *State) Unfiltered() {
	s.outcomes.formerFilterEnd, s.outcomes.filterFrom = s.next, s.next
	s.outcomes.update()
}

// NoteAccepts makes the accepts of the records examined so far write a note, because the last one matches
// the filter now, but might not when it is looked up.
func (s *State) NoteAccepts() { s.outcomes.notedEnd = s.next }

// Fail makes an available record dead without a delivery. It counts toward MaxLocked until its letter is written.
func (s *State) Fail(offset int64, reason string) {
	if e := s.find(offset); e != nil && e.available() {
		s.noteError(e, s.now, cause{reason: reason})
		s.kill(e, cause{reason: reason})
		s.changed(offset)
	}
}
