package record

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

func FuzzParseErasure(f *testing.F) {
	f.Add((&Erasure{Keys: []KeyDigest{DigestOf(nil), DigestOf([]byte("k"))}, Time: 5, Purge: true}).Batch())
	f.Fuzz(func(t *testing.T, batch []byte) {
		e, ok, _ := ParseErasure(batch)
		if !ok {
			return
		}
		if again, _, err := ParseErasure(e.Batch()); err != nil || !reflect.DeepEqual(again, e) {
			t.Errorf("%+v is parsed as %+v: %v", e, again, err)
		}
	})
}

func TestErasureMarkerIsStable(t *testing.T) {
	e := Erasure{Keys: []KeyDigest{DigestOf([]byte("customer-17"))}, Time: 5, Purge: true}
	if got, want := fmt.Sprintf("%x", e.Keys[0]), "af7b0d3fdb2f1aab1da8bb83ccf19147"; got != want {
		t.Errorf("the stored digest is %s, want %s", got, want)
	}
	if got, ok, err := ParseErasure(e.Batch()); !ok || !reflect.DeepEqual(got, e) || bytes.Contains(e.Batch(), []byte("customer")) {
		t.Errorf("got %+v, %v", got, err)
	}
	b := NewBuilder(CodecNone)
	b.Append(5, []byte(erasureKey), append([]byte{0}, e.Keys[0][:]...), nil)
	if _, ok, _ := ParseErasure(b.Build(nil)); ok {
		t.Error("an ordinary record is a marker")
	}
}

func TestFilterRemovesOnlyErasedRecords(t *testing.T) {
	const base = 100
	keys := [][]byte{nil, {}, []byte("a"), []byte("b")}
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var set Erasures
		erasedBelow := map[string]int64{}
		for range rng.IntN(6) {
			key, offset := keys[1+rng.IntN(3)], base+rng.Int64N(12)
			set.Add(offset, &Erasure{Keys: []KeyDigest{DigestOf(key)}})
			erasedBelow[string(key)] = max(erasedBelow[string(key)], offset)
		}
		b, count := NewBuilder([]Codec{CodecNone, CodecZstd}[seed%2]), 1+rng.Int64N(5)
		b.Reset(base, 3)
		var want, got []string
		for i := range count {
			key := keys[rng.IntN(4)]
			b.Append(1000+i, key, fmt.Append(nil, "value ", i), nil)
			if key == nil || base+i >= erasedBelow[string(key)] {
				want = append(want, fmt.Sprint(base+i, 1000+i, key, "value ", i))
			}
		}
		out, erased, err := set.Filter(b.Build(nil))
		var r Reader
		h, bad := r.Reset(out, 0)
		if err != nil || bad != nil {
			t.Fatal(seed, err, bad)
		}
		for rec := (Record{}); r.Next(&rec); {
			got = append(got, fmt.Sprint(rec.Offset, rec.Timestamp, rec.Key, string(rec.Value)))
		}
		if !slices.Equal(got, want) || erased != int(count)-len(want) || h.BaseOffset != base || h.NextOffset() != base+count || h.LeaderEpoch != 3 {
			t.Fatalf("seed %d: %d erased, and %+v has %q, want %q", seed, erased, h, got, want)
		}
	}
}
