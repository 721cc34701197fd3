package plog

import (
	"testing"
	"time"
)

// Each step of a case advances the true time by p and makes the wall clock jump by j. The case then checks
// how far the lower and upper time bounds (earliest, latest) are from the true time.
func TestClock(t *testing.T) {
	const day = 24 * time.Hour
	type step struct{ p, j time.Duration }
	hours := func(n int) (s []step) {
		for range n {
			s = append(s, step{p: time.Hour})
		}
		return s
	}
	for _, c := range []struct {
		name             string
		steps            []step
		earliest, latest time.Duration
	}{
		{"right", hours(30), 0, 0},
		{"a month behind for a minute", []step{{p: time.Hour}, {j: -30 * day}, {time.Minute, 30 * day}}, 0, 0},
		{"a month behind", []step{{p: time.Hour}, {time.Hour, -30 * day}}, -30 * day, -time.Hour},
		{"a month behind for a day", append([]step{{j: -30 * day}}, append(hours(24), step{j: 30 * day}, step{p: time.Hour})...), -29*day - 23*time.Hour, 0},
		{"ahead for one reading", []step{{p: time.Hour}, {time.Minute, 2 * day}, {time.Minute, -2 * day}}, 0, 0},
		{"ahead for an hour", []step{{p: time.Hour}, {time.Hour, 9 * day}}, time.Hour, 9 * day},
		{"ahead, and caught up with", append([]step{{j: 10 * time.Hour}}, hours(10)...), 10 * time.Hour, 10 * time.Hour},
		{"ahead for good", append([]step{{j: 3650 * day}}, hours(25)...), 3650 * day, 3650 * day},
	} {
		t.Run(c.name, func(t *testing.T) {
			ck := newClocks()
			right := ck.now().UnixMilli()
			x := clock{wall: ck.now, monotonic: ck.monotonic}
			x.read()
			for _, s := range c.steps {
				ck.pass(s.p)
				ck.jump(s.j)
				right += s.p.Milliseconds()
				x.read()
			}
			earliest, latest := x.read()
			if e, l := time.Duration(earliest-right)*time.Millisecond, time.Duration(latest-right)*time.Millisecond; e != c.earliest || l != c.latest {
				t.Errorf("the time is %v to %v off, want %v to %v", e, l, c.earliest, c.latest)
			}
		})
	}
}

// In the first hour after startup, the lower bound from Store.Times ignores a wall clock that is far ahead,
// so that nothing expires early. Once the wall clock is corrected, the lower bound matches the true time.
func TestTimesAfterAStart(t *testing.T) {
	const day = 24 * time.Hour
	ck := newClocks()
	s := &Store{clock: clock{wall: ck.now, monotonic: ck.monotonic}}
	s.clock.storeTime.Store(ck.now().UnixMilli())
	right := ck.now().UnixMilli()
	expect := func(when string, earliest, latest time.Duration) {
		t.Helper()
		e, l := s.Times()
		if e -= right; e != earliest.Milliseconds() {
			t.Errorf("%s: the earliest is %v", when, time.Duration(e)*time.Millisecond)
		}
		if l -= right; l != latest.Milliseconds() {
			t.Errorf("%s: the latest is %v", when, time.Duration(l)*time.Millisecond)
		}
	}
	ck.jump(2 * day)
	s.clock.read()
	expect("two days ahead", 0, 2*day)
	ck.pass(time.Minute)
	expect("a minute later", time.Minute, 2*day+time.Minute)
	ck.jump(-2 * day)
	expect("set right", time.Minute, day+2*time.Minute)
	ck.pass(time.Hour)
	expect("an hour later", time.Hour+time.Minute, day+2*time.Minute)
}

func TestClockCountsPauseBetweenItsReadings(t *testing.T) {
	ck, pause := newClocks(), time.Duration(0)
	afterReading := func() { ck.pass(pause); pause = 0 }
	x := clock{
		wall:      func() time.Time { defer afterReading(); return ck.now() },
		monotonic: func() time.Duration { defer afterReading(); return ck.monotonic() },
	}
	x.read()
	pause = time.Hour
	x.read()
	if behind := ck.now().UnixMilli() - x.earliest(); behind != 0 {
		t.Errorf("the store time is %d ms behind", behind)
	}
}
