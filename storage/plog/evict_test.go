package plog

import (
	"context"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

// budget is the memory limit for cached batches (Options.TailBytes) in these tests, in bytes.
const budget = 64 << 10

// newEvictKit returns a test store with a small batch cache. Its other limits are so high that it does not
// move batches from the journal to segments on its own.
func newEvictKit(t *testing.T) *kit {
	return newKit(t, Config{}, func(o *Options) {
		o.TailBytes, o.CheckpointBytes, o.WriteBehindBytes, o.DirectBytes = budget, 64<<20, 8<<20, -1
	})
}

// quiet creates a log that has one record in the journal, and none in a segment.
func quiet(t *testing.T, k *kit, n byte) *Log {
	t.Helper()
	l := createLog(t, k.s, testID(n), Config{})
	f := newFeeder(l)
	f.add(record.Record{Value: []byte("quiet")})
	f.wait(t, 1)
	return l
}

// fill appends five times the cache budget to k.l and writes those batches to segments, so that they can be
// evicted. It does not write the batches of other logs.
func fill(t *testing.T, k *kit) {
	t.Helper()
	for range 40 {
		k.add(rec(k.ms(), "k", value(1, 8<<10)))
		if err := k.l.writeBack(1); err != nil {
			t.Fatal(err)
		}
	}
	k.add(rec(k.ms(), "k", "the cycle that accounts"))
}

func expectWithinBudget(t *testing.T, k *kit) {
	t.Helper()
	// Allow 16 KiB extra for the batches that were appended after the last eviction.
	if n := k.s.tailCost.Load(); n > budget+16<<10 {
		t.Errorf("tails hold %d bytes, and may %d", n, budget)
	}
}

// A deleted log must not block the eviction of other logs' batches.
func TestDeletedLogHoldsNoMemory(t *testing.T) {
	k := newEvictKit(t)
	l := quiet(t, k, 2)
	if err := k.s.Delete(context.Background(), l.ID()); err != nil {
		t.Fatal(err)
	}
	fill(t, k)
	expectWithinBudget(t, k)
}

// A rarely written log must keep its batches in memory until they are in a segment. That must not prevent the
// eviction of other logs' newer batches.
func TestQuietLogHoldsOnlyItsOwnMemory(t *testing.T) {
	k := newEvictKit(t)
	logs := make([]*Log, 0, 2*minPinned)
	for i := range 2 * minPinned {
		logs = append(logs, quiet(t, k, byte(2+i)))
	}
	fill(t, k)
	expectWithinBudget(t, k)
	for _, l := range logs {
		if got := readAll(t, l); len(got) != 1 {
			t.Fatalf("log %s: %d batches can be read", l.id, len(got))
		}
	}
}

// Deleted logs do not leave their entries in the eviction queue forever.
func TestEvictionQueueStaysSmall(t *testing.T) {
	k := newEvictKit(t)
	for i := range 400 {
		l := createLog(t, k.s, testID(2), Config{})
		f := newFeeder(l)
		f.add(record.Record{Value: make([]byte, 1<<10)})
		f.wait(t, 1)
		if i%2 == 0 {
			k.add(rec(k.ms(), "k", "x")) // put entries of a live log between those of the deleted logs
		}
		if err := k.s.Delete(context.Background(), l.ID()); err != nil {
			t.Fatal(err)
		}
	}
	k.add(rec(k.ms(), "k", "the cycle that accounts"))
	k.s.evictMu.Lock()
	defer k.s.evictMu.Unlock()
	if refs := len(k.s.cachedQueue.q) - k.s.cachedQueue.head; k.s.cachedQueue.cost > 2*budget || refs > 300 {
		t.Errorf("%d refs tell of %d bytes, where tails may hold %d", refs, k.s.cachedQueue.cost, budget)
	}
}

// Many quiet logs must not keep a busy log's batches in memory.
func TestEvictionPassesManyQuietLogs(t *testing.T) {
	const tailBytes = 2 << 20
	k := newKit(t, Config{}, func(o *Options) {
		o.Manual, o.TailBytes, o.JournalFileBytes, o.DirectBytes = true, tailBytes, 16<<20, 1<<17
	})
	x := faulty{kit: k}
	for i := range 2000 {
		newFeeder(createLog(t, k.s, ID{Partition: int32(i)}, Config{})).add(rec(1, "", "quiet"))
	}
	for range 40 {
		k.f.add(rec(1, "", value(1, 256<<10)))
		if x.cycle(); k.s.tailCost.Load() > 2*tailBytes {
			t.Fatalf("the cache holds %d bytes, its limit is %d", k.s.tailCost.Load(), tailBytes)
		}
	}
}
