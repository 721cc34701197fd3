package delivery

import "time"

// A page stores how long a lock lasts at the next leader, not when it expires. Clocks therefore need not agree, the
// time without a leader does not count, and a renewal needs a write only if it outlasts the stored span.
const (
	// storeAge leaves half a second for the write, so that a job that has run for two seconds survives a crash.
	storeAge = 1500 * time.Millisecond
	// storeEarly lets the locks that are nearly as old share that write.
	storeEarly = 500 * time.Millisecond
	// refreshInterval is how often a stored lock is written again, so that its span and its time limit run down.
	refreshInterval = time.Minute
	// minRestoredSpan lets the worker of a short lock find the next leader.
	minRestoredSpan = 5 * time.Second
)

// StoreLocks makes the next write include all locks, before a planned change of the leader. It omits those of
// Kafka members, whose sessions do not move to another node.
func (s *State) StoreLocks() {
	s.storeLocksWhere(func(l lock) bool { return l.member == "" })
}

// TakeExtended reports whether a renewal since its last call holds at the next leader only once it is stored.
func (s *State) TakeExtended() bool {
	extended := s.store.extended
	s.store.extended = false
	return extended
}

// scheduleStore plans the first write of a new lock. A webhook's lock is not stored in the background, because its
// sender is the leader, and a crash stops both.
func (s *State) scheduleStore(l *lock) {
	l.storeAt = Never
	if l.member == "" && !l.returnOnExpiry && !s.cfg.Mutation.UnstoredLocks {
		l.storeAt = after(s.now, storeAge)
	}
	if s.cfg.StoresLocks {
		s.nextStore = min(s.nextStore, l.storeAt)
	}
}

func (s *State) storeDueLocks() {
	s.storeLocksWhere(func(l lock) bool { return l.storeAt <= after(s.now, storeEarly) })
}

func (s *State) storeLocksWhere(match func(lock) bool) {
	s.nextStore = Never
	if !s.cfg.StoresLocks {
		return
	}
	for _, offset := range s.lockedWhere(match) {
		l := s.locks.at(offset)
		l.storeAt = Never
		if pageOf(offset) <= lockPages {
			s.noteStored(l)
			s.lockChanged(offset)
		}
	}
	for _, l := range s.locks.all() {
		s.nextStore = min(s.nextStore, l.storeAt)
	}
}

// storeRenewal writes a stored lock again if its page has another span.
func (s *State) storeRenewal(offset int64, started bool) {
	if l := s.locks.at(offset); l.stored > 0 && (started || s.span(l) != l.stored) {
		s.lockChanged(offset)
		s.store.extended = true
	}
}

// lockChanged also marks the record, because a stored lock applies only to a record that a page lists.
func (s *State) lockChanged(offset int64) {
	s.advanceFrontier(offset + 1)
	s.locksChanged(pageOf(offset))
}

func (s *State) locksChanged(number int64) {
	s.store.dirty[number], s.store.dirtyLocks[number] = struct{}{}, struct{}{}
}

func (s *State) noteStored(l *lock) {
	l.stored, l.storeAt = s.span(l), after(s.now, refreshInterval)
	s.nextStore = min(s.nextStore, l.storeAt)
}

// span returns how long a lock lasts at a leader that takes over now. A lock that has not been renewed since the last
// takeover keeps only its remaining time, so that a dead worker's lock expires however often the leader changes.
func (s *State) span(l *lock) time.Duration {
	remaining := time.Duration(l.deadline - s.now)
	if l.restored {
		return max(min(remaining, l.duration), time.Millisecond)
	}
	return max(min(remaining, l.duration-refreshInterval)+refreshInterval, minRestoredSpan)
}
