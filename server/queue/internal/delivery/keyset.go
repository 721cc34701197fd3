package delivery

import "slices"

// MaxKeyBits is the highest useful Budget.KeyBits. With it, groups know their keys exactly.
const MaxKeyBits = 64

// fitStride is how many groups are fitted to the budget at once.
const fitStride = 16

// keySet has the keys of a group: a list while the budget allows that, and otherwise a filter. It is not stored, and
// keeps the keys of records that have left the group. A nil set may contain any key.
type keySet struct {
	filter  keyFilter
	listed  []uint64 // the sorted hashes that are not in the filter
	records int32    // that were added
	keyBits uint8    // the lowest budget that the filter has had
}

func (k *keySet) filtered() bool { return k.filter.keys > 0 }

// search starts where the hash is expected, because hashes are evenly distributed.
func (k *keySet) search(hash uint64) (i int, found bool) {
	list := k.listed
	i = int(scale(hash, uint(len(list))))
	for i > 0 && list[i-1] >= hash {
		i--
	}
	for i < len(list) && list[i] < hash {
		i++
	}
	return i, i < len(list) && list[i] == hash
}

func (k *keySet) mayContain(p probe) bool {
	if k == nil || k.filtered() && k.filter.mayContain(p) {
		return true
	}
	if len(k.listed) == 0 {
		return false
	}
	_, found := k.search(p.hash)
	return found
}

func (k *keySet) add(key uint64) {
	k.records++
	hash := mix(key)
	if key == 0 || k.filtered() && k.filter.mayContain(newProbe(hash)) {
		return
	}
	if i, found := k.search(hash); !found {
		k.listed = slices.Insert(k.listed, i, hash)
	}
}

// knowsKeys reports whether a match proves that a record of the group has the key.
func (g *group) knowsKeys() bool {
	return g.keys != nil && !g.keys.filtered() && g.keys.records == int32(g.count)
}

// fitKeys brings the keys within a budget, without a read.
func (g *group) fitKeys(keyBits int) {
	k := g.keys
	if k == nil {
		return
	}
	switch size := int(min(k.records, pageOffsets)) * keyBits; {
	case k.filtered() && len(k.listed) > 1+int(g.count)/32: // a filter takes no further keys
		g.keys = nil
	case k.filtered():
		k.filter.truncate(size)
		k.keyBits = min(k.keyBits, uint8(keyBits))
	case len(k.listed) > 1+size/64:
		k.filter, k.listed, k.keyBits = newKeyFilter(k.listed, size), nil, uint8(keyBits)
	case cap(k.listed) > 1+len(k.listed)*5/4:
		k.listed = slices.Clone(k.listed)
	}
}

// needsKeys reports whether the keys are unknown, or take much less or more than the budget. The tolerance limits
// the reads for a shrinking backlog to a few for each group.
func (g *group) needsKeys(keyBits int) bool {
	k := g.keys
	if k == nil || k.filtered() && int(k.keyBits) < keyBits/2 {
		return true
	}
	size := 64*(len(k.listed)-1) + int(k.filter.planes)*int(k.filter.keys)
	return k.records > int32(g.count) && size > int(g.count)*keyBits*5/4
}

// addParked adds a record to a group, which keeps its key. The keys of one page may exceed the budget while it fills.
func (s *State) addParked(g *group, offset int64, key uint64) {
	p := &s.parked
	if g.page != p.filling {
		s.fitSomeKeys()
		p.filling = g.page
	}
	if g.count == 0 && s.cfg.OrderByKey {
		g.keys = &keySet{}
	}
	if g.keys != nil {
		g.keys.add(key)
	}
	p.add(g, offset)
}

// fitSomeKeys fits the page that has filled, and further groups in turn, because a growing backlog lowers their budget.
func (s *State) fitSomeKeys() {
	p := &s.parked
	for _, g := range p.inPage(p.filling) {
		g.fitKeys(s.budget.KeyBits)
	}
	for range min(fitStride, len(p.groups)) {
		p.fitted = (p.fitted + 1) % len(p.groups)
		p.groups[p.fitted].fitKeys(s.budget.KeyBits)
	}
}

// readKeys renews the keys of a group. It passes each record to visit, which may recall it but adds none to the group.
func (s *State) readKeys(log Log, g *group, visit func(Record)) bool {
	keys := make([]uint64, 0, g.count)
	ok := s.reread(log, g, g.all(), func(r Record) bool {
		visit(r)
		if g.has(r.Offset) {
			keys = append(keys, r.Key)
		}
		return true
	})
	keyBits := s.budget.KeyBits
	if ok && (g.needsKeys(keyBits) || g.keys.records > int32(g.count) || g.keys.filtered() && keyBits == MaxKeyBits) {
		g.keys = &keySet{listed: make([]uint64, 0, len(keys))}
		for _, key := range keys {
			g.keys.add(key)
		}
		g.fitKeys(keyBits)
	}
	return ok
}

// renewKeys fits all keys to the budget, and reads missing ones before a delivery has to wait for them.
func (s *State) renewKeys(log Log) {
	for i := 0; s.cfg.OrderByKey && i < len(s.parked.groups); i++ { // the next call finds a group that a removal has moved
		if i%fitStride == 0 && log.Exhausted() {
			return
		}
		g := s.parked.groups[i]
		g.fitKeys(s.budget.KeyBits)
		if g.needsKeys(s.budget.KeyBits) && (log.Exhausted() || !s.readKeys(log, g, func(Record) {})) {
			return
		}
	}
}
