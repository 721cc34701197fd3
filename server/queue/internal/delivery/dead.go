package delivery

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// letterRetry is the pause after a dead letter could not be written. It is added again for every
// lettersPerRetry failed letters, which limits the rate of attempts.
const (
	letterRetry     = time.Second
	lettersPerRetry = 2000
)

// Location is the position of a dead letter in the dead-letter topic.
type Location struct {
	Partition int32
	Offset    int64
}

// NoLetter returns the Location of a record without a dead letter.
func NoLetter() Location { return Location{Partition: -1, Offset: -1} }

// Exists reports whether there is a dead letter.
func (l Location) Exists() bool { return l.Partition >= 0 }

// Letter is a dead letter that has to be written.
type Letter struct {
	Item
	Reason, Traceback string
}

// deadRecord has what a redrive needs.
type deadRecord struct {
	offset          int64
	key             uint64
	letterOffset    int64
	letterPartition int32
	redrives        uint16
}

func (d deadRecord) letter() Location { return Location{d.letterPartition, d.letterOffset} }

// pendingLetter belongs to a dying entry.
type pendingLetter struct {
	reason    string
	traceback string // until an attempt fails, because far more letters can be held than are in flight
	attemptAt int64  // Never while it is in flight
	failed    bool
}

type deadRecords struct {
	pages       map[int64][]deadRecord // by page number, sorted by offset
	ranks       map[int64]rankRange    // of the same pages
	count       int
	pending     map[int64]pendingLetter
	held        int                // the pending letters that have failed
	nextAttempt int64              // no pending letter is due earlier
	redriven    map[int64]Location // the letters of unfinished records
}

func searchDead(list []deadRecord, offset int64) int {
	i, _ := slices.BinarySearchFunc(list, offset, func(d deadRecord, offset int64) int { return cmp.Compare(d.offset, offset) })
	return i
}

func (d *deadRecords) add(r deadRecord) {
	n := pageOf(r.offset)
	d.pages[n] = slices.Insert(d.pages[n], searchDead(d.pages[n], r.offset), r)
	d.count++
	ranks, ok := d.ranks[n]
	if !ok {
		ranks = rankRange{r.rank(), r.rank()}
	}
	ranks.include(r.rank())
	d.ranks[n] = ranks
}

func findDead(list []deadRecord, offset int64) (deadRecord, bool) {
	if i := searchDead(list, offset); i < len(list) && list[i].offset == offset {
		return list[i], true
	}
	return deadRecord{}, false
}

func (d *deadRecords) find(offset int64) (deadRecord, bool) {
	return findDead(d.pages[pageOf(offset)], offset)
}

// all returns a copy in offset order.
func (d *deadRecords) all() []deadRecord {
	list := make([]deadRecord, 0, d.count)
	for _, number := range slices.Sorted(maps.Keys(d.pages)) {
		list = append(list, d.pages[number]...)
	}
	return list
}

func (d *deadRecords) anyBetween(first, last int64) bool {
	for n := pageOf(first); n <= pageOf(last); n++ {
		list := d.pages[n]
		if i := searchDead(list, first); i < len(list) && list[i].offset <= last {
			return true
		}
	}
	return false
}

// kill ends a record's deliveries. It is dead once its letter is written.
func (s *State) kill(e *entry, c cause) {
	if !s.cfg.DeadLetters || s.cfg.Mutation.SkipsDeadLetters {
		s.bury(e, NoLetter())
		return
	}
	s.setPhase(e, dying)
	s.dead.pending[e.offset] = pendingLetter{reason: c.reason, traceback: c.traceback, attemptAt: s.now}
	s.dead.nextAttempt = min(s.dead.nextAttempt, s.now)
}

func (s *State) bury(e *entry, at Location) {
	s.events.DeadLettered++
	s.dead.add(deadRecord{offset: e.offset, key: e.key, redrives: e.redrives, letterPartition: at.Partition, letterOffset: at.Offset})
	s.noteEnding(e.offset, Dead, e.failures, e.redrives)
	s.finish(e)
	s.changed(e.offset)
	if s.dead.count > s.cfg.MaxDead {
		excess := s.dead.count - s.cfg.MaxDead + s.cfg.MaxDead/100 // in bulk, because forget visits every page
		s.forget(func(d deadRecord) bool {
			if excess--; excess >= 0 {
				s.outcomes.forget(note{offset: d.offset, ending: Done, redrives: d.redrives})
			}
			return excess >= 0
		})
		s.outcomes.update()
	}
}

// buryAll gives up the pending letters.
func (s *State) buryAll() {
	for _, offset := range slices.Sorted(maps.Keys(s.dead.pending)) {
		s.bury(s.find(offset), NoLetter())
	}
}

// LettersDue reports whether TakeLetters may return any.
func (s *State) LettersDue() bool { return s.dead.nextAttempt <= s.now }

// TakeLetters returns the dead letters to write now, in offset order. The caller reports each to
// LetterDone, LetterFailed or Missing.
func (s *State) TakeLetters() (letters []Letter) {
	s.dead.nextAttempt = Never
	for _, offset := range slices.Sorted(maps.Keys(s.dead.pending)) {
		p := s.dead.pending[offset]
		if p.attemptAt <= s.now {
			e := s.find(offset)
			letters = append(letters, Letter{s.item(e, int(e.failures)), p.reason, cmp.Or(p.traceback, s.Traceback(offset))})
			p.attemptAt = Never
			s.dead.pending[offset] = p
		}
		s.dead.nextAttempt = min(s.dead.nextAttempt, p.attemptAt)
	}
	return letters
}

// LetterDone reports that a dead letter is durable.
func (s *State) LetterDone(l Letter, at Location) {
	if e := s.find(l.Offset); e != nil && e.phase == dying && int(e.redrives) == l.Redrives {
		s.bury(e, at)
	}
}

// LetterFailed reports that a dead letter may not have been written. It is retried after a pause.
func (s *State) LetterFailed(l Letter, reason string) {
	p, ok := s.dead.pending[l.Offset]
	if !ok {
		return
	}
	if !p.failed {
		s.dead.held++
		s.changed(l.Offset) // so that the next leader continues, instead of delivering the record
	}
	p.traceback = ""
	p.failed, p.attemptAt = true, after(s.now, letterRetry*time.Duration(1+s.dead.held/lettersPerRetry))
	s.dead.pending[l.Offset] = p
	s.dead.nextAttempt = min(s.dead.nextAttempt, p.attemptAt)
	s.NoteFailure(reason)
}

// AwaitsLetter reports whether a record from first to last waits for the first attempt to write its
// dead letter. An acknowledgement is confirmed only after that attempt.
func (s *State) AwaitsLetter(first, last int64) bool {
	if len(s.dead.pending) == 0 {
		return false
	}
	return slices.ContainsFunc(s.between(first, last+1), func(e entry) bool { return e.phase == dying && !s.dead.pending[e.offset].failed })
}

// Redrive makes the dead records available with a delivery count of zero, and returns their number.
func (s *State) Redrive() int64 { return s.redrive(s.dead.all()) }

// RedriveOffsets is Redrive for those of the offsets that are dead.
func (s *State) RedriveOffsets(offsets []int64) int64 {
	var list []deadRecord
	for _, offset := range slices.Compact(slices.Sorted(slices.Values(offsets))) {
		if d, ok := s.dead.find(offset); ok {
			list = append(list, d)
		}
	}
	return s.redrive(list)
}

// redrive takes dead records in offset order, and forgets those that can no longer be read.
func (s *State) redrive(list []deadRecord) int64 {
	s.removeDead(list)
	if list = slices.DeleteFunc(list, func(d deadRecord) bool { return d.offset < s.logStart && !d.letter().Exists() }); len(list) > 0 {
		s.revive(list)
	}
	return int64(len(list))
}

// revive adds entries for finished records, which are in offset order.
func (s *State) revive(list []deadRecord) {
	// A record whose end is not stored yet still has an entry.
	listed := func(offset int64) bool { _, ok := findDead(list, offset); return ok }
	s.store.finished = slices.DeleteFunc(s.store.finished, listed)
	s.store.flushed = slices.DeleteFunc(s.store.flushed, listed)
	entryOf := func(d deadRecord) entry {
		return entry{offset: d.offset, due: s.now, key: d.key, redrives: max(d.redrives+1, 1)}
	}
	if len(list) == 1 && (list[0].key == 0 || !s.cfg.OrderByKey) {
		s.insert(entryOf(list[0]))
	} else { // this takes time in proportion to all entries
		s.entries = slices.DeleteFunc(s.entries, func(e entry) bool { return listed(e.offset) })
		for _, d := range list {
			s.entries = append(s.entries, entryOf(d))
		}
		slices.SortFunc(s.entries, func(a, b entry) int { return cmp.Compare(a.offset, b.offset) })
		s.reindex()
	}
	for _, d := range list {
		if d.letter().Exists() {
			s.dead.redriven[d.offset] = d.letter()
		}
		if n := s.notes.get(d.offset); n.ending != Waiting {
			n.ending = Waiting
			s.setNote(n)
		}
		s.changed(d.offset)
	}
}

// insert adds an available entry. It replaces one that has ended and belongs to no key chain.
func (s *State) insert(e entry) {
	i := s.search(e.offset)
	if i < len(s.entries) && s.entries[i].offset == e.offset {
		s.count[s.entries[i].phase]--
		s.entries[i] = e
	} else if i > 0 && s.entries[i-1].phase == removed { // saves moving the later entries
		i--
		s.count[removed]--
		s.entries[i] = e
	} else {
		s.entries = slices.Insert(s.entries, i, e)
	}
	s.count[e.phase]++
	s.linkAt(i)
	s.schedule(&s.entries[i])
}

// TrimmedDead returns the partitions with the letters of dead or redriven records below the log's
// start, and whether there are such records.
func (s *State) TrimmedDead() (partitions []int32, found bool) {
	set := map[int32]struct{}{}
	for _, list := range s.dead.pages {
		for _, d := range list[:searchDead(list, s.logStart)] {
			if found = true; d.letter().Exists() {
				set[d.letterPartition] = struct{}{}
			}
		}
	}
	for offset, letter := range s.dead.redriven {
		if offset < s.logStart {
			set[letter.Partition], found = struct{}{}, true
		}
	}
	return slices.Sorted(maps.Keys(set)), found
}

// ForgetDead ends the dead and redriven records that are neither in the log nor in the dead-letter topic.
// letterStarts has the log start offsets of that topic's partitions, as far as they are known.
func (s *State) ForgetDead(letterStarts map[int32]int64) {
	s.forget(func(d deadRecord) bool {
		return d.offset < s.logStart && (!d.letter().Exists() || d.letterOffset < letterStarts[d.letterPartition])
	})
	for _, offset := range slices.Sorted(maps.Keys(s.dead.redriven)) {
		letter := s.dead.redriven[offset]
		if offset < s.logStart && letter.Offset < letterStarts[letter.Partition] && s.find(offset).available() {
			s.Missing(offset)
		}
	}
	s.dropTrimmedNotes()
}

// forget drops the matching dead records, which it visits in offset order.
func (s *State) forget(match func(deadRecord) bool) {
	for _, number := range slices.Sorted(maps.Keys(s.dead.pages)) {
		s.forgetIn(number, match)
	}
}

// removeDead drops dead records, which are in offset order.
func (s *State) removeDead(list []deadRecord) {
	for len(list) > 0 {
		number := pageOf(list[0].offset)
		end := searchDead(list, firstOffset(number+1))
		s.forgetIn(number, func(d deadRecord) bool { _, ok := findDead(list[:end], d.offset); return ok })
		list = list[end:]
	}
}

func (s *State) forgetIn(number int64, match func(deadRecord) bool) {
	before := len(s.dead.pages[number])
	list := slices.DeleteFunc(s.dead.pages[number], match)
	if len(list) == before {
		return
	}
	s.dead.count -= before - len(list)
	s.store.dirty[number] = struct{}{}
	if s.dead.pages[number] = list; len(list) == 0 {
		delete(s.dead.pages, number)
		delete(s.dead.ranks, number)
	}
}
