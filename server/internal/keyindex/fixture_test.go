package keyindex

import (
	"context"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
)

// fixture is an index of a real log, whose background work the test runs itself.
type fixture struct {
	*plog.Log
	t          testing.TB
	store      *plog.Store
	o          Options
	x          *Index
	epoch      int32
	room       int64
	localStart int64
	read       int // bytes of whole batches
}

func newFixture(t testing.TB, cfg plog.Config, tuning Tuning) *fixture {
	f := &fixture{t: t, room: math.MaxInt32}
	f.o = Options{FS: vfs.NewMem(), Dir: "keys", Room: func() int64 { return f.room }, Tuning: tuning}
	var err error
	f.store, err = plog.Open(t.Context(), plog.Options{
		FS: vfs.NewMem(), Dir: "data", JournalFileBytes: 1 << 20, TailBytes: 1 << 10, MaintenanceInterval: -1, ReserveBytes: -1,
		Fatal: func(err error) { t.Error(err) },
	})
	f.must(err)
	t.Cleanup(f.store.Abort)
	f.Log, err = f.store.Create(plog.ID{}, cfg, 1)
	f.must(err)
	f.open()
	return f
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) open() { f.x = NewSet(f.o).Open(plog.ID{}, f) }

func (f *fixture) Bounds() Bounds {
	return Bounds{f.StartOffset(), f.StartOffset(), max(f.StartOffset(), f.localStart), f.EndOffset(), f.EndOffset()}
}

func (f *fixture) Batches(_ context.Context, from int64, maxBytes int, hideAborted bool) ([]byte, error) {
	read := f.Read
	if hideAborted {
		read = f.ReadCommitted
	}
	b, err := read(from, f.EndOffset(), maxBytes)
	f.read += len(b)
	return b, err
}

func (f *fixture) append(batch []byte) {
	record.Place(batch, f.EndOffset(), f.epoch)
	h, err := record.ParseHeader(batch)
	f.must(err)
	f.Append(batch, h)
	f.MarkDirty()
}

func builderOf(codec record.Codec, size int, keys ...string) *record.Builder {
	b := record.NewBuilder(codec)
	for _, key := range keys {
		b.Append(1, []byte(key), []byte(key+strings.Repeat("v", size)), nil)
	}
	return b
}

func (f *fixture) compact() {
	f.must(f.Trim(f.t.Context(), 0)) // waits for a commit cycle
	f.SetHighWatermark(f.EndOffset())
	f.must(f.store.Checkpoint(f.t.Context()))
	f.must(f.store.Maintain(f.t.Context()))
}

func (f *fixture) settle() {
	for more, ctx := true, f.t.Context(); more; {
		more = f.x.buildOnce(ctx, false) || f.x.buildOnce(ctx, true) || f.x.mergeOnce(ctx)
	}
	f.x.set.release()
}

type stored struct {
	offset int64
	value  string
}

// history reads a key as a replica does, or only by a scan.
func (f *fixture) history(key string, indexed, hideAborted bool, maxBytes int) (list []stored) {
	for from := f.StartOffset(); from < f.EndOffset(); {
		var batches []byte
		var err error
		if indexed {
			batches, err = f.x.Read(f.t.Context(), Query{[]byte(key), from, f.EndOffset(), maxBytes, hideAborted})
		}
		filtered := batches != nil
		if !filtered && err == nil {
			batches, err = f.Batches(f.t.Context(), from, scanBytes, hideAborted)
		}
		f.must(err)
		for r := new(record.Reader); len(batches) > 0; {
			h, err := r.Reset(batches, 0)
			f.must(err)
			for rec := new(record.Record); !h.Control() && r.Next(rec); {
				if filtered || rec.Key != nil && string(rec.Key) == key && rec.Offset >= from {
					list = append(list, stored{rec.Offset, string(rec.Value)})
				}
			}
			from, batches = h.NextOffset(), batches[h.Size():]
		}
	}
	return list
}

// check compares both kinds of lookup with a scan.
func (f *fixture) check(maxBytes int, keys ...string) {
	f.t.Helper()
	var names [][]byte
	var last []int64
	for _, key := range keys {
		var want []stored
		for _, hideAborted := range []bool{false, true} {
			want = f.history(key, false, hideAborted, 0)
			if got := f.history(key, true, hideAborted, maxBytes); !slices.Equal(got, want) {
				f.t.Fatalf("key %q: got %d records, want %d", key, len(got), len(want))
			}
		}
		want = slices.Insert(want, 0, stored{offset: partition.NoOffset})
		names, last = append(names, []byte(key)), append(last, want[len(want)-1].offset)
	}
	found, err := f.x.Last(f.t.Context(), LastQuery{Keys: names, To: f.EndOffset()})
	f.must(err)
	for i := range keys {
		if found[i].Offset != last[i] {
			f.t.Fatalf("key %q: last offset %d, want %d", keys[i], found[i].Offset, last[i])
		}
	}
}
