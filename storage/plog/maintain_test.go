package plog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/wait"
)

// clocks are a fake wall clock and a fake monotonic clock.
type clocks struct {
	mu   sync.Mutex
	wall time.Time
	mono time.Duration
}

func newClocks() *clocks { return &clocks{wall: time.UnixMilli(1_000_000_000_000)} }

func (c *clocks) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.wall
}

func (c *clocks) monotonic() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mono
}

// pass advances both clocks.
func (c *clocks) pass(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wall, c.mono = c.wall.Add(d), c.mono+d
}

// jump moves only the wall clock.
func (c *clocks) jump(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wall = c.wall.Add(d)
}

// kit is the common test fixture: a store on an in-memory disk with fake clocks, one log, and its feeder.
type kit struct {
	t  *testing.T
	fs *vfs.Mem
	o  Options
	ck *clocks
	p  *pauser // injects random pauses and faults; nil in most tests
	s  *Store
	l  *Log
	f  *feeder
}

func newKit(t *testing.T, cfg Config, tune ...func(*Options)) *kit {
	k := &kit{t: t, fs: vfs.NewMem(), ck: newClocks()}
	k.o = testOptions(t, k.fs)
	k.o.Now, k.o.Monotonic, k.o.MaintenanceRate = k.ck.now, k.ck.monotonic, -1
	k.o.TailBytes = 1 // disable the batch cache, so that batches are read from segments once they are there
	for _, f := range tune {
		f(&k.o)
	}
	k.open(cfg)
	return k
}

func (k *kit) open(cfg Config) {
	if k.p != nil {
		k.o.pause = k.p.pause
		k.openOver(k.p.over(k.fs), cfg)
		return
	}
	k.openOver(k.fs, cfg)
}

// openOver opens the store on a file system that wraps the kit's disk.
func (k *kit) openOver(disk vfs.FS, cfg Config) {
	k.o.FS = disk
	var err error
	if k.s, err = Open(context.Background(), k.o); err != nil {
		k.t.Fatalf("%v\n%s", err, describe(k.fs, k.o))
	}
	if k.p == nil { // tests with a pauser abort the store themselves
		k.t.Cleanup(k.s.Abort)
	}
	k.l = createLog(k.t, k.s, testID(1), cfg)
	k.f = newFeeder(k.l)
}

// crash simulates a power loss and reopens the store.
func (k *kit) crash(seed uint64, cfg Config) {
	k.t.Helper()
	disk := k.fs.Crash(seed)
	k.s.Abort()
	k.fs = disk
	k.open(cfg)
}

func (k *kit) add(recs ...record.Record) {
	k.t.Helper()
	end := k.l.EndOffset() + int64(len(recs))
	k.f.add(recs...)
	k.f.wait(k.t, end)
	k.l.SetHighWatermark(end)
}

func (k *kit) checkpoint() {
	k.t.Helper()
	if err := k.s.Checkpoint(context.Background()); err != nil {
		k.t.Fatal(err)
	}
}

func (k *kit) maintain() {
	k.t.Helper()
	if err := k.s.Maintain(context.Background()); err != nil {
		k.t.Fatal(err)
	}
}

func (k *kit) ms() int64 { return k.ck.now().UnixMilli() }

func TestRetentionByTime(t *testing.T) {
	k := newKit(t, Config{SegmentBytes: 1100, Delete: true, Retention: time.Hour})
	for range 10 {
		k.add(rec(k.ms(), "", value(1, 400)))
		k.ck.pass(10 * time.Minute)
	}
	k.maintain()
	// The records are now 100, 90, … 10 minutes old, two per segment, so the first two segments have expired.
	if start := k.l.StartOffset(); start != 4 {
		t.Fatalf("the log starts at %d", start)
	}
	if _, err := k.l.Read(3, 10, 1); !errors.Is(err, ErrTrimmed) {
		t.Fatalf("got %v", err)
	}
	infos, _ := k.fs.ReadDir("data/logs/1")
	if len(infos) > 4 {
		t.Fatalf("files were not removed: %v", infos)
	}
	k.ck.pass(24 * time.Hour)
	k.maintain()
	if start, end := k.l.StartOffset(), k.l.EndOffset(); start != 10 || end != 10 || len(k.l.Segments()) != 0 {
		t.Fatalf("start %d, end %d, segments %v: an idle log keeps what has expired", start, end, k.l.Segments())
	}
	k.crash(1, Config{})
	if start, end := k.l.StartOffset(), k.l.EndOffset(); start != 10 || end != 10 {
		t.Fatalf("after a crash: start %d, end %d", start, end)
	}
	k.add(rec(k.ms(), "", "next"))
	if b, err := k.l.Read(10, 11, 100); err != nil || len(b) == 0 {
		t.Fatalf("%v, %v", b, err)
	}
}

func TestRetentionStaysBelowTheWatermark(t *testing.T) {
	k := newKit(t, Config{SegmentBytes: 1100, Delete: true, Retention: time.Hour})
	for range 10 {
		k.add(rec(k.ms(), "", value(1, 400)))
	}
	k.l.SetHighWatermark(5)
	k.ck.pass(24 * time.Hour)
	k.maintain()
	if start := k.l.StartOffset(); start != 4 {
		t.Fatalf("the log starts at %d, the watermark is 5", start)
	}
}

// The records are 100, 90, … 10 minutes old, two per segment.
func TestLocalRetention(t *testing.T) {
	const minute = 60_000
	for name, c := range map[string]struct {
		cfg                            Config
		uploaded, age, ahead, hw, want int64
	}{
		"nothing is uploaded":            {cfg: Config{LocalRetention: 1e6}},
		"only whole uploaded segments":   {cfg: Config{LocalRetention: 1e6}, uploaded: 5, want: 4},
		"by time":                        {cfg: Config{LocalRetention: 80 * time.Minute}, uploaded: 10, want: 2},
		"by size":                        {cfg: Config{LocalRetentionBytes: 2000}, uploaded: 10, want: 6},
		"never the last segment":         {cfg: Config{LocalRetention: 1e6}, uploaded: 10, want: 8},
		"nor the last committed record":  {cfg: Config{LocalRetention: 1e6}, uploaded: 10, hw: 6, want: 4},
		"timestamps in the future":       {cfg: Config{LocalRetention: 1e6}, uploaded: 10, ahead: 1000 * minute, want: 8},
		"retention without an upload":    {cfg: Config{Retention: 45 * time.Minute}, uploaded: 2, age: 90 * minute, want: 6},
		"retention after newer uploaded": {cfg: Config{Retention: 45 * time.Minute}, uploaded: 2, age: minute, want: 2},
	} {
		k := newKit(t, Config{SegmentBytes: 1100})
		for range 10 {
			k.add(rec(k.ms()+c.ahead, "", value(1, 400)))
			k.checkpoint()
			k.ck.pass(10 * time.Minute)
		}
		c.cfg.SegmentBytes, c.cfg.Delete = 1100, true
		k.l.SetUploaded(c.uploaded, k.ms()-c.age)
		k.l.SetConfig(c.cfg)
		k.l.SetHighWatermark(cmp.Or(c.hw, 10))
		if k.maintain(); k.l.StartOffset() != c.want {
			t.Errorf("%s: the log starts at %d, want %d", name, k.l.StartOffset(), c.want)
		}
	}
}

func TestRetentionByBytes(t *testing.T) {
	k := newKit(t, Config{SegmentBytes: 1100, Delete: true, RetentionBytes: 2000})
	for range 20 {
		k.add(rec(k.ms(), "", value(1, 400)))
	}
	k.maintain()
	if start := k.l.StartOffset(); start != 16 {
		t.Fatalf("the log starts at %d with %d bytes in %v", start, k.l.Size(), k.l.Segments())
	}
	if k.l.Size() < 1900 {
		t.Fatalf("%d bytes are left, 2000 were to stay", k.l.Size())
	}
}

// Retention deletes nothing early when the wall clock jumps ahead by days.
func TestRetentionClock(t *testing.T) {
	cfg := Config{SegmentBytes: 1100, Delete: true, Retention: time.Hour}
	k := newKit(t, cfg)
	k.maintain()
	for range 6 {
		k.add(rec(k.ms(), "", value(1, 400)))
	}
	k.checkpoint()
	k.ck.jump(72 * time.Hour)
	k.ck.pass(10 * time.Minute)
	k.maintain()
	if start := k.l.StartOffset(); start != 0 {
		t.Fatalf("a jump of the clock moved the start to %d", start)
	}
	k.ck.jump(-72 * time.Hour)
	k.ck.pass(40 * time.Minute)
	k.maintain()
	if start := k.l.StartOffset(); start != 0 {
		t.Fatalf("50 minutes moved the start to %d", start)
	}
	k.ck.pass(20 * time.Minute)
	k.maintain()
	if start := k.l.StartOffset(); start != 6 {
		t.Fatalf("after 70 minutes the start is %d", start)
	}
	// If the wall clock stays 10 hours ahead, the store's own clock catches up with it within 10 hours.
	k.add(rec(k.ms(), "", "x"))
	k.ck.jump(10 * time.Hour)
	for range 10 {
		k.ck.pass(time.Hour)
		k.maintain()
	}
	if lag := k.ms() - k.s.clock.earliest(); lag > time.Minute.Milliseconds() {
		t.Fatalf("the clock lags %d ms", lag)
	}
}

// The wall clock is a month behind while the node restarts, and is then corrected. Retention must resume
// right away, instead of being delayed by a month.
func TestRetentionAfterAClockThatWasBehind(t *testing.T) {
	const month = 30 * 24 * time.Hour
	cfg := Config{SegmentBytes: 1100, Delete: true, Retention: time.Hour}
	k := newKit(t, cfg)
	k.add(rec(k.ms(), "", "a"))
	k.checkpoint()
	k.ck.jump(-month)
	k.maintain()
	k.checkpoint()
	k.crash(1, cfg)
	k.maintain()
	k.ck.jump(month)
	for range 3 {
		k.ck.pass(time.Hour)
		k.maintain()
	}
	if start := k.l.StartOffset(); start != 1 {
		t.Fatalf("the log starts at %d three hours later", start)
	}
}

// Records arrive while the wall clock is a year ahead. Once the clock is corrected, they must expire after
// the normal retention time, not a year later.
func TestRetentionAfterAClockThatWasAhead(t *testing.T) {
	const year = 365 * 24 * time.Hour
	k := newKit(t, Config{SegmentBytes: 1100, Delete: true, Retention: 10 * time.Hour})
	k.maintain()
	k.ck.jump(year)
	k.maintain()
	k.add(rec(-1, "", "without a time"), rec(k.ms()-year.Milliseconds(), "", "rightly dated"))
	k.checkpoint()
	k.ck.jump(-year)
	k.ck.pass(time.Hour)
	k.maintain()
	if start := k.l.StartOffset(); start != 0 {
		t.Fatalf("the log starts at %d an hour later", start)
	}
	k.ck.pass(12 * time.Hour)
	k.maintain()
	if start := k.l.StartOffset(); start != 2 {
		t.Fatalf("the log starts at %d after retention", start)
	}
}

// The store restarts after a year of downtime. Retention removes the old records only after the wall clock
// has run for a day without a jump, and keeps the records written since the restart.
func TestRetentionAfterAYear(t *testing.T) {
	cfg := Config{SegmentBytes: 1100, Delete: true, Retention: 100 * time.Hour}
	k := newKit(t, cfg)
	for range 4 {
		k.add(rec(k.ms(), "", value(1, 400)))
	}
	k.maintain()
	if err := k.s.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	k.ck.jump(365 * 24 * time.Hour)
	k.open(cfg)
	k.l.SetHighWatermark(4)
	k.maintain()
	k.add(rec(k.ms(), "", value(1, 900)))
	k.ck.pass(23 * time.Hour)
	k.maintain()
	if start := k.l.StartOffset(); start != 0 {
		t.Fatalf("the log starts at %d: one look at the clock was believed", start)
	}
	k.ck.pass(2 * time.Hour)
	k.maintain()
	if start := k.l.StartOffset(); start != 4 {
		t.Fatalf("the log starts at %d after a day", start)
	}
}

// Records that arrive already past their retention are kept for the full retention time from their arrival.
func TestRetentionOfLateRecords(t *testing.T) {
	for _, direct := range []int64{-1, 1} {
		for _, crash := range []bool{false, true} {
			cfg := Config{SegmentBytes: 1100, Delete: true, Retention: 10 * time.Hour}
			k := newKit(t, cfg, func(o *Options) { o.DirectBytes = direct })
			// One timestamp is mistakenly in seconds and so looks decades old; the other record has no timestamp.
			k.add(rec(k.ms()/1000, "", value(1, 400)), rec(-1, "", value(2, 400)))
			k.add(rec(k.ms(), "", value(3, 400)))
			again := func() {
				k.maintain()
				if crash {
					k.crash(1, cfg)
					k.l.SetHighWatermark(3)
				}
			}
			again()
			k.ck.pass(5 * time.Hour)
			again()
			if start := k.l.StartOffset(); start != 0 {
				t.Fatalf("direct %d, crash %v: the log starts at %d", direct, crash, start)
			}
			k.ck.pass(6 * time.Hour)
			again()
			if start := k.l.StartOffset(); start != 3 {
				t.Fatalf("direct %d, crash %v: the log starts at %d after retention", direct, crash, start)
			}
		}
	}
}

// Retention of one topic continues while another is being compacted.
func TestRetentionDuringCompaction(t *testing.T) {
	cfg := Config{SegmentBytes: 1100, Compact: true, MinDirtyRatio: 0.01}
	k := newKit(t, cfg)
	disk := k.faulty(cfg)
	other := createLog(t, k.s, testID(2), Config{SegmentBytes: 1100, Delete: true, Retention: time.Hour})
	f := newFeeder(other)
	f.add(rec(k.ms(), "", "old"))
	f.wait(t, 1)
	other.SetHighWatermark(1)
	for i := range 10 {
		k.add(rec(k.ms(), "k", value(i, 400)))
	}
	k.checkpoint()
	k.ck.pass(2 * time.Hour)
	block := disk.Add(vfs.Rule{Op: vfs.OpCreate, Glob: "*.seg", Times: 1, Block: true})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	k.s.opts.MaintenanceInterval = time.Millisecond
	k.s.startMaintenance(ctx)
	<-block.Entered()
	defer block.Release()
	wait.Until(t, "retention during compaction", func() bool { return other.StartOffset() != 0 })
}

func TestSegmentAge(t *testing.T) {
	k := newKit(t, Config{SegmentAge: time.Hour})
	k.add(rec(k.ms(), "", "a"))
	k.checkpoint()
	k.maintain()
	if segs := k.l.Segments(); len(segs) != 1 || segs[0].Sealed {
		t.Fatalf("%+v", segs)
	}
	k.ck.pass(2 * time.Hour)
	k.maintain()
	k.add(rec(k.ms(), "", "b"))
	k.checkpoint()
	if segs := k.l.Segments(); len(segs) != 2 || !segs[0].Sealed || segs[1].Base != 1 {
		t.Fatalf("%+v", segs)
	}
}

// table reads a log as a table: the last value of each key, "" for a tombstone.
func table(t *testing.T, l *Log) (last map[string]string, records int) {
	t.Helper()
	last = map[string]string{}
	var r record.Reader
	offset := int64(-1)
	err := l.Scan(context.Background(), l.StartOffset(), func(b []byte, h record.Header) error {
		if h.BaseOffset <= offset {
			return fmt.Errorf("offset %d after %d", h.BaseOffset, offset)
		}
		if _, err := r.Reset(b, 1<<20); err != nil {
			return err
		}
		var x record.Record
		for r.Next(&x) {
			if x.Offset <= offset {
				return fmt.Errorf("offset %d after %d", x.Offset, offset)
			}
			offset = x.Offset
			records++
			last[string(x.Key)] = string(x.Value)
		}
		offset = max(offset, h.LastOffset())
		return r.Err()
	})
	if err != nil {
		t.Fatal(err)
	}
	return last, records
}

func tomb(ts int64, key string) record.Record { return record.Record{Timestamp: ts, Key: []byte(key)} }

func TestCompaction(t *testing.T) {
	for _, memory := range []int64{1, 300, 1 << 20} {
		t.Run(fmt.Sprint(memory), func(t *testing.T) { testCompaction(t, memory) })
	}
}

func testCompaction(t *testing.T, memory int64) {
	cfg := Config{SegmentBytes: 2000, Compact: true, DeleteRetention: time.Hour, MinDirtyRatio: 0.01}
	k := newKit(t, cfg)
	k.s.opts.CompactionMemory, k.o.CompactionMemory = memory, memory
	for i := range 200 {
		k.add(rec(k.ms(), fmt.Sprint("k", i%7), value(i, 50)), rec(k.ms(), fmt.Sprint("once", i/20), value(i, 10)))
	}
	k.add(tomb(k.ms(), "k3"))
	for i := range 40 {
		k.add(rec(k.ms(), "filler", value(i, 100)))
	}
	k.checkpoint()
	want, before := table(t, k.l)
	size := k.l.Size()
	k.maintain()
	got, after := table(t, k.l)
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("compaction changed the table:\n%v\n%v", got, want)
	}
	if after > 70 || k.l.Size() > size/2 {
		t.Fatalf("%d of %d records are left, %d of %d bytes", after, before, k.l.Size(), size)
	}
	if _, ok := got["k3"]; !ok {
		t.Fatal("the tombstone is gone too early")
	}
	for seed := range uint64(3) {
		k.crash(seed, cfg)
		if again, n := table(t, k.l); fmt.Sprint(again) != fmt.Sprint(want) || n != after {
			t.Fatalf("after a crash: %d records, %v", n, again)
		}
	}
	// A read at an offset that compaction has removed returns the next remaining batch.
	for from := int64(0); from < k.l.EndOffset(); from += 7 {
		if b, err := k.l.Read(from, k.l.EndOffset(), 1); err != nil || len(b) == 0 {
			t.Fatalf("read from %d: %d bytes, %v", from, len(b), err)
		}
	}
	k.ck.pass(2 * time.Hour)
	k.maintain()
	delete(want, "k3")
	if got, _ := table(t, k.l); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("after delete.retention:\n%v\n%v", got, want)
	}
	infos, _ := k.fs.ReadDir("data/logs/1")
	if n := len(k.l.Segments()); len(infos) > 2*n {
		t.Fatalf("%d files for %d segments", len(infos), n)
	}
}

// Records that compaction has removed are not served from memory either.
func TestCompactionOfWhatIsInMemory(t *testing.T) {
	cfg := Config{SegmentBytes: 1200, Compact: true, MinDirtyRatio: 0.01}
	k := newKit(t, cfg, func(o *Options) { o.TailBytes = 1 << 20 })
	for i := range 20 {
		k.add(rec(k.ms(), "k", value(i, 300)))
	}
	k.checkpoint()
	before := k.s.tailCost.Load()
	k.maintain()
	// Only the records of the active segment and the last compacted one may remain.
	if _, records := table(t, k.l); records > 4 {
		t.Fatalf("%d records can be read, the segments are %+v", records, k.l.Segments())
	}
	if after := k.s.tailCost.Load(); after <= 0 || after > before/4 {
		t.Fatalf("the account of the tails was %d and is %d", before, after)
	}
	k.add(rec(k.ms(), "k", "last"))
	if got, _ := table(t, k.l); got["k"] != "last" {
		t.Fatalf("got %v", got)
	}
	k.crash(1, cfg)
	if got, records := table(t, k.l); got["k"] != "last" || records > 5 {
		t.Fatalf("after a crash: %d records, %v", records, got)
	}
}

func TestCompactionKeepsBatches(t *testing.T) {
	k := newKit(t, Config{SegmentBytes: 1500, Compact: true, MinDirtyRatio: 0.01})
	b := record.NewBuilder(record.CodecLZ4)
	put := func(fill func()) {
		b.Reset(k.l.EndOffset(), 5)
		fill()
		batch := b.Build(nil)
		h, _ := record.ParseHeader(batch)
		k.l.Append(batch, h)
		k.l.MarkDirty()
		k.f.wait(t, h.NextOffset())
		k.l.SetHighWatermark(h.NextOffset())
	}
	put(func() {
		b.SetProducer(77, 3, 1000)
		for i := range 10 {
			headers := []record.HeaderKV{{Key: "h", Value: []byte("v")}}
			b.Append(int64(100+i), fmt.Append(nil, "k", i%2), []byte(value(i, 100)), headers)
		}
	})
	fence := record.FenceControl("token", 200)
	record.Place(fence, k.l.EndOffset(), 5)
	h, _ := record.ParseHeader(fence)
	k.l.Append(fence, h)
	for i := range 30 {
		k.add(rec(300, "k0", value(i, 100)))
	}
	k.checkpoint()
	k.maintain()
	all, err := k.l.Read(0, 11, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	first, rest, err := record.Split(all)
	if err != nil {
		t.Fatal(err)
	}
	h, err = record.ParseHeader(first)
	if err != nil || record.CheckCRC(first) != nil {
		t.Fatal(err, record.CheckCRC(first))
	}
	if h.BaseOffset != 0 || h.LastOffset() != 9 || h.ProducerID != 77 || h.ProducerEpoch != 3 || h.BaseSequence != 1000 ||
		h.LeaderEpoch != 5 || h.Codec() != record.CodecLZ4 || h.Count != 1 {
		t.Fatalf("the batch was rewritten to %+v", h)
	}
	var r record.Reader
	var x record.Record
	if _, err := r.Reset(first, 1<<20); err != nil || !r.Next(&x) || x.Offset != 9 || string(x.Key) != "k1" ||
		x.Timestamp != 109 || len(x.Headers) != 1 {
		t.Fatalf("%+v, %v", x, err)
	}
	if len(rest) != len(fence) {
		t.Fatalf("the control batch has %d bytes, it had %d", len(rest), len(fence))
	}
	if found, end := k.l.EpochEnd(4); found != 4 || end != 0 {
		t.Fatalf("epoch 4 ended at %d (%d)", end, found)
	}
}

// Compaction stays below the high watermark, and skips records younger than MinCompactionLag.
func TestCompactionBounds(t *testing.T) {
	k := newKit(t, Config{SegmentBytes: 1000, Compact: true, MinDirtyRatio: 0.01, MinCompactionLag: time.Hour})
	for i := range 40 {
		k.add(rec(k.ms(), "k", value(i, 100)))
	}
	k.checkpoint()
	k.maintain()
	if _, n := table(t, k.l); n != 40 {
		t.Fatalf("%d records are left: they were too young", n)
	}
	k.ck.pass(2 * time.Hour)
	k.l.SetHighWatermark(10)
	k.maintain()
	if _, n := table(t, k.l); n < 31 || n == 40 {
		t.Fatalf("%d records are left, the watermark was 10", n)
	}
}

// Records older than MaxCompactionLag are compacted regardless of the dirty ratio, even
// in the active segment of an idle log.
func TestCompactionInTime(t *testing.T) {
	cfg := Config{SegmentBytes: 4000, Compact: true, MinDirtyRatio: 0.9, MaxCompactionLag: time.Hour}
	k := newKit(t, cfg)
	left := func(what string, want int) {
		t.Helper()
		k.maintain()
		if _, n := table(t, k.l); n != want {
			t.Fatalf("%s: %d records are left, want %d", what, n, want)
		}
	}
	k.add(rec(k.ms(), "k", value(0, 100)), rec(k.ms(), "k", value(1, 100)))
	k.ck.pass(50 * time.Minute)
	left("it is too early", 2)
	k.ck.pass(20 * time.Minute)
	left("in time", 1)
	k.add(rec(k.ms(), "k", value(2, 100)))
	k.ck.pass(30 * time.Minute)
	left("the new one is young", 2)
	k.crash(1, cfg)
	k.l.SetHighWatermark(3)
	k.ck.pass(40 * time.Minute)
	left("in time, though the node was down", 1)
}

func TestScrub(t *testing.T) {
	k := newKit(t, Config{SegmentBytes: 2000})
	var found []error
	k.s.opts.OnCorrupt = func(_ ID, err error) { found = append(found, err) }
	for i := range 30 {
		k.add(rec(1, "", value(i, 300)))
	}
	k.checkpoint()
	if err := k.s.Scrub(context.Background()); err != nil || len(found) > 0 {
		t.Fatalf("%v %v", err, found)
	}
	name := k.l.segs[1].Name
	if err := k.fs.FlipBit(name, 700); err != nil {
		t.Fatal(err)
	}
	if err := k.s.Scrub(context.Background()); !errors.Is(err, ErrCorrupt) || len(found) != 1 {
		t.Fatalf("got %v, reported %v", err, found)
	}
	base := k.l.Segments()[1].Base
	if err := k.l.Scan(context.Background(), base, func([]byte, record.Header) error { return nil }); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("a scan of the damaged segment gives %v", err)
	}
	if _, err := k.l.Read(0, base, 1<<20); err != nil {
		t.Fatal(err)
	}
	k.ck.pass(30 * 24 * time.Hour)
	if err := k.s.Maintain(context.Background()); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("the pass of maintenance that was due gives %v", err)
	}
	k.ck.pass(time.Hour)
	if err := k.s.Maintain(context.Background()); err != nil {
		t.Fatalf("what was scrubbed an hour ago is not due: %v", err)
	}
}
