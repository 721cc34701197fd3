package remotelog

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
)

// add appends an object with ten offsets.
func add(r Range, epoch int32, bytes, time, localStart int64) Range {
	key := logobject.Key{Link: logobject.Link{Next: r.End() + 10, Sum: uint32(r.End())}, Bytes: r.ChainBytes + bytes, MaxTimestamp: time}
	return r.Append(Object{Key: key, Epochs: []logobject.EpochStart{{Offset: r.End(), Epoch: epoch}}, Bytes: bytes, MaxTimestamp: time, Time: time}, localStart)
}

func example() Range {
	return add(add(add(Range{Start: 5, LeaderEpoch: 7}, 1, 100, 1000, 0), 1, 100, 3000, 0), 4, 100, 2000, 0)
}

func TestRange(t *testing.T) {
	r := example()
	const never = -1 << 63
	for name, c := range map[string]struct{ got, want any }{
		"a local log that adjoins":         {r.LogStart(35), 5},
		"a local log after a gap":          {r.LogStart(36), 36},
		"epochs":                           {[]int32{r.EpochAt(4), r.EpochAt(24), r.EpochAt(25), r.EpochAt(35)}, []int32{-1, 1, 4, -1}},
		"the end of a skipped epoch":       {fmt.Sprint(r.EpochEnd(3)), "1 25 true"},
		"the end of an earlier epoch":      {fmt.Sprint(r.EpochEnd(0)), "0 5 true"},
		"the end of the last epoch":        {fmt.Sprint(r.EpochEnd(4)), "0 0 false"},
		"old records after newer ones":     {r.RetainedFrom(2500, 0, 0), 15},
		"all records expire":               {r.RetainedFrom(3001, 0, 0), 35},
		"the size limit is kept":           {r.RetainedFrom(never, 151, 50), 15},
		"the size limit counts the rest":   {r.RetainedFrom(never, 150, 50), 25},
		"a trim within a span":             {[]int64{r.Trim(20).Start, r.Trim(20).Bytes(), r.Trim(20).End()}, []int64{20, 150, 35}},
		"a trim beyond the end":            {r.Trim(50), Range{Start: 50, LeaderEpoch: 7}},
		"a trim does not lower the start":  {r.Trim(1), r},
		"no method changes its receiver":   {r, example()},
		"the stored format stays the same": {hex.EncodeToString(r.Encode()), "010e0a000000d804a01f031e0ac801d00fd00f321ec801f02ef02e4632c801a01ff02e020a023208"},
	} {
		if fmt.Sprint(c.got) != fmt.Sprint(c.want) {
			t.Errorf("%s: got %v, want %v", name, c.got, c.want)
		}
	}
}

// Merging spans never makes a record expire early, and delays it by little.
func TestRetentionOfALongRange(t *testing.T) {
	for seed := range uint64(5) {
		rng, r := rand.New(rand.NewPCG(seed, 0)), Range{}
		const retention = 1_000_000
		var times, sizes []int64
		local := 1 + rng.Int64N(1000) // objects
		for now := int64(0); now < 3*retention; now += 1 + rng.Int64N(2000) {
			times, sizes = append(times, now), append(sizes, 1+rng.Int64N(1000))
			before := r.Encode()
			next := add(r, int32(len(times)/100), sizes[len(sizes)-1], now, r.End()-10*local)
			if !reflect.DeepEqual(before, r.Encode()) {
				t.Fatal("Append changed its receiver")
			}
			r = next.Trim(next.RetainedFrom(now-retention, 0, 0))
			first := r.Start / 10
			if first > 0 && times[first-1] >= now-retention || now-times[first] > retention*115/100 {
				t.Fatalf("seed %d: at %d, the oldest record is from %d", seed, now, times[first])
			}
		}
		var bytes int64
		for _, size := range sizes[r.Start/10:] {
			bytes += size
		}
		decoded, err := Decode(r.Encode())
		if err != nil || !reflect.DeepEqual(decoded, r) || len(r.Encode()) > MaxEncodedBytes || r.Bytes() != bytes {
			t.Fatalf("seed %d: %d bytes, want %d: %v", seed, r.Bytes(), bytes, err)
		}
		if _, first := r.SpanAt(r.End() - 10*local/2); first < r.End()-10*local {
			t.Errorf("seed %d: a span with recent records begins at %d, before the local log", seed, first)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(example().Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := Decode(b)
		if err != nil {
			return
		}
		if again, err := Decode(r.Encode()); err != nil || !reflect.DeepEqual(again, r) || r.Trim(r.End()).Start != r.End() {
			t.Errorf("%+v became %+v: %v", r, again, err)
		}
	})
}

func TestSpansAreJoinedWithinAMergedObject(t *testing.T) {
	r := example()
	merged := logobject.Key{Link: r.Spans[1].Link, First: r.Start}
	last := logobject.Key{Link: r.Spans[2].Link, First: merged.Next, ParentSum: merged.Sum}
	got := r.JoinSpans(logobject.NewListing([]logobject.Key{merged, last}).Inside(r.Ref()))
	if len(got.Spans) != 2 || got.Spans[0].Link != merged.Link || got.Bytes() != r.Bytes() || !reflect.DeepEqual(r, example()) {
		t.Error(got)
	}
	if got := r.JoinSpans(logobject.NewListing([]logobject.Key{last}).Inside(r.Ref())); !reflect.DeepEqual(got, r) {
		t.Errorf("spans were joined within a gap: %v", got)
	}
}
