package delivery

import "hash/fnv"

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
	ends      map[uint64]chainEnds // by key
	successor map[int64]int64      // by offset
}

// chainEnds are the offsets of a chain's first and last entry.
type chainEnds struct{ first, last int64 }

func (c *keyChains) setFirst(key uint64, offset int64) {
	c.ends[key] = chainEnds{offset, c.ends[key].last}
}

func (c *keyChains) setLast(key uint64, offset int64) {
	c.ends[key] = chainEnds{c.ends[key].first, offset}
}

// precedes reports whether the chain of a key begins below an offset.
func (c *keyChains) precedes(key uint64, offset int64) bool {
	chain, ok := c.ends[key]
	return ok && chain.first < offset
}

// link appends an entry to the chain of its key.
func (s *State) link(e *entry) {
	e.behind = false
	if !s.cfg.OrderByKey || e.key == 0 {
		return
	}
	if s.keys.ends == nil {
		s.keys = keyChains{ends: map[uint64]chainEnds{}, successor: map[int64]int64{}}
	}
	first := e.offset
	if chain, ok := s.keys.ends[e.key]; ok {
		s.keys.successor[chain.last], e.behind, first = e.offset, true, chain.first
	}
	s.keys.ends[e.key] = chainEnds{first, e.offset}
}

// linkAt inserts the entry at an index into the chain of its key.
func (s *State) linkAt(i int) {
	e := &s.entries[i]
	chain, ok := s.keys.ends[e.key]
	if !ok || chain.last < e.offset {
		s.link(e)
		return
	}
	inChain := func(other entry) bool { return other.key == e.key && other.phase != removed }
	j := i - 1
	if chain.first > e.offset && s.find(chain.first).phase == unchecked {
		j = -1 // no earlier entry has the key
	}
	for j >= 0 && !inChain(s.entries[j]) {
		j--
	}
	if j < 0 {
		j = s.search(chain.first)
		if head := &s.entries[j]; head.available() {
			s.keys.successor[e.offset], head.behind = head.offset, true
			s.keys.setFirst(e.key, e.offset)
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
		s.keys.setLast(e.key, e.offset)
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
		s.keys.setLast(e.key, e.offset)
	}
	s.keys.setFirst(e.key, first)
	head := s.find(first)
	if head.behind = false; head.phase == queued {
		s.schedule(head)
	} else if head.phase == retired {
		s.retire(head)
	}
}

// unlinkAfter removes the entry that follows an offset in its chain.
func (s *State) unlinkAfter(previous int64, e *entry) {
	if next, ok := s.keys.successor[e.offset]; ok {
		s.keys.successor[previous] = next
		delete(s.keys.successor, e.offset)
	} else {
		delete(s.keys.successor, previous)
		s.keys.setLast(e.key, previous)
	}
	s.setPhase(e, removed)
}

// retire removes a finished entry and unblocks its successor. An entry that finished out of
// order, by a late accept for example, stays until it is the first of its chain.
func (s *State) retire(e *entry) {
	s.setPhase(e, retired)
	for e.phase == retired && !e.behind {
		s.setPhase(e, removed)
		offset, ok := s.keys.successor[e.offset]
		if !ok {
			delete(s.keys.ends, e.key)
			return
		}
		delete(s.keys.successor, e.offset)
		s.keys.setFirst(e.key, offset)
		e = s.find(offset)
		if e.behind = false; e.phase == queued {
			s.schedule(e)
		}
	}
}
