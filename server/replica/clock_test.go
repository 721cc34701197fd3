package replica

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/partition"
)

// Idempotency keys expire by the lower time bound from Store.Times, not by the wall clock. So a wall clock
// that jumps ahead expires no key, not even when a snapshot is taken.
func TestKeysOutliveAWrongClock(t *testing.T) {
	const day = 24 * 60 * 60 * 1000
	store := &fakeStore{earliest: 100 * day, latest: 100 * day}
	b := lead(t, func(o *Options) { o.Store = store })
	b.now.Store(100 * day)
	first := b.put(idem("k", 1))
	b.now.Add(3 * day) // the wall clock jumps ahead, but the store's lower time bound stays
	store.latest += 3 * day
	b.put(idem("other", 1))
	if err := b.r.snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	if again := b.put(idem("k", 1)); !again.Duplicate || again.Offset != first.Offset {
		t.Errorf("the repeat got %+v", again)
	}
	store.earliest += day
	if again := b.put(idem("k", 1)); again.Duplicate {
		t.Errorf("a day later the key got %+v", again)
	}
}

// A leader that has paused appends for a leadership transfer (Yield) resumes on time, even if the wall clock jumps.
func TestYieldGoesByTheMonotonicClock(t *testing.T) {
	var passed atomic.Int64
	b := lead(t, func(o *Options) { o.Monotonic = func() time.Duration { return time.Duration(passed.Load()) } })
	refused := func(want bool, when string) {
		t.Helper()
		if _, err := b.r.BeginRecord(rec("v")); errors.Is(err, partition.ErrNotLeader) != want {
			t.Errorf("%s: %v", when, err)
		}
	}
	b.r.Yield(3 * time.Second)
	b.now.Add(time.Hour.Milliseconds())
	refused(true, "the clock was set ahead")
	b.now.Add(-2 * time.Hour.Milliseconds())
	refused(true, "the clock was set back")
	passed.Store(int64(3 * time.Second))
	refused(false, "nobody replaced it")
}
