package plog

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/wait"
)

// realOptions returns the options of a store on the real file system.
func realOptions(t testing.TB) Options {
	return Options{
		Dir: filepath.Join(t.TempDir(), "data"), JournalFileBytes: 1 << 20, MaintenanceInterval: -1, ReserveBytes: -1,
		Fatal: func(err error) { t.Errorf("fatal: %v", err) },
	}
}

func TestRealFiles(t *testing.T) {
	o := realOptions(t)
	o.TailBytes, o.DirectBytes, o.MaxOpenFiles = 64<<10, 100<<10, 3
	s := openStore(t, o)
	l := createLog(t, s, testID(1), Config{SegmentBytes: 1 << 20})
	f := newFeeder(l)
	n := int64(0)
	for i := range 60 {
		for range 1 + i%5 {
			f.add(rec(int64(i), "k", value(i, 3000*(i%17))))
			n++
		}
		f.wait(t, n)
	}
	model := f.model
	sameBatches(t, "live", readAll(t, l), model)
	s.Abort()
	s = openStore(t, o)
	l = createLog(t, s, testID(1), Config{SegmentBytes: 1 << 20})
	sameBatches(t, "after a kill", readAll(t, l), model)
	if err := l.Truncate(context.Background(), n/2); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
	s = openStore(t, o)
	l = createLog(t, s, testID(1), Config{})
	sameBatches(t, "truncated", readAll(t, l), model[:n/2])
}

// A second process cannot open a data directory that is in use.
func TestSecondProcess(t *testing.T) {
	if dir := os.Getenv("CHRONIK_TEST_OPEN"); dir != "" {
		o := realOptions(t)
		o.Dir = dir
		_, err := Open(context.Background(), o)
		fmt.Println("locked:", errors.Is(err, vfs.ErrLocked))
		return
	}
	o := realOptions(t)
	s := openStore(t, o)
	ask := func() string {
		cmd := exec.Command(os.Args[0], "-test.run", "^TestSecondProcess$", "-test.v")
		cmd.Env = append(os.Environ(), "CHRONIK_TEST_OPEN="+o.Dir)
		out, err := cmd.CombinedOutput()
		if err != nil && !strings.Contains(string(out), "goleak") {
			t.Fatalf("%v\n%s", err, out)
		}
		return string(out)
	}
	if out := ask(); !strings.Contains(out, "locked: true") {
		t.Fatalf("another process says\n%s", out)
	}
	s.Abort()
	if out := ask(); !strings.Contains(out, "locked: false") {
		t.Fatalf("after this one has closed it, another process says\n%s", out)
	}
}

func heap() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// In a store with thousands of logs, an idle log needs little memory, and a restart does not access each
// log's files. The long variant has 10,000 logs on the real file system.
//
//test:long
func TestManyLogs(t *testing.T) {
	logs, mem := long.Size[uint64](2000, 10_000), vfs.NewMem()
	heap := func() uint64 { return heap() - uint64(mem.HeapBytes()) }
	o := realOptions(t)
	o.FS, o.JournalFileBytes = long.Size[vfs.FS](mem, vfs.OS()), long.Size[int64](1<<20, 16<<20)
	o.TailBytes, o.MaxOpenFiles = 1<<20, 200
	s := openStore(t, o)
	if err := s.Checkpoint(t.Context()); err != nil { // waits until the spare journal file is allocated
		t.Fatal(err)
	}
	before, goroutines := heap(), runtime.NumGoroutine()
	all := make([]*Log, logs)
	for i := range all {
		all[i] = createLog(t, s, ID{Topic: [16]byte{1, 15: byte(i)}, Partition: int32(i)}, Config{})
	}
	if each := (max(heap(), before) - before) / logs; each > 2<<10 {
		t.Errorf("a log that was never used takes %d bytes", each)
	}
	var mu sync.Mutex
	flushed := uint64(0)
	done := make(chan struct{})
	for i := range all {
		l := all[i]
		l.Bind(once{l: l, done: func() {
			mu.Lock()
			defer mu.Unlock()
			if flushed++; flushed == logs {
				close(done)
			}
		}})
		l.MarkDirty()
	}
	<-done
	start := time.Now()
	if err := s.Checkpoint(context.Background()); err != nil {
		t.Fatal(err)
	}
	t.Logf("the first checkpoint of %d new logs took %v", logs, time.Since(start))
	s.segFiles.Open()
	if open := s.segFiles.Open(); open > 200+flushers {
		t.Errorf("%d files are open", open)
	}
	wait.Until(t, "no more goroutines than without logs", func() bool { return runtime.NumGoroutine() <= goroutines })
	used := heap()
	if each := (used - min(before, used)) / logs; each > 10<<10 {
		t.Errorf("an idle log takes %d bytes", each)
	} else {
		t.Logf("an idle log takes %d bytes", each)
	}
	for _, l := range all {
		l.MarkDirty() // append a second batch, so that the restart has journal entries to replay
	}
	all[0].Bind(nil)
	// The trim changes nothing, but waits for a commit cycle.
	if err := all[0].Trim(context.Background(), 0); err != nil {
		t.Fatal(err)
	}
	s.Abort()
	disk := vfs.NewFault(o.FS)
	o.FS = disk
	s = openStore(t, o)
	if n := len(s.IDs()); n != len(all) {
		t.Fatalf("%d logs after the restart", n)
	}
	// Count file operations instead of time, which BenchmarkRestart measures.
	if calls := disk.Count(vfs.OpAny, ""); calls > len(all)/10 {
		t.Errorf("a restart took %d file operations", calls)
	}
}

// once is a log Owner that appends one batch on each call of Seal, and calls done when the first is durable.
type once struct {
	l    *Log
	done func()
}

func (o once) Seal() {
	b := makeBatch(o.l.EndOffset(), 0, rec(1, "", "hello"))
	o.l.Append(b, mustHeader(b))
}
func (o once) Flushed(end int64, _ *Cycle) {
	if end == 1 {
		o.done()
	}
}
func (o once) Failed(error) {}

// Open accepts a checkpoint file of any size.
func TestCheckpointOfAnySize(t *testing.T) {
	o := realOptions(t)
	s := openStore(t, o)
	if err := s.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	for i := range 2 { // pad both checkpoint files to 5 GiB, as if an earlier checkpoint had been that large
		if err := os.Truncate(s.checkpointName(i), 5<<30); err != nil {
			t.Skip("no sparse files:", err)
		}
	}
	openStore(t, o)
}
