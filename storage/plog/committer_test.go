package plog

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/storage/vfs"
)

// overlapKit is a store with one durable record, whose cycles overlap. It needs a synctest bubble.
type overlapKit struct {
	t      *testing.T
	o      Options
	s      *Store
	fs     *vfs.Mem
	faults *vfs.Fault
	f      *feeder
	fatal  chan error
}

func newOverlapKit(t *testing.T) *overlapKit {
	k := &overlapKit{t: t, fs: vfs.NewMem(), fatal: make(chan error, 1)}
	k.faults = vfs.NewFault(k.fs)
	k.o = testOptions(t, k.faults)
	k.o.CommitDepth, k.o.DirectBytes, k.o.Fatal = 3, 16<<10, func(err error) { k.fatal <- err }
	k.s = openStore(t, k.o)
	k.s.AllowOverlap()
	k.f = newFeeder(createLog(t, k.s, testID(1), Config{}))
	k.add(100)
	return k
}

func (k *overlapKit) add(size int) {
	k.f.add(rec(1, "", value(int(k.f.l.EndOffset()), size)))
	synctest.Wait()
}

// stall blocks the next operation on the journal. It then returns err.
func (k *overlapKit) stall(op vfs.Op, err error) *vfs.Armed {
	stalled := k.faults.Add(vfs.Rule{Op: op, Glob: "*.journal", Times: 1, Block: true, Err: err})
	k.t.Cleanup(stalled.Release)
	return stalled
}

func (k *overlapKit) expect(flushed, end int64) {
	k.t.Helper()
	synctest.Wait()
	if l := k.f.l; l.FlushedOffset() != flushed || l.EndOffset() != end {
		k.t.Fatalf("the log is flushed to %d and ends at %d, want %d and %d", l.FlushedOffset(), l.EndOffset(), flushed, end)
	}
}

// recovered returns the end of the log on a copy of the disk.
func (k *overlapKit) recovered(disk *vfs.Mem) int64 {
	o := k.o
	o.FS = disk
	l := createLog(k.t, openStore(k.t, o), testID(1), Config{})
	sameBatches(k.t, "after a power loss", readAll(k.t, l), k.f.model[:l.EndOffset()])
	return l.EndOffset()
}

func TestOverlappingCyclesAreAcknowledgedInOrder(t *testing.T) {
	for _, op := range []vfs.Op{vfs.OpWrite, vfs.OpSync} {
		synctest.Test(t, func(t *testing.T) {
			k := newOverlapKit(t)
			stalled := k.stall(op, nil)
			k.add(100)
			stuck, _ := k.s.Turns()
			for range 3 {
				k.add(100)
			}
			k.expect(1, 4) // the fourth record waits for a free slot
			if n, busy := k.s.Turns(); !busy || n != stuck {
				t.Error("the watchdog would not notice the stalled cycle")
			}
			if end := k.recovered(k.fs.CrashLosingAll()); end != 1 {
				t.Errorf("the log ends at %d after a power loss, want 1", end)
			}
			stalled.Release()
			k.expect(5, 5)
			if _, busy := k.s.Turns(); busy || k.f.cycles[3].Ahead != 2 {
				t.Errorf("busy is %v after the cycles %+v", busy, k.f.cycles)
			}
			if end := k.recovered(k.fs.CrashLosingAll()); end != 5 {
				t.Errorf("the log ends at %d after a power loss, want 5", end)
			}
		})
	}
}

func TestFailedSyncFailsLaterCycles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newOverlapKit(t)
		stalled := k.stall(vfs.OpSync, syscall.EIO)
		k.add(100)
		k.add(100)
		stalled.Release()
		k.expect(1, 3)
		if err := <-k.fatal; !errors.Is(err, syscall.EIO) || !errors.Is(k.f.failed, ErrFailed) {
			t.Errorf("the store failed with %v, and its owner with %v", err, k.f.failed)
		}
	})
}

func TestOverlappingCycleRetriesOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newOverlapKit(t)
		stalled := k.stall(vfs.OpWrite, syscall.ENOSPC)
		k.add(100)
		k.add(100)
		stalled.Release()
		k.expect(1, 3)
		k.f.wait(t, 3)
		if end := k.recovered(k.fs.CrashLosingAll()); end != 3 {
			t.Errorf("the log ends at %d after a power loss, want 3", end)
		}
	})
}

func TestDirectWriteWaitsForCyclesInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newOverlapKit(t)
		stalled := k.stall(vfs.OpSync, nil)
		k.add(100)
		k.add(20 << 10)
		k.add(100)
		k.expect(1, 3)
		if segments := k.f.l.Segments(); len(segments) > 0 && segments[0].Next > 1 {
			t.Errorf("batches are in the segments %+v before they are durable", segments)
		}
		stalled.Release()
		k.expect(4, 4)
	})
}

func TestTruncationWaitsForCyclesInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newOverlapKit(t)
		stalled := k.stall(vfs.OpSync, nil)
		k.add(100)
		k.add(100)
		done := make(chan error)
		go func() { done <- k.f.l.Truncate(t.Context(), 2) }()
		k.expect(1, 3)
		stalled.Release()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		k.expect(2, 2)
	})
}

func TestCloseFinishesCyclesInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newOverlapKit(t)
		stalled := k.stall(vfs.OpSync, nil)
		for range 4 {
			k.add(100)
		}
		time.AfterFunc(time.Second, stalled.Release)
		if err := k.s.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		k.expect(5, 5)
	})
}

// damagePage overwrites the start of a page of the first journal file.
func damagePage(t *testing.T, disk *vfs.Mem, page int64) *vfs.Mem {
	f, err := disk.Open("data/journal/00000000.journal")
	if err == nil {
		_, err = f.WriteAt(make([]byte, 512), page*4096)
	}
	if err != nil {
		t.Fatal(err)
	}
	return disk
}

func TestIdleStoreConfirmsOverlappingCycles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newOverlapKit(t)
		stalled := k.stall(vfs.OpSync, nil)
		k.add(100)
		k.add(100)
		stalled.Release()
		time.Sleep(2 * confirmDelay)
		for page := int64(2); page <= 3; page++ {
			o := k.o
			o.FS = damagePage(t, k.fs.CrashLosingAll(), page)
			if _, err := Open(t.Context(), o); !errors.Is(err, ErrCorrupt) {
				t.Errorf("with damage in cycle %d, Open returned %v", page, err)
			}
		}

		// The confirmation itself holds no records, so it may be lost although a checkpoint covers it.
		if err := k.s.Checkpoint(t.Context()); err != nil {
			t.Fatal(err)
		}
		disk, o := damagePage(t, k.fs.CrashLosingAll(), 4), k.o
		o.FS = disk
		f := newFeeder(createLog(t, openStore(t, o), testID(1), Config{}))
		f.add(rec(1, "", "new"))
		f.wait(t, 4)
		k.f.model = append(k.f.model, f.model...)
		if end := k.recovered(disk.CrashLosingAll()); end != 4 {
			t.Errorf("the log ends at %d after a power loss, want 4", end)
		}
	})
}

func TestConfirmationAfterAGapProvesADirectWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newOverlapKit(t)
		k.add(20 << 10)
		k.stall(vfs.OpWrite, nil)
		k.add(100)
		k.add(100)
		k.expect(2, 4)
		disk := k.fs.CrashLosingAll()
		f, err := disk.Open(k.f.l.segs[0].Name)
		if err == nil {
			_, err = f.WriteAt(make([]byte, 512), 8192)
		}
		if err != nil {
			t.Fatal(err)
		}
		k.o.FS = disk
		if _, err := Open(t.Context(), k.o); !errors.Is(err, ErrCorrupt) {
			t.Errorf("Open returned %v, want ErrCorrupt", err)
		}
	})
}

func TestFormatRisesOnlyWhenCyclesOverlap(t *testing.T) {
	for _, tc := range []struct {
		allowed     bool
		depth, want int
	}{{false, 4, formatVersion}, {true, 1, formatVersion}, {true, 4, overlapFormat}} {
		k := newKit(t, Config{}, func(o *Options) { o.CommitDepth = tc.depth })
		if tc.allowed {
			k.s.AllowOverlap()
		}
		k.add(rec(1, "", "a"))
		k.crash(1, Config{})
		k.add(rec(1, "", "b"))
		text, err := readFile(k.fs, "data/FORMAT", 4096)
		if err != nil || string(text) != formatText(k.s.id, tc.want) {
			t.Errorf("%+v: the format is %q, error %v", tc, text, err)
		}
		if k.s.OverlapsCycles() != (tc.want == overlapFormat) {
			t.Errorf("%+v: after a restart, OverlapsCycles is %v", tc, k.s.OverlapsCycles())
		}
	}
}

func TestCyclesGoOnIfTheFormatCannotRise(t *testing.T) {
	x := newFaulty(t, func(o *Options) { o.CommitDepth = 4 })
	failing := x.ft.Add(vfs.Rule{Op: vfs.OpCreate, Glob: "FORMAT.tmp", Err: syscall.EMFILE})
	x.s.AllowOverlap()
	x.add(rec(1, "", "a"))
	x.add(rec(1, "", "b"))
	if failing.Hits() != 1 || x.s.OverlapsCycles() {
		t.Errorf("%d attempts, and OverlapsCycles is %v", failing.Hits(), x.s.OverlapsCycles())
	}
}
