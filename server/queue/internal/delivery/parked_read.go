package delivery

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"
)

const (
	// scheduleLength is how many records of a group become due, at different times, for each read of all of it.
	scheduleLength = GroupBytes / 8
	// minRecall is how many due records leave a group at once, however small the budget.
	minRecall = 16
	// rereadPause is the pause after a parked record could not be read.
	rereadPause = time.Second
)

// ErrLater is the error of a Log whose record is not at hand yet. It is not reported as a failure.
var ErrLater = errors.New("the records are being downloaded")

// Log reads examined records again.
type Log interface {
	// Record returns false if the record no longer exists. It may call State.Trim.
	Record(offset int64) (r Record, found bool, err error)
	// Exhausted reports whether the remaining work should be left to a later call.
	Exhausted() bool
}

// reread passes those of the offsets that are still in a group to visit, until that returns false. It ends the records
// that no longer exist. It continues after a record that it cannot read, and then returns false.
func (s *State) reread(log Log, g *group, offsets iter.Seq[int64], visit func(Record) bool) (ok bool) {
	ok = true
	for offset := range offsets {
		if !g.has(offset) {
			continue
		}
		switch r, found, err := log.Record(offset); {
		case err != nil:
			if ok && err != ErrLater {
				s.NoteFailure(fmt.Sprintf("cannot read offset %d: %v", offset, err))
			}
			ok = false
		case !found:
			s.Missing(offset)
		case g.has(offset) && !visit(r):
			return ok
		}
	}
	return ok
}

func (s *State) mayRecall() bool {
	return s.waiting() <= s.maxWaiting()+s.margin() && s.count[unchecked] < s.uncheckedLimit()
}

// CanUnpark reports whether Unpark has work.
func (s *State) CanUnpark() bool {
	return s.canReleaseKeys() || s.canCheckKeys() || s.parked.firstDue(s.now) != nil && s.mayRecall()
}

// Unpark recalls the parked records whose key is free or that are due, lowest page first, and checks keys, until want
// records are ready. It reports whether it had work.
func (s *State) Unpark(log Log, want int) (worked bool) {
	for s.Ready() < want && s.CanUnpark() && !log.Exhausted() {
		worked = true
		g := s.parked.firstDue(s.now)
		if !s.mayRecall() {
			g = nil
		}
		// Released keys wait while earlier work is left, so that more of them share a search.
		switch {
		case s.canCheckKeys() && s.Ready()+s.count[unchecked]-s.extraUnchecked() >= want:
			s.checkKeys(log)
		case s.canReleaseKeys() && !s.releaseAwaits(g):
			s.releaseKeys(log)
		case g != nil:
			s.recallGroup(log, g, want)
		default:
			s.checkKeys(log)
		}
	}
	return worked
}

// recallGroup recalls records of a group that is due.
func (s *State) recallGroup(log Log, g *group, want int) {
	before := s.count[unchecked]
	if !s.recallScheduled(log, g) {
		s.recallDue(log, g, max(want, s.budget.Resident, minRecall))
	}
	if s.count[unchecked] <= before {
		s.preceded = 0 // the key check waits for more keys only while they come
	}
}

// recallScheduled reports whether the schedule has sufficed to recall all records of a group that are due.
func (s *State) recallScheduled(log Log, g *group) bool {
	const position = pageOffsets - 1
	schedule := g.schedule
	n := slices.IndexFunc(schedule, func(at int64) bool { return at&^position > s.now })
	if n < 0 {
		return false
	}
	offsets := make([]int64, n)
	for i, at := range schedule[:n] {
		offsets[i] = firstOffset(g.page) + at&position
	}
	ok := s.reread(log, g, slices.Values(offsets), func(r Record) bool {
		s.recallOrBlock(g, r)
		return true
	})
	if ok && g.count > 0 {
		s.parked.setSchedule(g, schedule[n:])
		s.parked.setDue(g, schedule[n]&^position)
	}
	return ok
}

// recallDue reads a whole group, and recalls the records that are due. It stops at a limit, and the group then remains due.
func (s *State) recallDue(log Log, g *group, limit int) {
	var later []int64
	due, complete := Never, true
	s.parked.setSchedule(g, nil)
	ok := s.reread(log, g, g.all(), func(r Record) bool {
		switch at := g.dueOf(r); {
		case at > s.now:
			due, later = min(due, at), append(later, at&^(pageOffsets-1)|r.Offset%pageOffsets)
		case limit > 0 && s.mayRecall():
			limit--
			s.recallOrBlock(g, r)
		default:
			complete = false
		}
		return complete
	})
	if !complete || g.count == 0 {
		return
	}
	if !ok {
		due = min(due, after(s.now, rereadPause))
	} else if due < g.latest && s.hasSpareGroups() {
		slices.Sort(later)
		s.parked.setSchedule(g, slices.Clone(later[:min(len(later), scheduleLength)]))
	}
	s.parked.setDue(g, due)
}

// Maintain brings the state within a budget that has shrunk or is new, and reads the keys that groups lack.
func (s *State) Maintain(log Log) {
	if s.count[delayed] > 2*s.resident() && s.hasSpareGroups() {
		s.parkExamined(log)
	}
	s.renewKeys(log)
}

// parkExamined parks the delayed entries whose due time is the one in the log.
func (s *State) parkExamined(log Log) {
	before := s.count[delayed]
	parkable := func(e *entry) bool { return e.phase == delayed && e.failures == 0 && !e.tried && s.mayPark(e) }
	for i := len(s.entries) - 1; i >= 0 && s.count[delayed] > s.resident(); i-- {
		if !parkable(&s.entries[i]) {
			continue
		}
		if log.Exhausted() {
			break
		}
		// The last pages are usually due last, but the log is read forward.
		start := s.search(firstOffset(pageOf(s.entries[i].offset)))
		for j := start; j <= i; j++ {
			e := &s.entries[j]
			if !parkable(e) {
				continue
			}
			if r, found, _ := log.Record(e.offset); found && parkable(e) && r.DeliverAt == e.due && s.park(r) {
				s.retire(e)
				s.changed(e.offset)
			}
		}
		i = start
	}
	if s.count[delayed] < before {
		s.reindex() // frees the entries, and their elements of the heap
	}
}

// RecallExpiring precedes Expiring, and recalls the parked records that it will change. Dead letters take memory until
// they are written, so some may be left to the next call.
func (s *State) RecallExpiring(log Log, first, end, at int64) {
	at = max(at, s.now)
	room := max(s.maxWaiting()/4, 1) - s.count[dying]
	for _, g := range slices.Clone(s.parked.between(first, end)) {
		inside := first <= firstOffset(g.page) && firstOffset(g.page+1) <= end
		switch {
		case g.latest <= at || g.count == 0:
		case !s.cfg.DeadLetters && !g.retry:
			if inside || s.parked.first(first, end) < end {
				s.NoteFailure(reasonRetention)
			}
		case !s.cfg.DeadLetters && inside:
			s.NoteFailure(reasonRetention)
			g.latest = s.now
			s.parked.setDue(g, s.now)
			s.store.dirty[g.page] = struct{}{}
		case room > 0 && !log.Exhausted():
			ok := s.reread(log, g, g.between(first, end), func(r Record) bool {
				if g.dueOf(r) > at {
					room--
					s.Recall(r)
				}
				return true
			})
			if ok && inside {
				g.latest = at
			}
		}
	}
}
