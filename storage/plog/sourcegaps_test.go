package plog

import (
	"fmt"
	"testing"
	"time"

	"github.com/chroniklog/chronik/storage/record"
)

// mirror appends batches as a mirror does.
func (k *kit) mirror(batches []byte) {
	k.t.Helper()
	if err := eachBatch(batches, func(h *record.Header, b []byte) {
		record.Detach(b, *h, 0)
		k.l.Append(b, mustHeader(b))
	}); err != nil {
		k.t.Fatal(err)
	}
	k.l.MarkDirty()
	k.f.wait(k.t, k.l.EndOffset())
	k.l.SetHighWatermark(k.l.EndOffset())
}

func (k *kit) mirrorHole(offsets int64) {
	k.t.Helper()
	k.mirror(record.AppendHole(nil, k.l.EndOffset(), k.l.EndOffset()+offsets, 0))
}

func TestSourceGapsAreNeitherPurgedNorStreamed(t *testing.T) {
	cfg := Config{SegmentBytes: 250_000}
	for _, direct := range []int64{-1, 1} {
		t.Run(fmt.Sprint("direct ", direct), func(t *testing.T) {
			// A checkpoint right after recovery could write the segments before the log has its SegmentBytes.
			k := newKit(t, cfg, func(o *Options) { o.DirectBytes, o.CheckpointBytes = direct, 32<<20 })
			k.add(rec(1, "", value(0, 100_000)))
			k.checkpoint() // knows the segment, but not its hole
			k.mirrorHole(1)
			for i := range 5 { // the first shares the hole's segment
				k.add(rec(1, "", value(i, 100_000)))
			}
			check := func(when string) {
				t.Helper()
				k.checkpoint()
				k.add(rec(1, "", "the cycle that evicts the batches"))
				k.wantPurged(when, 0)
				for from, want := range map[int64]bool{0: false, 3: true} {
					s := k.l.Stream(from, k.l.EndOffset(), 1<<20, false)
					if s != nil {
						s.Close()
					}
					if (s != nil) != want {
						t.Errorf("%s: streams from offset %d: %v, want %v", when, from, s != nil, want)
					}
				}
			}
			k.crash(1, cfg)
			check("after a crash")
			k.crash(1, cfg)
			check("from the checkpoint")
			if err := k.l.Truncate(t.Context(), 5); err != nil {
				t.Fatal(err)
			}
			k.f.rewind(5)
			check("after a truncation")

			for _, want := range []uint32{gapsVersion, 1} {
				if c, _ := k.s.capture(); c.version() != want {
					t.Errorf("the checkpoint has version %d, want %d", c.version(), want)
				}
				if err := k.l.Trim(t.Context(), 3); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func TestSourceGapsKeepThePurgedOffsetExact(t *testing.T) {
	k := newKit(t, Config{})
	b := record.AppendHole(nil, 0, 7, 0)
	k.l.Append(b, mustHeader(b))
	k.mirrorHole(3)
	k.checkpoint()
	k.crash(1, Config{})
	k.wantPurged("after a restart", 7)
}

func TestCompactionClearsSourceGaps(t *testing.T) {
	k := newKit(t, purgingConfig())
	for i, keys := range []string{"ab", "cd"} {
		b := record.NewBuilder(record.CodecNone)
		b.Reset(int64(5*i), 0)
		for j, key := range keys {
			b.AppendAt(int64(5*i+4*j), k.ms(), []byte{byte(key)}, []byte("v"), nil)
		}
		k.mirror(b.Build(nil))
	}
	k.mirrorHole(2)
	k.add(rec(k.ms(), "a", "newer"))
	k.passAndMaintain(10 * time.Minute)
	for from, want := range map[int64]bool{0: false, 5: true} {
		b, err := k.l.Read(from, k.l.EndOffset(), 1)
		if err != nil || record.CheckCRC(b) != nil {
			t.Fatal(err, b)
		}
		if h := mustHeader(b); h.SourceGaps() != want || h.CompactionGaps() == want {
			t.Errorf("the batch at %d is %+v", from, h)
		}
	}
	k.wantPurged("without tombstones", 0)
	reachEnd(t, k.l)
}

// A jump of more than 2^32 offsets fills segments that have no records.
func TestHugeSourceGaps(t *testing.T) {
	const jump = 20_000_000_000
	cfg := Config{Delete: true, Retention: time.Hour}
	k := newKit(t, cfg)
	began := k.ms()
	old := began - (50 * time.Minute).Milliseconds()
	var offsets []int64
	for i, ts := range []int64{old, old + 1, began} {
		k.mirrorHole(jump)
		offsets = append(offsets, k.l.EndOffset())
		k.add(rec(ts, "", value(i, 20_000)))
		k.add(rec(ts, "", "has an index entry"))
	}
	k.mirrorHole(jump)
	end := k.l.EndOffset()
	for range 2 {
		for i, ts := range []int64{0, old + 1, began} {
			if got, _, ok, err := k.l.OffsetForTime(ts, end); got != offsets[i] || !ok || err != nil {
				t.Errorf("time %d is at offset %d, want %d: %v", ts, got, offsets[i], err)
			}
			if b, err := k.l.Read(offsets[i]+1, end, 1); err != nil || mustHeader(b).BaseOffset != offsets[i]+1 {
				t.Errorf("read at %d: %v", offsets[i]+1, err)
			}
		}
		if got, ts, _, err := k.l.MaxTimestamp(end); got != offsets[2] || ts != began || err != nil {
			t.Errorf("the highest timestamp is %d at offset %d: %v", ts, got, err)
		}
		if at := readOn(t, k.l, 12345, end, 1); at != end {
			t.Errorf("a reader stops at %d, the end is %d", at, end)
		}
		k.checkpoint()
		if err := k.s.Scrub(t.Context()); err != nil {
			t.Error(err)
		}
		k.crash(1, cfg)
	}
	k.l.SetHighWatermark(end)
	for _, c := range []struct {
		after       time.Duration
		least, most int64
	}{{time.Minute, 0, 0}, {10 * time.Minute, offsets[1] + 2, offsets[1] + 1<<32}, {30 * time.Minute, end, end}} {
		k.passAndMaintain(c.after)
		if start := k.l.StartOffset(); start < c.least || start > c.most {
			t.Errorf("after twice %v the log starts at %d, want %d to %d", c.after, start, c.least, c.most)
		}
	}
}

func TestGapsEndCoversReplicatedHoles(t *testing.T) {
	k := newKit(t, Config{})
	want := func(when string, end int64) {
		t.Helper()
		if got := k.l.GapsEnd(); got != end {
			t.Errorf("%s: the gaps end at %d, want %d", when, got, end)
		}
	}
	k.add(rec(1, "", "a"))
	want("without a hole", 0)
	k.mirrorHole(2)
	want("in memory", 3)
	k.checkpoint()
	k.crash(1, Config{})
	want("in the open segment", 3)
}
