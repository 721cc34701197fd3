package plog

import (
	"fmt"
	"testing"
	"time"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
)

// readOn reads from an offset like a consumer, continuing after the last batch of each
// result. It returns the offset at which it stops.
func readOn(t testing.TB, l *Log, from, limit int64, maxBytes int) int64 {
	t.Helper()
	for {
		b, err := l.Read(from, limit, maxBytes)
		if err != nil {
			t.Fatalf("read from %d: %v", from, err)
		}
		if len(b) == 0 {
			return from
		}
		for at := from; len(b) > 0; {
			one, rest, err := record.Split(b)
			if err == nil {
				err = record.CheckCRC(one)
			}
			h := mustHeader(one)
			if err != nil || h.NextOffset() <= from || h.BaseOffset < at && at > from {
				t.Fatalf("read from %d: offsets %d to %d after %d: %v", at, h.BaseOffset, h.LastOffset(), from, err)
			}
			at, from, b = h.NextOffset(), h.NextOffset(), rest
		}
	}
}

// reachEnd fails unless readers from all offsets get to the end.
func reachEnd(t testing.TB, l *Log) {
	t.Helper()
	end := l.EndOffset()
	for from := l.StartOffset(); from <= end; from++ {
		for _, maxBytes := range []int{1, 1 << 20} {
			if at := readOn(t, l, from, end, maxBytes); at != end {
				t.Fatalf("a reader from %d stops at %d, the end is %d; %+v", from, at, end, l.Segments())
			}
		}
	}
}

// Readers reach the log's end even if compaction has removed its last records. Normally the last batch is
// kept. If a truncation removes that batch too, Read returns empty batches for the removed offsets.
func TestReadersPassWhatCompactionRemoved(t *testing.T) {
	cfg := Config{SegmentBytes: 300, SegmentAge: time.Hour, Compact: true, MinDirtyRatio: 0.01, DeleteRetention: time.Hour}
	for _, cut := range []bool{false, true} {
		t.Run(fmt.Sprintf("last batch cut off %v", cut), func(t *testing.T) {
			k := newKit(t, cfg)
			for i := range 12 {
				k.f.epoch = int32(i / 4)
				k.add(tomb(k.ms(), fmt.Sprint("k", i%3)))
			}
			last := k.l.EndOffset()
			if cut {
				k.add(tomb(k.ms(), "behind"))
			}
			for range 4 { // enough maintenance runs to seal the segments, compact them, and expire the tombstones
				k.checkpoint()
				k.ck.pass(2 * time.Hour)
				k.maintain()
			}
			if cut {
				if err := k.l.Truncate(t.Context(), last); err != nil {
					t.Fatal(err)
				}
				k.f.rewind(last)
			}
			want := 1 // compaction keeps the tombstone in the last batch
			if cut {
				want = 0
			}
			if _, n := table(t, k.l); n != want || k.l.EndOffset() != last {
				t.Fatalf("%d records are left, the end is %d", n, k.l.EndOffset())
			}
			if segs := k.l.Segments(); !cut && segs[len(segs)-1].Bytes <= segment.HeaderBytes {
				t.Fatalf("the last batch is gone: %+v", segs)
			}
			reachEnd(t, k.l)
			var epoch int32
			// Each batch that Read returns must have the original leader epoch of its offsets.
			for from := int64(0); from < last; {
				b, err := k.l.Read(from, last, 1)
				if err != nil {
					t.Fatal(err)
				}
				h := mustHeader(b)
				if epoch = h.LeaderEpoch; epoch != int32(h.LastOffset()/4) {
					t.Fatalf("offsets %d to %d are of epoch %d", h.BaseOffset, h.LastOffset(), epoch)
				}
				from = h.NextOffset()
			}
			k.crash(1, cfg)
			reachEnd(t, k.l)
			k.add(rec(k.ms(), "k", "next"))
			k.checkpoint()
			reachEnd(t, k.l)
			k.maintain() // removes the remaining tombstone, now that another batch follows it
			if _, n := table(t, k.l); n != 1 {
				t.Fatalf("%d records after one more", n)
			}
		})
	}
}

// A follower is truncated to an offset whose record its own compaction has removed, as after the election of
// a replica with a shorter log. The log must accept appends at that offset and keep them across a power loss.
func TestTruncateInAHole(t *testing.T) {
	for _, c := range []struct {
		name string
		keys string // each letter is the key of one record
		to   int64
	}{
		{"behind a batch", "abbcdef", 1},
		{"at the start of a segment", "aabbbcdef", 3},
		{"over a whole segment", "aaaabbbbbbbbcdef", 9},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg := Config{SegmentBytes: 1100, Compact: true, MinDirtyRatio: 0.01}
			k := newKit(t, cfg, func(o *Options) { o.DirectBytes = 16 << 10 })
			for i, key := range c.keys {
				k.add(rec(1, string(key), value(i, 400)))
			}
			k.checkpoint()
			k.maintain()
			before := k.l.Segments()
			if b, err := k.l.Read(c.to, k.l.EndOffset(), 1); err != nil || mustHeader(b).BaseOffset <= c.to {
				t.Fatalf("there is no hole at %d: %v, %+v", c.to, err, before)
			}
			if err := k.l.Truncate(t.Context(), c.to); err != nil {
				t.Fatal(err)
			}
			if end := k.l.EndOffset(); end != c.to {
				t.Fatalf("the log ends at %d", end)
			}
			k.f.rewind(c.to)
			reachEnd(t, k.l)
			k.add(rec(1, "z", value(1, 20<<10))) // large enough to bypass the journal and go directly to a segment
			reachEnd(t, k.l)
			k.add(rec(1, "z", "by the journal"))
			want, n := table(t, k.l)
			for range 2 {
				k.crash(1, cfg)
				reachEnd(t, k.l)
				if got, m := table(t, k.l); fmt.Sprint(got) != fmt.Sprint(want) || m != n {
					t.Fatalf("after a power loss there are %d records, %d before", m, n)
				}
				k.checkpoint()
			}
		})
	}
}
