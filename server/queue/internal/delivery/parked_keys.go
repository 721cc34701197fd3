package delivery

import (
	"maps"
	"math/bits"
	"slices"
)

const (
	// maxUnchecked limits the records whose keys wait for a check, apart from State.extraUnchecked.
	maxUnchecked = 512
	// MaxKeyBits is the highest useful Budget.KeyBits.
	MaxKeyBits = 32
)

// keyFilter is a Bloom filter of a group's keys. It is not stored. The zero value may contain any key.
type keyFilter struct {
	words   []uint64
	probes  uint8
	keyBits uint8  // of the budget for which it was built
	records uint16 // in the group at that time
	room    uint16 // for further keys
}

// newKeyFilter takes the key of each record of a group, and reorders them.
func newKeyFilter(keys []uint64, keyBits int) keyFilter {
	records := len(keys)
	slices.Sort(keys)
	keys = slices.Compact(keys)
	words := max(min(records*keyBits, len(keys)*MaxKeyBits)/64, 1)
	f := keyFilter{words: make([]uint64, words), keyBits: uint8(keyBits), records: uint16(records)}
	f.room = uint16(len(keys) + len(keys)/8 + 1)
	f.probes = uint8(min(max(words*44/int(f.room), 1), 16)) // the best number is ln 2 times the bits for each key
	for _, key := range keys {
		f.add(key)
	}
	return f
}

// probe returns one of a key's bits. It mixes as SplitMix64 does, because the hashes of similar keys are similar.
func (f *keyFilter) probe(key uint64, i uint8) (word *uint64, bit uint64) {
	h := key + uint64(i)*0x9e3779b97f4a7c15
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	index, _ := bits.Mul64(h, uint64(len(f.words)))
	return &f.words[index], 1 << (h >> 32 % 64)
}

func (f *keyFilter) mayContain(key uint64) bool {
	for i := range f.probes {
		if word, bit := f.probe(key, i); *word&bit == 0 {
			return false
		}
	}
	return true
}

// add drops a filter that is full.
func (f *keyFilter) add(key uint64) {
	switch {
	case key == 0 || f.mayContain(key):
	case f.room == 0:
		*f = keyFilter{}
	default:
		f.room--
		for i := range f.probes {
			word, bit := f.probe(key, i)
			*word |= bit
		}
	}
}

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

// extraUnchecked enlarges a search if the last one found many of its keys. Each such key costs the read of a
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
	for match := s.parked.match(c.page, c.current, false); match != nil; match = s.parked.match(c.page, c.current, false) {
		c.page = match.page
		for _, g := range slices.Clone(s.parked.inPage(c.page)) {
			if !s.checkGroup(log, g) {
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

// match returns the first group from a page on that may have one of the wanted keys below its offset, or nil.
func (p *parkedRecords) match(page int64, wanted map[uint64]int64, onlyBlocked bool) *group {
	keys, end := make([]uint64, 0, len(wanted)), int64(0)
	for key, offset := range wanted {
		keys, end = append(keys, key), max(end, offset)
	}
	for _, g := range p.groups[p.search(page):] {
		if firstOffset(g.page) >= end {
			break
		}
		if onlyBlocked && !g.blocked {
			continue
		}
		for _, key := range keys {
			if g.keys.mayContain(key) && firstOffset(g.page) < wanted[key] {
				return g
			}
		}
	}
	return nil
}

// checkGroup ends the search for each entry that a record of a group precedes.
func (s *State) checkGroup(log Log, g *group) bool {
	return s.readKeys(log, g, func(r Record) {
		offset := s.check.current[r.Key]
		if r.Offset >= offset {
			return
		}
		delete(s.check.current, r.Key)
		if g.blocked || g.dueOf(r) <= s.now || !s.blockChain(offset) {
			s.Recall(r)
		}
	})
}

// readKeys renews the filter of a group. It passes each record to visit, which may recall it but adds none to the group.
func (s *State) readKeys(log Log, g *group, visit func(Record)) bool {
	keys := make([]uint64, 0, g.count)
	ok := s.reread(log, g, g.all(), func(r Record) bool {
		visit(r)
		if g.has(r.Offset) {
			keys = append(keys, r.Key)
		}
		return true
	})
	if ok && (!s.fitsBudget(g) || len(keys) < int(g.keys.records)) {
		g.keys = newKeyFilter(keys, s.budget.KeyBits)
	}
	return ok
}

// fitsBudget tolerates small changes of the budget, so that the reads for a growing backlog add up to a few for each group.
func (s *State) fitsBudget(g *group) bool {
	f := &g.keys
	built, allowed := int(f.keyBits), s.budget.KeyBits
	return f.words != nil && allowed/2 <= built && 64*(len(f.words)-1) <= int(g.count)*(allowed+allowed/4)
}

// renewKeyFilters builds filters before a delivery has to wait for them.
func (s *State) renewKeyFilters(log Log) {
	for i := 0; s.cfg.OrderByKey && i < len(s.parked.groups); i++ { // the next call finds a group that a removal has moved
		if g := s.parked.groups[i]; !s.fitsBudget(g) && (log.Exhausted() || !s.readKeys(log, g, func(Record) {})) {
			return
		}
	}
}
