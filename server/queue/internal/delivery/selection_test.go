package delivery

import (
	"math/rand/v2"
	"testing"
	"time"
)

// NextOf may return too much, but it never passes a job of the selection, in memory or parked.
func TestNextOfPassesNoSelectedJob(t *testing.T) {
	for seed := range uint64(10) {
		random := rand.New(rand.NewPCG(seed, 0))
		f := newParkingFixture(t, func(c *Config) { c.Outcomes, c.Backoff = true, []time.Duration{time.Minute} })
		for range 30 {
			f.write(random.IntN(100), Record{DeliverAt: f.now + random.Int64N(2)*random.Int64N(hour)})
			f.Unpark(f, 100)
			for _, offset := range f.request(Request{MaxRecords: 1 + random.IntN(60)}) {
				f.ack([]Action{Accept, Release, Renew}[random.IntN(3)], offset)
			}
			f.sync()
			f.pass(time.Duration(random.IntN(25)) * time.Second)
		}
		for _, sel := range []Selection{SelectUnfinished, SelectWaiting, SelectDelayed, SelectLocked, SelectRetrying} {
			for _, r := range f.log {
				if j := f.Job(r); sel.Has(&j) && (f.NextOf(sel, r.Offset) != r.Offset || f.NextOf(sel, r.Offset/2) > r.Offset) {
					t.Fatalf("seed %d: the selection %q passes %+v", seed, sel, j)
				}
			}
		}
	}
}

func TestNextOfPassesParkedJobsOfOtherStates(t *testing.T) {
	f := newParkingFixture(t, nil)
	f.write(5000, Record{DeliverAt: epoch + hour})
	last := f.write(1, Record{})
	for sel, want := range map[Selection]int64{SelectDelayed: 0, SelectWaiting: last, SelectLocked: last + 1, SelectRetrying: last + 1} {
		if got := f.NextOf(sel, 0); got != want {
			t.Errorf("%s: offset %d, want %d", sel, got, want)
		}
	}
}
