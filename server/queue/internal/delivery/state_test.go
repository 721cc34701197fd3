package delivery

import (
	"maps"
	"math"
	"runtime"
	"slices"
	"testing"
	"time"
)

const (
	epoch  = int64(1_700_000_000) * second
	second = int64(time.Second)
)

func testConfig() Config {
	return Config{Lock: 30 * time.Second, MaxDeliveries: 5, MaxLocked: 2000, MaxDelayed: 100_000, MaxDead: 1000, DeadLetters: true}
}

// disk holds stored pages.
type disk map[int64][]byte

func (d disk) write(pages []Page) {
	for _, p := range pages {
		if d[p.Number] = p.Data; p.Data == nil {
			delete(d, p.Number)
		}
	}
}

func (d disk) pages() (list []Page) {
	for _, n := range slices.Sorted(maps.Keys(d)) {
		list = append(list, Page{n, d[n]})
	}
	return list
}

// fixture is a State with its disk and the leases of its workers.
type fixture struct {
	*State
	t       testing.TB
	disk    disk
	session uint32
	leases  map[int64]uint64
}

// newFixture returns a state that has examined a number of plain records.
func newFixture(t testing.TB, records int, change func(*Config)) *fixture {
	cfg := testConfig()
	if change != nil {
		change(&cfg)
	}
	f := &fixture{State: &State{cfg: cfg, now: epoch}, t: t, disk: disk{}, leases: map[int64]uint64{}}
	f.reload()
	f.add(records, Record{})
	return f
}

func (f *fixture) reload() {
	f.t.Helper()
	f.session++
	s, err := Load(f.cfg, Session{Number: f.session, Now: f.now, LogEnd: maxOffset}, f.disk.pages())
	if err != nil {
		f.t.Fatal(err)
	}
	f.State = s
}

func (f *fixture) add(n int, r Record) {
	f.t.Helper()
	for range n {
		if r.Offset = f.Next(); !f.Examine(r) {
			f.t.Fatalf("offset %d was held back", r.Offset)
		}
	}
}

func (f *fixture) sync() (bytes int) {
	for f.Dirty() {
		pages, _ := f.Flush(math.MaxInt)
		f.disk.write(pages)
		f.Stored()
		for _, p := range pages {
			bytes += len(p.Data)
		}
	}
	return bytes
}

func (f *fixture) pass(d time.Duration) { f.Advance(f.now + int64(d)) }

func (f *fixture) request(r Request) (offsets []int64) {
	r.Through = -1
	for it, ok := f.Candidate(&r); ok; it, ok = f.Candidate(&r) {
		f.leases[it.Offset] = f.Lock(&r, it.Offset)
		offsets = append(offsets, it.Offset)
	}
	return offsets
}

func (f *fixture) receive(want ...int64) {
	f.t.Helper()
	if got := f.request(Request{MaxRecords: 100}); !slices.Equal(got, want) {
		f.t.Fatalf("received %v, want %v", got, want)
	}
}

func (f *fixture) ack(action Action, offsets ...int64) {
	f.t.Helper()
	for _, o := range offsets {
		if !f.Acknowledge(Ack{First: o, Last: o, Lease: f.leases[o], Action: action, Delay: UseBackoff}) {
			f.t.Fatalf("action %d on offset %d is invalid", action, o)
		}
	}
}

func (f *fixture) writeLetters() []Letter {
	letters := f.TakeLetters()
	for _, l := range letters {
		f.LetterDone(l, Location{Partition: 2, Offset: 100 + l.Offset})
	}
	return letters
}

type counts struct{ waiting, locked, delayed, dead, expired int64 }

func (f *fixture) expect(want counts) {
	f.t.Helper()
	if s := f.Status(); (counts{s.Waiting, s.Locked, s.Delayed, s.Dead, s.Expired}) != want {
		f.t.Fatalf("status %+v, want %+v", s, want)
	}
}

func TestStaleAcknowledgements(t *testing.T) {
	expire := func(f *fixture) { f.pass(30 * time.Second) }
	for name, c := range map[string]struct {
		meanwhile func(*fixture)
		valid     []Action
	}{
		"held":          {func(*fixture) {}, []Action{Accept, Release, Reject, Renew, Return}},
		"expired":       {expire, []Action{Accept}},
		"accepted":      {func(f *fixture) { f.ack(Accept, 0) }, []Action{Accept}},
		"released":      {func(f *fixture) { f.ack(Release, 0) }, []Action{Accept}},
		"new leader":    {func(f *fixture) { f.reload(); f.add(1, Record{}) }, []Action{Accept}},
		"other holder":  {func(f *fixture) { expire(f); f.receive(0) }, nil},
		"next session":  {func(f *fixture) { f.reload(); f.add(1, Record{}); f.receive(0) }, nil},
		"dying":         {func(f *fixture) { f.ack(Reject, 0) }, nil},
		"dead":          {func(f *fixture) { f.ack(Reject, 0); f.writeLetters(); f.sync(); f.reload() }, nil},
		"log truncated": {func(f *fixture) { f.reload() }, nil},
	} {
		for _, action := range []Action{Accept, Release, Reject, Renew, Return} {
			f := newFixture(t, 1, nil)
			f.receive(0)
			lease := f.leases[0]
			c.meanwhile(f)
			before := f.Status()
			valid := f.Acknowledge(Ack{Lease: lease, Action: action})
			if valid != slices.Contains(c.valid, action) || !valid && f.Status() != before {
				t.Errorf("%s, action %d: valid is %v, and the status went from %+v to %+v", name, action, valid, before, f.Status())
			}
		}
	}
}

func TestMemberAcknowledgesAllOrNothing(t *testing.T) {
	f := newFixture(t, 6, nil)
	f.request(Request{Member: "a", MaxRecords: 4})
	f.request(Request{Member: "b", MaxRecords: 1})
	for _, bad := range []Ack{{First: 3, Last: 4}, {First: 5, Last: 5}, {First: 3, Last: math.MaxInt64}, {First: 3, Last: 2}} {
		bad.Action = Accept
		if f.AcknowledgeMember("a", []Ack{{First: 0, Last: 1, Action: Accept}, bad}) {
			t.Fatalf("%+v is valid", bad)
		}
	}
	f.expect(counts{waiting: 1, locked: 5})
	f.Trim(1)
	if !f.AcknowledgeMember("a", []Ack{{First: 0, Last: 1, Action: Accept}, {First: 2, Last: 2, Action: Release}}) {
		t.Fatal("the member's own records are invalid")
	}
	f.ReleaseMember("b")
	f.receive(2, 4, 5)
}

func TestBackoffAndDeliveryLimit(t *testing.T) {
	f := newFixture(t, 1, func(c *Config) { c.MaxDeliveries, c.Backoff = 4, []time.Duration{time.Second, time.Minute} })
	f.receive(0)
	for _, backoff := range []time.Duration{time.Second, time.Minute, time.Minute} {
		f.ack(Release, 0)
		f.sync()
		f.reload()
		f.pass(backoff - 1)
		f.receive()
		f.pass(backoff/5 + 1)
		f.receive(0)
	}
	if want := f.now + 30*second; f.WakeAt() != want {
		t.Fatalf("wakes at %d, want %d", f.WakeAt(), want)
	}
	f.pass(30 * time.Second)
	if l := f.writeLetters(); len(l) != 1 || l[0].Count != 4 || l[0].Reason != reasonLockExpired {
		t.Fatalf("letters %+v", l)
	}
	f.expect(counts{dead: 1})
}

func TestRenewExtendsTheLock(t *testing.T) {
	f := newFixture(t, 2, nil)
	f.receive(0, 1)
	f.pass(20 * time.Second)
	f.ack(Renew, 1)
	f.pass(20 * time.Second)
	f.expect(counts{waiting: 1, locked: 1})
	f.pass(10 * time.Second)
	f.expect(counts{waiting: 2})
}

func TestRetriesAreDeliveredInSmallerGroups(t *testing.T) {
	f := newFixture(t, 16, nil)
	for delivery, size := range []int{16, 16, 8, 4, 1} {
		var all []int64
		for len(all) < 16 {
			got := f.request(Request{MaxRecords: 16})
			if all = append(all, got...); len(got) != size {
				t.Fatalf("delivery %d has %d records, want %d", delivery+1, len(got), size)
			}
		}
		f.ack(Release, all...)
	}
	f = newFixture(t, 3, func(c *Config) { c.MaxDeliveries = 1 })
	f.receive(0, 1, 2)
}

func TestUncountedAttempts(t *testing.T) {
	f := newFixture(t, 3, func(c *Config) { c.MaxDeliveries = 1 })
	f.request(Request{MaxRecords: 1, ReturnOnExpiry: true})
	f.pass(time.Hour)
	var probed []int64
	for range 5 {
		got := f.request(Request{MaxRecords: 1, Probe: true})
		f.ack(Release, got...)
		probed = append(probed, got...)
	}
	if want := []int64{1, 2, 0, 1, 2}; !slices.Equal(probed, want) {
		t.Fatalf("probed %v, want %v", probed, want)
	}
	f.receive(0, 1, 2)
	f.ack(Return, 0, 1, 2)
	f.receive(0, 1, 2)
}

func TestLimitsAreSeparate(t *testing.T) {
	f := newFixture(t, 0, func(c *Config) { c.MaxLocked, c.MaxDelayed = 2, 3 })
	f.add(3, Record{DeliverAt: epoch + second})
	f.add(3, Record{})
	if f.Examine(Record{Offset: 6, DeliverAt: epoch + second}) || !f.Stalled() {
		t.Fatal("a fourth delayed record was examined")
	}
	f.receive(3, 4)
	f.ack(Accept, 4)
	f.receive(5)
	f.ack(Accept, 5)
	f.pass(time.Second)
	f.receive(0)
	if f.Stalled() {
		t.Fatal("still stalled")
	}
}

func TestKeyOrder(t *testing.T) {
	f := newFixture(t, 0, func(c *Config) { c.OrderByKey = true })
	f.add(4, Record{Key: 7})
	f.add(1, Record{Key: 8})
	f.add(2, Record{})
	f.receive(0, 4, 5, 6)
	f.ack(Accept, 0, 4, 5, 6)
	f.receive() // until the accept is stored
	f.sync()
	f.receive(1)
	f.reload()
	f.receive(1)
	f.ack(Accept, 2) // late, from an earlier leader without ordering
	f.sync()
	f.receive()
	f.ack(Reject, 1)
	f.writeLetters()
	f.sync()
	f.Redrive()
	f.receive(1)
	cfg := f.cfg
	cfg.OrderByKey = false
	f.Configure(cfg)
	f.receive(3)
}

func TestFailedLetterSurvivesReload(t *testing.T) {
	f := newFixture(t, 1, nil)
	f.receive(0)
	f.Acknowledge(Ack{Lease: f.leases[0], Action: Reject, Reason: "bad"})
	letters := f.TakeLetters()
	if !f.AwaitsLetter(0, 0) || len(f.TakeLetters()) != 0 {
		t.Fatal("the letter is not in flight")
	}
	f.LetterFailed(letters[0], "disk full")
	if f.AwaitsLetter(0, 0) || f.LettersDue() || !f.Status().LetterFailing || f.WakeAt() != epoch+second {
		t.Fatalf("after the failure: %+v", f.Status())
	}
	f.sync()
	f.reload()
	f.receive()
	if again := f.writeLetters(); !slices.Equal(again, letters) {
		t.Fatalf("letters %+v, want %+v", again, letters)
	}
}

func TestTrimAndRedrive(t *testing.T) {
	f := newFixture(t, 5, nil)
	f.receive(0, 1, 2, 3, 4)
	f.ack(Accept, 0)
	f.ack(Reject, 1, 2)
	f.ack(Release, 3)
	f.writeLetters()
	f.Trim(8) // one released, one locked and three unexamined
	f.sync()
	f.reload()
	f.Trim(8)
	f.expect(counts{dead: 2, expired: 5})
	f.ForgetDead(map[int32]int64{2: 102})
	if n := f.Redrive(); n != 1 {
		t.Fatalf("redrove %d records", n)
	}
	f.sync()
	f.reload()
	f.Trim(8)
	want := Item{Offset: 2, Count: 1, Redrives: 1, Letter: Location{2, 102}}
	if it, _ := f.Candidate(&Request{MaxRecords: 1}); it != want {
		t.Fatalf("candidate %+v, want %+v", it, want)
	}
	f.Missing(2)
	f.expect(counts{expired: 6})
}

func TestSkippedOffsetsDoNotExpire(t *testing.T) {
	f := newFixture(t, 1, nil)
	f.SkipTo(10)
	f.receive(0)
	f.ack(Accept, 0)
	f.sync()
	f.SkipTo(20)
	f.sync()
	f.reload()
	f.Trim(20)
	f.expect(counts{})
}

func TestFirstHoleOfAMirrorDoesNotExpire(t *testing.T) {
	f := newFixture(t, 0, func(c *Config) { c.Mirrored = true })
	f.SkipTo(1 << 31)
	f.Trim(1 << 40)
	f.expect(counts{})
	f.Trim(1<<40 + 3)
	f.expect(counts{expired: 3})

	f = newFixture(t, 1, func(c *Config) { c.Mirrored = true }) // the source starts at 0
	f.Trim(3)
	f.expect(counts{expired: 3})
}

func TestOldestDeadAreForgotten(t *testing.T) {
	f := newFixture(t, 5, func(c *Config) { c.MaxDead, c.DeadLetters = 3, false })
	f.receive(0, 1, 2, 3, 4)
	f.ack(Reject, 0, 1, 2, 3, 4)
	f.sync()
	f.reload()
	f.Redrive()
	f.receive(2, 3, 4)
}

func TestDelayedRecordsAreCheap(t *testing.T) {
	const delayed = 50_000
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	for _, ordered := range []bool{false, true} {
		before := heap()
		f := newFixture(t, 0, func(c *Config) { c.OrderByKey = ordered })
		written := 0
		for i := range uint64(delayed) {
			f.add(1, Record{Key: i + 1, DeliverAt: epoch + second})
			f.add(1, Record{})
			f.ack(Accept, f.request(Request{MaxRecords: 1})...)
			if clear(f.leases); i%100 == 0 {
				written = max(written, f.sync())
			}
		}
		f.disk = nil
		if each := (heap() - before) / delayed; each > 100 || written > 8<<10 {
			t.Errorf("ordered %v: %d bytes for each delayed record, and a write of %d bytes", ordered, each, written)
		}
		f.expect(counts{delayed: delayed})
	}
}

func TestDelayedRecordsShareAHeapElement(t *testing.T) {
	f := newFixture(t, 0, nil)
	for _, seconds := range []int64{2, 2, 3, 5, 1, 4} {
		f.add(1, Record{DeliverAt: epoch + seconds*second})
	}
	f.reindex()
	if len(f.delayed) != 2 {
		t.Errorf("the heap is %v, want one element for each ascending run", f.delayed)
	}
	f.Missing(2) // splits the first run
	f.Trim(1)    // removes its head
	for _, want := range [][]int64{nil, {4}, {1}, nil, {5}, {3}} {
		f.receive(want...)
		f.pass(time.Second)
	}
}

func BenchmarkReceiveAndAccept(b *testing.B) {
	f := newFixture(b, 0, nil)
	f.add(50_000, Record{DeliverAt: epoch + second})
	for i := 0; b.Loop(); i++ {
		offset, r := f.Next(), Request{MaxRecords: 1}
		f.Examine(Record{Offset: offset})
		f.Candidate(&r)
		f.Acknowledge(Ack{First: offset, Last: offset, Lease: f.Lock(&r, offset), Action: Accept})
		if i%100 == 0 {
			f.sync()
		}
	}
}
