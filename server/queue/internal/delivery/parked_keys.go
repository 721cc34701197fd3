package delivery

import (
	"cmp"
	"iter"
	"maps"
	"slices"
)

// maxUnchecked limits the records whose keys wait for a check, apart from State.extraUnchecked.
const maxUnchecked = 512

// keyCheck searches the groups for the keys of unchecked entries. Parked records are in no key chain, so the first
// entry of a chain is ready only if none of them precedes it. One that does is recalled, and then leads the chain,
// or else the chain is blocked.
//
// The pages that a search has passed stay valid: no earlier record with its key is parked while an entry is unchecked,
// and an entry that becomes unchecked again waits for the next search.
type keyCheck struct {
	upcoming []int64          // the offsets for the next search; some may be outdated
	current  map[uint64]int64 // the offsets of this search, by key
	size     int              // of current, when the search began
	page     int64            // where it continues
	resumeAt int64            // after a failed read
}

// needsCheck reports whether a parked record may have to be delivered before an entry.
func (s *State) needsCheck(e *entry) bool {
	return s.cfg.OrderByKey && e.key != 0 && s.parked.count > 0 && s.parked.first(0, e.offset) < e.offset
}

// extraUnchecked enlarges a search if the last one found many of its keys. Each such key can cost the read of a
// group, which the keys of one search share.
func (s *State) extraUnchecked() int { return min(2*s.preceded, s.budget.Resident) }

func (s *State) uncheckedLimit() int { return maxUnchecked + s.extraUnchecked() }

func (s *State) canCheckKeys() bool { return s.count[unchecked] > 0 && s.check.resumeAt <= s.now }

// checkKeys starts or continues a search.
func (s *State) checkKeys(log Log) {
	c := &s.check
	if c.current == nil {
		c.current, c.page = map[uint64]int64{}, 0
		n := min(len(c.upcoming), s.uncheckedLimit())
		for _, offset := range c.upcoming[:n] {
			if e := s.find(offset); e != nil && e.phase == unchecked {
				c.current[e.key] = offset
			}
		}
		c.upcoming, c.size = c.upcoming[n:], len(c.current)
	}
	wanted := newWantedKeys(c.current)
	for match := s.parked.match(c.page, wanted, false); match != nil; match = s.parked.match(c.page, wanted, false) {
		c.page = match.page
		for _, g := range slices.Clone(s.parked.inPage(c.page)) {
			if !s.blockBehind(g, wanted) && !s.checkGroup(log, g) {
				c.resumeAt = after(s.now, rereadPause)
				return
			}
		}
		c.page++
		if log.Exhausted() {
			return
		}
	}
	for _, offset := range slices.Sorted(maps.Values(c.current)) {
		if e := s.find(offset); e != nil && e.phase == unchecked {
			s.makeReady(e)
		}
	}
	s.preceded, c.current = c.size-len(c.current), nil
}

// wantedKeys are the keys of a search, prepared for lookups.
type wantedKeys struct {
	below  map[uint64]int64 // by key, the offset below which it is wanted; the search deletes those that it finds
	sorted []wantedKey      // by hash, which is the order of a keySet's memory
	end    int64            // the highest offset
}

type wantedKey struct {
	probe
	key uint64
}

func newWantedKeys(below map[uint64]int64) *wantedKeys {
	w := &wantedKeys{below: below, sorted: make([]wantedKey, 0, len(below))}
	for key, offset := range below {
		w.sorted, w.end = append(w.sorted, wantedKey{newProbe(mix(key)), key}), max(w.end, offset)
	}
	slices.SortFunc(w.sorted, func(a, b wantedKey) int { return cmp.Compare(a.hash, b.hash) })
	return w
}

// in yields the keys that a group may have below their offsets.
func (w *wantedKeys) in(g *group) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for _, k := range w.sorted {
			if g.keys.mayContain(k.probe) && firstOffset(g.page) < w.below[k.key] && !yield(k.key) {
				return
			}
		}
	}
}

// match returns the first group from a page on that may have one of the wanted keys, or nil.
func (p *parkedRecords) match(page int64, wanted *wantedKeys, onlyBlocked bool) *group {
	if len(wanted.below) < len(wanted.sorted)*3/4 {
		*wanted = *newWantedKeys(wanted.below)
	}
	for _, g := range p.groups[p.search(page):] {
		if firstOffset(g.page) >= wanted.end {
			break
		}
		if onlyBlocked && !g.blocked {
			continue
		}
		for range wanted.in(g) {
			return g
		}
	}
	return nil
}

// blockBehind blocks the entries that a delayed group is known to precede. It returns false if the group has to be read.
func (s *State) blockBehind(g *group, wanted *wantedKeys) bool {
	for key := range wanted.in(g) {
		offset := wanted.below[key]
		if !g.knowsKeys() || g.blocked || g.due <= s.now || g.page == pageOf(offset) || !s.blockChain(offset) {
			return false
		}
		delete(wanted.below, key)
	}
	return true
}

// checkGroup ends the search for each entry that a record of a group precedes.
func (s *State) checkGroup(log Log, g *group) bool {
	return s.readKeys(log, g, func(r Record) {
		offset := s.check.current[r.Key]
		if r.Offset >= offset {
			return
		}
		delete(s.check.current, r.Key)
		if g.blocked || g.dueOf(r) <= s.now || !s.parksQueued() || !s.blockChain(offset) {
			s.Recall(r)
		}
	})
}
