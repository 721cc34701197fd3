package delivery

import (
	"cmp"
	"time"
)

// MaxWorkerName limits Request.Worker.
const MaxWorkerName = 128

// Request is one request for records. Candidate and Lock keep its progress in it.
type Request struct {
	Member     string
	Worker     string // at most MaxWorkerName bytes; may be empty
	MaxRecords int
	// Through lets records up to this offset exceed MaxRecords.
	Through int64
	Lock    time.Duration // 0: Config.Lock
	// Probe makes attempts that do not count as deliveries, and varies the record.
	Probe bool
	// Untried limits a probe to a record that has had no attempt.
	Untried bool
	// ReturnOnExpiry makes locks whose expiry does not count as a delivery. Config.Timeout does not apply to them.
	ReturnOnExpiry bool
	// Isolate says that the worker can run a record alone.
	Isolate bool

	taken  int
	limit  int // the lowest that a taken record allows; 0: none
	holder *Holder
}

// Full reports whether the request takes no more records at or after an offset.
func (r *Request) Full(offset int64) bool {
	return r.limit > 0 && r.taken >= r.limit || r.taken >= r.MaxRecords && (r.taken == 0 || offset > r.Through)
}

// Item describes an unfinished record.
type Item struct {
	Offset   int64
	Count    int // of deliveries, including the one that is offered or has just ended
	Redrives int
	HasKey   bool
	Alone    bool // see isSuspect
	// Letter is where a redriven record was dead-lettered, or NoLetter.
	Letter Location
}

func (s *State) item(e *entry, count int) Item {
	it := Item{Offset: e.offset, Count: count, Redrives: int(e.redrives), HasKey: e.key != 0, Letter: NoLetter()}
	if at, ok := s.dead.redriven[e.offset]; ok {
		it.Letter = at
	}
	return it
}

// HasRoom reports whether MaxLocked allows another lock. With OrderByKey, there is also none until a purge is
// stored: a crash would bring back earlier records, whose keys are not known.
func (s *State) HasRoom() bool {
	if s.store.storedPurges != s.store.purges && s.cfg.OrderByKey {
		return false
	}
	return s.count[locked]+s.count[dying]-min(s.dead.held, s.cfg.MaxHeld) < s.cfg.MaxLocked
}

// Stalled reports whether MaxDelayed, or a parked record whose key cannot be read, keeps new records from being examined.
func (s *State) Stalled() bool {
	return s.stalled && s.waiting() >= s.maxWaiting() || s.count[unchecked] >= s.uncheckedLimit() && !s.canCheckKeys()
}

// HoldsParked reports whether MaxDelayed keeps parked records that are due from being recalled.
func (s *State) HoldsParked() bool {
	return s.waiting() > s.maxWaiting()+s.margin() && s.parked.firstDue(s.now) != nil
}

// Candidate returns the ready record that the request gets next: the one with the lowest offset.
// The caller reads it, and then calls Lock, Missing or Postpone, or ends the request.
func (s *State) Candidate(r *Request) (Item, bool) {
	e := s.firstReady()
	if e != nil && r.Probe {
		e = s.probeTarget()
	}
	if e == nil || !s.HasRoom() || r.Full(e.offset) || r.Untried && (e.tried || e.failures > 0) {
		return Item{}, false
	}
	if limit := s.deliveredWith(e, r); limit > 0 && r.taken >= limit {
		return Item{}, false
	}
	it := s.item(e, int(e.failures)+1)
	it.Alone = s.runsAlone(e, r)
	return it, true
}

// Lock locks the record that Candidate has just returned, and returns the lease.
func (s *State) Lock(r *Request, offset int64) uint64 {
	e := s.find(offset)
	if limit := s.deliveredWith(e, r); limit > 0 && (r.limit == 0 || limit < r.limit) {
		r.limit = limit
	}
	r.taken++
	if r.Probe {
		s.lastProbe = offset
	}
	s.setPhase(e, locked)
	e.tried = true
	s.lease = s.lease&^0xffffffff | uint64(uint32(s.lease)+1)
	if r.holder == nil && r.Worker != "" {
		r.holder = &Holder{r.Worker, s.now}
	}
	l := lock{
		lease: s.lease, limit: Never, member: r.Member, holder: r.holder, probe: r.Probe, returnOnExpiry: r.ReturnOnExpiry,
		reserved: s.runsAlone(e, r),
	}
	if !l.returnOnExpiry && !l.reserved {
		l.limit = s.timeLimit()
	}
	s.scheduleStore(&l)
	s.setLock(offset, l, r.Lock)
	s.events.Delivered++
	s.firstReady() // drops the record from the heap
	return s.lease
}

func (s *State) setLock(offset int64, l lock, d time.Duration) {
	l.duration = cmp.Or(d, s.cfg.Lock)
	l.deadline = min(after(s.now, l.duration), l.limit)
	s.locks.set(offset, l)
	s.nextExpiry = min(s.nextExpiry, l.deadline)
}

func (s *State) firstReady() *entry {
	for !s.ready.empty() {
		if e := s.find(s.ready.first()); e != nil && e.phase == ready {
			return e
		}
		s.ready.pop()
	}
	return nil
}

// probeTarget returns the first ready record that has not been tried. If there is none, it takes
// the ready records in turn.
func (s *State) probeTarget() *entry {
	var first, following *entry
	s.ready = offsetHeap{} // probes leave outdated elements below the top
	for i := range s.entries {
		if e := &s.entries[i]; e.phase == ready {
			s.ready.push(e.offset)
			if first == nil && !e.tried && e.failures == 0 {
				first = e
			}
			if following == nil && e.offset > s.lastProbe {
				following = e
			}
		}
	}
	return cmp.Or(first, following, s.firstReady())
}

// deliveredWith returns how many records a request may take if this one is among them, or 0 for
// any number. A record that crashes its worker must not take others to the delivery limit.
func (s *State) deliveredWith(e *entry, r *Request) int {
	switch count := int(e.failures) + 1; {
	case count > 1 && count >= s.cfg.MaxDeliveries, s.isSuspect(e):
		return 1
	case count >= 3:
		return max(min(r.MaxRecords, s.cfg.MaxLocked)>>(count-2), 1)
	}
	return 0
}

func (s *State) runsAlone(e *entry, r *Request) bool { return r.Isolate && s.isSuspect(e) }

// isSuspect reports whether this can be the last delivery of a record that a worker has abandoned before. Another record
// may have crashed that worker, and only a delivery without neighbors shows which.
func (s *State) isSuspect(e *entry) bool {
	return e.failures > 0 && s.mayBeLast(int(e.failures)+1) && s.notes.get(e.offset).wasAbandoned()
}

// mayBeLast exempts a second delivery if the maximum age has room for a third, so that one killed worker does not serialize its jobs.
func (s *State) mayBeLast(delivery int) bool {
	untilThird := 2 * s.cfg.Lock
	if b := s.cfg.Backoff; len(b) > 0 {
		untilThird += b[0] + b[min(1, len(b)-1)]
	}
	return delivery >= s.cfg.MaxDeliveries || s.cfg.MaxAge > 0 && (delivery > 2 || s.cfg.MaxAge < 2*untilThird)
}
