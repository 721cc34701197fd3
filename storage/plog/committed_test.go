package plog

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/chroniklog/chronik/storage/record"
)

// filtered reads up to the last stable offset and drops aborted records as the KafkaJS client does. That client is the
// strictest: it does not sort the list of aborted transactions, and takes at most one entry per record.
func (s *script) filtered(from int64, maxBytes int) map[int64]string {
	s.t.Helper()
	got := map[int64]string{}
	var r record.Reader
	for to := s.stable(); from < to; {
		b, list, err := s.l.ReadWithAborted(from, to, maxBytes)
		if err != nil || len(b) == 0 {
			s.t.Fatalf("read from %d to %d: %d bytes, %v", from, to, len(b), err)
		}
		skipping := map[int64]bool{}
		err = eachBatch(b, func(h *record.Header, batch []byte) {
			if _, err := r.Reset(batch, 0); err != nil {
				s.t.Fatal(err)
			}
			for rec := (record.Record{}); r.Next(&rec); {
				if len(list) > 0 && rec.Offset >= list[0].FirstOffset {
					skipping[list[0].ProducerID], list = true, list[1:]
				}
				if _, abort := abortedBy(h, batch); abort {
					delete(skipping, h.ProducerID)
				} else if !h.Control() && !(h.Transactional() && skipping[h.ProducerID]) {
					got[rec.Offset] = string(rec.Value)
				}
			}
			from = h.NextOffset()
		})
		if err != nil {
			s.t.Fatal(err)
		}
	}
	return got
}

func TestReadWithAbortedListsWhatItReturns(t *testing.T) {
	s := newScript(t, 1, Config{})
	for _, producer := range []int64{1, 2, 3, 3, 1} {
		s.write(producer, "a")
	}
	s.end(2, false) // this abort marker gets offset 5
	s.end(1, false)
	s.end(3, false)
	s.end(4, false) // producer 4 wrote no records, so its transaction must not be listed
	one, two, three := AbortedTransaction{1, 0, 6}, AbortedTransaction{2, 1, 5}, AbortedTransaction{3, 2, 7}
	for _, c := range []struct {
		from, limit int64
		want        []AbortedTransaction
	}{
		{0, 9, []AbortedTransaction{one, two, three}},
		{3, 9, []AbortedTransaction{three, one, two}},
		{2, 4, []AbortedTransaction{three}},
		{8, 9, nil},
	} {
		if _, got, err := s.l.ReadWithAborted(c.from, c.limit, 1<<20); err != nil || !slices.Equal(got, c.want) {
			t.Errorf("from %d to %d: %v, %v; want %v", c.from, c.limit, got, err, c.want)
		}
	}
}

// Compaction or a trim removes an abort marker after a read has fetched the aborted batches, but before it
// looks up their marker. The read must not return those batches as committed.
func TestAbortMarkerRemovedDuringARead(t *testing.T) {
	cfg := Config{SegmentBytes: 300, Compact: true, MinDirtyRatio: 0.01, DeleteRetention: time.Hour}
	for name, c := range map[string]struct {
		remove func(*script)
		want   error
	}{
		"compaction": {remove: func(s *script) {
			s.maintain()
			s.passAndMaintain(2 * time.Hour)
		}},
		"trim": {want: ErrTrimmed, remove: func(s *script) {
			if err := s.l.Trim(s.t.Context(), s.l.EndOffset()); err != nil {
				s.t.Fatal(err)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			var once func(*script)
			var s *script
			s = newScript(t, 1, cfg, func(o *Options) {
				o.pause = func(where string) {
					if where == "markers" && once != nil {
						remove := once
						once = nil
						remove(s)
					}
				}
			})
			s.abortMany(10)
			s.checkpoint()
			s.crash(1, cfg) // after the restart, the abort markers are in segments only, not in memory
			s.l.SetCommitted(s.l.EndOffset(), s.stable())
			once = c.remove
			if c.want == nil {
				if got := s.filtered(0, 1<<20); !maps.Equal(got, s.sees) {
					t.Errorf("read %v, want %v", got, s.sees)
				}
			} else if _, _, err := s.l.ReadWithAborted(0, s.stable(), 1<<20); !errors.Is(err, c.want) {
				t.Errorf("read: %v, want %v", err, c.want)
			}
		})
	}
}

// Compaction keeps an expired tombstone or transaction marker in the last readable batch, without compacting
// the idle log again and again. It removes the tombstone or marker once another readable batch follows.
func TestCompactionSparesTheLastBatch(t *testing.T) {
	cfg := Config{SegmentAge: time.Hour, Compact: true, MinDirtyRatio: 0.01, DeleteRetention: time.Hour}
	for name, last := range map[string]func(*script){
		"tombstone":     func(s *script) { s.put(makeBatch(0, 0, tomb(s.ms(), "b"))) },
		"commit marker": func(s *script) { s.write(1, "b"); s.end(1, true) },
		"abort marker":  func(s *script) { s.write(1, "b"); s.end(1, false) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript(t, 1, cfg)
			stored := func(offset int64) bool {
				b, err := s.l.Read(offset, offset+1, 1)
				if err != nil {
					t.Fatal(err)
				}
				return mustHeader(b).Count > 0
			}
			idle := func() {
				for range 3 { // enough maintenance runs to seal the segment, compact it, and expire its tombstones
					s.checkpoint()
					s.passAndMaintain(2 * time.Hour)
				}
			}
			s.put(makeBatch(0, 0, tomb(s.ms(), "a")))
			last(s)
			at := s.l.EndOffset() - 1
			idle()
			if stored(0) || !stored(at) {
				t.Fatalf("the first tombstone is stored: %v, the last batch: %v", stored(0), stored(at))
			}
			if s.l.planCompaction(s.ms(), 0) != nil {
				t.Error("the idle log is due for another pass")
			}
			s.write(2, "c")
			idle()
			if !stored(at) {
				t.Fatal("the last batch before an open transaction is gone")
			}
			s.end(2, true)
			idle()
			if stored(at) {
				t.Error("the batch stays although others follow")
			}
		})
	}
}

// Log.Stream returns nil if the range may contain an empty batch, because the caller cannot filter batches
// out of a stream.
func TestNoStreamOverEmptyBatches(t *testing.T) {
	s := newScript(t, 1, Config{})
	for i := range 20 {
		s.put(makeBatch(0, 0, rec(1, "", value(i, 9000))))
		if i == 2 {
			s.put(record.AppendHole(nil, 0, 1, 0))
		}
	}
	s.checkpoint()
	s.write(0, "a") // this append triggers the eviction of the earlier batches from memory
	for from, want := range map[int64]bool{3: false, 4: true} {
		stream := s.l.Stream(from, s.l.EndOffset(), 100_000, false)
		if stream != nil {
			stream.Close()
		}
		if (stream != nil) != want {
			t.Errorf("a stream from %d: %v, want %v", from, stream != nil, want)
		}
	}
}

// A truncation voids what the owner has said about the removed offsets, also when the journal replays it.
// Compaction would otherwise make the records of an open transaction permanent.
func TestCompactionWaitsForTheOwnerAfterATruncation(t *testing.T) {
	cfg := Config{SegmentBytes: 1, Compact: true, MinDirtyRatio: 0.01}
	for name, c := range map[string]struct {
		aborted, restart bool
	}{
		"reused offsets":                       {},
		"reused offsets, after a restart":      {restart: true},
		"a lost abort marker":                  {aborted: true},
		"a lost abort marker, after a restart": {aborted: true, restart: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript(t, 1, cfg)
			s.write(0, "a")
			s.write(1, "b")
			s.end(1, !c.aborted)
			s.write(0, "c")
			s.checkpoint()
			end := int64(1)
			if c.aborted {
				end = 2
			}
			if err := s.l.Truncate(t.Context(), end); err != nil {
				t.Fatal(err)
			}
			s.f.rewind(end)
			if c.restart {
				s.crash(1, cfg)
			}
			for range 3 {
				b := record.NewBuilder(record.CodecNone)
				b.SetTransactional()
				b.SetProducer(1, 0, 0)
				b.Append(s.ms(), []byte("b"), []byte("open"), nil)
				batch := b.Build(nil)
				record.Place(batch, s.l.EndOffset(), 0)
				s.l.Append(batch, mustHeader(batch))
				s.l.MarkDirty()
				s.f.wait(t, s.l.EndOffset())
				s.checkpoint()
				s.maintain()
			}
			s.open[1] = 1
			s.end(1, false)
			if got := s.committed(0, 1<<20); len(got) != 1 || got[0] == "" {
				t.Errorf("read %v, want only offset 0", got)
			}
		})
	}
}
