package delivery

import (
	"maps"
	"math/rand/v2"
	"testing"
)

func TestLockTableBehavesLikeAMap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	table, want := lockTable{blocks: map[int64]*lockBlock{}}, map[int64]lock{}
	for step := range uint64(5000) {
		offset := random.Int64N(8) * 5 // few in each block, so that blocks are reused
		l, locked := want[offset]
		if locked && table.get(offset) != l {
			t.Fatalf("step %d: offset %d has %+v, want %+v", step, offset, table.get(offset), l)
		}
		if locked && random.IntN(4) > 0 {
			delete(want, offset)
			table.remove(offset)
		} else {
			want[offset] = lock{lease: step}
			table.set(offset, want[offset])
		}
		if got := maps.Collect(table.all()); !maps.Equal(got, want) || table.empty() != (len(want) == 0) {
			t.Fatalf("step %d: %v, want %v", step, got, want)
		}
	}
}
