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
	for i := s.search(from); i < len(s.entries); i++ {
		if e := &s.entries[i]; e.available() {
			return s.item(e, int(e.failures)+1), true
		}
	}
	return Item{}, false
}
