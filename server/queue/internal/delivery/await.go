package delivery

// Await makes TakeTouched return an offset after the next change of its record. A purge or a trim may end a record
// without that.
func (s *State) Await(offset int64) { s.awaited[offset] = struct{}{} }

// StopAwaiting undoes Await.
func (s *State) StopAwaiting(offset int64) { delete(s.awaited, offset) }

// TakeTouched returns the awaited offsets that have changed since its last call. They are no longer awaited.
func (s *State) TakeTouched() []int64 {
	touched := s.touched
	s.touched = nil
	return touched
}

func (s *State) touch(offset int64) {
	if _, ok := s.awaited[offset]; ok {
		delete(s.awaited, offset)
		s.touched = append(s.touched, offset)
	}
}
