package delivery

import (
	"hash/fnv"
	"slices"
)

// HashKey returns the stored hash of a record's key, or 0 for a null key. Two keys with the same
// hash are ordered as one.
func HashKey(key []byte) uint64 {
	if key == nil {
		return 0
	}
	h := fnv.New64a()
	h.Write(key)
	return max(h.Sum64(), 1)
}

// keyChains link the entries of each key in offset order, except that a locked one precedes those that were
// redriven during its lock. They are empty without OrderByKey.
type keyChains struct {
	last      map[uint64]int64 // by key
	successor map[int64]int64  // by offset
}

// link appends an entry to the chain of its key.
func (s *State) link(e *entry) {
	e.behind = false
	if !s.cfg.OrderByKey || e.key == 0 {
		return
	}
	if s.keys.last == nil {
		s.keys = keyChains{last: map[uint64]int64{}, successor: map[int64]int64{}}
	}
	if previous, ok := s.keys.last[e.key]; ok {
		s.keys.successor[previous], e.behind = e.offset, true
	}
	s.keys.last[e.key] = e.offset
}

// linkAt inserts the entry at an index into the chain of its key.
func (s *State) linkAt(i int) {
	e := &s.entries[i]
	if last, ok := s.keys.last[e.key]; !ok || last < e.offset {
		s.link(e)
		return
	}
	inChain := func(other entry) bool { return other.key == e.key && other.phase != removed }
	j := i - 1
	for j >= 0 && !inChain(s.entries[j]) {
		j--
	}
	if j < 0 {
		j = i + 1 + slices.IndexFunc(s.entries[i+1:], func(other entry) bool { return inChain(other) && !other.behind })
		if head := &s.entries[j]; head.available() {
			s.keys.successor[e.offset], head.behind = head.offset, true
			s.schedule(head)
			return
		}
	}
	previous := s.entries[j].offset
	next, ok := s.keys.successor[previous]
	for ok && next < e.offset {
		previous = next
		next, ok = s.keys.successor[previous]
	}
	s.keys.successor[previous], e.behind = e.offset, true
	if ok {
		s.keys.successor[e.offset] = next
	} else {
		s.keys.last[e.key] = e.offset
	}
}

// yieldKey moves the first entry of a chain, whose lock is ending, behind those with lower offsets.
func (s *State) yieldKey(e *entry) {
	first, ok := s.keys.successor[e.offset]
	if !ok || first > e.offset {
		return
	}
	previous, next := first, first
	for ok && next < e.offset {
		previous = next
		next, ok = s.keys.successor[previous]
	}
	if s.keys.successor[previous], e.behind = e.offset, true; ok {
		s.keys.successor[e.offset] = next
	} else {
		delete(s.keys.successor, e.offset)
		s.keys.last[e.key] = e.offset
	}
	head := s.find(first)
	if head.behind = false; head.phase == queued {
		s.schedule(head)
	} else if head.phase == retired {
		s.retire(head)
	}
}

// retire removes a finished entry and unblocks its successor. An entry that finished out of
// order, by a late accept for example, stays until it is the first of its chain.
func (s *State) retire(e *entry) {
	s.setPhase(e, retired)
	for e.phase == retired && !e.behind {
		s.setPhase(e, removed)
		offset, ok := s.keys.successor[e.offset]
		if !ok {
			delete(s.keys.last, e.key)
			return
		}
		delete(s.keys.successor, e.offset)
		e = s.find(offset)
		if e.behind = false; e.phase == queued {
			s.schedule(e)
		}
	}
}
