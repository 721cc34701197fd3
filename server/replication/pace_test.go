package replication

import (
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/chroniklog/chronik/test/wait"
)

// hand is a manual clock.
type hand struct{ t time.Time }

func newHand() *hand                 { return &hand{t: time.Unix(1000, 0)} }
func (h *hand) now() time.Time       { return h.t }
func (h *hand) pass(d time.Duration) { h.t = h.t.Add(d) }

func TestPace(t *testing.T) {
	clock := newHand()
	p := NewPace(clock.now)
	steps := []struct {
		after time.Duration
		n     int
		rate  int64
		wait  time.Duration
	}{
		{0, 500, 1000, 0},
		{0, 1, 1000, 500 * time.Millisecond}, // the 500 bytes above take 500 ms at 1000 bytes/s
		{499 * time.Millisecond, 1, 1000, time.Millisecond},
		{time.Millisecond, 1000, 1000, 0},
		{0, 1, 1 << 20, time.Second}, // the delay uses the earlier send's rate
		{time.Hour, 1000, 1000, 0},   // an idle hour earns no credit
		{0, 1000, 1000, time.Second},
	}
	for i, s := range steps {
		clock.pass(s.after)
		if wait := p.Reserve(s.n, s.rate); wait != s.wait {
			t.Errorf("step %d: wait %v, want %v", i, wait, s.wait)
		}
	}
	p.Settle(-1000, 1000) // return the last reservation unused
	if wait := p.Reserve(1, 1000); wait != 0 {
		t.Errorf("after a reservation that was not used: wait %v", wait)
	}
}

// For any sequence of Reserve and Settle calls, the bytes sent exceed rate × elapsed time by at most one reservation.
func TestPaceHoldsItsRate(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const rate, most = 10_000, 5_000
		clock := newHand()
		p := NewPace(clock.now)
		began, sent := clock.t, 0
		for range 200 {
			clock.pass(time.Duration(rapid.IntRange(0, 200).Draw(t, "ms")) * time.Millisecond)
			n := rapid.IntRange(1, most).Draw(t, "n")
			if p.Reserve(n, rate) > 0 {
				continue
			}
			used := rapid.IntRange(0, n).Draw(t, "used")
			p.Settle(used-n, rate)
			sent += used
		}
		if limit := clock.t.Sub(began).Seconds()*rate + most; float64(sent) > limit+1 {
			t.Fatalf("%d bytes, at most %.0f", sent, limit)
		}
	})
}

// A follower that a reassignment added is throttled, and gets the remaining records as soon as the throttle is removed.
func TestThrottledFollower(t *testing.T) {
	p := newPair(t)
	leader, follower := p.leads(0)
	free, copied := p.leads(1)
	leader.pace, leader.rate = NewPace(time.Now), 128<<10
	began := time.Now()
	leader.append(0, strings.Repeat("x", 8<<20)) // at 128 KiB/s, this would outlast the timeout of wait.Until
	free.append(0, strings.Repeat("y", 1<<20))
	p.fetcher.Add(partitionID(0), follower)
	p.fetcher.Add(partitionID(1), copied)
	wait.Until(t, "the other partition is copied", func() bool { r, _ := copied.snapshot(); return len(r) == 1<<20 })
	wait.Until(t, "some of it", func() bool { return len(follower.synced()) >= 64<<10 })
	got, _ := follower.snapshot()
	if most := time.Since(began).Seconds()*(128<<10) + 128<<10/burstsPerSecond; float64(len(got)) > most {
		t.Errorf("%d bytes after %v", len(got), time.Since(began))
	}
	leader.change(func() { leader.rate = 0 })
	wait.Until(t, "all of it", func() bool { return len(follower.synced()) == 8<<20 })
}
