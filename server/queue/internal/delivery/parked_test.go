package delivery

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"
)

const hour = int64(time.Hour)

// parkingFixture is a fixture with a small budget, and a log that counts its reads.
type parkingFixture struct {
	*fixture
	log        []Record
	reads      int
	unreadable int64
}

func newParkingFixture(t testing.TB, change func(*Config)) *parkingFixture {
	f := &parkingFixture{fixture: newFixture(t, 0, change), unreadable: -1}
	f.failOver()
	return f
}

func (f *parkingFixture) Record(offset int64) (Record, bool, error) {
	f.reads++
	if offset == f.unreadable {
		return Record{}, false, errors.New("damaged")
	}
	return f.log[offset], true, nil
}

func (f *parkingFixture) Exhausted() bool { return false }

func (f *parkingFixture) failOver() {
	f.StoreExamined()
	f.sync()
	f.reload()
	f.SetBudget(Budget{Waiting: 32, Groups: 200, KeyBits: 20})
}

func (f *parkingFixture) write(n int, r Record) (last int64) {
	f.t.Helper()
	for range n {
		r.Offset = f.Next()
		f.log = append(f.log, r)
		f.add(1, r)
	}
	return r.Offset
}

func (f *parkingFixture) deliver(want ...int64) {
	f.t.Helper()
	f.Unpark(f, 100)
	f.receive(want...)
}

// acceptDue returns the offsets that it has accepted.
func (f *parkingFixture) acceptDue() (all []int64) {
	for f.Unpark(f, 1); f.Ready() > 0; f.Unpark(f, 1) {
		offsets := f.request(Request{MaxRecords: 100})
		f.ack(Accept, offsets...)
		f.sync()
		all = append(all, offsets...)
	}
	return all
}

func TestParkedRecordsArePunctualAndCheap(t *testing.T) {
	const records = 10 * pageOffsets
	order := rand.New(rand.NewPCG(1, 2)).Perm(records)
	for name, c := range map[string]struct {
		step     func(i int) int
		maxReads int // for each record
	}{
		"equal":      {func(int) int { return 0 }, 2},
		"increasing": {func(i int) int { return i }, 14},
		"decreasing": {func(i int) int { return records - 1 - i }, 14},
		"random":     {func(i int) int { return order[i] }, 14},
	} {
		t.Run(name, func(t *testing.T) {
			f := newParkingFixture(t, nil)
			for i := range records {
				f.write(1, Record{DeliverAt: epoch + int64(1+c.step(i))*second})
				if i%10 == 0 {
					immediate := f.write(1, Record{})
					f.deliver(immediate)
					f.ack(Accept, immediate)
				}
			}
			if stored := f.sync(); stored > records/4 {
				t.Errorf("the state has %d bytes", stored)
			}
			f.failOver()
			f.expect(counts{delayed: records})
			delivered := 0
			for range records {
				f.pass(time.Second)
				for _, offset := range f.acceptDue() {
					delivered++
					if late := f.now - f.log[offset].DeliverAt; late != 0 {
						t.Fatalf("offset %d is %v late", offset, time.Duration(late))
					}
				}
			}
			if delivered != records || f.reads > c.maxReads*records || f.Usage() != (Usage{}) || len(f.disk) != 1 {
				t.Errorf("%d deliveries took %d reads, and left %+v and %d pages", delivered, f.reads, f.Usage(), len(f.disk))
			}
		})
	}
}

func TestParkedRecordHoldsBackOnlyItsKey(t *testing.T) {
	const records = 8 * pageOffsets
	f := newParkingFixture(t, func(c *Config) { c.OrderByKey = true })
	for key := range uint64(records) {
		f.write(1, Record{Key: 1 + key, DeliverAt: epoch + hour})
	}
	sooner := f.write(1, Record{Key: 7, DeliverAt: epoch + second})
	f.failOver()
	f.Maintain(f)
	f.reads = 0
	for key := range uint64(100) {
		free := f.write(1, Record{Key: 2*records + key})
		f.deliver(free)
		f.ack(Accept, free)
	}
	if f.reads > pageOffsets {
		t.Errorf("the keys of 100 records took %d reads", f.reads)
	}
	behind := f.write(1, Record{Key: 1000})
	f.pass(time.Minute)
	f.deliver()
	f.Cancel(6)
	f.Cancel(999)
	f.sync()
	f.deliver(sooner, behind)
}

func TestRetriesBeyondTheLimitAreParked(t *testing.T) {
	const records = 4 * pageOffsets
	f := newParkingFixture(t, func(c *Config) { c.Backoff = []time.Duration{time.Hour} })
	for range records {
		offset := f.write(1, Record{})
		f.deliver(offset)
		f.ack(Release, offset)
		f.pass(time.Millisecond)
	}
	if u := f.Usage(); u != (Usage{Waiting: 16, Groups: 4}) {
		t.Errorf("they use %+v", u)
	}
	f.failOver()
	f.pass(59 * time.Minute)
	f.deliver()
	f.pass(14 * time.Minute)
	f.Unpark(f, records)
	if j := f.Job(f.log[records-1]); j.Deliveries != 1 || len(f.acceptDue()) != records {
		t.Errorf("the last job was %+v, and the status is %+v", j, f.Status())
	}
}

func TestExhaustedBudgetIsVisible(t *testing.T) {
	f := newParkingFixture(t, nil)
	f.SetBudget(Budget{Waiting: 3, Groups: 1})
	f.write(pageOffsets+3, Record{DeliverAt: epoch + hour})
	if f.Examine(Record{Offset: f.Next(), DeliverAt: epoch + hour}) || !f.Stalled() {
		t.Fatalf("it is not stalled with %+v", f.Usage())
	}
	f.pass(time.Hour)
	if n := len(f.acceptDue()); n != pageOffsets+3 || f.Stalled() {
		t.Errorf("%d records were delivered", n)
	}
}

func TestFirstBudgetParksTheRecordsOfAnOlderRelease(t *testing.T) {
	f := newParkingFixture(t, nil)
	f.SetBudget(Budget{})
	f.write(1000, Record{DeliverAt: epoch + hour})
	f.Maintain(f)
	f.failOver()
	if version := f.disk[1][0]; version != pageVersion {
		t.Errorf("without a budget, a page has version %d", version)
	}
	f.Maintain(f)
	f.failOver()
	f.expect(counts{delayed: 1000})
	if u := f.Usage(); u != (Usage{Groups: 2}) {
		t.Errorf("they use %+v", u)
	}
}

func TestUnreadableParkedRecordDelaysNoOther(t *testing.T) {
	f := newParkingFixture(t, nil)
	f.write(3, Record{DeliverAt: epoch + second})
	f.unreadable = 1
	f.pass(time.Second)
	f.deliver(0, 2)
	if reason := f.Status().LastFailure.Reason; reason != "cannot read offset 1: damaged" {
		t.Errorf("the failure is %q", reason)
	}
	f.unreadable = -1
	f.Advance(f.WakeAt())
	f.deliver(1)
}

func TestRemovalOfParkedRecords(t *testing.T) {
	f := newParkingFixture(t, func(c *Config) { c.Outcomes = true })
	last := f.write(2000, Record{DeliverAt: epoch + hour})
	f.Trim(600)
	if offset, _ := f.NextUnfinished(0); offset != 600 || !f.Removed(offset) {
		t.Fatalf("the first unfinished offset is %d", offset)
	}
	f.RecallExpiring(f, 0, 611, epoch+second)
	f.Expiring(0, 611, epoch+second)
	f.writeLetters()
	f.failOver()
	f.expect(counts{delayed: 1389, dead: 10, expired: 600})
	n := f.Purge(f.Next(), false)
	f.failOver()
	f.expect(counts{dead: 10, expired: 600})
	if j := f.Job(f.log[last]); n != 1389 || j.State != Canceled {
		t.Errorf("%d were purged, and the last is %+v", n, j)
	}
}

// parkedSample has both kinds of groups and an entry in one page.
func parkedSample(t testing.TB) *parkingFixture {
	f := newParkingFixture(t, func(c *Config) { c.Backoff = []time.Duration{time.Minute} })
	f.SetBudget(Budget{Waiting: 1, Groups: 10})
	f.write(70, Record{DeliverAt: epoch + hour})
	f.write(1, Record{DeliverAt: epoch + 2*hour})
	f.write(2, Record{})
	f.deliver(71, 72)
	f.ack(Release, 72)
	f.failOver()
	return f
}

// The fixture is a stored format: change it only together with extendedVersion.
func TestParkedPageFormat(t *testing.T) {
	f := parkedSample(t)
	var got strings.Builder
	for _, p := range f.disk.pages() {
		fmt.Fprintf(&got, "%d %x\n", p.Number, p.Data)
	}
	if want, err := os.ReadFile("testdata/parked.golden"); err != nil || got.String() != string(want) {
		t.Fatalf("the pages are\n%swant\n%s%v", &got, want, err)
	}
	f.expect(counts{waiting: 1, delayed: 72})
	var err error
	if f.disk, err = Truncate(f.disk, 10); err != nil {
		t.Fatal(err)
	}
	f.reload()
	f.expect(counts{delayed: 10})
}
