package logobject

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

func batchAt(offset int64, epoch int32, size int) []byte {
	b := record.NewBuilder(record.CodecNone)
	b.Reset(offset, epoch)
	b.Append(1000+offset, nil, make([]byte, size), nil)
	return b.Build(nil)
}

// extend appends n records of an epoch to a chain.
func extend(t testing.TB, parent Key, n int64, epoch int32) (Key, []byte) {
	b := NewBuilder([16]byte{1}, 2, parent, parent.Next)
	for i := range n {
		if err := b.Add(batchAt(parent.Next+i, epoch, 1)); err != nil {
			t.Fatal(err)
		}
	}
	key, parts := b.Finish(b.Next(), Horizon{})
	return key, bytes.Join(parts, nil)
}

func ignore([]byte, *record.Header) error { return nil }

func TestFooter(t *testing.T) {
	first, second := batchAt(5, 1, IndexInterval), batchAt(8, 3, 1)
	b := NewBuilder([16]byte{1}, 2, Key{}, 5)
	if err := b.Add(slices.Concat(first, second)); err != nil || !b.Sparse() {
		t.Fatal(err, b.Sparse())
	}
	b.AddAborted(Aborted{7, 5, 20})
	b.AddAborted(Aborted{7, 5, 20})
	key, parts := b.Finish(8, Horizon{30, 4})
	f, err := ParseFooter(parts[1])
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(f.Index, f.Epochs, f.Aborted, f.Horizon, f.First, f.Next, f.Stable, key.Epoch, key.MaxTimestamp)
	if want := fmt.Sprintf("[{5 0 0 0} {8 1005 %d %d}] [{5 1} {8 3}] [{7 5 20}] {30 4} 5 9 8 3 1008", len(first), Sum(0, first)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if err := b.Add(second); err == nil {
		t.Error("an offset was added twice")
	}
}

func TestScanNoticesAnyDamage(t *testing.T) {
	parent, _ := extend(t, Key{}, 1, 0)
	key, object := extend(t, parent, 2, 7)
	if err := Scan(bytes.NewReader(object), key, ignore); err != nil {
		t.Fatal(err)
	}
	for bit := range 8 * len(object) {
		flipped := slices.Clone(object)
		flipped[bit/8] ^= 1 << (bit % 8)
		for _, damaged := range [][]byte{flipped, object[:bit/8], append(slices.Clone(object), 0)} {
			if Scan(bytes.NewReader(damaged), key, ignore) == nil {
				t.Fatalf("bit %d, %d of %d bytes", bit, len(damaged), len(object))
			}
		}
	}
}

// Chains fork, and split equal records differently. Deleting what a listing with a gap calls unused must lose nothing.
func TestUnusedKeepsWhatRefsNeed(t *testing.T) {
	deleted := 0
	for seed := range uint64(300) {
		rng, keys := rand.New(rand.NewPCG(seed, 0)), []Key{{}}
		for range 25 {
			key, _ := extend(t, keys[max(0, len(keys)-1-rng.IntN(4))], 1+rng.Int64N(2), rng.Int32N(5)/4)
			keys = append(keys, key)
		}
		slices.SortFunc(keys, func(a, b Key) int { return strings.Compare(a.String(), b.String()) })
		keys = slices.Compact(keys)[1:]
		var refs []Ref
		for range 2 {
			head := keys[rng.IntN(len(keys))]
			refs = append(refs, Ref{head.Link, rng.Int64N(head.Next)})
		}
		unused := NewListing(slices.DeleteFunc(slices.Clone(keys), func(Key) bool { return rng.IntN(20) == 0 })).Unused(refs)
		left := NewListing(slices.DeleteFunc(keys, func(k Key) bool { return slices.Contains(unused, k) }))
		deleted += len(unused)
		for _, ref := range refs {
			chain, err := left.Resolve(ref)
			if err != nil || chain[0].First > ref.Start || chain[0].Next <= ref.Start || chain[len(chain)-1].Link != ref.Head {
				t.Fatalf("seed %d: %+v: %v, %v", seed, ref, chain, err)
			}
		}
	}
	if deleted < 300*10 {
		t.Errorf("only %d objects were unused", deleted)
	}
}

func FuzzObject(f *testing.F) {
	key, object := extend(f, Key{}, 2, 1)
	f.Add(key.String(), object)
	f.Add(key.String(), object[key.Bytes:])
	f.Fuzz(func(t *testing.T, name string, data []byte) {
		if footer, err := ParseFooter(data); err == nil && !bytes.Equal(footer.encode(), data) {
			t.Error("the footer encodes differently")
		}
		if key, ok := ParseKey(name); ok {
			trailer, _ := ParseTrailer(data)
			runs, _ := Salvage(data, Dir(hex.EncodeToString(trailer.TopicID[:]), trailer.Partition), key)
			for _, run := range runs {
				if run.Next > key.Next || len(run.Batches) == 0 {
					t.Errorf("offsets %d to %d are not in %v", run.First, run.Next, key)
				}
			}
			_ = Scan(bytes.NewReader(data), key, func(_ []byte, h *record.Header) error {
				if h.BaseOffset < key.First || h.NextOffset() > key.Next {
					t.Errorf("%+v is outside %v", h, key)
				}
				return nil
			})
		}
	})
}

func TestSumBefore(t *testing.T) {
	rng := rand.NewChaCha8([32]byte{})
	for _, n := range []int{0, 1, 2, 61, 1000, 1<<20 + 3} {
		data, before := make([]byte, n), uint32(rng.Uint64())
		rng.Read(data)
		if got := SumBefore(Sum(before, data), Sum(0, data), int64(n)); got != before {
			t.Errorf("%d bytes: got %d, want %d", n, got, before)
		}
	}
}
