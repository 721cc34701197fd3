package replica

import (
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/partition"
)

// While an earlier record waits for the followers, the leader collects new records in one batch. It writes
// that batch when the high watermark advances.
func TestRecordsGatherWhileOthersAreInFlight(t *testing.T) {
	b := openBench(t, &fakeLog{}, nil)
	b.r.BecomeLeader(1, 1, []int32{1, 2}, []int32{1, 2})
	dirty := func(want bool, when string) {
		t.Helper()
		if b.log.dirty > 0 != want {
			t.Fatalf("%s: marked %d times", when, b.log.dirty)
		}
	}
	fetched := func(end int64) {
		t.Helper()
		if _, err := b.r.Fetched(partition.Fetch{Node: 2, LeaderEpoch: 1, Offset: end, Flushed: end}, 1); err != nil {
			t.Fatal(err)
		}
	}
	b.begin(rec("first"))
	dirty(true, "nothing is in flight")
	b.log.cycle()
	second, third := b.begin(rec("second")), b.begin(rec("third"))
	dirty(false, "one is in flight")
	fetched(1)
	dirty(true, "the first is committed")
	b.log.cycle()
	if n := len(b.log.batches); n != 2 || b.log.end != 3 {
		t.Fatalf("%d batches up to %d", n, b.log.end)
	}
	fetched(3)
	for _, p := range []*Pending{second, third} {
		if _, err := p.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// The leader normally delays writing a batch while earlier ones wait for the followers. Each of these
// events must end that delay.
func TestRecordsThatAreNotHeld(t *testing.T) {
	leaderOnly := rec("leader only")
	leaderOnly.Acks = partition.AcksLeader
	for name, change := range map[string]func(b *bench){
		"acks=leader":          func(b *bench) { b.begin(leaderOnly) },
		"it waited for long":   func(b *bench) { b.now.Add(maxHoldMs); b.begin(rec("late")) },
		"the batch was closed": func(b *bench) { b.r.SetConfig(b.r.Config()) },
		"no follower is left":  func(b *bench) { b.r.BecomeLeader(1, 2, []int32{1, 2}, []int32{1}) },
		"another leads":        func(b *bench) { b.r.BecomeFollower(2, 2) },
	} {
		b := openBench(t, &fakeLog{}, nil)
		b.r.BecomeLeader(1, 1, []int32{1, 2}, []int32{1, 2})
		b.begin(rec("first"))
		b.log.cycle()
		b.begin(rec("held"))
		if b.log.dirty != 0 {
			t.Fatalf("%s: not held before", name)
		}
		if change(b); b.log.dirty == 0 {
			t.Errorf("%s: held", name)
		}
		if b.log.cycle(); b.log.end < 2 {
			t.Errorf("%s: the log ends at %d", name, b.log.end)
		}
	}
}

// A leader without followers never delays a batch: it requests the next sync even while one is in progress.
func TestNothingIsHeldAlone(t *testing.T) {
	b := lead(t, nil)
	b.begin(rec("first"))
	synced := b.log.seal()
	b.begin(rec("second"))
	if b.log.dirty == 0 {
		t.Error("held")
	}
	b.log.sync(synced)
}

// A quiet node has nothing to gain from batches, so its followers get each record before any sync or commit.
func TestOnlyABusyNodeCollectsRecords(t *testing.T) {
	b := openBench(t, &fakeLog{}, func(o *Options) { o.Arrivals = new(Arrivals) })
	b.r.BecomeLeader(1, 1, []int32{1, 2}, []int32{1, 2})
	announced := 0
	defer b.r.Watch(func() { announced++ })()
	for _, step := range []struct {
		pauseMs          int64
		records, batches int
	}{
		{0, quietRecords + 10, quietRecords},
		{arrivalWindowMs, 10, quietRecords + 1}, // the first record closes the overdue batch
		{arrivalWindowMs, 10, quietRecords + 11},
	} {
		b.now.Add(step.pauseMs)
		for range step.records {
			b.begin(rec("v"))
		}
		if len(b.log.batches) != step.batches || announced != step.batches {
			t.Fatalf("%d batches, %d announced; want %d", len(b.log.batches), announced, step.batches)
		}
	}
}

func TestHeldBatchHasADeadline(t *testing.T) {
	var deadlines []func()
	b := openBench(t, &fakeLog{}, func(o *Options) {
		o.After = func(_ time.Duration, fn func()) func() {
			deadlines = append(deadlines, fn)
			return func() {}
		}
	})
	b.r.BecomeLeader(1, 1, []int32{1, 2}, []int32{1, 2})
	b.begin(rec("first"))
	b.log.cycle()
	b.begin(rec("held"))
	b.begin(rec("held too"))
	if len(deadlines) != 1 {
		t.Fatalf("%d timers", len(deadlines))
	}
	announced := false
	defer b.r.Watch(func() { announced = true })()
	deadlines[0]()
	b.begin(rec("next"))
	deadlines[0]() // a timer that fires late must not close the next batch
	if b.log.end != 3 || b.log.dirty == 0 || !announced {
		t.Errorf("the log ends at %d, was marked %d times, and announced: %t", b.log.end, b.log.dirty, announced)
	}
}

type overlappingStore struct{ unlimitedStore }

func (overlappingStore) OverlapsCycles() bool { return true }

func TestNothingIsHeldWhileCyclesOverlap(t *testing.T) {
	b := openBench(t, &fakeLog{}, func(o *Options) { o.Store = overlappingStore{unlimitedStore{o.Now}} })
	b.r.BecomeLeader(1, 1, []int32{1, 2}, []int32{1, 2})
	b.begin(rec("first"))
	b.log.cycle()
	b.begin(rec("second"))
	if b.log.dirty == 0 {
		t.Error("the second record waits for the commit of the first")
	}
}
