package delivery

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// Action is what an acknowledgement does with a record.
type Action uint8

// The actions, as package queue describes them.
const (
	Accept Action = iota + 1
	Release
	Reject
	Renew
	Return
	Gap
)

// UseBackoff is the Delay of a release that follows Config.Backoff.
const UseBackoff time.Duration = -1

// Reasons of failures for which the worker gave none.
const (
	reasonReleased    = "released by the worker"
	reasonRejected    = "rejected by the worker"
	reasonLockExpired = "the lock expired"
	reasonTimeout     = "the job exceeded the queue's timeout_ms"
	reasonMemberLeft  = "the consumer left"
)

// maxMemberCanceled limits the offsets of a Kafka member's range that are looked up one by one.
const maxMemberCanceled = 10_000

// Ack acknowledges the offsets from First to Last.
type Ack struct {
	First, Last       int64
	Lease             uint64
	Action            Action
	Delay             time.Duration // of Release and Return
	Lock              time.Duration // of Renew
	Start             bool          // of Renew: the worker starts a record that runs alone
	Progress          string        // of Renew; empty: unchanged
	Reason, Traceback string
}

// Acknowledge applies the acknowledgement of a worker that presents a lease, and reports whether
// it was valid. Its offsets must have been examined, and not be parked. It can be confirmed once all changes are stored.
func (s *State) Acknowledge(a Ack) bool {
	list, valid := s.acknowledged(&a)
	for i := range list {
		if list[i].unfinished() {
			s.apply(&list[i], &a)
		}
	}
	return valid
}

// Reserve returns the record of an accept if Acknowledge would now finish it. A lock of that record then lasts
// for at least d more, so that it does not expire while the caller stores the result.
func (s *State) Reserve(a Ack, d time.Duration) (Item, bool) {
	list, _ := s.acknowledged(&a)
	if len(list) == 0 || !list[0].unfinished() {
		return Item{}, false
	}
	if list[0].phase == locked {
		l := s.locks.at(a.First)
		l.deadline = max(l.deadline, after(s.now, d))
		l.limit = max(l.limit, l.deadline)
	}
	return s.item(&list[0], int(list[0].deliveries())), true
}

// acknowledged returns the entries that an acknowledgement applies to, if it is valid.
func (s *State) acknowledged(a *Ack) (list []entry, valid bool) {
	if a.First < 0 || a.First > a.Last || a.Last >= s.next || s.parked.first(a.First, a.Last+1) <= a.Last {
		return nil, false
	}
	list = s.between(a.First, a.Last+1)
	held := int64(0)
	for i := range list {
		switch e := &list[i]; {
		case e.phase == locked && s.locks.get(e.offset).lease == a.Lease:
			held++
		case e.phase == locked || e.phase == dying:
			return nil, false
		case e.unfinished() && e.redrives > 0 && s.outcomes.resendLease != 0 && !issuedAfter(a.Lease, s.outcomes.resendLease):
			return nil, false
		}
	}
	// Only an accept is valid without the lock: the work has been done.
	if held <= a.Last-a.First && (a.Action != Accept || s.dead.anyBetween(a.First, a.Last) || s.anyCanceled(a.First, a.Last)) {
		return nil, false
	}
	return list, true
}

// anyCanceled reports whether one of the examined offsets from first to last is known to be canceled, also by a later record of its key.
func (s *State) anyCanceled(first, last int64) bool {
	for offset := first; offset <= last; offset++ {
		if j := s.Job(Record{Offset: offset}); j.State == Canceled || j.Detail == DetailSuperseded {
			return true
		}
	}
	return false
}

func (s *State) heldBy(e *entry, member string) bool {
	return e != nil && e.phase == locked && s.locks.get(e.offset).member == member
}

// wasWithdrawn reports whether an operator may have taken an examined record from its worker: it is canceled, or
// may have been resent since.
func (s *State) wasWithdrawn(offset int64) bool {
	j := s.Job(Record{Offset: offset})
	return j.State == Canceled || j.Redrives > 0 && s.outcomes.resendLease != 0
}

// countWithdrawn omits the records that the member holds.
func (s *State) countWithdrawn(member string, first, last int64) (n int64) {
	for offset := first; offset <= last; offset++ {
		if !s.heldBy(s.find(offset), member) && s.wasWithdrawn(offset) {
			n++
		}
	}
	return n
}

// AcknowledgeMember applies all acknowledgements of a Kafka member, or none if it does not hold
// all of their records. As in Kafka, offsets below the log's start are ignored. A canceled or resent record
// makes it return false too, but the others are applied, so that they are not delivered twice.
func (s *State) AcknowledgeMember(member string, acks []Ack) bool {
	valid := true
	for _, a := range acks {
		if a.First < 0 || a.First > a.Last || a.Last >= s.next {
			return false
		}
		unheld := a.Last + 1 - max(a.First, s.logStart)
		for _, e := range s.between(max(a.First, s.logStart), a.Last+1) {
			if s.heldBy(&e, member) {
				unheld--
			} else if e.unfinished() && !s.wasWithdrawn(e.offset) {
				return false
			}
		}
		if unheld > 0 && a.Action != Gap {
			if valid = false; unheld > maxMemberCanceled || s.countWithdrawn(member, max(a.First, s.logStart), a.Last) < unheld {
				return false
			}
		}
	}
	for _, a := range acks {
		list := s.between(a.First, a.Last+1)
		for i := range list {
			if e := &list[i]; s.heldBy(e, member) {
				s.apply(e, &a)
			}
		}
	}
	return valid
}

func (s *State) apply(e *entry, a *Ack) {
	switch a.Action {
	case Accept, Gap:
		s.events.Accepted++
		s.report(e, ResultAccepted, "")
		if e.failures > 0 || e.redrives > 0 || e.offset < max(s.outcomes.plainFrom, s.outcomes.notedEnd) {
			s.noteEnding(e.offset, Accepted, max(e.deliveries(), 1), e.redrives)
		}
		s.finish(e)
		if !s.cfg.Mutation.UnstoredAccepts {
			s.changed(e.offset)
		}
	case Renew:
		l := s.locks.get(e.offset)
		starts := a.Start && l.reserved
		if starts {
			l.reserved, l.limit = false, s.timeLimit()
		}
		l.restored = false
		s.setLock(e.offset, l, a.Lock)
		s.storeRenewal(e.offset, starts)
		if a.Progress != "" {
			s.progress[e.offset] = a.Progress
		}
	case Release:
		s.events.Released++
		s.fail(e, s.now, a.Delay, ResultReleased, cause{cmp.Or(a.Reason, reasonReleased), a.Traceback})
	case Return:
		s.events.Released++
		if a.Reason != "" { // a webhook's attempt has failed during an outage
			s.events.Failed++
			s.noteError(e, s.now, cause{reason: a.Reason})
		}
		if a.Delay == 0 {
			s.giveBack(e)
			break
		}
		s.report(e, ResultPostponed, "")
		if s.cfg.Mutation.CountsPostponements {
			e.countFailure()
		}
		s.retry(e, s.now, a.Delay)
	case Reject:
		s.events.Rejected++
		s.events.Failed++
		c := cause{cmp.Or(a.Reason, reasonRejected), a.Traceback}
		s.report(e, ResultRejected, c.reason)
		e.countFailure()
		s.noteError(e, s.now, c)
		s.kill(e, c)
	}
}

// giveBack leaves a record as it was before its lock, so it keeps its age.
func (s *State) giveBack(e *entry) {
	s.report(e, ResultReturned, "")
	s.schedule(e)
}

// ReleaseMember releases the records that a Kafka member holds.
func (s *State) ReleaseMember(member string) {
	for _, offset := range s.lockedWhere(func(l lock) bool { return l.member == member }) {
		s.events.Released++
		s.fail(s.find(offset), s.now, UseBackoff, ResultReleased, cause{reason: reasonMemberLeft})
	}
}

func (s *State) expireLocks() {
	s.nextExpiry = Never
	for _, offset := range s.lockedWhere(func(l lock) bool { return l.deadline <= s.now }) {
		s.events.LocksExpired++
		switch e, l := s.find(offset), s.locks.get(offset); {
		case l.returnOnExpiry || l.reserved:
			s.giveBack(e)
		case l.deadline == l.limit:
			s.fail(e, l.deadline, UseBackoff, ResultTimeout, cause{reason: reasonTimeout})
		default:
			s.fail(e, l.deadline, UseBackoff, ResultLockExpired, cause{reason: reasonLockExpired})
		}
	}
	for _, l := range s.locks.all() {
		s.nextExpiry = min(s.nextExpiry, l.deadline)
	}
}

// lockedWhere returns the offsets of the matching locks, in order.
func (s *State) lockedWhere(match func(lock) bool) (offsets []int64) {
	for offset, l := range s.locks.all() {
		if match(l) {
			offsets = append(offsets, offset)
		}
	}
	slices.Sort(offsets)
	return offsets
}

// fail ends a delivery that failed at a time.
func (s *State) fail(e *entry, at int64, delay time.Duration, outcome string, c cause) {
	s.events.Failed++
	s.report(e, outcome, c.reason)
	s.noteError(e, at, c)
	if !s.locks.get(e.offset).probe {
		if e.countFailure(); int(e.failures) >= s.cfg.MaxDeliveries {
			s.kill(e, c)
			return
		}
	}
	s.retry(e, at, delay)
}

func (e *entry) countFailure() {
	if e.failures < math.MaxUint16 {
		e.failures++
	}
}

func (s *State) retry(e *entry, from int64, delay time.Duration) {
	if delay < 0 {
		delay = s.backoff(e)
	}
	if e.phase == locked && s.isTooOld(e, s.locks.get(e.offset).firstDue, after(from, delay)) {
		s.outdate(e)
		return
	}
	e.due = after(from, delay)
	if !s.parkRetry(e) {
		s.schedule(e)
	}
	s.changed(e.offset)
}

// backoff returns the delay after a record's last failure, lengthened by up to a fifth.
func (s *State) backoff(e *entry) time.Duration {
	if len(s.cfg.Backoff) == 0 {
		return 0
	}
	d := s.cfg.Backoff[min(max(int(e.failures), 1), len(s.cfg.Backoff))-1]
	s.seed = s.seed*6364136223846793005 + 1442695040888963407 // Knuth's linear congruential generator
	jitter := s.seed
	if s.parksRetries() { // the records of a page can share a group only if they share their jitter
		jitter = uint64(pageOf(e.offset)+int64(e.failures)) * 0x9e3779b97f4a7c15
	}
	return d + d/5/1024*time.Duration(jitter>>54)
}
