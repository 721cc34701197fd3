package delivery

import (
	"maps"
	"slices"
)

// Erased returns the offset below which the caller has completed the work of all erasure markers.
func (s *State) Erased() int64 { return s.outcomes.erased }

// SetErased stores the result of Erased.
func (s *State) SetErased(offset int64) {
	s.outcomes.erased = offset
	s.outcomes.update()
}

// Failed returns the offsets of the records that are dead, have a dead letter or have an error, in order.
func (s *State) Failed() []int64 {
	offsets := slices.Collect(maps.Keys(s.dead.redriven))
	for _, d := range s.dead.all() {
		offsets = append(offsets, d.offset)
	}
	for _, list := range s.notes.pages {
		for i := range list {
			if list[i].reason != "" {
				offsets = append(offsets, list[i].offset)
			}
		}
	}
	slices.Sort(offsets)
	return slices.Compact(offsets)
}

// Erase cancels an examined record unless it is finished, and forgets its error.
func (s *State) Erase(offset int64) {
	if s.Parked(offset) {
		s.Missing(offset)
		s.noteEnding(offset, Canceled, lostDeliveries, 0)
	} else if offset < s.next {
		s.Cancel(offset)
	}
	if n := s.notes.get(offset); n.reason != "" {
		n.cause, n.errorAt, n.abandoned = cause{}, 0, false
		s.setNote(n)
		s.lastFailure = Failure{} // It may be the same text.
	}
}
