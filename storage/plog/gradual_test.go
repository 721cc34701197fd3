package plog

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/storage/journal"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/wait"
)

// gradualDisk is a vfs.Gradual that records how many bytes each call gives the disk to do.
type gradualDisk struct {
	*vfs.Mem
	free    atomic.Int64
	zeros   atomic.Int64  // the bytes that have filled new journal files
	perByte time.Duration // of writeback

	mu                       sync.Mutex
	unwritten                map[string]int64 // by segment or snapshot, the bytes that its next sync has to write
	largestWrite, largestCut int64
	writtenBack              int64
	writeBackErr             error
}

// firstJournalBytes is the default of journal.Options.FirstBytes.
const firstJournalBytes = 4 << 20

type gradualFile struct {
	vfs.File
	disk *gradualDisk
	name string
}

type zeroedFile struct {
	vfs.File
	disk *gradualDisk
}

func (f zeroedFile) WriteAt(b []byte, at int64) (int, error) {
	if bytes.Count(b, []byte{0}) == len(b) {
		defer f.disk.zeros.Add(int64(len(b)))
	}
	return f.File.WriteAt(b, at)
}

func newGradualDisk() *gradualDisk {
	d := &gradualDisk{Mem: vfs.NewMem(), unwritten: map[string]int64{}, perByte: 50 * time.Nanosecond}
	d.free.Store(1 << 40)
	return d
}

func (d *gradualDisk) locked(fn func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fn()
}

func (d *gradualDisk) Free(string) (free, total int64, err error) { return d.free.Load(), 1 << 40, nil }

func (d *gradualDisk) Create(name string) (vfs.File, error) {
	f, err := d.Mem.Create(name)
	if err == nil && strings.HasPrefix(name, "data/journal/") {
		return zeroedFile{f, d}, nil
	}
	if err != nil || !strings.HasPrefix(name, "data/logs/") {
		return f, err
	}
	return gradualFile{f, d, name}, nil
}

func (f gradualFile) WriteAt(b []byte, at int64) (int, error) {
	f.disk.locked(func() { f.disk.unwritten[f.name] += int64(len(b)) })
	return f.File.WriteAt(b, at)
}

func (f gradualFile) Sync() error {
	d := f.disk
	d.locked(func() { d.largestWrite, d.unwritten[f.name] = max(d.largestWrite, d.unwritten[f.name]), 0 })
	return f.File.Sync()
}

func (d *gradualDisk) WriteBack(ranges []vfs.Range) (err error) {
	d.locked(func() {
		before := d.writtenBack
		for _, r := range ranges {
			d.unwritten[r.Name] -= r.Bytes
			d.writtenBack += r.Bytes
		}
		d.largestWrite, err = max(d.largestWrite, d.writtenBack-before), d.writeBackErr
	})
	return err
}

func (d *gradualDisk) Shrink(name string, n int64) int64 {
	f, err := d.Mem.Open(name)
	if err != nil {
		return 0
	}
	defer f.Close()
	size, _ := f.Size()
	d.locked(func() { d.largestCut = max(d.largestCut, min(n, size)) })
	_ = f.Truncate(max(size-n, 0))
	return max(size-n, 0)
}

func (d *gradualDisk) Remove(name string) error {
	if info, err := d.Stat(name); err == nil && !strings.HasPrefix(name, "data/journal/") {
		d.locked(func() { d.largestCut = max(d.largestCut, info.Size) })
	}
	return d.Mem.Remove(name)
}

func (d *gradualDisk) deletedBytes() (n int64) {
	infos, _ := d.ReadDir("data/deleted")
	for _, info := range infos {
		n += info.Size
	}
	return n
}

// options has a clock that only writeback advances, so that the store keeps counting as serving live writes.
func (d *gradualDisk) options(t *testing.T) Options {
	o := testOptions(t, d)
	o.JournalFileBytes, o.DirectBytes, o.MaintenanceRate = 8<<20, -1, -1
	o.Monotonic = func() (now time.Duration) {
		d.locked(func() { now = time.Duration(d.writtenBack) * d.perByte })
		return now
	}
	var ticks atomic.Int64
	o.Now = func() time.Time { return time.UnixMicro(ticks.Add(1)) }
	o.sleep = func(context.Context, time.Duration) {}
	return o
}

// fillLog appends 3 MB in one commit cycle. Every second record has the same key.
func fillLog(t *testing.T, s *Store, cfg Config) *Log {
	// Zeros take no time on this disk, so they would enlarge the steps.
	wait.Until(t, "the spare journal file is filled", func() bool {
		return s.opts.FS.(*gradualDisk).zeros.Load() >= firstJournalBytes+s.opts.JournalFileBytes
	})
	l := createLog(t, s, testID(1), cfg)
	f := newFeeder(l)
	s.opts.Staging.Lock()
	for i := range 30 {
		f.add(rec(1, string(rune('a'+i%2*i)), value(i, 100_000)))
	}
	s.opts.Staging.Unlock()
	f.wait(t, 30)
	l.SetCommitted(30, 30)
	return l
}

func TestBackgroundWritesReachTheDiskInSteps(t *testing.T) {
	for name, work := range map[string]func(*gradualDisk, *Store, *Log) error{
		"write-behind": func(_ *gradualDisk, s *Store, _ *Log) error { return s.writeBehind() },
		"checkpoint":   func(_ *gradualDisk, s *Store, _ *Log) error { return s.Checkpoint(t.Context()) },
		"snapshot":     func(_ *gradualDisk, _ *Store, l *Log) error { return l.SaveState(30, make([]byte, 1<<20)) },
		"compaction": func(d *gradualDisk, s *Store, _ *Log) error {
			err := s.Checkpoint(t.Context())
			d.locked(func() { d.writtenBack = 0 })
			return errors.Join(err, s.Maintain(t.Context()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newGradualDisk()
			s := openStore(t, d.options(t))
			l := fillLog(t, s, Config{Compact: true, SegmentBytes: 2 << 20})
			wait.Until(t, "the commit cycle has ended", func() bool { _, busy := s.Turns(); return !busy })
			err := work(d, s, l)
			d.locked(func() {
				if err != nil || d.writtenBack < 1e6 || d.largestWrite > minWritebackStep {
					t.Errorf("%d bytes were written back, and the disk got %d at once: %v", d.writtenBack, d.largestWrite, err)
				}
			})
		})
	}
}

func TestWritebackStepsGrowOnAFastDisk(t *testing.T) {
	d := newGradualDisk()
	d.perByte = 2 * time.Nanosecond
	err := fillLog(t, openStore(t, d.options(t)), Config{}).SaveState(30, make([]byte, 16<<20))
	d.locked(func() {
		if took := time.Duration(d.largestWrite) * d.perByte; err != nil || took < writebackTime/2 || took > writebackTime {
			t.Errorf("the longest step took %v: %v", took, err)
		}
	})
}

// pacedStore is a store of which only the pacing works. Each step takes 3 ms, which keeps its size.
func pacedStore(t *testing.T, pause func()) *Store {
	s := &Store{running: t.Context(), writebackTurn: make(chan struct{}, 1)}
	var now atomic.Int64
	s.opts.Monotonic = func() time.Duration { return time.Duration(now.Add(int64(3 * time.Millisecond))) }
	s.opts.sleep = func(context.Context, time.Duration) { pause() }
	return s
}

func TestStepsFollowTheLiveWritesGradually(t *testing.T) {
	const steps, direct = 1000, 64 << 10
	for name, c := range map[string]struct {
		cycle, every int64 // a commit cycle of these bytes precedes every nth step
		largest      int64
		behind       bool
	}{
		"occasional batches": {cycle: 100 << 10, every: 20, largest: direct / 4},
		"heavy load":         {cycle: 1 << 20, every: 1, largest: 2 << 20, behind: true},
	} {
		pauses := 0
		s := pacedStore(t, func() { pauses++ })
		s.measuredDirect.Store(direct)
		p := s.newPacer(&s.committedBytes)
		var sent, largest int64
		for i := range int64(steps) {
			if i%c.every == 0 {
				s.committedBytes.Add(c.cycle)
			}
			_ = p.step(func(room int64) (bool, error) {
				sent, largest = sent+room, max(largest, room)
				return true, nil
			})
		}
		if live := s.committedBytes.Load(); largest > c.largest || sent < 2*(live-catchUpSteps*c.cycle) || (pauses == 0) != c.behind {
			t.Errorf("%s: %d bytes for %d live ones, up to %d at once, with %d pauses", name, sent, live, largest, pauses)
		}
	}
}

func TestBackgroundWorkTakesTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resume := make(chan struct{})
		s := pacedStore(t, func() { <-resume })
		var steps atomic.Int64
		for range 3 {
			go func() {
				p := s.newPacer(&s.committedBytes)
				_ = p.step(func(int64) (bool, error) { steps.Add(1); return true, nil })
			}()
		}
		for pauses := range int64(3) {
			if synctest.Wait(); steps.Load() != pauses+1 {
				t.Errorf("%d steps after %d pauses", steps.Load(), pauses)
			}
			resume <- struct{}{}
		}
	})
}

func TestSpareJournalFileIsPacedByLiveWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, resume := newGradualDisk(), make(chan struct{})
		o := d.options(t)
		o.sleep = func(ctx context.Context, _ time.Duration) {
			select {
			case <-resume:
			case <-ctx.Done():
			}
		}
		expectZeros := func(when string, want int64) {
			synctest.Wait()
			if got := d.zeros.Swap(0); got != want {
				t.Errorf("%s: %d zeros, want %d", when, got, want)
			}
		}
		s := openStore(t, o)
		expectZeros("without live writes", firstJournalBytes+o.JournalFileBytes)
		f := newFeeder(createLog(t, s, testID(1), Config{}))
		for i := range int64(5) { // the last one begins the second file
			f.add(rec(1, "", value(0, 1e6)))
			f.wait(t, i+1)
		}
		expectZeros("until the first pause", minWritebackStep)
		if err := s.requestCheckpoint(t.Context(), request{}); err != nil { // the background writer is not occupied
			t.Error(err)
		}
		close(resume)
		expectZeros("after the pauses", o.JournalFileBytes-minWritebackStep)
	})
}

func TestFailedWritebackIsFatal(t *testing.T) {
	d := newGradualDisk()
	d.writeBackErr = vfs.SyncFailed("file", errors.New("input/output error"))
	o := d.options(t)
	o.Fatal = func(error) {}
	s := openStore(t, o)
	if err := fillLog(t, s, Config{}).SaveState(30, make([]byte, 1<<20)); err == nil || s.failure() == nil {
		t.Errorf("%v; the store: %v", err, s.failure())
	}
}

func TestLargeFilesAreDeletedInSteps(t *testing.T) {
	for name, c := range map[string]struct {
		after  func(*testing.T, *gradualDisk, *Store, Options, chan struct{})
		atOnce bool
	}{
		"time passes": {after: func(_ *testing.T, _ *gradualDisk, _ *Store, _ Options, pauses chan struct{}) { close(pauses) }},
		"a crash": {after: func(t *testing.T, _ *gradualDisk, s *Store, o Options, pauses chan struct{}) {
			s.Abort()
			close(pauses)
			openStore(t, o)
		}},
		"space is short": {atOnce: true, after: func(_ *testing.T, d *gradualDisk, _ *Store, _ Options, pauses chan struct{}) {
			d.free.Store(1 << 20)
			pauses <- struct{}{}
		}},
		"a shutdown": {atOnce: true, after: func(t *testing.T, _ *gradualDisk, s *Store, _ Options, _ chan struct{}) {
			if err := s.Close(t.Context()); err != nil {
				t.Error(err)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			d, pauses := newGradualDisk(), make(chan struct{})
			var paused atomic.Bool
			o := d.options(t)
			o.sleep = func(ctx context.Context, d time.Duration) {
				if d != deletionPause {
					return
				}
				paused.Store(true)
				select {
				case <-pauses:
				case <-ctx.Done():
				}
			}
			s := openStore(t, o)
			l := fillLog(t, s, Config{})
			if err := errors.Join(s.Checkpoint(t.Context()), s.Delete(t.Context(), l.id), s.Checkpoint(t.Context())); err != nil {
				t.Fatal(err)
			}
			wait.Until(t, "the deleter pauses", paused.Load)
			if left := d.deletedBytes(); left < 3e6-minDeletionStep {
				t.Fatalf("%d bytes are left after one step", left)
			}
			c.after(t, d, s, o, pauses)
			wait.Until(t, "the file is gone", func() bool { return d.deletedBytes() == 0 })
			d.locked(func() {
				if d.largestCut > minDeletionStep != c.atOnce {
					t.Errorf("the disk freed %d bytes at once", d.largestCut)
				}
			})
		})
	}
}

func TestDeletionStepGrowsWithTheBacklog(t *testing.T) {
	var d deletions
	d.add(deletedFile{bytes: 1 << 40})
	if _, step, total := d.first(); time.Duration(total/step)*deletionPause > deletionTime {
		t.Errorf("%d bytes in steps of %d", total, step)
	}
}

func TestSlowDiskIsWrittenDirectlyEarlier(t *testing.T) {
	const most, cycle = 512 << 10, 200 << 10
	for name, c := range map[string]struct {
		latency         time.Duration
		bytesPerSecond  int64
		stall           time.Duration
		least, greatest int // direct cycles of 1,000
	}{
		"fast":            {latency: 300 * time.Microsecond, bytesPerSecond: 500e6},
		"distant":         {latency: 5 * time.Millisecond, bytesPerSecond: 500e6},
		"fast, one stall": {latency: 300 * time.Microsecond, bytesPerSecond: 500e6, stall: time.Second},
		"capped":          {latency: 2 * time.Millisecond, bytesPerSecond: 30e6, least: 970, greatest: 999},
	} {
		var r diskRate
		r.observe(100, c.latency)
		r.observe(cycle, c.latency+c.stall)
		direct := 0
		for range 1000 {
			if cycle >= r.directBytes(most) {
				direct++
				r.forget()
			} else {
				r.observe(cycle, c.latency+time.Duration(cycle*int64(time.Second)/c.bytesPerSecond))
			}
		}
		if direct < c.least || direct > c.greatest {
			t.Errorf("%s: %d direct cycles", name, direct)
		}
	}
}

// Otherwise the first direct write would sync megabytes within its commit cycle.
func TestSlowDiskKeepsFewBytesOnlyInTheJournal(t *testing.T) {
	d := newGradualDisk()
	o := d.options(t)
	o.DirectBytes = 0
	var ticks atomic.Int64
	o.Now = func() time.Time { return time.UnixMilli(10 * ticks.Add(1)) }
	s := openStore(t, o)
	f := newFeeder(createLog(t, s, testID(1), Config{}))
	for i := range int64(30) {
		f.add(rec(1, "", value(0, 70_000)))
		f.wait(t, i+1)
	}
	if direct, behind := s.directBytes(), s.writeBehindBytes(); direct > 70_000 || behind > direct {
		t.Errorf("direct writes from %d bytes, and write-behind from %d", direct, behind)
	}
	next := int64(30)
	wait.Until(t, "small writes are written back", func() (done bool) {
		f.add(rec(1, "", value(0, 10_000)))
		next++
		f.wait(t, next)
		d.locked(func() { done = d.writtenBack > 0 })
		return done
	})
	if next*10_000 >= s.opts.WriteBehindBytes {
		t.Errorf("write-behind began after %d records", next)
	}
}

// slowJournal is a disk whose journal files take 3 ms to sync. It counts those that are used without zeros.
type slowJournal struct {
	*gradualDisk
	unzeroed     atomic.Int64
	live         atomic.Bool // a record has been committed
	largestZeros int64       // per sync since then; mu guards it
}

type slowJournalFile struct {
	vfs.File
	disk  *slowJournal
	zeros int64 // since the last sync; disk.mu guards it
}

func (d *slowJournal) Create(name string) (vfs.File, error) {
	f, err := d.gradualDisk.Create(name)
	if err != nil || !strings.HasSuffix(name, ".journal") {
		return f, err
	}
	return &slowJournalFile{File: f, disk: d}, nil
}

func (f *slowJournalFile) WriteAt(b []byte, at int64) (int, error) {
	if f.disk.live.Load() && bytes.Count(b, []byte{0}) == len(b) {
		f.disk.locked(func() { f.zeros += int64(len(b)) })
	}
	return f.File.WriteAt(b, at)
}

func (f *slowJournalFile) Sync() error {
	f.disk.locked(func() { f.disk.largestZeros, f.zeros = max(f.disk.largestZeros, f.zeros), 0 })
	sleep(context.Background(), 3*time.Millisecond)
	return f.File.Sync()
}

func (f *slowJournalFile) Truncate(size int64) error {
	f.disk.unzeroed.Add(1)
	return f.File.Truncate(size)
}

//test:norace
//test:long
func TestFirstSpareIsReadyBeforeTheSmallFirstFileIsFull(t *testing.T) {
	long.Only(t)
	// This disk looks slow, so by default it soon writes the larger records directly. A DirectBytes of -1 prevents that.
	for _, c := range []struct{ size, records, directBytes int }{{20_000, 250, 0}, {100_000, 400, 0}, {100_000, 50, -1}} {
		synctest.Test(t, func(t *testing.T) {
			d, s := writeWithSlowJournal(t, c.directBytes, c.size, c.records)
			if n := s.journaledBytes.Load(); n <= firstJournalBytes {
				t.Fatalf("%+v: %d journaled bytes do not fill the first file", c, n)
			}
			if n := d.unzeroed.Load(); n > 0 {
				t.Errorf("%+v: %d journal files were used without zeros", c, n)
			}
		})
	}
}

func TestStepsOfASpareAreLimited(t *testing.T) {
	for _, c := range []struct {
		name        string
		size, limit int
	}{{"direct", 900_000, unpacedStep}, {"journaled", 400_000, maxWritebackStep}} {
		synctest.Test(t, func(t *testing.T) {
			d, _ := writeWithSlowJournal(t, 0, c.size, 10)
			d.locked(func() {
				if n := d.largestZeros; n == 0 || n > int64(c.limit) {
					t.Errorf("%s writes: the largest step of zeros has %d bytes", c.name, n)
				}
			})
		})
	}
}

func TestDirectWriteCountsAsOneJournalPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s := writeWithSlowJournal(t, 0, 900_000, 10)
		synctest.Wait()
		if n := s.journaledBytes.Load(); n != 10*journal.PageBytes {
			t.Errorf("10 direct writes count as %d journaled bytes", n)
		}
	})
}

// writeWithSlowJournal commits records to a new store, one at a time.
func writeWithSlowJournal(t *testing.T, directBytes, size, records int) (*slowJournal, *Store) {
	d := &slowJournal{gradualDisk: newGradualDisk()}
	o := d.options(t)
	o.FS, o.JournalFileBytes, o.DirectBytes, o.Now, o.Monotonic, o.sleep = d, 64<<20, int64(directBytes), nil, nil, nil
	s := openStore(t, o)
	f := newFeeder(createLog(t, s, testID(1), Config{}))
	for i := range int64(records) {
		f.add(rec(1, "", value(0, size)))
		f.wait(t, i+1)
		d.live.Store(true)
	}
	return d, s
}
