package keyindex

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

//test:norace
func TestLookupsEqualScans(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			cfg := plog.Config{SegmentBytes: 64 << 10, Compact: seed%2 == 0, MinDirtyRatio: 0.01}
			f := newFixture(t, cfg, Tuning{RunRecords: 8 << rng.IntN(6), HashBits: []int{2, 6, 32}[seed%3], Interval: time.Nanosecond})
			for range 120 {
				f.step(rng)
				if rng.IntN(3) == 0 {
					f.check(1<<(4+rng.IntN(12)), randomKey(rng), randomKey(rng), "absent")
				}
			}
		})
	}
}

func randomKey(rng *rand.Rand) string { return strconv.Itoa(rng.IntN(1 << rng.IntN(12)))[1:] }

func (f *fixture) step(rng *rand.Rand) {
	ctx, start, end := f.t.Context(), f.StartOffset(), f.EndOffset()
	switch n := rng.IntN(20); n {
	case 0, 1:
		f.settle()
	case 2:
		f.compact()
	case 3:
		f.must(f.Trim(ctx, start+rng.Int64N((end-start)/2+1)))
	case 4, 5: // with 5, the index does not see the truncation, as under an older release
		f.must(f.Truncate(ctx, end-rng.Int64N((end-start)/3+1)))
		f.epoch++
		f.load(200, 50)
		if n == 5 {
			f.open()
		}
	case 6:
		f.x.Close()
		f.open()
	case 7:
		f.damage(rng)
	case 8:
		f.room = int64(rng.IntN(3)) << 30
	default:
		keys := make([]string, 1<<rng.IntN(8))
		for i := range keys {
			keys[i] = randomKey(rng)
		}
		b := builderOf([]record.Codec{record.CodecNone, record.CodecNone, record.CodecSnappy}[rng.IntN(3)], rng.IntN(8000)/len(keys), keys...)
		b.Append(1, nil, []byte("no key"), nil)
		if n > 11 {
			f.append(b.Build(nil))
			return
		}
		producer := int64(f.epoch) // a truncation may leave a transaction without its marker
		b.SetProducer(producer, 0, 0)
		b.SetTransactional()
		f.append(b.Build(nil))
		f.append(new(record.Marker{ProducerID: producer, Commit: n == 9, First: end, Stable: f.EndOffset() + 1}).Batch(1))
	}
}

func (f *fixture) damage(rng *rand.Rand) {
	for _, r := range f.x.list().runs {
		out, err := f.o.FS.Open(r.file.name)
		if err != nil {
			continue
		}
		switch rng.IntN(5) {
		case 0:
			err = f.o.FS.Remove(r.file.name)
		case 1:
			err = out.Truncate(rng.Int64N(r.file.size))
		case 2:
			_, err = out.WriteAt(make([]byte, 16), rng.Int64N(r.file.size))
		}
		f.must(err)
		f.must(out.Close())
	}
}

// load appends records whose keys repeat after distinct ones.
func (f *fixture) load(records, distinct int) {
	for keys := make([]string, 200); records > 0; records -= len(keys) {
		for i := range keys {
			keys[i] = strconv.Itoa((int(f.EndOffset()) + i) % distinct)
		}
		f.append(builderOf(record.CodecNone, 20, keys...).Build(nil))
	}
}

func TestCostOfAnIndex(t *testing.T) {
	const records = 100_000
	f := newFixture(t, plog.Config{}, Tuning{RunRecords: 100})
	for range records / 1000 {
		f.load(1000, records/10)
		f.settle()
	}
	f.compact() // moves the records to a segment
	f.x.Close()
	f.open()
	files, size := len(f.x.list().runs), f.x.set.Bytes()
	if files > 12 || files != len(f.x.set.readDir(f.x.dir)) || size > 15*records || size < entryBytes*records {
		t.Errorf("%d files with %d bytes", files, size)
	}
	f.read = 0
	if got := f.history("77", true, true, 1<<20); len(got) != 10 || f.read > 0 {
		t.Errorf("%d records, after reading %d bytes of whole batches", len(got), f.read)
	}
	f.must(f.Trim(t.Context(), records/10*9))
	f.settle()
	if size := f.x.set.Bytes(); size > 2*15*records/10 {
		t.Errorf("%d bytes after retention", size)
	}
}

func TestResultOutlivesLaterReads(t *testing.T) {
	for _, records := range []int{200, 2000} { // The larger result is not copied.
		f := newFixture(t, plog.Config{}, Tuning{})
		f.load(records, 4)
		read := func(key string) []byte {
			batches, err := f.x.Read(t.Context(), Query{Key: []byte(key), To: f.EndOffset(), MaxBytes: 1 << 20})
			f.must(err)
			return batches
		}
		first := read("1")
		want := string(first)
		if second := read("2"); string(first) != want || string(second) == want || len(first) > maxKeptBytes != (records == 2000) {
			t.Errorf("a result of %d bytes has changed, or does not test its case", len(first))
		}
	}
}

func TestIndexShrinksWithCompaction(t *testing.T) {
	f := newFixture(t, plog.Config{SegmentBytes: 64 << 10, Compact: true}, Tuning{RunRecords: 1000})
	f.load(50_000, 100)
	f.settle()
	before := f.x.set.Bytes()
	f.compact()
	f.settle()
	if after := f.x.set.Bytes(); after > before/10 {
		t.Errorf("%d bytes before compaction, and %d after", before, after)
	}
	f.check(1<<20, "7")
}

func TestLookupsScanPastTheLimits(t *testing.T) {
	f := newFixture(t, plog.Config{}, Tuning{RunRecords: 100, Interval: time.Nanosecond})
	f.load(2000, 1500)
	f.localStart = 1600
	for _, tc := range []struct{ room, backlog int64 }{{0, 2000}, {math.MaxInt32, 0}, {0, 1600}} {
		f.room = tc.room
		f.settle()
		f.settle() // one file is evicted in each round
		f.check(1<<20, "7", "900", "absent")
		if got := f.x.set.Backlog(); got != tc.backlog {
			t.Errorf("room %d: backlog %d, want %d", tc.room, got, tc.backlog)
		}
	}
}

func FuzzReadFooter(z *testing.F) {
	f := newFixture(z, plog.Config{}, Tuning{RunRecords: 100})
	f.load(200, 10)
	f.settle()
	written := f.x.list().runs[0].file
	in, err := f.o.FS.OpenRead(written.name)
	f.must(err)
	valid := make([]byte, written.size)
	_, err = in.ReadAt(valid, 0)
	f.must(err)
	z.Add(valid)
	z.Fuzz(func(t *testing.T, b []byte) {
		got, err := readFooter(bytes.NewReader(b), "", int64(len(b)))
		if err == nil && (got.Entries*entryBytes > int64(len(b)) || got.From >= got.To) || err != nil && bytes.Equal(b, valid) {
			t.Fatalf("%+v, %v", got, err)
		}
	})
}
