package delivery

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/long"
)

// modelRecord is what the simulated clients know about a record.
type modelRecord struct {
	Record
	accepted   bool  // perhaps not confirmed
	confirmed  bool  // the accept
	notBefore  int64 // from a confirmed release
	deliveries int
	lettered   bool
	holder     uint64 // the lease, under the current leader
	lockedTo   int64

	changes                   int // by an operator
	canceled, cancelConfirmed bool
	madeDue                   bool
	dueUntil                  int // it is not delayed while it has fewer deliveries
	// leases are all that it has had. The stale ones precede its latest resend.
	leases, stale, staleConfirmed []uint64
}

// simulation races workers, time, state writes, dead letters, crashes and trims on one State.
type simulation struct {
	rng      *rand.Rand
	cfg      Config
	state    *State
	now      int64
	session  uint32
	disk     disk
	log      []*modelRecord
	logStart int64
	logEnd   int64
	sparse   bool // the log has gaps, so that it spans many pages

	burst       int // further records of each write
	parks       bool
	budget      Budget
	pausedUntil int64 // after a failed read of a parked record
	repaired    bool  // reads no longer fail

	receipts []Ack
	letters  []Letter
	write    []Page
	writing  bool
	// The confirmations of the acknowledgements that are in the current write, and in a later one.
	inWrite, unwritten []func()
	violation          error
}

const (
	simulatedOrigin = pageOffsets - 20
	simulatedKeys   = 4 // including 0, which is no key
)

func (m *simulation) fail(format string, args ...any) {
	if m.violation == nil {
		m.violation = fmt.Errorf(format, args...)
	}
}

func (m *simulation) load() *State {
	s, err := Load(m.cfg, Session{Number: m.session, Seed: 1, Now: m.now, Origin: simulatedOrigin, LogEnd: m.logEnd}, m.disk.pages())
	if err != nil {
		panic(err)
	}
	s.SetBudget(m.budget)
	s.Trim(m.logStart)
	return s
}

func (m *simulation) crash() {
	if m.writing && m.rng.IntN(2) == 0 {
		m.disk.write(m.write)
	}
	m.session++
	m.state, m.writing, m.inWrite, m.unwritten, m.letters = m.load(), false, nil, nil, nil
	for _, r := range m.log {
		r.holder, r.lockedTo, r.stale = 0, 0, r.staleConfirmed
		if e := m.state.find(r.Offset); e != nil && e.phase == locked {
			l := m.state.locks.get(r.Offset)
			r.holder, r.lockedTo = l.lease, l.deadline
			if !slices.Contains(r.leases, l.lease) || l.deadline > m.now+int64(m.cfg.Lock) {
				m.fail("offset %d was restored with %+v", r.Offset, l)
			}
		}
	}
}

// handOver checks that the next leader has exactly the same locks, and that none is shorter.
func (m *simulation) handOver() {
	m.state.StoreLocks()
	for m.writing || m.state.Dirty() {
		m.store()
	}
	before := maps.Collect(m.state.locks.all())
	m.crash()
	kept := func(a, b lock) bool { return a.lease == b.lease && a.deadline <= b.deadline }
	if after := maps.Collect(m.state.locks.all()); !maps.EqualFunc(before, after, kept) {
		m.fail("a handover has changed the locks from %+v to %+v", before, after)
	}
}

func (m *simulation) record(offset int64) *modelRecord {
	return m.log[slices.IndexFunc(m.log, func(r *modelRecord) bool { return r.Offset == offset })]
}

func (m *simulation) produce() {
	if m.sparse {
		m.logEnd += m.rng.Int64N(300)
	}
	r := &modelRecord{Record: Record{Offset: m.logEnd, Key: m.rng.Uint64N(simulatedKeys), Timestamp: m.now}}
	if m.rng.IntN(4) == 0 || m.parks && m.rng.IntN(2) == 0 {
		r.DeliverAt = m.now + m.rng.Int64N(60*second)
	}
	m.log, m.logEnd = append(m.log, r), m.logEnd+1
}

func (m *simulation) examine(admitThrough int64) {
	for _, r := range m.log {
		switch {
		case r.Offset < m.state.Next():
		case m.state.Next() <= admitThrough:
			m.state.Admit(r.Record)
		case m.state.Ready() >= 4 || !m.state.Examine(r.Record):
			return
		}
	}
}

func (m *simulation) receive() {
	m.examine(-1)
	m.state.Unpark(m, 2)
	m.checkProgress()
	req := Request{MaxRecords: 1 + m.rng.IntN(4), Through: -1, Probe: m.rng.IntN(10) == 0}
	for it, ok := m.state.Candidate(&req); ok; it, ok = m.state.Candidate(&req) {
		r := m.record(it.Offset)
		switch {
		case r.confirmed:
			m.fail("offset %d was delivered after its accept was confirmed", r.Offset)
		case r.cancelConfirmed:
			m.fail("offset %d was delivered after it was canceled", r.Offset)
		case m.now < r.notBefore || m.now < r.DeliverAt && !r.madeDue:
			m.fail("offset %d was delivered early", r.Offset)
		case m.now < r.lockedTo:
			m.fail("offset %d was delivered while it was locked", r.Offset)
		case it.Count > m.cfg.MaxDeliveries || it.Count > r.deliveries+1:
			m.fail("offset %d has delivery count %d after %d deliveries", r.Offset, it.Count, r.deliveries)
		case r.Offset < m.logStart && !it.Letter.Exists():
			m.fail("offset %d was delivered after it was trimmed", r.Offset)
		}
		m.checkOrder(r)
		r.holder, r.lockedTo = m.state.Lock(&req, r.Offset), m.now+int64(m.cfg.Lock)
		r.deliveries, r.leases = r.deliveries+1, append(r.leases, r.holder)
		m.receipts = append(m.receipts, Ack{First: r.Offset, Last: r.Offset, Lease: r.holder})
		// Only a new lock must fit. A new leader keeps all stored locks, because their workers may still be running.
		if locked := m.state.Status().Locked; locked > int64(m.cfg.MaxLocked) {
			m.fail("%d records are locked", locked)
		}
	}
}

// checkOrder checks that a leader that took over now would deliver no earlier record with the key.
func (m *simulation) checkOrder(r *modelRecord) {
	if !m.cfg.OrderByKey || r.Key == 0 {
		return
	}
	next := m.load()
	for _, earlier := range m.log {
		o, e := earlier.Offset, next.find(earlier.Offset)
		if o < r.Offset && earlier.Key == r.Key && (o >= next.Next() || e != nil && e.unfinished() || next.Parked(o)) {
			m.fail("offset %d was delivered before the end of %d was stored", r.Offset, earlier.Offset)
		}
	}
}

// acknowledge sends a recent receipt, which may be stale or have been sent before.
func (m *simulation) acknowledge() {
	if len(m.receipts) > 0 {
		a := m.receipts[len(m.receipts)-1-m.rng.IntN(min(len(m.receipts), 6))]
		a.Action = []Action{Accept, Accept, Release, Release, Reject, Renew, Return}[m.rng.IntN(7)]
		a.Delay = []time.Duration{UseBackoff, 0, 40 * time.Second}[m.rng.IntN(3)]
		m.send(a)
	}
}

func (m *simulation) send(a Ack) {
	r := m.record(a.First)
	m.examine(a.Last)
	if a.Action == Accept {
		m.state.Recall(r.Record)
	}
	locked := m.now < r.lockedTo
	held := locked && r.holder == a.Lease
	before := m.state.Job(r.Record).State
	valid := m.state.Acknowledge(a)
	if valid && (before == Canceled || before.Unfinished() && slices.Contains(r.stale, a.Lease)) {
		m.fail("%+v is valid for a job that is %s", a, before)
	}
	if r.Offset >= m.logStart && (held && !valid || !held && valid && (locked || a.Action != Accept)) {
		m.fail("%+v: valid is %v, held %v, locked %v", a, valid, held, locked)
	}
	if !valid {
		return
	}
	r.lockedTo = 0
	switch a.Action {
	case Accept:
		r.accepted = true
		if r.Offset >= m.logStart { // otherwise it may be an accept of an expired record, which changes nothing
			m.confirmFor(r, func() { r.confirmed = true })
		}
	case Renew:
		r.lockedTo = m.now + int64(m.cfg.Lock)
	case Release:
		if due, e := m.now+int64(a.Delay), m.state.find(r.Offset); e != nil && e.phase == delayed || m.state.Parked(r.Offset) {
			m.confirmFor(r, func() { r.notBefore = due })
		}
	}
}

func (m *simulation) confirm(f func()) {
	switch {
	case m.state.Dirty():
		m.unwritten = append(m.unwritten, f)
	case m.writing:
		m.inWrite = append(m.inWrite, f)
	default:
		f()
	}
}

// store starts a write, or completes the one in flight.
func (m *simulation) store() {
	if m.writing {
		m.disk.write(m.write)
		m.state.Stored()
		for _, confirm := range m.inWrite {
			confirm()
		}
		m.writing, m.inWrite = false, nil
	} else if m.writing = m.state.Dirty(); m.writing {
		var complete bool
		if m.write, complete = m.state.Flush([]int{1, math.MaxInt}[m.rng.IntN(2)]); complete {
			m.inWrite, m.unwritten = m.unwritten, nil
		}
	}
}

// letter starts the due letters, and ends the oldest one in flight.
func (m *simulation) letter(succeeds bool) {
	if m.state.LettersDue() {
		m.letters = append(m.letters, m.state.TakeLetters()...)
	}
	if len(m.letters) == 0 {
		return
	}
	l := m.letters[0]
	switch m.letters = m.letters[1:]; {
	case l.Offset < m.logStart && !l.Letter.Exists():
		m.state.Missing(l.Offset)
	case succeeds:
		m.record(l.Offset).lettered = true
		m.state.LetterDone(l, Location{Offset: l.Offset})
	default:
		m.state.LetterFailed(l, "failed")
	}
}

func (m *simulation) pass(d int64) {
	m.now += d
	m.state.Advance(m.now)
}

func (m *simulation) step() {
	if m.parks && m.rng.IntN(40) == 0 {
		m.changeBudget()
	}
	if m.cfg.Outcomes && m.rng.IntN(10) == 0 {
		m.operate()
		m.checkJobs()
	}
	switch n := m.rng.IntN(200); {
	case n < 20:
		for range 1 + m.burst {
			m.produce()
		}
	case n < 60:
		m.receive()
	case n < 110:
		m.acknowledge()
	case n < 160:
		m.store()
	case n < 175:
		m.letter(m.rng.IntN(3) > 0)
	case n < 177: // retention is about to delete the older half
		end, at := (m.logStart+m.logEnd)/2, m.now+m.rng.Int64N(30*second)
		m.state.RecallExpiring(m, 0, end, at)
		m.state.Expiring(0, end, at)
	case n < 190:
		m.pass(m.rng.Int64N(15 * second))
	case n < 192 && m.cfg.StoresLocks:
		m.handOver()
	case n < 196:
		m.crash()
	case n < 197:
		m.logStart += m.rng.Int64N((m.logEnd-m.logStart)/2 + 1)
		m.state.Trim(m.logStart)
	case n < 199:
		m.state.Redrive()
		for _, r := range m.log {
			if e := m.state.find(r.Offset); e != nil && e.redrives > 0 {
				r.changes, r.notBefore, r.madeDue = r.changes+1, 0, true
			}
		}
	default:
		m.cfg.OrderByKey = !m.cfg.OrderByKey
		m.state.Configure(m.cfg)
	}
}

// drain accepts all that is left, and checks that every record is accounted for after a crash.
func (m *simulation) drain() {
	for i := 0; m.state.Status().Start < m.logEnd || m.writing || m.state.Dirty(); i++ {
		if i > 10*len(m.log)+100 {
			m.fail("the queue is stuck: %+v", m.state.Status())
			return
		}
		m.repaired = i > 5*len(m.log) // a key check rarely reads a large page without any failure
		m.pass(60 * second)
		m.receipts = nil
		m.receive()
		for _, a := range m.receipts {
			a.Action = Accept
			m.send(a)
		}
		m.letter(true)
		m.store()
	}
	before := m.state.Status()
	m.crash()
	status, unaccounted := m.state.Status(), int64(0)
	for _, r := range m.log {
		if !r.accepted && !r.lettered && !r.canceled {
			if unaccounted++; r.Offset >= m.logStart {
				m.fail("offset %d is neither accepted, canceled, dead-lettered nor expired", r.Offset)
			}
		}
	}
	if status.Expired < unaccounted || status.Expired != before.Expired || status.Dead != before.Dead || status.Start != m.logEnd {
		m.fail("%d records were trimmed unfinished; the status is %+v, and was %+v", unaccounted, status, before)
	}
}

func simulate(seed uint64, mutation Mutation) error { return newSimulation(seed, mutation).run() }

func newSimulation(seed uint64, mutation Mutation) *simulation {
	return &simulation{
		rng: rand.New(rand.NewPCG(seed, 0)), now: epoch, disk: disk{}, sparse: seed%2 == 0, parks: seed%5 >= 2,
		logStart: simulatedOrigin, logEnd: simulatedOrigin,
		cfg: Config{
			Lock: 20 * time.Second, MaxDeliveries: 3, MaxLocked: 5, MaxHeld: 2, MaxDelayed: 8, MaxDead: 1000,
			Backoff: []time.Duration{5 * time.Second}, OrderByKey: seed%4 < 2, DeadLetters: true, Mutation: mutation,
			Outcomes: seed%3 > 0, MaxNotes: []int{0, 0, 3}[seed%3], StoresLocks: seed%7 > 1,
		},
	}
}

func (m *simulation) run() error {
	m.crash()
	for i := 0; i < 600 && m.violation == nil; i++ {
		m.step()
	}
	m.drain()
	return m.violation
}

const simulatedSeeds = 400

func TestSimulation(t *testing.T) {
	for seed := range long.Size[uint64](50, simulatedSeeds) {
		if err := simulate(seed, Mutation{}); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func TestSimulationWithKeyBacklogs(t *testing.T) {
	for seed := range long.Size[uint64](50, simulatedSeeds) {
		m := newSimulation(seed, Mutation{})
		m.parks, m.cfg.OrderByKey, m.burst = true, true, 2
		if err := m.run(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func TestSimulationDetectsMutations(t *testing.T) {
	for _, mutation := range []Mutation{
		{UnstoredAccepts: true}, {ForgetsDueTimes: true}, {SkipsDeadLetters: true}, {ForgetsLocked: true}, {EarlySuccessors: true},
	} {
		seed := uint64(0)
		for seed < simulatedSeeds && simulate(seed, mutation) == nil {
			seed++
		}
		if seed == simulatedSeeds {
			t.Errorf("no seed detects %+v", mutation)
		}
	}
}
