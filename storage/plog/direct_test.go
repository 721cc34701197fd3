package plog

import (
	"bytes"
	"slices"
	"sync"
	"syscall"
	"testing"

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
			for _, f := range k.s.frames {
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
		direct := k.s.directs
		if err := k.s.complete(u); err != nil || direct != tc.direct {
			t.Fatalf("offset %d: %d direct writes, want %d; error %v", offset, direct, tc.direct, err)
		}
	}
	k.crash(1, Config{})
	sameBatches(t, "after a crash", readAll(t, createLog(t, k.s, f.l.ID(), Config{})), f.model)
}

func TestStaleLogsArePreparedBeforeAnyIsWritten(t *testing.T) {
	x := newFaulty(t, func(o *Options) { o.Manual, o.DirectBytes = true, 4<<10 })
	write := func() (logs []*Log) {
		for i := range 3 {
			l := createLog(t, x.s, testID(byte(2+i)), Config{})
			l.markStale()
			newFeeder(l).add(rec(1, "", value(i, 8<<10)))
			logs = append(logs, l)
		}
		return logs
	}
	write()
	x.cycle()
	logs, writes := write(), 0
	x.ft.Add(vfs.Rule{Op: vfs.OpWrite, Glob: "*.seg", Err: syscall.EIO, If: func() bool {
		writes++
		if slices.ContainsFunc(logs, func(l *Log) bool { return l.stale }) {
			t.Error("a log's sync waits for the write of another")
		}
		return false
	}})
	x.cycle()
	if writes < len(logs) {
		t.Errorf("%d direct writes", writes)
	}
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
