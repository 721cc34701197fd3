package delivery

import (
	"maps"
	"slices"
)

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
	s.parked.add(g, e.offset, e.key)
	g.due, g.latest = min(g.due, e.due), max(g.latest, e.due)
	return true
}

// blockBehindEntry blocks a record without an entry, if an earlier entry has its key and the budget asks for that.
func (s *State) blockBehindEntry(e entry) bool {
	if !s.parksQueued() {
		return false
	}
	chain, ok := s.keys.ends[e.key]
	return ok && chain.first < e.offset && s.block(e)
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

// blockChain blocks an unchecked entry that a parked record precedes, and its successors, if the budget asks for that.
func (s *State) blockChain(offset int64) bool {
	e := s.find(offset)
	if e == nil || e.phase != unchecked || !s.parksQueued() || !s.block(*e) {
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

// releaseKeys starts or continues a search.
func (s *State) releaseKeys(log Log) {
	r := &s.release
	if len(r.current) == 0 {
		r.current, r.page = map[uint64]int64{}, 0
		n := min(len(r.upcoming), maxUnchecked)
		for _, key := range r.upcoming[:n] {
			r.current[key] = s.next
			if chain, ok := s.keys.ends[key]; ok {
				r.current[key] = chain.first
			}
		}
		r.upcoming = r.upcoming[n:]
	}
	for g := s.parked.match(r.page, r.current, true); g != nil; g = s.parked.match(r.page, r.current, true) {
		s.recallReleased(log, g)
		r.page = g.page + 1
		if log.Exhausted() {
			return
		}
	}
	r.current = nil
}

// recallReleased recalls a group's first record of each key of the search. While there is room, the key's other
// records follow, which saves reading the group for each.
func (s *State) recallReleased(log Log, g *group) {
	wanted, found := s.release.current, map[uint64]bool{}
	ok := s.readKeys(log, g, func(r Record) {
		if r.Offset < wanted[r.Key] && (!found[r.Key] || s.waiting() < s.maxWaiting()*3/4) {
			found[r.Key] = true
			s.Recall(r)
		}
	})
	maps.DeleteFunc(wanted, func(key uint64, _ int64) bool { return found[key] })
	if !ok {
		s.parked.unblock(g) // a due group is read again after a pause
	}
}
