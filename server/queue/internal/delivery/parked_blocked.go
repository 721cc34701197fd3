package delivery

import "slices"

// keyRelease searches the blocked groups for the next record of each key whose record has ended.
//
// A record is blocked only while an earlier one with its key has not ended, so a search always follows. Order does
// not depend on that search, because keyCheck covers blocked records like all parked ones.
type keyRelease struct {
	upcoming []uint64         // the keys for the next search
	current  map[uint64]int64 // by key, the offset below which this search looks
	page     int64            // where it continues
}

// maxReleases limits keyRelease.upcoming, together with the limits of the entries.
const maxReleases = 4096

// releaseLookups limits the keys times the groups of a large search. Its keys share the reads of the groups.
const releaseLookups = 4 << 20

// parksQueued reports whether records that wait for their key are parked. Once some are, later ones leave
// the memory to them.
func (s *State) parksQueued() bool {
	return s.parksRetries() || s.parked.blocked > 0 && s.waiting() >= s.budget.Resident
}

// block adds a record to the blocked group of its page, if it is due and the budget allows that. The caller knows
// of an earlier record with its key.
func (s *State) block(e entry) bool {
	if e.due > s.now || e.failures > 0 || e.redrives > 0 {
		return false
	}
	var g *group
	groups := s.parked.inPage(pageOf(e.offset))
	switch i := slices.IndexFunc(groups, func(g *group) bool { return g.blocked }); {
	case i >= 0:
		g = groups[i]
	case !s.hasSpareGroups():
		return false
	default:
		g = &group{page: pageOf(e.offset), due: e.due, retry: true, blocked: true}
		s.parked.insert(g)
	}
	s.addParked(g, e.offset, e.key)
	g.due, g.latest = min(g.due, e.due), max(g.latest, e.due)
	return true
}

// blockBehindEntry blocks a record without an entry, if an earlier entry has its key and the budget asks for that.
func (s *State) blockBehindEntry(e entry) bool {
	return s.parksQueued() && s.keys.precedes(e.key, e.offset) && s.block(e)
}

// blockSuccessors blocks the later entries of a chain, as far as possible.
func (s *State) blockSuccessors(head *entry) {
	previous := head.offset
	for offset, ok := s.keys.successor[previous]; ok; offset, ok = s.keys.successor[previous] {
		e := s.find(offset)
		if offset < head.offset || e.phase != queued || !s.block(*e) {
			previous = offset
			continue
		}
		s.unlinkAfter(previous, e)
		s.changed(offset)
	}
}

// blockChain blocks an unchecked entry that a parked record precedes, and its successors, if the budget allows that.
func (s *State) blockChain(offset int64) bool {
	e := s.find(offset)
	if e == nil || e.phase != unchecked || !s.block(*e) {
		return false
	}
	s.blockSuccessors(e)
	s.retire(e)
	s.changed(offset)
	return true
}

// recallOrBlock takes a record that is due from its group.
func (s *State) recallOrBlock(g *group, r Record) {
	if s.blockBehindEntry(g.entryOf(r, s.now)) {
		s.parked.remove(g, r.Offset)
	} else {
		s.Recall(r)
	}
}

// unblock makes a group due, as a new leader finds it. Its records that still have to wait are blocked again.
func (p *parkedRecords) unblock(g *group) {
	if g.blocked && g.count > 0 {
		g.blocked = false
		p.blocked--
		p.setDue(g, g.due)
	}
}

// releaseAllKeys takes the place of releaseKey if the key is not known.
func (s *State) releaseAllKeys() {
	for i := 0; s.parked.blocked > 0; i++ {
		s.parked.unblock(s.parked.groups[i])
	}
}

// releaseKey notes that the end of a record is stored.
func (s *State) releaseKey(key uint64) {
	switch r := &s.release; {
	case s.parked.blocked == 0:
	case len(r.upcoming) >= maxReleases+s.cfg.MaxLocked+s.maxWaiting():
		s.releaseAllKeys()
	default:
		r.upcoming = append(r.upcoming, key)
	}
}

func (s *State) canReleaseKeys() bool {
	return s.parked.blocked > 0 && len(s.release.upcoming)+len(s.release.current) > 0
}

func (s *State) releaseLimit() int {
	return max(min(releaseLookups/s.parked.blocked, s.resident()), maxUnchecked)
}

// releaseAwaits reports whether a due group, which may be nil, precedes all blocked ones, and a search has room for its keys.
func (s *State) releaseAwaits(g *group) bool {
	return g != nil && len(s.release.upcoming) < s.releaseLimit() &&
		!slices.ContainsFunc(s.parked.between(0, firstOffset(g.page+1)), func(g *group) bool { return g.blocked })
}

// releaseKeys starts or continues a search.
func (s *State) releaseKeys(log Log) {
	r := &s.release
	if len(r.current) == 0 {
		r.current, r.page = map[uint64]int64{}, 0
		n := min(len(r.upcoming), s.releaseLimit())
		for _, key := range r.upcoming[:n] {
			r.current[key] = s.next
			if chain, ok := s.keys.ends[key]; ok {
				r.current[key] = chain.first
			}
		}
		r.upcoming = r.upcoming[n:]
	}
	wanted := newWantedKeys(r.current)
	for g := s.parked.match(r.page, wanted, true); g != nil; g = s.parked.match(r.page, wanted, true) {
		s.recallReleased(log, g)
		r.page = g.page + 1
		if log.Exhausted() {
			return
		}
	}
	r.current = nil
}

// recallReleased recalls a group's first record of each key of the search. While there is room, the key's other
// records follow, and those that wait for an entry, which saves reading the group for each.
func (s *State) recallReleased(log Log, g *group) {
	wanted, found := s.release.current, map[uint64]bool{}
	ok := s.readKeys(log, g, func(r Record) {
		if r.Offset < wanted[r.Key] && (!found[r.Key] || s.waiting() < s.maxWaiting()*3/4) {
			found[r.Key] = true
			s.Recall(r)
		} else if !s.parksRetries() && s.keys.precedes(r.Key, r.Offset) {
			s.Recall(r)
		}
	})
	for key := range found {
		delete(wanted, key)
	}
	if !ok {
		s.parked.unblock(g) // a due group is read again after a pause
	}
}
