package merger

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/pack"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/s3test"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type fixture struct {
	*Merger
	t   *testing.T
	s3  *s3test.Server
	dir string
}

func newFixture(t *testing.T) *fixture {
	s3 := s3test.Start(t)
	store, err := objstore.Open(s3.URL(""))
	must(t, err)
	t.Cleanup(store.Close)
	m := &Merger{Store: store, Limit: 8 << 10, Suspect: func(string, logobject.Key) {}}
	return &fixture{m, t, s3, logobject.Dir("00000000-0000-0000-0000-000000000000", 0)}
}

// extend stores an object whose batches each count as an aborted transaction.
func (f *fixture) extend(parent logobject.Key, batches int64, value byte, packed bool) logobject.Key {
	o := logobject.NewBuilder([16]byte{}, 0, parent, parent.Next)
	for range batches {
		b := record.NewBuilder(record.CodecNone)
		b.Reset(o.Next(), 0)
		b.Append(o.Next(), nil, []byte{value}, nil)
		o.AddAborted(logobject.Aborted{FirstOffset: o.Next(), MarkerOffset: o.Next() + 1})
		must(f.t, o.Add(b.Build(nil)))
	}
	key, parts := o.Finish(o.Next(), logobject.Horizon{Offset: o.Next()})
	name := f.dir + key.String()
	if packed {
		var b pack.Builder
		var packName pack.Name
		b.Add(f.dir, key, bytes.Join(parts, nil))
		packName, parts = b.Finish(pack.Name{Random: key.String()})
		name = packName.String()
	}
	f.s3.Set(name, bytes.Join(parts, nil))
	return key
}

func (f *fixture) view() *logstore.View {
	return logstore.NewView(f.Store, logstore.NewIndexes(), logstore.Everything)
}

func (f *fixture) list() *logstore.Log {
	log, err := f.view().List(f.t.Context(), f.dir, time.Time{})
	must(f.t, err)
	return log
}

func (f *fixture) read(log *logstore.Log, r logobject.Ref) (batches []byte) {
	chain, err := log.Whole().Resolve(r)
	must(f.t, err)
	for _, k := range chain {
		content, err := log.Read(f.t.Context(), k)
		must(f.t, err)
		runs, _ := logobject.Salvage(content, f.dir, k)
		must(f.t, logobject.Scan(bytes.NewReader(content), k, func(batch []byte, h *record.Header) error {
			if h.NextOffset() > r.Start {
				batches = append(batches, batch...)
			}
			footer := runs[0].Footer
			if footer.Horizon.Offset != k.Next || !slices.Contains(footer.Aborted, logobject.Aborted{FirstOffset: h.BaseOffset, MarkerOffset: h.NextOffset()}) {
				return errors.New("the footer is incomplete")
			}
			return nil
		}))
	}
	return batches
}

func (f *fixture) rewrite(unused map[logobject.Key]bool) error {
	packs, err := f.view().Packs(f.t.Context())
	must(f.t, err)
	replaced, _, err := f.Rewrite(f.t.Context(), packs, 1, func(string) (map[logobject.Key]bool, error) { return unused, nil })
	for _, p := range replaced {
		f.s3.Set(p.Key, nil)
	}
	return err
}

// sweep omits the deletions that interrupted selects.
func (f *fixture) sweep(refs []logobject.Ref, interrupted func() bool) {
	log, unused := f.list(), map[logobject.Key]bool{}
	discard := func(keys []logobject.Key, _ int64) error {
		for _, k := range keys {
			if !interrupted() {
				unused[k] = true
				f.s3.Set(f.dir+k.String(), nil)
			}
		}
		return nil
	}
	must(f.t, discard(logobject.NewListing(log.Keys).Unused(refs), 0))
	must(f.t, f.MergeLog(f.t.Context(), log, Needs{Refs: refs, Limit: math.MaxInt64}, discard))
	must(f.t, f.rewrite(unused))
}

func never() bool { return false }

// Chains fork, and split equal records differently. Their refs expire one by one.
//
//test:norace
//test:long
func TestInterruptedMergesKeepEveryRef(t *testing.T) {
	long.Only(t)
	for seed := range uint64(10) {
		f, rng, keys := newFixture(t), rand.New(rand.NewPCG(seed, 0)), []logobject.Key{{}}
		for range 60 {
			keys = append(keys, f.extend(keys[max(0, len(keys)-1-rng.IntN(6)/5)], 1+rng.Int64N(3), byte(rng.IntN(5)/4), rng.IntN(2) == 0))
		}
		var refs []logobject.Ref
		var want [][]byte
		for log := f.list(); len(refs) < 4; {
			head := keys[30+rng.IntN(31)]
			refs = append(refs, logobject.Ref{Head: head.Link, Start: rng.Int64N(head.Next / 2)})
			want = append(want, f.read(log, refs[len(refs)-1]))
		}
		for round := range 6 {
			refs = refs[:max(4-round, 1)]
			f.sweep(refs, func() bool { return round < 4 && rng.IntN(3) == 0 })
			log := f.list()
			for i, r := range refs {
				if !bytes.Equal(f.read(log, r), want[i]) {
					t.Fatalf("seed %d, round %d: %v has other records", seed, round, r)
				}
			}
		}
		log := f.list()
		if chain, _ := log.Whole().Resolve(refs[0]); !slices.Equal(chain, log.Keys) || len(chain) > 15 || chain[0].First != refs[0].Start {
			t.Errorf("seed %d: %v needs %d of %v", seed, refs[0], len(chain), log.Keys)
		}
	}
}

func TestDamagedObjectIsNotMerged(t *testing.T) {
	f, keys := newFixture(t), []logobject.Key{{}}
	for i := range 11 {
		keys = append(keys, f.extend(keys[i], 1, 0, false))
	}
	damaged := f.s3.Objects()[f.dir+keys[6].String()]
	damaged[65] ^= 1
	f.s3.Set(f.dir+keys[6].String(), damaged)
	f.sweep([]logobject.Ref{{Head: keys[11].Link}}, never)
	if log := f.list(); len(log.Keys) != 3 || log.Keys[1] != keys[6] || log.Whole().First(keys[11].Link) != 0 {
		t.Error(log.Keys)
	}
}

func TestReaderFollowsAMemberToItsNewPack(t *testing.T) {
	f := newFixture(t)
	first := f.extend(logobject.Key{}, 1, 0, true)
	ref := logobject.Ref{Head: f.extend(first, 1, 0, true).Link, Start: 1}
	want, log, listed := f.read(f.list(), ref), f.list(), f.view()
	_, err := listed.Packs(t.Context())
	must(t, errors.Join(err, f.rewrite(map[logobject.Key]bool{first: true})))
	late, err := listed.List(t.Context(), f.dir, time.Time{})
	must(t, err)
	if _, err := log.Read(t.Context(), first); !errors.Is(err, fs.ErrNotExist) || !bytes.Equal(f.read(log, ref), want) || !bytes.Equal(f.read(late, ref), want) {
		t.Error(err, late.Keys)
	}
}

// The first download is of the old pack, and the second of the new one.
func TestDamageInTransitDeletesNothing(t *testing.T) {
	for _, damaged := range []int32{1, 2} {
		f := newFixture(t)
		f.extend(logobject.Key{}, 3, 0, true)
		var downloads atomic.Int32
		before := f.list().Copies
		f.s3.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
			res := s3test.Record(store, r)
			if r.Method == http.MethodGet && strings.Contains(r.URL.Path, pack.Root) && downloads.Add(1) == damaged {
				res.Body.Bytes()[res.Body.Len()/2] ^= 1
			}
			maps.Copy(w.Header(), res.Header())
			w.WriteHeader(res.Code)
			_, _ = res.Body.WriteTo(w)
		})
		if err := f.rewrite(nil); errors.Is(err, errUnstable) != (damaged == 2) || !slices.Equal(f.list().Copies, before) {
			t.Errorf("download %d: %v, %v", damaged, err, f.list().Copies)
		}
	}
}
