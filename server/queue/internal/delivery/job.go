package delivery

import (
	"cmp"
	"slices"
	"time"
)

// JobState is what has become of a record. The numbers are stored.
type JobState uint8

// The states.
const (
	Waiting JobState = iota
	Accepted
	Dead
	Canceled
	Skipped
	Delayed
	Locked
	Done // finished, but it is no longer known how
)

func (j JobState) String() string {
	return [...]string{"waiting", "accepted", "dead", "canceled", "skipped", "delayed", "locked", "done"}[min(j, Done)]
}

// Unfinished reports whether the record is still to be delivered or acknowledged.
func (j JobState) Unfinished() bool { return j == Waiting || j == Delayed || j == Locked }

// UnknownDeliveries is the value of Job.Deliveries if they have been forgotten.
const UnknownDeliveries = -1

const (
	// minSpan is the length from which a run of purged records is stored as a range.
	minSpan = 16
	// overdueFactor times MaxDelayed records may wait, so that one behind them that was made due is reached.
	overdueFactor = 10
)

// Job describes one record.
type Job struct {
	Offset               int64
	State                JobState
	Detail               string `json:",omitempty"`
	Deliveries, Redrives int
	Until                int64  `json:",omitempty"` // the end of its delay or lock
	LastError            string `json:",omitempty"`
	LastErrorAt          int64  `json:",omitempty"`
	// Holder and Progress are those of a locked record.
	Holder   Holder `json:",omitzero"`
	Progress string `json:",omitempty"`
	// Letter and HasKey allow reading a dead or redriven record from its dead letter.
	Letter Location
	HasKey bool `json:",omitempty"`
	// IfMatches means that the record is skipped instead, unless it matches the current filter.
	IfMatches bool `json:"-"`
	// Dying means that it waits only for its dead letter.
	Dying bool `json:"-"`
}

// deliveries includes a current lock.
func (e *entry) deliveries() uint16 {
	n := min(e.failures, lostDeliveries-2)
	if e.phase == locked {
		n++
	}
	return n
}

// Job describes a record that is in the log or dead. It assumes that the record does not precede the queue's origin.
func (s *State) Job(r Record) Job {
	n, o := s.notes.get(r.Offset), &s.outcomes
	j := Job{
		Offset: r.Offset, Redrives: int(n.redrives), Letter: NoLetter(), LastError: n.reason, LastErrorAt: n.errorAt * int64(time.Millisecond),
	}
	superseded := n.reason == DetailSuperseded
	if superseded {
		j.LastError = ""
	}
	d, dead := s.dead.find(r.Offset)
	switch e, g := s.find(r.Offset), s.parked.find(r.Offset); {
	case g != nil:
		parked := g.entryOf(r, s.now)
		parked.phase = delayed
		if g.blocked {
			parked.phase = queued
		}
		s.describeEntry(&j, &parked)
	case e != nil && e.unfinished():
		s.describeEntry(&j, e)
	case dead:
		j.State, j.Redrives, j.Letter, j.HasKey, j.Deliveries = Dead, int(d.redrives), d.letter(), d.key != 0, UnknownDeliveries
		if n.ending == Dead {
			j.Deliveries = int(n.deliveries)
		}
	case n.ending != Waiting && n.ending != Dead:
		if j.State, j.Deliveries = n.ending, int(n.deliveries); n.deliveries == lostDeliveries {
			j.Deliveries = UnknownDeliveries
		}
		if n.ending == Skipped && n.reason == reasonTooOld {
			j.Detail = reasonTooOld
		} else if superseded && n.ending == Skipped {
			j.Detail = DetailSuperseded
		}
	case r.Offset >= s.next:
		if j.IfMatches = true; r.DeliverAt > s.now && !n.dueNow {
			j.State, j.Until = Delayed, r.DeliverAt
		}
		if s.Stalled() {
			j.Detail = "the partition has reached its limit of delayed records before this one"
		}
	case r.Offset < o.knownFrom, r.Offset < o.formerFilterEnd && !o.wasPurged(r.Offset):
		j.State, j.Deliveries = Done, UnknownDeliveries
	default:
		if j.State, j.Deliveries, j.IfMatches = Accepted, 1, r.Offset >= o.filterFrom; o.wasPurged(r.Offset) {
			j.State, j.Deliveries = Canceled, 0
		}
		if r.Offset < o.exactFrom {
			j.Deliveries = UnknownDeliveries
		}
	}
	return j
}

func (s *State) describeEntry(j *Job, e *entry) {
	it := s.item(e, int(e.deliveries()))
	j.Deliveries, j.Redrives, j.Letter, j.HasKey = it.Count, it.Redrives, it.Letter, it.HasKey
	j.IfMatches = e.available() && e.failures == 0 && e.redrives == 0
	switch {
	case e.phase == locked:
		l := s.locks.at(e.offset)
		j.State, j.Until, j.Holder, j.Progress = Locked, l.deadline, *cmp.Or(l.holder, &Holder{}), s.progress[e.offset]
	case e.phase == dying:
		j.Dying, j.Detail = true, "it has failed, and is dead once its dead letter is written"
	case e.phase != ready && e.due > s.now:
		j.State, j.Until = Delayed, e.due
	}
	if e.phase == queued {
		j.Detail = "an earlier record with its key is not finished"
	}
}

// Cancel ends an unfinished or dead record. Like MakeDue and Resend, it returns false and changes nothing
// if the record has not been examined and Config.MaxNotes others are marked already.
func (s *State) Cancel(offset int64) bool {
	if offset >= s.next {
		n := s.notes.get(offset)
		n.ending, n.dueNow = Canceled, false
		return s.mark(n)
	}
	if d, ok := s.dead.find(offset); ok {
		s.removeDead([]deadRecord{d})
		s.noteEnding(offset, Canceled, s.deadDeliveries(offset), d.redrives)
	} else if e := s.find(offset); e != nil && e.unfinished() {
		s.noteEnding(offset, Canceled, e.deliveries(), e.redrives)
		s.finish(e)
	}
	return true
}

func (s *State) deadDeliveries(offset int64) uint16 {
	if n := s.notes.get(offset); n.ending == Dead {
		return n.deliveries
	}
	return lostDeliveries
}

// Skip ends an available record that does not match the filter.
func (s *State) Skip(offset int64) {
	if e := s.find(offset); e != nil && e.available() {
		s.noteEnding(offset, Skipped, e.deliveries(), e.redrives)
		s.finish(e)
		s.changed(offset)
	}
}

// SkipNoted is SkipTo past a record that does not match the filter now, but might when it is looked up.
func (s *State) SkipNoted(offset int64) {
	s.SkipTo(offset + 1)
	if n := s.notes.get(offset); n.ending != Canceled {
		s.noteEnding(offset, Skipped, 0, n.redrives)
	}
}

// MakeDue ends the delay of a record. One that has not been examined also passes MaxDelayed.
func (s *State) MakeDue(offset int64) bool {
	if offset >= s.next {
		n := s.notes.get(offset)
		n.dueNow = true
		return s.mark(n)
	}
	if e := s.find(offset); e != nil && e.available() && e.due > s.now {
		s.retry(e, s.now, 0)
	}
	return true
}

// Resend makes a finished, dying or dead record available with a delivery count of zero. Earlier leases no longer accept it.
func (s *State) Resend(r Record) bool {
	n, o := s.notes.get(r.Offset), &s.outcomes
	e := s.find(r.Offset)
	switch d, dead := s.dead.find(r.Offset); {
	case r.Offset >= s.next:
		if n.ending, n.dueNow, n.redrives = Waiting, true, max(n.redrives+1, 1); !s.mark(n) {
			return false
		}
	case e != nil && e.phase == dying:
		d = deadRecord{offset: e.offset, key: e.key, redrives: e.redrives, letterPartition: -1} // its last letter stays in redriven
		s.setPhase(e, finished)
		s.revive([]deadRecord{d})
	case dead:
		s.removeDead([]deadRecord{d})
		s.revive([]deadRecord{d})
	default:
		if (n.ending == Waiting || n.ending == Dead) && r.Offset < max(o.knownFrom, o.exactFrom) {
			n.redrives = max(n.redrives, o.lostRedrives)
		}
		s.revive([]deadRecord{{offset: r.Offset, key: r.Key, redrives: n.redrives, letterPartition: -1, letterOffset: -1}})
	}
	o.resendLease = s.lease
	o.update()
	return true
}

// mark stores the note of a record that has not been examined.
func (s *State) mark(n note) bool {
	_, replaces := searchNotes(s.notes.pages[pageOf(n.offset)], n.offset)
	if !replaces && s.notes.count >= s.maxNotes() && s.notes.countFrom(s.store.frontier) >= s.maxNotes() {
		return false
	}
	s.touch(n.offset)
	n.changedAt = s.nowMillis()
	s.notes.addMark(n)
	s.notesChanged(pageOf(n.offset))
	s.stalled = s.stalled && !n.dueNow && n.offset != s.next
	s.limitNotes()
	return true
}

// Purge cancels the unfinished records below end, which is at least Next, and the dead ones if includeDead is set. It
// returns their number, in which each offset that has not been examined counts as one.
func (s *State) Purge(end int64, includeDead bool) int64 {
	var list []note
	if includeDead {
		dead := s.dead.all()
		for _, d := range dead {
			list = append(list, note{offset: d.offset, ending: Canceled, deliveries: s.deadDeliveries(d.offset), redrives: d.redrives})
		}
		s.removeDead(dead)
	}
	for i := range s.entries {
		if e := &s.entries[i]; e.unfinished() {
			list = append(list, note{offset: e.offset, ending: Canceled, deliveries: e.deliveries(), redrives: e.redrives})
			s.finish(e)
			s.changed(e.offset)
		}
	}
	count, parked := len(list), s.parked.count
	list = append(list, s.purgeParked()...)
	s.ready, s.delayed = offsetHeap{}, nil
	backlog := span{s.next, max(end, s.next)}
	_, canceled := s.notes.countMarks(backlog.first, backlog.end)
	if end > s.next || parked > 0 {
		s.store.purges++
	}
	s.SkipTo(end)
	s.advanceFrontier(s.next)
	s.notePurge(list, backlog)
	return int64(count+parked) + backlog.end - backlog.first - canceled
}

// notePurge stores the backlog and long runs of records as ranges, and notes for the rest.
func (s *State) notePurge(list []note, backlog span) {
	slices.SortFunc(list, func(a, b note) int { return cmp.Compare(a.offset, b.offset) })
	o := &s.outcomes
	for first, i := 0, 1; i <= len(list); i++ {
		if i < len(list) && list[i].offset == list[i-1].offset+1 {
			continue
		}
		if run := (span{list[first].offset, list[i-1].offset + 1}); run.end == backlog.first && backlog.first < backlog.end {
			backlog.first = run.first
		} else if i-first >= minSpan {
			o.purged = append(o.purged, run)
		}
		first = i
	}
	o.purged = append(o.purged, backlog)
	o.update()
	list = slices.DeleteFunc(list, func(n note) bool { return n.deliveries == 0 && n.redrives == 0 && o.wasPurged(n.offset) })
	for i, n := range list {
		if i < len(list)-s.maxNotes() {
			o.forget(n)
		} else {
			s.noteEnding(n.offset, Canceled, n.deliveries, n.redrives)
		}
	}
	o.update()
}
