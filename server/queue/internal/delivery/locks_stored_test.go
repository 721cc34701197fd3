package delivery

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"strings"
	"testing"
	"time"
)

func newLockFixture(t testing.TB, records int, change func(*Config)) *fixture {
	return newFixture(t, records, func(c *Config) {
		c.StoresLocks, c.Outcomes = true, true
		if change != nil {
			change(c)
		}
	})
}

func (f *fixture) handOver() {
	f.t.Helper()
	f.StoreLocks()
	f.sync()
	f.reload()
}

func (f *fixture) expectLockedFor(offset int64, want time.Duration) {
	f.t.Helper()
	if j := f.Job(Record{Offset: offset}); j.State != Locked || time.Duration(j.Until-f.now) != want {
		f.t.Fatalf("offset %d is %v for %v, want a lock of %v", offset, j.State, time.Duration(j.Until-f.now), want)
	}
}

func (f *fixture) renew(offset int64, a Ack) (needsWrite bool) {
	f.t.Helper()
	a.First, a.Last, a.Lease, a.Action = offset, offset, f.leases[offset], Renew
	if !f.Acknowledge(a) {
		f.t.Fatalf("the renewal of offset %d is invalid", offset)
	}
	return f.TakeExtended()
}

func TestOnlyOldLocksAreWritten(t *testing.T) {
	f := newLockFixture(t, 3, nil)
	f.sync()
	f.request(Request{MaxRecords: 1})
	f.pass(400 * time.Millisecond)
	f.request(Request{MaxRecords: 1})
	f.pass(time.Second)
	f.receive(2)
	if f.Dirty() || f.WakeAt() != epoch+int64(storeAge) {
		t.Fatalf("dirty is %v, and the state wakes after %v", f.Dirty(), time.Duration(f.WakeAt()-epoch))
	}
	f.Advance(f.WakeAt())
	f.sync()
	f.pass(time.Millisecond)
	if f.renew(0, Ack{}) || f.Dirty() {
		t.Error("a renewal of the same length needs a write")
	}
	f.reload()
	f.add(1, Record{})
	f.receive(2)
	f.expect(counts{locked: 3})
}

func TestReceiptsOutliveAHandover(t *testing.T) {
	f := newLockFixture(t, 5, nil)
	f.receive(0, 1, 2, 3, 4)
	f.ack(Release, 1)
	f.receive(1)
	f.handOver()
	f.receive()
	f.ack(Accept, 0)
	f.ack(Release, 1)
	f.ack(Reject, 2)
	f.ack(Renew, 3)
	f.ack(Return, 4)
	f.writeLetters()
	f.sync()
	f.reload()
	f.expect(counts{waiting: 2, locked: 1, dead: 1})
	for offset, want := range []int{1, 2, 1, 1, 0} {
		if j := f.Job(Record{Offset: int64(offset)}); j.Deliveries != want {
			t.Errorf("%+v, want %d deliveries", j, want)
		}
	}
}

func TestReturnedRecordLosesItsStoredLock(t *testing.T) {
	f := newLockFixture(t, 1, nil)
	f.receive(0)
	f.handOver()
	f.sync()
	f.ack(Return, 0)
	f.sync()
	f.reload()
	f.receive(0)
}

func TestRestoredLockIgnoresTheClock(t *testing.T) {
	for _, skew := range []time.Duration{-time.Hour, time.Hour} {
		f := newLockFixture(t, 1, func(c *Config) { c.Timeout = 99 * time.Second })
		f.receive(0)
		f.pass(20 * time.Second)
		f.sync()
		f.now += int64(skew)
		f.reload()
		f.expectLockedFor(0, 30*time.Second)
		f.renew(0, Ack{Lock: time.Hour})
		f.expectLockedFor(0, 80*time.Second)
		f.pass(80 * time.Second)
		if j := f.Job(Record{}); j.LastError != reasonTimeout || j.Deliveries != 1 {
			t.Errorf("after the time limit: %+v", j)
		}
	}
}

func TestSpanOfARestoredLock(t *testing.T) {
	for _, c := range []struct{ lock, ran, want time.Duration }{
		{time.Second, 0, minRestoredSpan},
		{30 * time.Second, 29 * time.Second, 30 * time.Second},
		{12 * time.Hour, 11 * time.Hour, time.Hour + refreshInterval},
	} {
		f := newLockFixture(t, 1, func(cfg *Config) { cfg.Lock = c.lock })
		f.receive(0)
		f.pass(c.ran)
		f.handOver()
		f.expectLockedFor(0, c.want)
	}
}

func TestLongerRenewalIsStored(t *testing.T) {
	f := newLockFixture(t, 1, nil)
	f.receive(0)
	f.handOver()
	if !f.renew(0, Ack{Lock: time.Hour}) {
		t.Error("the renewal does not wait for its write")
	}
	f.sync()
	f.reload()
	f.expectLockedFor(0, time.Hour)
}

func TestShorterRenewalIsStored(t *testing.T) {
	f := newLockFixture(t, 1, nil)
	f.request(Request{MaxRecords: 1, Lock: time.Hour})
	f.pass(storeAge)
	f.sync()
	f.renew(0, Ack{Lock: 10 * time.Second})
	f.sync()
	f.reload()
	f.expectLockedFor(0, 10*time.Second)
}

func TestDeadWorkersLockExpiresWhileLeadersChange(t *testing.T) {
	for _, planned := range []bool{true, false} {
		f := newLockFixture(t, 1, nil)
		f.receive(0)
		for range 16 {
			f.pass(2 * time.Second)
			if planned {
				f.StoreLocks()
			}
			f.sync()
			f.reload()
		}
		if j := f.Job(Record{}); j.State != Waiting || j.Deliveries != 1 || j.LastError != reasonLockExpired {
			t.Errorf("planned %v: %+v", planned, j)
		}
	}
}

func TestRestoredLockHoldsItsKey(t *testing.T) {
	f := newLockFixture(t, 0, func(c *Config) { c.OrderByKey = true })
	f.add(2, Record{Key: 7})
	f.receive(0)
	f.handOver()
	f.add(1, Record{Key: 7})
	f.receive()
	f.ack(Accept, 0)
	f.sync()
	f.receive(1)
}

func TestWhichLocksAreStored(t *testing.T) {
	for name, c := range map[string]struct {
		request                  Request
		agreed                   bool
		afterCrash, afterPlanned int64
	}{
		"worker":         {Request{}, true, 1, 1},
		"webhook":        {Request{ReturnOnExpiry: true}, true, 0, 1},
		"share consumer": {Request{Member: "m"}, true, 0, 0},
		"mixed cluster":  {Request{}, false, 0, 0},
	} {
		for planned, want := range map[bool]int64{false: c.afterCrash, true: c.afterPlanned} {
			f := newLockFixture(t, 1, func(cfg *Config) { cfg.StoresLocks = c.agreed })
			c.request.MaxRecords = 1
			f.request(c.request)
			f.pass(2 * time.Second)
			if planned {
				f.StoreLocks()
			}
			f.sync()
			f.reload()
			if got := f.Status().Locked; got != want {
				t.Errorf("%s, planned %v: %d locks, want %d", name, planned, got, want)
			}
		}
	}
}

func TestRunningJobsAreStoredAfterAnUpgrade(t *testing.T) {
	f := newFixture(t, 1, nil)
	f.receive(0)
	f.pass(2 * time.Second)
	cfg := f.cfg
	cfg.StoresLocks = true
	f.Configure(cfg)
	f.Advance(f.now)
	f.sync()
	f.reload()
	f.expect(counts{locked: 1})
}

func TestCopiesAndLostRecordsHaveNoLocks(t *testing.T) {
	f := lockSample(t)
	copied, err := Truncate(f.disk, maxOffset)
	if err != nil {
		t.Fatal(err)
	}
	if locks, _ := splitLocks(disk(copied).pages()); len(locks) > 0 {
		t.Errorf("the copy has %v", locks)
	}

	// An unclean election has lost the records from offset 1 on.
	f.State, err = Load(f.cfg, Session{Number: 9, Now: f.now, LogEnd: 1}, f.disk.pages())
	if err != nil {
		t.Fatal(err)
	}
	f.sync()
	f.add(3, Record{})
	f.StoreExamined()
	f.sync()
	f.reload()
	f.receive(1, 2, 3)
}

func TestMostLocksFitTheirWrites(t *testing.T) {
	const locks, maxWrite = 100_000, 512 << 10
	f := newLockFixture(t, locks, func(c *Config) { c.MaxLocked, c.Timeout = locks, time.Hour })
	f.request(Request{MaxRecords: locks})
	f.StoreLocks()
	total := 0
	for f.Dirty() {
		pages, _ := f.Flush(maxWrite)
		size := 0
		for _, p := range pages {
			size += len(p.Data)
		}
		if total += size; size > maxWrite {
			t.Fatalf("a write has %d bytes", size)
		}
		f.disk.write(pages)
		f.Stored()
	}
	f.reload()
	f.expect(counts{locked: locks})
	if total > 20*locks {
		t.Errorf("%d bytes for each locked record", total/locks)
	}
}

// lockSample has every kind of stored lock, in two pages.
func lockSample(t testing.TB) *fixture {
	f := newLockFixture(t, 1, func(c *Config) { c.Timeout, c.MaxDeliveries = time.Minute, 2 })
	f.SetBudget(Budget{Resident: 100, Waiting: 100, Groups: 100, TracebackBytes: 100})
	f.receive(0)
	f.pass(30 * time.Second)
	f.request(Request{MaxRecords: 1, Isolate: true})
	f.add(1, Record{})
	f.request(Request{MaxRecords: 1, Probe: true, ReturnOnExpiry: true})
	f.SkipTo(1000)
	f.add(1, Record{})
	f.receive(1000)
	f.NoteAge(Record{Offset: 1000, Timestamp: epoch})
	f.StoreLocks()
	f.sync()
	return f
}

// The fixture is a stored format: change it only together with locksVersion.
func TestLockFormat(t *testing.T) {
	f := lockSample(t)
	var got strings.Builder
	for _, p := range f.disk.pages() {
		fmt.Fprintf(&got, "%d %x\n", p.Number, p.Data)
	}
	if want, err := os.ReadFile("testdata/locks.golden"); err != nil || got.String() != string(want) {
		t.Fatalf("the pages are\n%swant\n%s%v", &got, want, err)
	}
	before := maps.Collect(f.locks.all())
	f.reload()
	for offset, want := range before {
		want.restored, want.storeAt = true, f.now+int64(storeAge)
		if got := f.locks.get(offset); got != want {
			t.Errorf("offset %d has %+v, want %+v", offset, got, want)
		}
	}
	if !before[0].reserved || !f.renew(0, Ack{Start: true}) {
		t.Error("the start of a job that runs alone is not stored")
	}
}

// Release 0.5.0 passes pages of locks to loadAdditions.
func TestOlderReleaseDeletesOnlyTheLocks(t *testing.T) {
	f := lockSample(t)
	additions, plain := splitPages(f.disk.pages())
	var err error
	if f.State, err = decode(Config{}, Session{Now: f.now, LogEnd: maxOffset}, plain); err != nil {
		t.Fatal(err)
	}
	if err := f.loadAdditions(additions, maxOffset); err != nil || !f.KeepsOutcomes() {
		t.Fatalf("the outcomes were not loaded: %v", err)
	}
	f.sync()
	f.cfg = testConfig()
	f.reload()
	f.expect(counts{waiting: 3})
}

func TestCorruptLocks(t *testing.T) {
	for name, data := range map[string][]byte{
		"newer version":   {2},
		"unknown flag":    {1, 0, 0x80, 2, 1},
		"no time left":    {1, 0, 0, 2, 0},
		"cut short":       {1, 0, lockLimit, 2, 1},
		"listed twice":    {1, 0, 0, 2, 1, 0, 0, 2, 1},
		"beyond its page": {1, 0x80, 4, 0, 2, 1},
	} {
		d := lockSample(t).disk
		d[additionsOf(lockPages+1)] = append([]byte(lockPrefix), data...)
		if _, err := Load(testConfig(), Session{LogEnd: maxOffset}, d.pages()); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Whatever loads must survive a handover, and expire.
func FuzzLoadLocks(f *testing.F) {
	sample := lockSample(f)
	for number := range int64(2) {
		f.Add(number+1, sample.disk[additionsOf(lockPages+number+1)][len(lockPrefix):])
	}
	f.Fuzz(func(t *testing.T, number int64, data []byte) {
		d := maps.Clone(sample.disk)
		d[additionsOf(lockPages+number)] = append([]byte(lockPrefix), data...)
		s, err := Load(sample.cfg, Session{Now: epoch, LogEnd: maxOffset}, d.pages())
		if err != nil {
			return
		}
		f := &fixture{State: s, t: t, disk: d}
		before := f.Status()
		f.handOver()
		if f.Status() != before {
			t.Fatalf("reloaded %+v, want %+v", f.Status(), before)
		}
		if f.Advance(math.MaxInt64 - 1); f.HasLocks() {
			t.Fatal("a lock never expires")
		}
	})
}

func TestWorkersOutliveAHandover(t *testing.T) {
	f := newLockFixture(t, 5, nil)
	for _, r := range []Request{{Worker: "a", MaxRecords: 2}, {MaxRecords: 1}, {Worker: "zoë", MaxRecords: 1}, {Worker: "a", MaxRecords: 1}} {
		f.request(r)
		f.pass(time.Second)
	}
	f.renew(0, Ack{Progress: "1"})
	f.renew(0, Ack{})
	if j := f.Job(Record{}); j.Progress != "1" {
		t.Errorf("a renewal without progress leaves %q", j.Progress)
	}
	f.handOver()
	for offset, want := range []Holder{{"a", epoch}, {"a", epoch}, {}, {"zoë", epoch + 2*second}, {"a", epoch + 3*second}} {
		if j := f.Job(Record{Offset: int64(offset)}); j.Holder != want {
			t.Errorf("%+v, want %+v", j, want)
		}
	}
	f.renew(0, Ack{Progress: "2"})
	f.ack(Return, 0)
	f.receive(0)
	if j := f.Job(Record{}); j.Progress != "" || j.Holder != (Holder{}) {
		t.Errorf("a new delivery has %+v", j)
	}
}

func TestReserveKeepsAnAcceptValid(t *testing.T) {
	f := newLockFixture(t, 2, func(c *Config) { c.Timeout = 30 * time.Second })
	f.receive(0, 1)
	f.pass(29 * time.Second)
	accept := Ack{Lease: f.leases[0], Action: Accept}
	if _, ok := f.Reserve(Ack{Lease: f.leases[1], Action: Accept}, time.Minute); ok {
		t.Error("the lease of another record is valid")
	}
	if it, ok := f.Reserve(accept, time.Minute); !ok || it.Offset != 0 {
		t.Fatalf("%+v, %v", it, ok)
	}
	f.pass(59 * time.Second)
	f.expectLockedFor(0, time.Second)
	f.ack(Accept, 0)
	if _, ok := f.Reserve(accept, time.Minute); ok {
		t.Error("a repeated accept would store another result")
	}
}
