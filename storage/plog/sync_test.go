package plog

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"syscall"
	"testing"

	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/long"
)

// A process exits on a failed sync, and the next one finds data in the page cache that may not be on
// disk. Everything that the new process reports as durable must survive a power loss at any later time.
func TestRestartAfterAFailedSync(t *testing.T) {
	for _, c := range []struct {
		name, glob string
		checkpoint bool // the sync fails during a checkpoint instead of a commit cycle
	}{
		{"the journal", "journal/*", false}, {"a direct write", "1/*.seg", false},
		{"the first copy of the checkpoint", "checkpoint.0", true},
		{"the second copy of the checkpoint", "checkpoint.1", true},
		{"segments", "1/*.seg", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			x := newFaulty(t, func(o *Options) { o.DirectBytes = 20 << 10 })
			// With 30 more logs, the checkpoint spans several disk sectors and so can be partly written.
			for n := range byte(30) {
				f := newFeeder(createLog(t, x.s, testID(10+n), Config{}))
				f.add(rec(1, "", "x"))
				f.wait(t, 1)
			}
			for i := range 10 {
				x.add(rec(1, "", value(i, 3000)))
			}
			if err := x.s.Checkpoint(context.Background()); err != nil {
				t.Fatal(err)
			}
			x.add(rec(1, "", value(10, 3000)))
			x.ft.Add(vfs.Rule{Op: vfs.OpSync, Glob: c.glob, Err: syscall.EIO})
			if c.checkpoint {
				_ = x.s.Checkpoint(context.Background())
			} else {
				x.f.add(rec(1, "", value(11, 30_000))) // large enough for a direct write
			}
			_ = x.f.awaitFailure(t)
			x.s.Abort()

			var images []*vfs.Mem // copies of the disk, as a power loss at various moments would leave it
			photograph := func(op vfs.Op, _ string) {
				if op != vfs.OpSync && op != vfs.OpRemove {
					return
				}
				for range long.Size(5, 30) {
					images = append(images, x.fs.Crash(uint64(len(images))))
				}
			}
			works := vfs.NewFault(x.fs)
			x.o.FS, x.o.Manual = works, true
			var now func(vfs.Op, string)
			works.Watch(func(op vfs.Op, name string) {
				if now != nil {
					now(op, name)
				}
			})
			s := openStore(t, x.o)
			durable := readAll(t, createLog(t, s, testID(1), Config{}))
			if len(durable) < 11 {
				t.Fatalf("%d batches are left of 11", len(durable))
			}
			images = append(images, x.fs.CrashLosingAll())
			now = photograph
			if err := s.Checkpoint(context.Background()); err != nil {
				t.Fatal(err)
			}
			now = nil
			s.Abort()
			x.fs.DropCaches()
			for i, disk := range append(images, x.fs) {
				x.o.FS = disk
				s, err := Open(context.Background(), x.o)
				if err != nil {
					t.Fatalf("power loss %d: %v", i, err)
				}
				sameBatches(t, fmt.Sprint("power loss ", i), readAll(t, createLog(t, s, testID(1), Config{})), durable)
				s.Abort()
			}
		})
	}
}

// The kernel fails to write back a segment file that the store has closed to stay within MaxOpenFiles. A
// later fsync of the reopened file does not report that error. The store must detect the failure anyway.
func TestWriteBackErrorOfAClosedFile(t *testing.T) {
	for _, direct := range []bool{false, true} {
		t.Run(fmt.Sprint("direct=", direct), func(t *testing.T) {
			x := newFaulty(t, func(o *Options) { o.DirectBytes, o.MaxOpenFiles = 20<<10, 1 })
			x.add(rec(1, "", value(1, 3000)))
			if err := x.l.writeBack(1); err != nil {
				t.Fatal(err)
			}
			other := newFeeder(createLog(t, x.s, testID(2), Config{}))
			other.add(rec(1, "", "it takes the place of the first file"))
			other.wait(t, 1)
			if err := other.l.writeBack(1); err != nil {
				t.Fatal(err)
			}
			x.fs.LoseWrites("1/*.seg")
			if direct {
				x.f.add(rec(1, "", value(2, 30_000)))
			} else if err := x.s.Checkpoint(context.Background()); err == nil {
				t.Error("the checkpoint says that all is durable")
			}
			_ = x.f.awaitFailure(t)
			x.s.Abort()
			x.o.FS = x.fs.CrashLosingAll()
			s := openStore(t, x.o)
			if l, ok := s.Log(testID(1)); !ok || l.EndOffset() < 1 {
				t.Fatal("an acknowledged record is lost")
			}
		})
	}
}

// No commit cycle starts while Options.Staging is locked.
func TestCyclesWaitForStaging(t *testing.T) {
	const rounds = 50
	var staging sync.Mutex
	o := testOptions(t, vfs.NewMem())
	o.Staging = &staging
	f := newFeeder(createLog(t, openStore(t, o), testID(1), Config{}))
	for i := range int64(rounds) {
		staging.Lock()
		f.add(rec(1, "a", "1"))
		for range 100 {
			runtime.Gosched() // give the commit goroutine a chance to start a cycle too early
		}
		f.add(rec(1, "b", "2"))
		staging.Unlock()
		f.wait(t, 2*i+2)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.cycles) > rounds {
		t.Errorf("%d cycles for %d times that something was staged", len(f.cycles), rounds)
	}
}
