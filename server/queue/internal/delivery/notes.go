package delivery

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"
)

// defaultMaxNotes is the default of Config.MaxNotes.
const defaultMaxNotes = 10_000

// lostDeliveries in a note means that their number is unknown.
const lostDeliveries = math.MaxUint16

// note is what is known about a record beyond its entry. A record that is accepted at its first delivery has none.
type note struct {
	offset    int64
	changedAt int64 // Unix milliseconds; the oldest notes are evicted first
	errorAt   int64 // Unix milliseconds
	cause
	// deliveries and redrives are those at the ending.
	deliveries, redrives uint16
	ending               JobState // Accepted, Dead, Canceled or Skipped; Waiting if there is none
	dueNow               bool     // the record's delay does not apply when it is examined
	abandoned            bool     // a lock has expired before the last error, which does not show that
}

func (n note) wasAbandoned() bool { return n.abandoned || isExpiry(n.reason) }

func isExpiry(reason string) bool { return reason == reasonLockExpired || reason == reasonTimeout }

// noteTable holds the notes. Those from the frontier on are marks: they apply when their record is
// examined, and are never evicted.
type noteTable struct {
	pages map[int64][]note // by page number, sorted by offset
	count int
	added int // since the last eviction
	// No mark is at or after marksEnd, and none with dueNow at or after dueEnd.
	marksEnd, dueEnd int64
	tracebacks       tracebackIndex
}

func searchNotes(list []note, offset int64) (int, bool) {
	return slices.BinarySearchFunc(list, offset, func(n note, offset int64) int { return cmp.Compare(n.offset, offset) })
}

// get returns an empty note if the record has none.
func (t *noteTable) get(offset int64) note {
	list := t.pages[pageOf(offset)]
	if i, ok := searchNotes(list, offset); ok {
		return list[i]
	}
	return note{offset: offset}
}

func (t *noteTable) set(n note) {
	number := pageOf(n.offset)
	if i, ok := searchNotes(t.pages[number], n.offset); ok {
		t.tracebacks.remove(&t.pages[number][i])
		t.pages[number][i] = n
	} else {
		t.pages[number] = slices.Insert(t.pages[number], i, n)
		t.count, t.added = t.count+1, t.added+1
	}
	t.tracebacks.add(&n)
}

func (t *noteTable) remove(offset int64) {
	number := pageOf(offset)
	i, _ := searchNotes(t.pages[number], offset)
	t.tracebacks.remove(&t.pages[number][i])
	if t.pages[number] = slices.Delete(t.pages[number], i, i+1); len(t.pages[number]) == 0 {
		delete(t.pages, number)
	}
	t.count--
}

func (t *noteTable) addMark(n note) {
	t.set(n)
	if t.marksEnd = max(t.marksEnd, n.offset+1); n.dueNow {
		t.dueEnd = max(t.dueEnd, n.offset+1)
	}
}

// countMarks returns the number of marks from first to end-1, and how many of them cancel their record.
func (t *noteTable) countMarks(first, end int64) (all, canceled int64) {
	if first >= t.marksEnd {
		return 0, 0
	}
	for number, list := range t.pages {
		if number < pageOf(first) {
			continue
		}
		for i := range list {
			if n := &list[i]; n.offset >= first && n.offset < end {
				if all++; n.ending == Canceled {
					canceled++
				}
			}
		}
	}
	return all, canceled
}

// countFrom returns the number of notes from an offset on. Unlike countMarks, it does not visit each.
func (t *noteTable) countFrom(first int64) (n int) {
	for number, list := range t.pages {
		if number >= pageOf(first) {
			i, _ := searchNotes(list, first)
			n += len(list) - i
		}
	}
	return n
}

func (s *State) maxNotes() int { return cmp.Or(s.cfg.MaxNotes, defaultMaxNotes) }

func (s *State) nowMillis() int64 { return s.now / int64(time.Millisecond) }

// setNote stores the note of an examined record.
func (s *State) setNote(n note) {
	if !s.outcomes.kept {
		return
	}
	n.changedAt, n.dueNow = s.nowMillis(), false
	s.notes.set(n)
	s.changed(n.offset)
	s.notesChanged(pageOf(n.offset))
	s.limitNotes()
}

func (s *State) limitNotes() {
	if s.notes.count > s.maxNotes() && s.notes.added > s.maxNotes()/10 { // in bulk, because it visits every note
		s.evictNotes()
	}
}

// noteError records why a delivery has failed.
func (s *State) noteError(e *entry, at int64, c cause) {
	s.NoteFailure(c.reason)
	n := s.notes.get(e.offset)
	abandoned := n.wasAbandoned() && e.failures > 0 && !isExpiry(c.reason)
	n.cause, n.errorAt = cause{reason: StoredReason(c.reason)}, at/int64(time.Millisecond)
	if s.budget.TracebackBytes > 0 { // both need a page of extendedVersion
		n.traceback, n.abandoned = StoredTraceback(c.traceback), abandoned
	}
	s.setNote(n)
	if n.traceback != "" {
		s.limitTracebacks()
	}
}

func (s *State) noteEnding(offset int64, ending JobState, deliveries, redrives uint16) {
	n := s.notes.get(offset)
	n.ending, n.deliveries, n.redrives = ending, deliveries, redrives
	s.setNote(n)
}

// StoredReason truncates a reason to MaxStoredReason.
func StoredReason(reason string) string {
	if len(reason) <= MaxStoredReason {
		return reason
	}
	return strings.Clone(strings.ToValidUTF8(reason[:MaxStoredReason], ""))
}

// evictNotes limits three kinds of notes separately, so that neither retries nor a filter evict cancellations.
func (s *State) evictNotes() {
	var canceled, skipped, others []note
	for _, list := range s.notes.pages {
		for _, n := range list {
			switch {
			case n.offset >= s.store.frontier:
			case n.ending == Canceled:
				canceled = append(canceled, n)
			case n.ending == Skipped:
				skipped = append(skipped, n)
			default:
				others = append(others, n)
			}
		}
	}
	for _, list := range [][]note{canceled, skipped, others} {
		if len(list) <= s.maxNotes() {
			continue
		}
		slices.SortFunc(list, func(a, b note) int {
			return cmp.Or(cmp.Compare(a.changedAt, b.changedAt), cmp.Compare(a.offset, b.offset))
		})
		for _, n := range list[:len(list)-s.maxNotes()] {
			s.dropNote(n)
		}
	}
	s.notes.added = 0
	s.outcomes.update()
}

func (s *State) dropNote(n note) {
	s.notes.remove(n.offset)
	s.notesChanged(pageOf(n.offset))
	s.outcomes.forget(n)
}

// dropTrimmedNotes drops the notes of finished records that have left the log. It keeps those that a late
// acknowledgement, or the retry of a cancellation or redrive, may need.
func (s *State) dropTrimmedNotes() {
	for number, list := range s.notes.pages {
		if firstOffset(number) >= s.logStart {
			continue
		}
		end, _ := searchNotes(list, s.logStart)
		for _, n := range slices.Backward(list[:end]) {
			_, dead := s.dead.find(n.offset)
			e := s.find(n.offset)
			if !dead && (e == nil || !e.unfinished()) && n.redrives == 0 && (n.ending != Canceled || n.deliveries == 0) {
				s.dropNote(n)
			}
		}
	}
	s.outcomes.update()
}
