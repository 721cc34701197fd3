package plog

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/wait"
)

// This file tests recovery and progress on a full disk. The tests of rejected appends are in fault_test.go.

// stage queues batches for the next commit cycle, without triggering that cycle.
func (f *feeder) stage(batches, size int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range batches {
		f.staged = append(f.staged, []record.Record{rec(1, "", value(i, size))})
	}
}

// A node restarts on a disk that other processes have filled. The log is readable even
// though its truncation has to be replayed, and it is intact when there is space again.
func TestStartOnAFullDisk(t *testing.T) {
	const n = 1600 // 6.4 MB of records, so that the segment's index needs more than one page
	k := newKit(t, Config{}, func(o *Options) { o.DirectBytes, o.CheckpointBytes = -1, 32<<20 })
	for i := range n {
		k.f.add(rec(1, "", value(i, 4000)))
	}
	k.f.wait(t, n)
	k.checkpoint()
	if err := k.l.Truncate(t.Context(), n-5); err != nil {
		t.Fatal(err)
	}
	want := k.f.model[:n-5]
	disk := k.fs.Crash(1)
	k.s.Abort()
	k.o.OnCorrupt = func(_ ID, err error) { t.Errorf("said to be corrupt: %v", err) }
	for _, full := range []bool{true, false} {
		disk.SetCapacity(0)
		if full {
			disk.SetCapacity(disk.Used())
		}
		k.o.FS = disk
		s := openStore(t, k.o)
		l := createLog(t, s, testID(1), Config{})
		if b, err := l.Read(1000, n, 1); err != nil || mustHeader(b).BaseOffset != 1000 {
			t.Fatalf("full: %v: read %d bytes, %v", full, len(b), err)
		}
		sameBatches(t, "all", readAll(t, l), want)
		s.Abort()
	}
}

// A crash has left the last direct write to a segment incomplete (torn), and the disk is full at the restart.
// The log must be readable. After space is freed and more is written, another recovery must not mistake the
// torn write for corruption.
func TestTornWriteOnAFullDisk(t *testing.T) {
	k := newKit(t, Config{}, func(o *Options) { o.DirectBytes, o.spacePause = 20<<10, time.Millisecond })
	for i := range 10 {
		k.add(rec(1, "", value(i, 3000)))
	}
	k.add(rec(1, "", value(10, 40_000)))
	k.s.Abort()
	infos, err := k.fs.ReadDir("data/logs/1")
	if err != nil || len(infos) != 1 {
		t.Fatalf("%v, %v", infos, err)
	}
	if err := k.fs.FlipBit("data/logs/1/"+infos[0].Name, infos[0].Size-100); err != nil {
		t.Fatal(err)
	}
	k.fs.SetCapacity(k.fs.Used())
	k.open(Config{})
	before := readAll(t, k.l)
	if len(before) != 10 {
		t.Fatalf("%d batches are left of 10", len(before))
	}
	k.f.add(rec(1, "", "it waits for space"))
	trimmed := make(chan error, 1)
	// The trim holds the log's io lock while it waits for disk space.
	go func() { trimmed <- k.l.Trim(context.Background(), 1) }()
	wait.Until(t, "the trim is queued", func() bool { return k.s.lockedForCycle(k.l) })
	k.fs.SetCapacity(0)
	k.f.wait(t, 11)
	if err := <-trimmed; err != nil {
		t.Fatal(err)
	}
	k.add(rec(1, "", "a later cycle"))
	k.crash(1, Config{})
	if got := readAll(t, k.l); len(got) != 11 || !bytes.Equal(got[0], before[1]) {
		t.Fatalf("%d batches after a crash", len(got))
	}
}

// A trim that waits for disk space holds the log's io lock. Reads must not wait for that lock, even though
// they would normally take it to complete a segment's index.
func TestReadsWhileAnOperationWaitsForSpace(t *testing.T) {
	x := newFaulty(t, func(o *Options) { o.DirectBytes, o.JournalFileBytes, o.spacePause = -1, 64<<10, time.Millisecond })
	for i := range 40 { // fill a segment, whose index is incomplete after the restart
		x.add(rec(1, "", value(i, 3000)))
	}
	if err := x.s.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
	s := openStore(t, x.o)
	l := createLog(t, s, testID(1), Config{})
	f := newFeeder(l)
	x.ft.Add(vfs.Rule{Op: vfs.OpCreate, Err: syscall.ENOSPC})
	x.ft.Add(vfs.Rule{Op: vfs.OpWrite, Glob: "*.seg", Err: syscall.ENOSPC})
	x.ft.Add(vfs.Rule{Op: vfs.OpWrite, Glob: "checkpoint.*", Err: syscall.ENOSPC})
	waits := func() bool {
		select {
		case <-s.journalStall():
			return true
		default:
			return false
		}
	}
	for i := 0; !waits(); i++ {
		if i == 10_000 {
			t.Fatal("the disk is never full")
		}
		end := l.EndOffset() + 1
		f.add(rec(1, "", value(i, 3000)))
		wait.Until(t, "the cycle ends or stalls", func() bool { return l.FlushedOffset() >= end || waits() })
	}
	trimmed := make(chan error, 1)
	go func() { trimmed <- l.Trim(context.Background(), 1) }()
	wait.Until(t, "the trim is queued", func() bool { return s.lockedForCycle(l) })
	read := make(chan error, 1)
	go func() {
		b, err := l.Read(15, 16, 1)
		if err == nil && mustHeader(b).BaseOffset != 15 {
			err = errors.New("another batch")
		}
		read <- err
	}()
	select {
	case err := <-read:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(10 * time.Second):
		t.Error("the reader waits, too")
	}
	x.ft.Clear()
	if err := <-trimmed; err != nil {
		t.Fatal(err)
	}
}

// A direct write to the segments is undone completely if its last batch runs out of disk space. So none of
// its batches may be evicted from memory until the write has finished.
func TestEvictionDuringADirectWrite(t *testing.T) {
	cfg := Config{SegmentBytes: 32 << 10}
	x := newFaulty(t, func(o *Options) { o.DirectBytes = 64 << 10 })
	x.l.SetConfig(cfg)
	for i := range 60 {
		x.add(rec(1, "", value(i, 1000)))
	}
	// The eviction queue keeps its entries for the truncated offsets.
	if err := x.l.Truncate(t.Context(), 10); err != nil {
		t.Fatal(err)
	}
	x.f.rewind(10)
	x.f.model = x.f.model[:10]
	full := x.ft.Add(vfs.Rule{Op: vfs.OpCreate, Glob: "*.seg", Skip: 1, Times: 1, Block: true, Err: syscall.ENOSPC})
	x.f.stage(40, 2000)
	x.l.MarkDirty()
	<-full.Entered()
	x.s.evict(0)
	full.Release()
	x.f.wait(t, 50)
	sameBatches(t, "acknowledged", readAll(t, x.l), x.f.model)
}

// A commit cycle needs another journal file, but the disk is full. The store must write all batches to
// segments, so that it can reuse the old journal files and finish the cycle. This must work even if the cycle
// holds the log's io lock.
func TestFullJournalEmptiesItself(t *testing.T) {
	for name, start := range map[string]func(x *faulty) error{
		"small write": func(x *faulty) error { x.f.stage(1, 12<<10); x.l.MarkDirty(); return nil },
		"direct write": func(x *faulty) error {
			x.s.opts.DirectBytes = 8 << 10
			x.f.stage(1, 12<<10)
			x.l.MarkDirty()
			return nil
		},
		"trim":     func(x *faulty) error { return x.l.Trim(context.Background(), 5) },
		"truncate": func(x *faulty) error { return x.l.Truncate(context.Background(), 20) },
	} {
		t.Run(name, func(t *testing.T) {
			x := newFaulty(t, func(o *Options) {
				o.DirectBytes, o.JournalFileBytes, o.CheckpointBytes, o.spacePause = -1, 64<<10, 1<<30, time.Millisecond
			})
			x.add(rec(1, "", "x"))
			// The journal directory is synced three times: by Open, for the first journal file, and for the spare file.
			wait.Until(t, "a spare journal file", func() bool { return x.ft.Count(vfs.OpSyncDir, "journal") >= 3 })
			// The sync is counted when it begins. The writer takes a request only after the spare file is usable.
			if err := x.s.requestCheckpoint(t.Context(), request{}); err != nil {
				t.Fatal(err)
			}
			full := x.ft.Add(vfs.Rule{Op: vfs.OpCreate, Glob: "journal/*", Block: true, Err: syscall.ENOSPC})
			for range 30 - 1 { // fill the current and the spare journal file; each append uses one page
				x.add(rec(1, "", "x"))
			}
			done := make(chan error, 1)
			go func() { done <- start(x) }()
			wait.Until(t, "the writer and the committer both need a file", func() bool { return full.Waiting() >= 2 })
			x.f.stage(1, 10)
			x.f.Seal() // append a batch while the commit cycle is blocked, as a follower might
			full.Release()
			select {
			case err := <-done:
				if err != nil {
					t.Fatal(err)
				}
			case <-time.After(10 * time.Second):
				t.Fatal("it waits for good")
			}
			if strings.HasSuffix(name, "write") {
				x.f.wait(t, 31)
			}
		})
	}
}

// A replicated batch may be larger than this node's journal files.
func TestBatchLargerThanAJournalFile(t *testing.T) {
	for _, direct := range []int64{-1, 1} {
		k := newKit(t, Config{}, func(o *Options) { o.DirectBytes = direct })
		k.add(rec(1, "", value(1, 3*int(k.o.JournalFileBytes))))
		k.add(rec(1, "", "on it goes"))
		model := k.f.model
		k.crash(1, Config{})
		sameBatches(t, "after a crash", readAll(t, k.l), model)
		k.checkpoint()
		k.crash(1, Config{})
		sameBatches(t, "from segments", readAll(t, k.l), model)
	}
}
