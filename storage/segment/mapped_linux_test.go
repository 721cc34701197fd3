package segment

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
)

// countingFile counts the system calls that read a file.
type countingFile struct {
	vfs.File
	reads atomic.Int64
}

func (f *countingFile) ReadAt(b []byte, at int64) (int, error) {
	f.reads.Add(1)
	return f.File.ReadAt(b, at)
}

// diskKit is a kit on the machine's file system, whose segment stays in use.
type diskKit struct {
	*kit
	handle  *Handle
	file    *countingFile
	release func()
}

func newDiskKit(t *testing.T, batches int) *diskKit {
	k, dir := &diskKit{kit: newKit(t, 0)}, t.TempDir()
	k.files = NewFiles(vfs.OS(), 2, false, func(err error) { t.Error(err) })
	k.s.Name, k.s.Index.Name = filepath.Join(dir, "s.seg"), filepath.Join(dir, "s.idx")
	k.fill(rand.New(rand.NewPCG(1, 1)), batches, 40_000)
	h, err := k.files.Get(k.s.Name)
	k.must(err)
	k.handle, k.file, k.release = h, &countingFile{File: h.f}, sync.OnceFunc(h.Release)
	t.Cleanup(k.release)
	h.f = k.file
	return k
}

func (k *diskKit) must(err error) {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
}

// readAll compares every batch with what ReadPart returns, and returns the number of system calls.
func (k *diskKit) readAll() int64 {
	k.t.Helper()
	before := k.file.reads.Load()
	for _, b := range k.batches {
		if got := k.s.ReadPart(k.files, make([]byte, len(b.B)), b.Base, record.HeaderLen); !bytes.Equal(got, b.B) {
			k.t.Errorf("the batch at offset %d has other bytes", b.Base)
			break
		}
	}
	return k.file.reads.Load() - before
}

// mappings asks the kernel how many windows the segment has.
func (k *diskKit) mappings() int {
	maps, err := os.ReadFile("/proc/self/maps")
	k.must(err)
	return strings.Count(string(maps), k.s.Name)
}

func TestCachedPartsNeedNoSystemCall(t *testing.T) {
	k := newDiskKit(t, 300)
	if reads := k.readAll(); reads != 1 || k.s.End.Pos/windowBytes != 1 {
		t.Errorf("%d reads of %d bytes; only the batch across two windows needs a read", reads, k.s.End.Pos)
	}
}

func TestWindowsShowEveryChange(t *testing.T) {
	replace := func(k *diskKit) {
		k.s.End, k.s.Index, k.batches = Start(0), Index{Name: k.s.Index.Name, Ready: true}, nil
		k.must(k.s.TruncateFile(k.files))
		k.fill(rand.New(rand.NewPCG(2, 2)), 10, 40_000)
	}
	for name, change := range map[string]func(*diskKit){
		"append":     func(k *diskKit) { k.fill(rand.New(rand.NewPCG(2, 2)), 10, 40_000) },
		"truncation": replace,
		"repair": func(k *diskKit) {
			b := k.batches[0].B
			b[len(b)-1]++
			_, err := k.handle.WriteAt(b, HeaderBytes)
			k.must(err)
		},
		"another file of that name": func(k *diskKit) {
			k.must(os.Remove(k.s.Name))
			k.files.Forget(k.s.Name)
			replace(k)
		},
	} {
		t.Run(name, func(t *testing.T) {
			k := newDiskKit(t, 20)
			if reads := k.readAll(); reads != 0 {
				t.Fatalf("%d reads before the change", reads)
			}
			change(k)
			k.readAll()
		})
	}
}

func TestPageFaultFailsOnlyTheRead(t *testing.T) {
	k := newDiskKit(t, 20)
	k.readAll()
	k.must(os.Truncate(k.s.Name, HeaderBytes))
	if got := k.s.ReadPart(k.files, make([]byte, 100), k.batches[19].Base, record.HeaderLen); got != nil || k.mappings() != 0 {
		t.Errorf("read %d bytes beyond the end of the file, and %d windows remain", len(got), k.mappings())
	}
	if debug.SetPanicOnFault(false) {
		t.Error("later faults of this goroutine would be recoverable")
	}
}

func TestUncachedWindowIsNotMapped(t *testing.T) {
	k := newDiskKit(t, 20)
	k.s.End.Pos = windowBytes
	k.must(k.handle.Truncate(windowBytes)) // The page cache lacks the new pages.
	if reads := k.readAll(); reads == 0 || k.mappings() != 0 {
		t.Errorf("%d reads, %d windows", reads, k.mappings())
	}
}

func TestFileIsUnmapped(t *testing.T) {
	for name, end := range map[string]func(*diskKit){
		"for a scrub": func(k *diskKit) { k.s.DropCache(k.files) },
		"for removal": func(k *diskKit) { k.files.Forget(k.s.Name) },
		"to make room for other files": func(k *diskKit) {
			k.release()
			for _, other := range []string{"1", "2"} {
				h, err := k.files.Create(filepath.Join(filepath.Dir(k.s.Name), other))
				k.must(err)
				h.Release()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			k := newDiskKit(t, 20)
			k.readAll()
			before := k.mappings()
			end(k)
			if before != 1 || k.mappings() != 0 {
				t.Errorf("%d windows before, and %d after", before, k.mappings())
			}
		})
	}
}

func TestWindowsAreLimitedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newDiskKit(t, 300)
		k.files.maxMapped = windowBytes
		for range 2 {
			if reads := k.readAll(); reads <= 1 || k.mappings() != 1 {
				t.Errorf("%d reads and %d windows, with room for one of two windows", reads, k.mappings())
			}
			time.Sleep(windowLife)
			synctest.Wait()
			if k.mappings() != 0 {
				t.Errorf("%d windows have not expired", k.mappings())
			}
		}
	})
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(16 << 30))
	if disk, memory := mappedLimit(vfs.OS()), mappedLimit(vfs.NewMem()); disk != 1<<30 || memory != 0 {
		t.Errorf("the limits are %d on a disk, and %d in memory", disk, memory)
	}
}

func TestReadsWhileWindowsAreUnmapped(t *testing.T) {
	k := newDiskKit(t, 20)
	var readers sync.WaitGroup
	for range 4 {
		readers.Go(func() {
			for range 50 {
				k.readAll()
				k.files.Forget(k.s.Name)
			}
		})
	}
	readers.Wait()
	if n := k.mappings(); n != 0 {
		t.Errorf("%d windows remain", n)
	}
}
