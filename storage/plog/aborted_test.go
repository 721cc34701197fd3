package plog

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/long"
)

// script writes transactions of several producers to a log, and tracks which records consumers must see.
type script struct {
	*kit
	random *rand.Rand
	cfg    Config
	open   map[int64]int64   // first offset of each open transaction, by producer
	wrote  map[int64][]int64 // record offsets of each open transaction, by producer
	sees   map[int64]string  // values of all records that were not aborted, by offset
	keys   map[int64]string  // record keys, by offset
}

func newScript(t *testing.T, seed uint64, cfg Config, tune ...func(*Options)) *script {
	// Keep only 0 to 2 abort markers in memory, so that reads have to load the older ones from segments.
	tune = append(tune, func(o *Options) { o.AbortMarkers = int(seed % 3) })
	return &script{
		kit: newKit(t, cfg, tune...), random: rand.New(rand.NewPCG(seed, 1)), cfg: cfg, open: map[int64]int64{},
		wrote: map[int64][]int64{}, sees: map[int64]string{}, keys: map[int64]string{},
	}
}

// put appends the batch b at the log's end, waits until it is durable, and advances the high watermark.
func (s *script) put(b []byte) (offset int64) {
	s.t.Helper()
	offset = s.l.EndOffset()
	record.Place(b, offset, 0)
	s.l.Append(b, mustHeader(b))
	s.l.MarkDirty()
	s.f.wait(s.t, s.l.EndOffset())
	s.l.SetCommitted(s.l.EndOffset(), s.stable())
	return offset
}

func (s *script) stable() int64 {
	stable := s.l.EndOffset()
	for _, first := range s.open {
		stable = min(stable, first)
	}
	return stable
}

// write appends a record to the producer's transaction. Producer 0 writes outside transactions.
func (s *script) write(producer int64, key string) {
	offset := s.l.EndOffset()
	value := fmt.Sprintf("%d of %d", offset, producer)
	b := record.NewBuilder([...]record.Codec{record.CodecNone, record.CodecSnappy}[s.random.IntN(2)])
	if producer != 0 {
		b.SetTransactional()
		b.SetProducer(producer, 0, 0)
		if _, ok := s.open[producer]; !ok {
			s.open[producer] = offset
		}
		s.wrote[producer] = append(s.wrote[producer], offset)
	}
	b.Append(s.ms(), []byte(key), []byte(value), nil)
	s.put(b.Build(nil))
	s.sees[offset], s.keys[offset] = value, key
}

func (s *script) end(producer int64, commit bool) {
	at := s.l.EndOffset()
	first, ok := s.open[producer]
	if !ok {
		first = at
	}
	delete(s.open, producer)
	m := record.Marker{ProducerID: producer, Commit: commit, First: first, Stable: at + 1}
	for _, other := range s.open {
		m.Stable = min(m.Stable, other)
	}
	for _, offset := range s.wrote[producer] {
		if !commit {
			delete(s.sees, offset)
		}
	}
	delete(s.wrote, producer)
	s.put(m.Batch(s.ms()))
}

func (s *script) step() {
	keys := []string{"a", "b", "c", "d"}
	switch n := s.random.IntN(20); {
	case n < 12:
		s.write(int64(s.random.IntN(4)), keys[s.random.IntN(len(keys))])
	case n < 17:
		s.end(int64(1+s.random.IntN(3)), s.random.IntN(2) == 0)
	case n < 18:
		s.checkpoint()
	case n < 19:
		s.maintain()
	default:
		s.checkpoint()
		s.crash(s.random.Uint64(), s.cfg)
		s.l.SetCommitted(s.l.EndOffset(), s.stable())
	}
}

// committed returns the values that ReadCommitted yields in [from, last stable offset), by offset. It also reads
// the range as a Kafka client would, dropping aborted records itself, and fails the test if the results differ.
func (s *script) committed(from int64, maxBytes int) map[int64]string {
	s.t.Helper()
	got, start := map[int64]string{}, from
	var r record.Reader
	for to := s.stable(); from < to; {
		b, err := s.l.ReadCommitted(from, to, maxBytes)
		if err != nil || len(b) == 0 {
			s.t.Fatalf("read from %d to %d: %d bytes, %v", from, to, len(b), err)
		}
		for len(b) > 0 {
			h, err := r.Reset(b[:mustHeader(b).Size()], 0)
			if err != nil {
				s.t.Fatal(err)
			}
			var rec record.Record
			for !h.Control() && r.Next(&rec) {
				if rec.Offset >= from {
					got[rec.Offset] = string(rec.Value)
				}
			}
			from, b = h.NextOffset(), b[h.Size():]
		}
	}
	if filtered := s.filtered(start, maxBytes); !maps.Equal(filtered, got) {
		s.t.Fatalf("from %d: a client that filters reads %v, ReadCommitted %v", start, filtered, got)
	}
	return got
}

// A read_committed consumer sees all committed records and no aborted ones, from any
// offset and after any restart.
func TestReadCommitted(t *testing.T) {
	for seed := range long.Size[uint64](3, 12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			s := newScript(t, seed, Config{SegmentBytes: 1500})
			for range 150 {
				s.step()
				if s.random.IntN(5) > 0 {
					continue
				}
				from := s.random.Int64N(s.stable() + 1)
				got := s.committed(from, 1+s.random.IntN(2000))
				for offset := from; offset < s.stable(); offset++ {
					if got[offset] != s.sees[offset] {
						t.Fatalf("from %d: at %d there is %q, want %q", from, offset, got[offset], s.sees[offset])
					}
				}
			}
		})
	}
}

// Compaction keeps the last committed value of each key, even if later values were
// aborted, and does not touch open transactions.
func TestCompactionOfTransactions(t *testing.T) {
	for seed := range long.Size[uint64](3, 12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			s := newScript(t, seed, Config{SegmentBytes: 1500, Compact: true, MinDirtyRatio: 0.01, DeleteRetention: time.Hour})
			for range 20 {
				for range 20 {
					s.step()
				}
				if s.random.IntN(2) == 0 {
					s.ck.pass(2 * time.Hour)
				}
				s.checkpoint()
				s.maintain()
				last := map[string]int64{}
				for offset := range s.sees {
					if key := s.keys[offset]; offset < s.stable() {
						last[key] = max(last[key], offset)
					}
				}
				got := s.committed(0, 500)
				for key, offset := range last {
					if got[offset] != s.sees[offset] {
						t.Fatalf("key %s: at %d there is %q, want %q", key, offset, got[offset], s.sees[offset])
					}
				}
				for offset, value := range got {
					if s.sees[offset] != value {
						t.Fatalf("at %d there is %q, want %q", offset, value, s.sees[offset])
					}
				}
				for producer, offsets := range s.wrote {
					first, err := s.l.Read(offsets[0], s.l.EndOffset(), 1)
					if err != nil || mustHeader(first).BaseOffset != offsets[0] || !mustHeader(first).Transactional() {
						t.Fatalf("the open transaction of %d, begun at %d, was compacted: %v", producer, offsets[0], err)
					}
				}
			}
		})
	}
}

// Compaction removes transaction markers after Config.DeleteRetention, as it does tombstones.
func TestMarkersExpire(t *testing.T) {
	s := newScript(t, 1, Config{SegmentBytes: 300, Compact: true, MinDirtyRatio: 0.01, DeleteRetention: time.Hour})
	for range 30 {
		s.write(1, "a")
		s.write(2, "b")
		s.end(1, true)
		s.end(2, false)
	}
	count := func() (markers, transactional int) {
		err := s.l.Scan(t.Context(), 0, func(_ []byte, h record.Header) error {
			if h.Control() {
				markers++
			} else if h.Transactional() {
				transactional++
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return markers, transactional
	}
	s.checkpoint()
	s.maintain()
	if markers, left := count(); markers < 50 || left > 4 {
		t.Fatalf("%d markers, %d transactional batches", markers, left)
	}
	s.ck.pass(2 * time.Hour)
	s.maintain()
	if markers, _ := count(); markers > 4 {
		t.Fatalf("%d markers are left", markers)
	}
	if got := s.committed(0, 500); len(got) != 1 || got[116] == "" {
		t.Fatal(got)
	}
	reachEnd(t, s.l)
}

// abortMany writes one committed value, then n aborted values of the same key.
func (s *script) abortMany(n int) {
	s.write(0, "a")
	for range n {
		s.write(1, "a")
		s.end(1, false)
	}
}

// wantCommitted fails the test unless a read_committed read of the whole log returns exactly s.sees. The
// parameter when labels the failure message.
func (s *script) wantCommitted(when string) {
	s.t.Helper()
	if got := s.committed(0, 500); !maps.Equal(got, s.sees) {
		s.t.Fatalf("%s: read %v, want %v", when, got, s.sees)
	}
}

// Aborted records stay hidden from consumers when the log has more abort markers than Options.AbortMarkers,
// whether the markers are in the journal or in segments.
func TestAbortedRecordsStayHiddenPastTheMarkerLimit(t *testing.T) {
	s := newScript(t, 2, Config{SegmentBytes: 1500, Compact: true, MinDirtyRatio: 0.01, DeleteRetention: time.Hour})
	s.abortMany(20)
	if n := len(s.l.Segments()); n > 0 {
		t.Fatalf("%d segments, want the markers in the journal only", n)
	}
	s.wantCommitted("in the journal")
	s.crash(1, s.cfg)
	s.wantCommitted("after a crash")
	s.checkpoint()
	for range 3 {
		s.write(1, "a")
		s.end(1, false)
	}
	if n, limit := len(s.l.aborts.recent), 2*s.o.AbortMarkers+2; n > limit {
		t.Errorf("%d markers are in memory after a checkpoint, want at most %d", n, limit)
	}
	s.wantCommitted("in segments and in the journal")
	s.maintain()
	s.wantCommitted("after compaction")
	s.crash(2, s.cfg)
	s.wantCommitted("after compaction and a crash")
}

// A large batch is written directly to the segments, together with earlier batches from the journal, and a
// crash loses one of those segments. Recovery must replay the lost abort markers from the journal.
func TestAbortedRecordsStayHiddenAfterATornDirectWrite(t *testing.T) {
	s := newScript(t, 0, Config{SegmentBytes: 1500}, func(o *Options) { o.DirectBytes = 1000 })
	s.abortMany(20)
	end := s.l.EndOffset()
	s.put(makeBatch(0, 0, rec(s.ms(), "b", value(1, 1200))))
	if len(s.l.segs) < 3 {
		t.Fatalf("the direct write filled %d segments, want several", len(s.l.segs))
	}
	lost := s.l.segs[1].Name
	s.fs = s.fs.Crash(1)
	s.s.Abort()
	if err := s.fs.Remove(lost); err != nil {
		t.Fatal(err)
	}
	s.kit.open(s.cfg)
	if got := s.l.EndOffset(); got != end {
		t.Fatalf("the log ends at %d, want %d", got, end)
	}
	s.wantCommitted("after recovery")
}

// The in-memory list of abort markers stays limited in size, and truncating it does not modify a slice that a
// reader already holds.
func TestManyAborts(t *testing.T) {
	var x aborts
	const n = 3 * recentAborts
	for i := range int64(n) {
		x.add(abortedTxn{producer: 1, first: i, marker: i, stable: i + 1})
		x.evict(i, recentAborts)
	}
	if len(x.recent) > 2*recentAborts || x.recent[0].marker != x.from || x.recent[len(x.recent)-1].marker != n-1 {
		t.Fatalf("%d markers from %d on", len(x.recent), x.from)
	}
	before := x.recent
	x.cut(n - 10)
	x.add(abortedTxn{marker: n - 10})
	if len(markersFrom(x.recent, n-11)) != 2 || before[len(before)-1].marker != n-1 {
		t.Fatal("a cut changed what a reader has")
	}
	const oldAborts = 2 * recentAborts
	for i := range uint64(10) {
		x.addToCache(i, slices.Repeat([]abortedTxn{{}}, oldAborts/4), oldAborts)
	}
	if x.cached > oldAborts || len(x.cache) == 0 {
		t.Fatalf("%d old markers are kept", x.cached)
	}
}
