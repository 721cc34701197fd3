package delivery

import (
	"math"
	"slices"
	"sort"
	"time"
)

// Never is later than any time.
const Never int64 = math.MaxInt64

// shrinkInterval is how long unused memory is kept, so that a busy partition reuses it.
const shrinkInterval = time.Second

// Config holds the settings of a queue. They can change at any time.
type Config struct {
	Lock          time.Duration
	Timeout       time.Duration // of a delivery; 0: none
	MaxAge        time.Duration // see Outdate; 0: none
	MaxDeliveries int
	// MaxLocked limits the records that are locked or wait for their dead letter.
	MaxLocked int
	// MaxHeld records whose dead letter has failed are exempt from MaxLocked, so that other work continues.
	MaxHeld int
	// MaxDelayed limits the records that are delayed or wait for their key, and are not parked. Only new records are
	// held back, so retries can exceed it.
	MaxDelayed int
	// MaxDead limits the dead records that are remembered for a redrive.
	MaxDead     int
	Backoff     []time.Duration
	OrderByKey  bool
	DeadLetters bool
	// Mirrored logs begin with a hole up to their source's start, which is then trimmed.
	Mirrored bool
	// Outcomes allows additions: pages with negative numbers, which keep errors and how records have ended.
	Outcomes bool
	// StoresLocks allows pages with locks.
	StoresLocks bool
	// Filter identifies the queue's filter, whose result for a finished record holds only while it is unchanged.
	// It is 0 without a filter.
	Filter uint64
	// MaxNotes limits each of these: the canceled and the skipped records that are remembered one by one, the other
	// records with notes, and the changed records that have not been examined. 0: defaultMaxNotes.
	MaxNotes int
	Mutation Mutation
}

// phase is the state of an entry.
type phase uint8

const (
	ready     phase = iota // can be delivered
	delayed                // until its due time
	queued                 // behind an earlier record with its key
	unchecked              // due, but a parked record may precede it and have its key
	locked                 // has a lock
	dying                  // waits for its dead letter
	finished               // done or dead, but still blocks its key until that is stored
	retired                // finished and stored; stays only to link the records of its key
	removed                // a free slot
	phases
)

// entry is an unfinished record. It takes 32 bytes and has no pointers.
type entry struct {
	offset   int64
	due      int64  // when it became or becomes available
	key      uint64 // hash; 0: no key
	failures uint16 // deliveries that have ended; a current lock is not included
	redrives uint16
	phase    phase
	behind   bool // an earlier entry has its key
	tried    bool // it was locked in this session
	// follows means that it is delayed, but enters the heap only when the delay of the previous offset
	// ends. Records that are written with the same delay thus share one element.
	follows bool
}

func (e *entry) unfinished() bool { return e.phase < finished }
func (e *entry) available() bool  { return e.phase < locked }

// Events count what has happened since the last call of TakeEvents.
type Events struct {
	Delivered, Accepted, Released, Rejected, LocksExpired, DeadLettered, Expired, TooOld, Superseded uint64
	// Failed are the deliveries that have ended with an error.
	Failed uint64
}

// Failure is the reason of a release, a rejection or a failed dead letter.
type Failure struct {
	Reason string
	At     int64
}

// State is the delivery state of one queue in one partition.
type State struct {
	cfg    Config
	budget Budget
	now    int64
	seed   uint64 // of the jitter
	lease  uint64 // the last one issued

	logStart int64
	next     int64 // the first offset that has not been examined
	blank    bool  // the state began at offset 0, and has seen neither a record nor a trim
	stalled  bool  // MaxDelayed held back the record at next
	expired  int64

	entries    []entry // sorted by offset
	hint       int     // the index that search returned last
	nextShrink int64
	count      [phases]int
	// The heaps may contain outdated elements, which are dropped when they reach the top.
	ready   offsetHeap
	delayed minHeap[byDue]

	locks      lockTable
	nextExpiry int64 // no lock expires earlier
	nextStore  int64 // no lock has to be written earlier
	lastProbe  int64
	progress   map[int64]string // of locked records, by offset

	parked  parkedRecords
	check   keyCheck
	release keyRelease
	keys    keyChains
	dead    deadRecords
	store   storeState
	// preceded counts the entries of the last key check that had to wait for an earlier record.
	preceded int

	notes    noteTable
	outcomes outcomes

	awaited map[int64]struct{} // see Await
	touched []int64

	events      Events
	results     []Result
	lastFailure Failure
}

// Configure applies new settings.
func (s *State) Configure(cfg Config) {
	reorder := cfg.OrderByKey != s.cfg.OrderByKey
	if cfg.StoresLocks && !s.cfg.StoresLocks {
		s.nextStore = s.now
	}
	s.cfg = cfg
	s.configureOutcomes()
	if reorder {
		for _, g := range s.parked.groups {
			g.keys = nil
		}
		s.releaseAllKeys()
		s.reindex()
	}
	if !cfg.DeadLetters {
		s.buryAll()
	}
}

// Advance sets the time, expires locks and makes due records available. Call it before any other
// method whenever time may have passed.
func (s *State) Advance(now int64) {
	s.now = now
	if s.nextExpiry <= now {
		s.expireLocks()
	}
	if s.nextStore <= now {
		s.storeDueLocks()
	}
	for len(s.delayed) > 0 && s.delayed[0].due <= now {
		top := s.delayed[0]
		s.delayed.pop()
		if e := s.find(top.offset); e != nil && e.phase == delayed && e.due == top.due {
			s.schedule(e)
		}
	}
	s.parked.advance(now)
	if s.count[unchecked] == 0 {
		s.check = keyCheck{}
	}
	if s.parked.blocked == 0 {
		s.release = keyRelease{}
	}
	s.compact()
	if now >= s.nextShrink {
		s.entries, s.locks.spare, s.nextShrink = shrink(s.entries), nil, after(now, shrinkInterval)
	}
}

// WakeAt returns the earliest time at which Advance, Unpark or TakeLetters may have work, or Never.
func (s *State) WakeAt() int64 {
	at := min(s.nextExpiry, s.nextStore, s.dead.nextAttempt)
	if len(s.delayed) > 0 {
		at = min(at, s.delayed[0].due)
	}
	if len(s.parked.timers) > 0 {
		at = min(at, s.parked.timers[0].due)
	}
	if s.check.resumeAt > s.now {
		at = min(at, s.check.resumeAt)
	}
	return at
}

// TakeEvents returns the events since its last call.
func (s *State) TakeEvents() Events {
	events := s.events
	s.events = Events{}
	return events
}

// NoteFailure records the most recent failure.
func (s *State) NoteFailure(reason string) { s.lastFailure = Failure{reason, s.now} }

// search returns the index of the first entry at or after an offset.
func (s *State) search(offset int64) int {
	n := len(s.entries)
	if n == 0 || offset > s.entries[n-1].offset {
		return n
	}
	// Most accesses are near the previous one, among consecutive offsets.
	from := min(s.hint, n-1)
	if i := int64(from) + offset - s.entries[from].offset; i >= 0 && i < int64(n) && s.entries[i].offset == offset {
		s.hint = int(i)
		return s.hint
	}
	s.hint = sort.Search(n, func(i int) bool { return s.entries[i].offset >= offset })
	return s.hint
}

// find returns the entry at an offset, or nil. It is valid until entries are added or compacted.
func (s *State) find(offset int64) *entry {
	if i := s.search(offset); i < len(s.entries) && s.entries[i].offset == offset && s.entries[i].phase != removed {
		return &s.entries[i]
	}
	return nil
}

// between returns the entries at the offsets from first to end-1, free slots included.
func (s *State) between(first, end int64) []entry {
	i := s.search(first)
	return s.entries[i:max(i, s.search(end))]
}

func (s *State) setPhase(e *entry, to phase) {
	switch e.phase {
	case delayed:
		e.follows = false
		if next := s.find(e.offset + 1); next != nil && next.follows {
			next.follows = false
			s.delayed.push(byDue{next.due, next.offset})
		}
	case locked:
		s.report(e, ResultCanceled, "")
		if s.locks.at(e.offset).stored > 0 {
			s.lockChanged(e.offset)
		}
		s.locks.remove(e.offset)
		delete(s.progress, e.offset)
		if s.locks.empty() {
			s.nextExpiry, s.nextStore = Never, Never
		}
	case dying:
		if s.dead.pending[e.offset].failed {
			s.dead.held--
		}
		delete(s.dead.pending, e.offset)
	}
	s.count[e.phase]--
	s.count[to]++
	e.phase = to
}

// schedule makes a record available as soon as its key and its due time allow.
func (s *State) schedule(e *entry) {
	if e.phase == locked && !e.behind {
		s.yieldKey(e)
	}
	switch {
	case e.behind:
		s.setPhase(e, queued)
	case e.due > s.now:
		s.setPhase(e, delayed)
		previous := s.find(e.offset - 1)
		if e.follows = previous != nil && previous.phase == delayed && previous.due <= e.due; !e.follows {
			s.delayed.push(byDue{e.due, e.offset})
		}
	case s.needsCheck(e):
		s.setPhase(e, unchecked)
		delete(s.check.current, e.key)
		s.check.upcoming = append(s.check.upcoming, e.offset)
	default:
		s.makeReady(e)
	}
}

func (s *State) makeReady(e *entry) {
	s.setPhase(e, ready)
	s.ready.push(e.offset)
}

// finish ends a record. The caller marks it as changed.
func (s *State) finish(e *entry) {
	if e.redrives > 0 {
		delete(s.dead.redriven, e.offset)
	}
	if e.key == 0 || s.cfg.Mutation.EarlySuccessors {
		s.retire(e)
		return
	}
	s.setPhase(e, finished)
	s.store.finished = append(s.store.finished, e.offset)
}

// compact drops the free slots when they are an eighth of all, which takes constant time for each.
func (s *State) compact() {
	if n := s.count[removed]; n > 0 && (n == len(s.entries) || n >= 64+len(s.entries)/8) {
		s.entries = slices.DeleteFunc(s.entries, func(e entry) bool { return e.phase == removed })
		s.count[removed] = 0
	}
}

// reindex derives the counts, heaps and key chains from the entries.
func (s *State) reindex() {
	s.entries = slices.DeleteFunc(s.entries, func(e entry) bool { return e.phase >= retired })
	s.count, s.ready, s.delayed, s.keys, s.check = [phases]int{}, offsetHeap{}, nil, keyChains{}, keyCheck{}
	holders := map[uint64]*entry{} // a record that returns must wait for the worker that has its key
	for i := range s.entries {
		e := &s.entries[i]
		if e.follows = false; e.phase == locked && holders[e.key] == nil {
			holders[e.key] = e
			s.link(e)
		}
	}
	for i := range s.entries {
		e := &s.entries[i]
		s.count[e.phase]++
		if e.phase != locked || holders[e.key] != e {
			s.link(e)
		}
		if e.available() {
			s.schedule(e)
		}
	}
}

// after returns t+d, or Never if that overflows.
func after(t int64, d time.Duration) int64 {
	if d > 0 && t > Never-int64(d) {
		return Never
	}
	return t + int64(d)
}
