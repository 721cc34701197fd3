package delivery

import (
	"iter"
	"math/bits"
	"slices"
	"sort"
)

// retrySlack is the part of its delay by which a parked retry may be late, so that it can share a group.
const retrySlack = 100

// group is a set of parked records of one page. A parked record is unfinished, but has a bit instead of an entry.
// Its key, and the time of its first delivery, are read from the log again.
type group struct {
	page    int64
	members [pageOffsets / 64]uint64
	// The group is read again at due. None of its records is due after latest.
	due, latest int64
	// schedule has the records that are due first, in that order: a time whose low bits are the position in the page.
	// It is optional, and saves reading the whole group for each of them.
	schedule []int64
	keys     *keySet
	count    uint16
	// retry means that all records are due at latest, after this number of failures.
	retry    bool
	failures uint16
	// blocked means that the records became due from due to latest, and wait for their keys instead of a time. A page has at
	// most one such group. It is stored as a retry without failures, so a new leader checks its records again.
	blocked bool
}

func (g *group) has(offset int64) bool {
	return pageOf(offset) == g.page && g.members[offset%pageOffsets/64]&(1<<(offset%64)) != 0
}

// between yields the offsets from first to end-1. The caller may remove the current one.
func (g *group) between(first, end int64) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for i, word := range g.members {
			base := firstOffset(g.page) + int64(64*i)
			for word &= lowBits(end-base) &^ lowBits(first-base); word != 0; word &= word - 1 {
				if !yield(base + int64(bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	}
}

func (g *group) all() iter.Seq[int64] { return g.between(0, maxOffset) }

func lowBits(n int64) uint64 { return 1<<max(n, 0) - 1 }

func (g *group) dueOf(r Record) int64 {
	if g.retry {
		return g.latest
	}
	return r.DeliverAt
}

func (g *group) entryOf(r Record, now int64) entry {
	e := entry{offset: r.Offset, due: g.dueOf(r), key: r.Key, failures: g.failures, tried: g.retry && !g.blocked}
	if g.retry && g.latest <= now { // a record that was blocked keeps its age
		e.due = min(max(r.due(now), g.due), g.latest)
	}
	return e
}

// dueBy estimates how many records are due at a time. It is exact if that is none or all of them.
func (g *group) dueBy(now int64) int64 {
	switch {
	case g.latest <= now:
		return int64(g.count)
	case g.due > now:
		return 0
	}
	return 1 + int64(float64(g.count-1)*float64(now-g.due)/float64(g.latest-g.due))
}

// parkedRecords holds the groups.
type parkedRecords struct {
	groups    []*group // sorted by page; none is empty
	count     int      // of records
	schedules int
	blocked   int   // groups
	filling   int64 // the page that a record was last added to
	fitted    int   // the index of the group that fitSomeKeys visited last
	// The heaps have the numbers of the pages whose groups will be due, and are due. Elements may be outdated.
	timers  minHeap[byDue]
	overdue minHeap[byOffset]
}

// search returns the index of the first group at or after a page.
func (p *parkedRecords) search(page int64) int {
	return sort.Search(len(p.groups), func(i int) bool { return p.groups[i].page >= page })
}

// between returns the groups of the pages that have the offsets from first to end-1.
func (p *parkedRecords) between(first, end int64) []*group {
	if len(p.groups) == 0 || first >= end {
		return nil
	}
	i := p.search(pageOf(first))
	j := i
	for j < len(p.groups) && firstOffset(p.groups[j].page) < end {
		j++
	}
	return p.groups[i:j]
}

func (p *parkedRecords) inPage(page int64) []*group {
	return p.between(firstOffset(page), firstOffset(page+1))
}

// find returns the group of a record, or nil if it is not parked.
func (p *parkedRecords) find(offset int64) *group {
	for _, g := range p.between(offset, offset+1) {
		if g.has(offset) {
			return g
		}
	}
	return nil
}

// first returns the lowest parked offset from first to end-1, or end.
func (p *parkedRecords) first(first, end int64) int64 {
	for _, g := range p.groups[p.search(pageOf(first)):] {
		if firstOffset(g.page) >= end {
			break
		}
		for offset := range g.between(first, end) {
			end = offset
			break
		}
	}
	return end
}

func (p *parkedRecords) insert(g *group) {
	p.groups = slices.Insert(p.groups, p.search(g.page+1), g)
	p.count += int(g.count)
	if g.blocked {
		p.blocked++
	}
	p.setDue(g, g.due)
}

func (p *parkedRecords) add(g *group, offset int64) {
	g.members[offset%pageOffsets/64] |= 1 << (offset % 64)
	g.count++
	p.count++
	p.setSchedule(g, nil)
}

func (p *parkedRecords) remove(g *group, offset int64) {
	g.members[offset%pageOffsets/64] &^= 1 << (offset % 64)
	g.count--
	p.count--
	if g.count > 0 {
		return
	}
	p.setSchedule(g, nil)
	if g.blocked {
		p.blocked--
	}
	switch i := p.search(g.page) + slices.Index(p.inPage(g.page), g); {
	case len(p.groups) == 1:
		*p = parkedRecords{}
	case i == 0: // the usual order takes constant time
		p.groups[0], p.groups = nil, p.groups[1:]
	default:
		p.groups = shrink(slices.Delete(p.groups, i, i+1))
	}
}

func (p *parkedRecords) setSchedule(g *group, schedule []int64) {
	p.schedules += min(len(schedule), 1) - min(len(g.schedule), 1)
	g.schedule = schedule
}

func (p *parkedRecords) setDue(g *group, due int64) {
	g.due = due
	if !g.blocked {
		p.timers.push(byDue{due, g.page})
	}
}

// advance notes the groups that have become due, and limits the outdated elements of the heaps.
func (p *parkedRecords) advance(now int64) {
	if len(p.timers)+len(p.overdue) > len(p.groups)*3/2+16 {
		p.timers, p.overdue = nil, nil
		for _, g := range p.groups {
			p.setDue(g, g.due)
		}
	}
	for len(p.timers) > 0 && p.timers[0].due <= now {
		p.overdue.push(byOffset(p.timers[0].offset))
		p.timers.pop()
	}
}

// firstDue returns the due group with the lowest page, or nil.
func (p *parkedRecords) firstDue(now int64) *group {
	for p.advance(now); len(p.overdue) > 0; p.overdue.pop() {
		var g *group
		for _, other := range p.inPage(int64(p.overdue[0])) {
			if !other.blocked && (g == nil || other.due < g.due) {
				g = other
			}
		}
		if g == nil {
			continue
		}
		if g.due <= now {
			return g
		}
		p.setDue(g, g.due) // it has no timer if the clock went back
	}
	return nil
}

// Parked reports whether a record must be recalled before it is acknowledged or changed.
func (s *State) Parked(offset int64) bool { return s.parked.find(offset) != nil }

// parkNew parks the first record at or after Next, if it has to wait and the budget asks for that.
func (s *State) parkNew(r Record) bool {
	if r.Offset < s.notes.marksEnd && s.notes.get(r.Offset) != (note{offset: r.Offset}) {
		return false
	}
	var parked bool
	if r.DeliverAt <= s.now {
		parked = s.blockBehindEntry(entry{offset: r.Offset, due: r.due(s.now), key: r.Key})
	} else if s.waiting() >= min(s.resident(), s.maxWaiting()) {
		parked = s.park(r)
	}
	if !parked {
		return false
	}
	s.SkipTo(r.Offset)
	s.advanceFrontier(firstOffset(pageOf(r.Offset))) // so that the next leader does not read the earlier pages again
	s.next, s.stalled, s.blank = r.Offset+1, false, false
	return true
}

// park adds a record that waits for its first delivery to the group of its page, unless that exceeds the budget.
func (s *State) park(r Record) bool {
	var g *group
	groups := s.parked.inPage(pageOf(r.Offset))
	switch i := slices.IndexFunc(groups, func(g *group) bool { return !g.retry }); {
	case i >= 0:
		g = groups[i]
	case s.Usage().Groups >= s.budget.Groups:
		return false
	default:
		g = &group{page: pageOf(r.Offset), due: r.DeliverAt}
		s.parked.insert(g)
	}
	s.addParked(g, r.Offset, r.Key)
	g.latest = max(g.latest, r.DeliverAt)
	if r.DeliverAt < g.due {
		s.parked.setDue(g, r.DeliverAt)
		s.parked.advance(s.now)
	}
	return true
}

// parksRetries reports whether entries are scarce. Until then, retries keep their exact times.
func (s *State) parksRetries() bool { return s.budget.Groups > 0 && s.waiting() >= s.maxWaiting()/2 }

// mayPark reports whether a group can hold all that an entry says.
func (s *State) mayPark(e *entry) bool {
	_, hasSuccessor := s.keys.successor[e.offset]
	return e.due > s.now && e.redrives == 0 && !e.behind && !hasSuccessor
}

// parkRetry replaces the entry of a record whose delivery has just ended, if the budget asks for that.
func (s *State) parkRetry(e *entry) bool {
	if !s.parksRetries() || e.due <= s.now || e.behind {
		return false
	}
	s.blockSuccessors(e)
	if !s.mayPark(e) {
		return false
	}
	var g *group
	groups, latest := s.parked.inPage(pageOf(e.offset)), e.due+min((e.due-s.now)/retrySlack, Never-e.due)
	fits := func(g *group) bool {
		return g.retry && g.due >= g.latest && !g.blocked && g.failures == e.failures && e.due <= g.latest && g.latest <= latest
	}
	switch i := slices.IndexFunc(groups, fits); {
	case i >= 0:
		g = groups[i]
	case !s.hasSpareGroups():
		return false
	default:
		g = &group{page: pageOf(e.offset), due: latest, latest: latest, retry: true, failures: e.failures}
		s.parked.insert(g)
	}
	s.addParked(g, e.offset, e.key)
	s.retire(e)
	return true
}

// Recall gives a parked record an entry again, and ignores other records. The stored page remains valid.
func (s *State) Recall(r Record) {
	if g := s.parked.find(r.Offset); g != nil {
		s.parked.remove(g, r.Offset)
		s.insert(g.entryOf(r, s.now))
	}
}

// trimParked expires the parked records below the log's start.
func (s *State) trimParked() {
	for _, g := range slices.Clone(s.parked.between(0, s.logStart)) {
		last := int64(-1)
		for last = range g.between(0, s.logStart) {
			s.parked.remove(g, last)
			s.countExpired(1)
		}
		if last >= 0 {
			s.releaseAllKeys()
			s.changed(last)
		}
	}
}

// purgeParked cancels all parked records. It stores long runs as ranges, and returns notes for the last of the others.
func (s *State) purgeParked() (list []note) {
	o := &s.outcomes
	var run span
	var failures uint16
	endRun := func() {
		if run.end-run.first >= minSpan {
			o.purged = append(o.purged, run)
			if failures > 0 {
				o.exactFrom = max(o.exactFrom, run.end)
			}
			if len(o.purged) > 2*maxSpans {
				o.update()
			}
			return
		}
		for offset := run.first; offset < run.end; offset++ {
			list = append(list, note{offset: offset, ending: Canceled, deliveries: failures})
		}
		if excess := len(list) - s.maxNotes(); excess > s.maxNotes() {
			for _, n := range list[:excess] {
				o.forget(n)
			}
			list = slices.Delete(list, 0, excess)
		}
	}
	for _, g := range s.parked.groups {
		for offset := range g.all() {
			if offset != run.end || g.failures != failures {
				endRun()
				run.first, failures = offset, g.failures
			}
			run.end = offset + 1
		}
		s.changed(run.end - 1)
	}
	endRun()
	s.parked = parkedRecords{}
	return list
}
