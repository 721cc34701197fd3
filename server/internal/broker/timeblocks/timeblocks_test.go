package timeblocks

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// find looks up ts in a log of one timestamp per offset, ten offsets a read.
func find(c *Cache, epoch int32, log []int64, from, ts int64) (offset int64, reads int) {
	for from < int64(len(log)) {
		reads++
		to := min(from+10, int64(len(log)))
		if i := slices.IndexFunc(log[from:to], func(t int64) bool { return t >= ts }); i >= 0 {
			return from + int64(i), reads
		}
		from = c.Pass(epoch, Block{From: from, To: to, Highest: slices.Max(log[from:to]), Bytes: MinBytes}, ts)
	}
	return -1, reads
}

func TestSkipsNoMatch(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	var c Cache
	for epoch := range int32(3) { // each epoch has other records
		log := make([]int64, 20_000)
		for i := range log {
			log[i] = int64(i) + rng.Int64N(1000)
		}
		for range 300 {
			from, ts := rng.Int64N(20_000), rng.Int64N(22_000)
			want := int64(slices.IndexFunc(log[from:], func(t int64) bool { return t >= ts }))
			if want >= 0 {
				want += from
			}
			if got, _ := find(&c, epoch, log, from, ts); got != want || len(c.blocks) > maxBlocks {
				t.Fatalf("time %d from offset %d: offset %d, want %d; %d blocks", ts, from, got, want, len(c.blocks))
			}
		}
	}
}

func TestLaterLookupsReadLittle(t *testing.T) {
	log := make([]int64, 100_000)
	for i := range log {
		log[i] = int64(i)
	}
	var c Cache
	_, first := find(&c, 0, log, 0, 100_000)
	for ts := int64(0); ts <= 100_000; ts += 997 {
		if _, reads := find(&c, 0, log, 0, ts); reads > first/100 {
			t.Fatalf("time %d takes %d reads, the whole log %d", ts, reads, first)
		}
	}
}
