package delivery

import (
	"fmt"
	"math"
	"os"
	"strings"
	"testing"
	"time"
)

func withOutcomes(c *Config) { c.Outcomes = true }

// expectJobs checks the records from an offset on, before and after a reload. Each is "STATE DELIVERIES".
func (f *fixture) expectJobs(first int64, want ...string) {
	f.t.Helper()
	for _, when := range []string{"before", "after"} {
		for i := range want {
			if j := f.Job(Record{Offset: first + int64(i)}); fmt.Sprint(j.State, " ", j.Deliveries) != want[i] {
				f.t.Fatalf("%s a reload: %+v, want %s", when, j, want[i])
			}
		}
		f.sync()
		f.reload()
	}
}

// notedSample has every kind of note, and every field of the header.
func notedSample(t testing.TB) *fixture {
	f := newFixture(t, 4, func(c *Config) { c.Outcomes, c.Filter = true, 7 })
	f.receive(0, 1, 2, 3)
	f.ack(Release, 0, 1)
	f.ack(Reject, 2)
	f.writeLetters()
	f.ack(Accept, 3)
	f.pass(time.Second)
	f.receive(0, 1)
	f.ack(Accept, 0)
	f.Purge(100, false)
	f.Resend(Record{Offset: 3})
	f.add(1, Record{})
	f.Skip(100)
	f.Cancel(600)
	f.MakeDue(601)
	f.sync()
	return f
}

// The fixture is a stored format: change it only together with pageVersion.
func TestNotesFormat(t *testing.T) {
	f := notedSample(t)
	var got strings.Builder
	for _, p := range f.disk.pages() {
		fmt.Fprintf(&got, "%d %x\n", p.Number, p.Data)
	}
	if want, err := os.ReadFile("testdata/additions.golden"); err != nil || got.String() != string(want) {
		t.Fatalf("the pages are\n%swant\n%s%v", &got, want, err)
	}
	f.expectJobs(0, "accepted 2", "canceled 2", "dead 1", "waiting 0", "canceled 0")
	f.expectJobs(100, "skipped 0", "waiting 0")
	f.expectJobs(600, "canceled 0")
	if j := f.Job(Record{Offset: 1}); j.LastError != reasonReleased || j.LastErrorAt != epoch {
		t.Errorf("%+v", j)
	}
}

func TestUpgradeFromPagesWithoutAdditions(t *testing.T) {
	f := sample(t)
	f.cfg.Outcomes = true
	f.reload()
	f.receive(1, 1003)
	f.ack(Accept, 1003)
	f.expectJobs(1000, "delayed 1", "dead -1", "waiting 1", "accepted 1", "done -1")
	f.add(1, Record{})
	f.receive(1, 1005)
	f.ack(Accept, 1005)
	f.expectJobs(1005, "accepted 1")
}

func TestFirstDeliveriesNeedNoNotes(t *testing.T) {
	f := newFixture(t, 3, withOutcomes)
	f.receive(0, 1, 2)
	f.ack(Accept, 0, 2)
	if f.sync(); f.notes.count != 0 || f.disk[additionsOf(1)] != nil {
		t.Errorf("%d notes, and the pages %x", f.notes.count, f.disk)
	}
}

func TestEvictedNotes(t *testing.T) {
	f := newFixture(t, 0, func(c *Config) { c.Outcomes, c.MaxNotes, c.MaxDead = true, 2, 1 })
	next := func(actions ...Action) {
		f.pass(time.Second)
		f.add(1, Record{})
		for _, action := range actions {
			f.receive(f.Next() - 1)
			f.ack(action, f.Next()-1)
		}
	}
	next(Accept)
	next()
	f.Cancel(1)
	for range 3 {
		next(Release, Accept)
	}
	next(Accept)
	f.expectJobs(0, "accepted -1", "canceled 0", "accepted -1", "accepted 2", "accepted 2", "accepted 1")

	// A resend whose note is evicted must not repeat its count, which identifies the delivery.
	f.Resend(Record{Offset: 5})
	f.receive(5)
	f.ack(Accept, 5)
	next(Release, Accept)
	next(Release, Accept)
	if f.Resend(Record{Offset: 5}); f.Job(Record{Offset: 5}).Redrives != 2 {
		t.Errorf("%+v", f.Job(Record{Offset: 5}))
	}
	f.Cancel(5)
	f.pass(time.Second)
	f.add(1, Record{})
	f.Cancel(8)
	f.expectJobs(0, "done -1", "done -1", "accepted -1")

	next(Reject)
	f.writeLetters()
	next(Reject)
	f.writeLetters()
	f.expectJobs(9, "done -1", "dead 1")
}

func TestFilterChanges(t *testing.T) {
	f := newFixture(t, 0, withOutcomes)
	for i, step := range []struct {
		filter uint64
		want   string // for each record so far: its state, and whether that depends on the current filter
	}{{0, "accepted?"}, {7, "accepted accepted?"}, {7, "accepted accepted? accepted?"}, {8, "done done done accepted?"}} {
		f.cfg.Filter = step.filter
		f.Configure(f.cfg)
		f.add(1, Record{})
		f.receive(int64(i))
		f.ack(Accept, int64(i))
		f.sync()
		var err error
		if f.disk, err = Truncate(f.disk, maxOffset); err != nil { // as a backup does, without the settings
			t.Fatal(err)
		}
		f.reload()
		var got []string
		for offset := range f.Next() {
			j := f.Job(Record{Offset: offset})
			got = append(got, j.State.String()+map[bool]string{true: "?"}[j.IfMatches])
		}
		if strings.Join(got, " ") != step.want {
			t.Errorf("step %d: %v, want %s", i, got, step.want)
		}
	}
}

func TestMarksAreLimitedAndEndWithTheirRecords(t *testing.T) {
	f := newFixture(t, 0, func(c *Config) { c.Outcomes, c.MaxNotes = true, 2 })
	if !f.Cancel(5) || !f.MakeDue(9) || f.Cancel(7) || !f.Cancel(9) {
		t.Fatal("the limit is not two records")
	}
	f.sync()
	var err error
	if f.disk, err = Truncate(f.disk, 9); err != nil {
		t.Fatal(err)
	}
	f.reload()
	f.Trim(8)
	f.add(2, Record{})
	f.expect(counts{waiting: 2, expired: 7})
}

func TestMakeDueBehindTheLimitOfDelayedRecords(t *testing.T) {
	f := newFixture(t, 0, func(c *Config) { c.Outcomes, c.MaxDelayed = true, 2 })
	later := Record{DeliverAt: epoch + 60*second}
	f.add(2, later)
	if later.Offset = 2; f.Examine(later) || !f.MakeDue(5) || f.Stalled() {
		t.Fatalf("stalled: %v", f.Stalled())
	}
	f.add(4, later)
	f.receive(5)
	if later.Offset = 6; f.Examine(later) {
		t.Error("the limit no longer applies")
	}
}

func TestPurgeOfManyRecords(t *testing.T) {
	f := newFixture(t, 0, func(c *Config) { c.Outcomes, c.MaxNotes = true, 4 })
	f.add(1000, Record{DeliverAt: epoch + 60*second})
	f.add(1, Record{})
	f.receive(1000)
	f.ack(Accept, 1000)
	if n := f.Purge(1<<40, false); n != 1<<40-1 || f.sync() > 100 {
		t.Fatalf("purged %d, with the pages %x", n, f.disk)
	}
	f.expectJobs(999, "canceled 0", "accepted 1", "canceled 0")
	for range maxSpans - 1 {
		f.Purge(f.Next()+1, false)
	}
	f.expectJobs(999, "done -1", "accepted 1", "canceled 0")
}

func TestCancelDoesNotRepeatAMembersOtherRecords(t *testing.T) {
	f := newFixture(t, 3, withOutcomes)
	f.request(Request{Member: "m", MaxRecords: 3})
	f.Cancel(1)
	if f.AcknowledgeMember("m", []Ack{{First: 0, Last: 2, Action: Accept}}) {
		t.Error("the member still holds the canceled record")
	}
	f.expectJobs(0, "accepted 1", "canceled 1", "accepted 1")
}

func TestAFullPageFitsAWrite(t *testing.T) {
	const maxWriteBytes = 512 << 10 // of package statelog
	f := newFixture(t, pageOffsets, withOutcomes)
	for _, offset := range f.request(Request{MaxRecords: pageOffsets}) {
		f.Acknowledge(Ack{First: offset, Last: offset, Lease: f.leases[offset], Action: Reject, Reason: fmt.Sprintf("%-1024d", offset)})
	}
	if size := f.sync(); size < pageOffsets*MaxStoredReason || size > maxWriteBytes {
		t.Errorf("%d bytes", size)
	}
}

func BenchmarkDeadJobs(b *testing.B) {
	f := newFixture(b, 0, withOutcomes)
	for offset := range int64(1_000_000) {
		f.dead.add(deadRecord{offset: offset, letterOffset: offset})
	}
	for b.Loop() {
		f.DeadJobs(DeadRank{Letter: math.MaxInt64}, 50)
	}
}
