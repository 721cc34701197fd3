package plog

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/storage/vfs"
)

// A segment that was sealed by age keeps its index across a restart: reading its last
// record does not read the earlier ones.
func TestReadOfASegmentSealedByAge(t *testing.T) {
	cfg := Config{SegmentAge: time.Hour}
	k := newKit(t, cfg, func(o *Options) { o.DirectBytes, o.CheckpointBytes = -1, 32<<20 })
	const n = 3000
	for i := range n {
		k.f.add(rec(1, "", value(i, 1000)))
	}
	k.f.wait(t, n)
	k.l.SetHighWatermark(n)
	k.checkpoint()
	k.ck.pass(2 * time.Hour)
	k.maintain()
	if segs := k.l.Segments(); len(segs) != 1 || !segs[0].Sealed {
		t.Fatalf("%+v", segs)
	}
	k.checkpoint()
	disk := k.faulty(cfg)
	for _, most := range []int{2, 1} { // the first read also validates the index
		before := disk.Count(vfs.OpRead, "*.seg")
		if _, err := k.l.Read(n-1, n, 1); err != nil {
			t.Fatal(err)
		}
		if reads := disk.Count(vfs.OpRead, "*.seg") - before; reads > most {
			t.Errorf("one record costs %d reads of the segment", reads)
		}
	}
}

// After a trim removes the record with the highest timestamp, MaxTimestamp searches at
// most one segment, and only once.
func TestMaxTimestampAfterATrim(t *testing.T) {
	cfg := Config{SegmentBytes: 100_000}
	k := newKit(t, cfg, func(o *Options) { o.DirectBytes, o.CheckpointBytes = -1, 8<<20 })
	k.f.add(rec(1_000_000, "", "from a clock that was ahead"))
	const n = 1000
	for i := range n {
		k.f.add(rec(int64(i), "", value(i, 1000)))
	}
	k.f.wait(t, n+1)
	k.checkpoint()
	disk := k.faulty(cfg)
	if err := k.l.Trim(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	for _, most := range []int{8, 2} {
		before := disk.Count(vfs.OpRead, "*.seg")
		offset, ts, ok, err := k.l.MaxTimestamp(n + 1)
		if err != nil || !ok || offset != n || ts != n-1 {
			t.Fatalf("got %d at %d: %v, %v", offset, ts, ok, err)
		}
		if reads := disk.Count(vfs.OpRead, "*.seg") - before; reads > most {
			t.Errorf("%d reads of %d segments", reads, len(k.l.Segments()))
		}
	}
}

func TestMaxTimestampWhileTrimmed(t *testing.T) {
	cfg := Config{SegmentBytes: 100_000}
	k := newKit(t, cfg, func(o *Options) { o.DirectBytes, o.CheckpointBytes = -1, 8<<20 })
	const n = 300
	for i := range n {
		k.f.add(rec(int64(i), "", value(i, 1000)))
	}
	k.f.wait(t, n)
	k.checkpoint()
	disk := k.faulty(cfg)
	if err := k.l.Trim(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	// Validate the index now; the read that does so holds a lock that would block the trim below.
	if _, err := k.l.Read(1, n, 1); err != nil {
		t.Fatal(err)
	}
	read := disk.Add(vfs.Rule{Op: vfs.OpRead, Glob: "*.seg", Times: 1, Block: true})
	var wg sync.WaitGroup
	defer wg.Wait()
	defer read.Remove()
	wg.Go(func() {
		if offset, _, ok, err := k.l.MaxTimestamp(n); err != nil || !ok || offset != n-1 {
			t.Errorf("got %d: %v, %v", offset, ok, err)
		}
	})
	<-read.Entered()
	if err := k.l.Trim(t.Context(), n/2); err != nil {
		t.Error(err)
	}
}

// A reader opens a segment file just before the file is removed. The store must not keep that handle open,
// because the disk space would then not be freed.
func TestSpaceOfARemovedSegment(t *testing.T) {
	cfg := Config{SegmentBytes: 100_000}
	k := newKit(t, cfg, func(o *Options) { o.DirectBytes, o.CheckpointBytes = -1, 8<<20 })
	disk := k.faulty(cfg)
	for i := range 150 {
		k.f.add(rec(1, "", value(i, 1000)))
	}
	k.f.wait(t, 150)
	k.checkpoint()
	k.l.mu.Lock()
	view, _ := k.l.find(0) // copy the first segment's metadata, as Log.Read does before it opens the file
	k.l.mu.Unlock()
	var once sync.Once
	disk.Watch(func(op vfs.Op, name string) {
		if op == vfs.OpRemove && strings.HasSuffix(name, ".seg") {
			once.Do(func() {
				if _, _, err := view.ReadNext(k.s.segFiles, 0, 150, 1); err != nil {
					t.Error(err)
				}
			})
		}
	})
	used := k.fs.Used()
	if err := k.l.Trim(t.Context(), 120); err != nil {
		t.Fatal(err)
	}
	k.checkpoint()
	if freed := used - k.fs.Used(); freed < 90_000 {
		t.Fatalf("%d bytes came back of a segment of 100000", freed)
	}
}
