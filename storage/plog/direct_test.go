package plog

import (
	"bytes"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/storage/journal"
	"github.com/chroniklog/chronik/storage/vfs"
)

// A long commit cycle writes the bytes of many logs only once, without preallocation, and all of them survive a power loss.
func TestManyLogsBypassTheJournal(t *testing.T) {
	const logs, directBytes = maxDirect + 20, 16 << 10
	for name, tc := range map[string]struct{ size, direct int }{
		"large":     {directBytes, maxDirect},
		"medium":    {directBytes / 2, maxDirect},
		"the least": {directBytes / 8, maxDirect},
		"small":     {directBytes / 16, 0},
	} {
		t.Run(name, func(t *testing.T) {
			k := newKit(t, Config{}, func(o *Options) { o.Manual, o.DirectBytes, o.MaxOpenFiles = true, directBytes, 16 })
			var feeders []*feeder
			for i := range logs {
				f := newFeeder(createLog(t, k.s, testID(byte(2+i)), Config{}))
				f.add(rec(1, "", value(i, tc.size)))
				feeders = append(feeders, f)
			}
			u, extents := k.s.gather(), 0
			k.s.runAlone(u)
			for _, f := range u.frames {
				if f.Kind == journal.Extent {
					extents++
				}
			}
			if err := k.s.complete(u); err != nil || extents != tc.direct {
				t.Fatalf("%d logs were written directly, want %d; error %v", extents, tc.direct, err)
			}
			for _, f := range feeders {
				for _, seg := range f.l.segs {
					if seg.Reserved > seg.End.Pos {
						t.Fatalf("log %s has %d bytes, and %d preallocated", f.l.ID(), seg.End.Pos, seg.Reserved)
					}
				}
			}
			k.crash(1, Config{})
			for _, f := range feeders {
				l := createLog(t, k.s, f.l.ID(), Config{})
				if got, err := l.Read(0, l.EndOffset(), 1<<20); err != nil || !bytes.Equal(got, f.model[0]) {
					t.Fatalf("log %s has %d bytes after a crash, want %d; error %v", l.ID(), len(got), len(f.model[0]), err)
				}
			}
		})
	}
}

func TestBacklogBypassesTheJournal(t *testing.T) {
	const directBytes = 16 << 10
	k := newKit(t, Config{}, func(o *Options) { o.Manual, o.DirectBytes = true, directBytes })
	f := newFeeder(createLog(t, k.s, testID(2), Config{}))
	f.l.ExpectBacklog(2)
	for offset, tc := range []struct{ size, direct int }{{directBytes / 16, 0}, {directBytes / 8, 1}, {directBytes / 8, 0}} {
		f.add(rec(1, "", value(offset, tc.size)))
		u := k.s.gather()
		k.s.runAlone(u)
		direct := u.directs
		if err := k.s.complete(u); err != nil || direct != tc.direct {
			t.Fatalf("offset %d: %d direct writes, want %d; error %v", offset, direct, tc.direct, err)
		}
	}
	k.crash(1, Config{})
	sameBatches(t, "after a crash", readAll(t, createLog(t, k.s, f.l.ID(), Config{})), f.model)
}

func TestOnlyItsBacklogWaitsForAStaleLog(t *testing.T) {
	for _, name := range []string{"live", "backlog", "full disk", "close"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { prepareStaleLog(t, name) })
		})
	}
}

func prepareStaleLog(t *testing.T, name string) {
	x := newFaulty(t, func(o *Options) { o.DirectBytes = 4 << 10 })
	x.add(rec(1, "", value(0, 8<<10)))
	x.checkpoint()
	x.l.lockFiles()
	x.l.mu.Lock()
	x.l.markStale()
	x.l.mu.Unlock()
	x.l.io.Unlock()
	rule := vfs.Rule{Op: vfs.OpTruncate, Glob: "*.seg", Block: true}
	if name == "full disk" {
		rule.Err = syscall.ENOSPC
	}
	erase, flushed := x.ft.Add(rule), int64(2)
	if name != "live" {
		x.l.ExpectBacklog(2)
		flushed = 1
	}
	x.f.add(rec(1, "", value(1, 8<<10)))
	<-erase.Entered()
	other := newFeeder(createLog(t, x.s, testID(2), Config{}))
	other.add(rec(1, "", "x"))
	other.wait(t, 1)
	if got := x.l.FlushedOffset(); got != flushed {
		t.Errorf("flushed %d during the preparation, want %d", got, flushed)
	}
	if name == "close" {
		synctest.Wait()
		time.AfterFunc(time.Second, erase.Release) // simulated time passes only once Close is blocked
		if err := x.s.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	} else {
		erase.Release()
		x.f.wait(t, 2)
	}
	want := x.f.model
	x.crash(1, Config{})
	sameBatches(t, "after a crash", readAll(t, x.l), want)
}

// Direct writes that run out of space go to the journal. A batch that arrives meanwhile must get there only once.
func TestFullDiskDuringManyDirectWrites(t *testing.T) {
	for seed := range uint64(8) {
		x := newFaulty(t, func(o *Options) { o.Manual, o.DirectBytes = true, 4<<10 })
		var feeders []*feeder
		for i := range 2 * maxReserving {
			feeders = append(feeders, newFeeder(createLog(t, x.s, testID(byte(2+i)), Config{})))
			feeders[i].add(rec(1, "", value(i, 8<<10)))
		}
		arrive := sync.OnceFunc(func() {
			for _, f := range feeders {
				f.add(rec(1, "", "meanwhile"))
				f.Seal()
			}
		})
		x.ft.Add(vfs.Rule{
			Op: vfs.OpWrite, Glob: "*.seg", Skip: int(seed), Short: 5000, Err: syscall.ENOSPC,
			If: func() bool { arrive(); return true },
		})
		x.cycle()
		x.ft.Clear()
		x.cycle()
		x.crash(seed, Config{})
		for _, f := range feeders {
			sameBatches(t, "after a crash", readAll(t, createLog(t, x.s, f.l.ID(), Config{})), f.model)
		}
	}
}
