package delivery

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

func (f *fixture) send(offset int64, a Ack) {
	f.t.Helper()
	a.First, a.Last, a.Lease = offset, offset, f.leases[offset]
	if !f.Acknowledge(a) {
		f.t.Fatalf("%+v is invalid", a)
	}
}

func TestTimeoutEndsRenewals(t *testing.T) {
	f := newFixture(t, 2, func(c *Config) { c.Timeout, c.Outcomes = time.Minute, true })
	f.request(Request{MaxRecords: 1})
	f.request(Request{MaxRecords: 1, ReturnOnExpiry: true})
	for range 3 {
		f.pass(20 * time.Second)
		f.ack(Renew, 0, 1)
	}
	f.pass(timeoutGrace)
	f.expect(counts{waiting: 1, locked: 1})
	if j := f.Job(Record{}); j.LastError != reasonTimeout || j.Deliveries != 1 {
		t.Errorf("%+v", j)
	}
}

// Offset 0 crashes every worker that starts it, while that worker also holds offset 1.
func TestCrashingRecordSparesItsNeighbor(t *testing.T) {
	f := newFixture(t, 2, func(c *Config) { c.Timeout, c.Outcomes = time.Minute, true })
	receive := func(offset int64, alone bool) {
		t.Helper()
		r := Request{MaxRecords: 1, Isolate: true}
		if it, _ := f.Candidate(&r); it.Offset != offset || it.Alone != alone {
			t.Fatalf("%+v, want offset %d and Alone %t", it, offset, alone)
		}
		f.request(r)
	}
	for range 4 {
		receive(0, false)
		receive(1, false)
		f.pass(time.Minute)
	}
	f.expectJobs(0, "waiting 4", "waiting 4")
	receive(0, true)
	receive(1, true)
	f.send(0, Ack{Action: Renew, Lock: time.Hour})
	f.pass(time.Hour / 2) // the time limit does not run yet
	f.send(0, Ack{Action: Renew, Start: true, Lock: time.Hour})
	f.pass(time.Minute + timeoutGrace)
	f.writeLetters()
	receive(1, true)
	f.ack(Accept, 1)
	f.expectJobs(0, "dead 5", "accepted 5")
}

func TestOutdate(t *testing.T) {
	f := newFixture(t, 5, func(c *Config) { c.MaxAge, c.Outcomes = time.Hour, true })
	f.request(Request{MaxRecords: 2})
	f.ack(Release, 0)
	f.ack(Reject, 1)
	f.writeLetters()
	f.Redrive()
	f.pass(time.Hour + 1)
	for i, r := range []Record{{Timestamp: epoch}, {Timestamp: epoch}, {Timestamp: epoch}, {Timestamp: epoch, DeliverAt: epoch + 1}, {}} {
		r.Offset = int64(i)
		f.Outdate(r)
	}
	if letters := f.writeLetters(); len(letters) != 1 || !strings.HasSuffix(letters[0].Reason, reasonReleased) {
		t.Errorf("letters: %+v", letters)
	}
	f.expectJobs(0, "dead 1", "waiting 0", "skipped 0", "waiting 0", "waiting 0")
}

func TestResultsOfWatchedDeliveries(t *testing.T) {
	f := newFixture(t, 8, nil)
	for _, offset := range f.request(Request{MaxRecords: 8})[:7] {
		f.Watch(offset)
	}
	f.ack(Renew, 0)
	for i, a := range []Ack{{Action: Accept}, {Action: Release}, {Action: Reject}, {Action: Return, Delay: 1}, {Action: Return}} {
		f.send(int64(i), a)
	}
	f.Cancel(5)
	f.pass(time.Minute)
	want := []Result{
		{f.leases[0], ResultAccepted, "", false}, {f.leases[1], ResultReleased, reasonReleased, false},
		{f.leases[2], ResultRejected, reasonRejected, true}, {f.leases[3], ResultPostponed, "", false}, {f.leases[4], ResultReturned, "", false},
		{f.leases[5], ResultCanceled, "", false}, {f.leases[6], ResultLockExpired, reasonLockExpired, false},
	}
	if got := f.TakeResults(); !slices.Equal(got, want) {
		t.Errorf("results %+v, want %+v", got, want)
	}
}

// The fixture is a stored format.
func TestTracebackFormatAndBudget(t *testing.T) {
	f := newFixture(t, 6, func(c *Config) { c.Outcomes = true })
	f.request(Request{MaxRecords: 6})
	f.send(5, Ack{Action: Release, Traceback: "an older node may load this"})
	if f.Traceback(5) != "" {
		t.Error("a state without a budget has a traceback")
	}
	f.SetBudget(Budget{Resident: 100, Waiting: 100, TracebackBytes: 3 * (tracebackOverhead + 1)})
	for i, text := range []string{"a", "b", "c", "d", "c"} {
		f.pass(time.Millisecond)
		f.send(int64(4-i), Ack{Action: Release, Traceback: text})
		f.sync()
	}
	got := fmt.Sprintf("%x\n", f.disk[additionsOf(1)])
	if want, err := os.ReadFile("testdata/tracebacks.golden"); err != nil || got != string(want) {
		t.Errorf("the notes are\n%swant\n%s%v", got, want, err)
	}
	f.reload()
	for offset, want := range []string{"c", "d", "c", "", "", ""} {
		if got := f.Traceback(int64(offset)); got != want || f.Job(Record{Offset: int64(offset)}).LastError == "" {
			t.Errorf("offset %d has the traceback %q, want %q and an error", offset, got, want)
		}
	}
}

func TestLongTracebackKeepsBothEnds(t *testing.T) {
	got := StoredTraceback("first!" + strings.Repeat("é", MaxTraceback) + "last")
	if len(got) > MaxTraceback || !utf8.ValidString(got) || !strings.HasPrefix(got, "first") || !strings.HasSuffix(got, "last") {
		t.Errorf("%d bytes: %s", len(got), got)
	}
}

func TestWhichDeliveriesRunAlone(t *testing.T) {
	for _, c := range []struct {
		failures string // e: the lock expires; r: a release
		maxAge   time.Duration
		alone    bool
	}{
		{"eee", 0, false}, {"rrrr", 0, false}, {"errr", 0, true}, {"rrre", 0, true},
		{"e", time.Hour, false}, {"ee", time.Hour, true}, {"e", time.Minute, true}, {"rr", time.Hour, false},
	} {
		f := newFixture(t, 1, func(cfg *Config) { cfg.MaxAge, cfg.Outcomes = c.maxAge, true })
		for _, failure := range c.failures {
			f.SetBudget(Budget{Resident: 100, Waiting: 100, TracebackBytes: 1})
			f.receive(0)
			if failure == 'r' {
				f.ack(Release, 0)
			}
			f.pass(time.Minute)
			f.sync()
			f.reload()
		}
		if it, ok := f.Candidate(&Request{MaxRecords: 1, Isolate: true}); !ok || it.Alone != c.alone {
			t.Errorf("%+v: %+v", c, it)
		}
	}
}

func TestRetryBeyondMaxAgeFreesItsKey(t *testing.T) {
	f := newFixture(t, 0, func(c *Config) { c.MaxAge, c.OrderByKey, c.Outcomes = time.Minute, true, true })
	f.add(3, Record{Key: 1})
	for i, a := range []Ack{{Action: Return, Delay: time.Hour}, {Action: Release, Delay: time.Hour}, {Action: Return, Delay: time.Second}} {
		f.receive(int64(i))
		f.NoteAge(Record{Offset: int64(i), Timestamp: epoch})
		f.send(int64(i), a)
		f.writeLetters()
		f.sync()
	}
	f.expectJobs(0, "skipped 0", "dead 1", "delayed 0")
}

func TestOldRecordsOfOneKeyShareAWrite(t *testing.T) {
	f := newFixture(t, 0, func(c *Config) { c.MaxAge, c.OrderByKey, c.Outcomes = time.Minute, true, true })
	f.add(3, Record{Key: 1})
	f.Outdate(Record{Offset: 0, Timestamp: 1})
	f.Outdate(Record{Offset: 1, Timestamp: 1})
	f.receive(2)
	f.send(2, Ack{Action: Return, Reason: "status 503"})
	f.Outdate(Record{Offset: 2, Timestamp: 1})
	f.writeLetters()
	f.expectJobs(0, "skipped 0", "skipped 0", "dead 0")
}
