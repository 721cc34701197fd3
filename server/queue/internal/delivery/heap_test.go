package delivery

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestOffsetHeapSorts(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var h offsetHeap
	var want []int64
	for step := range 5000 {
		if len(want) > 0 && random.IntN(9) < 5 {
			h.pop()
			want = want[1:]
		} else {
			offset := random.Int64N(10)
			h.push(offset)
			want = append(want, offset)
			slices.Sort(want)
		}
		if h.empty() != (len(want) == 0) || len(want) > 0 && h.first() != want[0] {
			t.Fatalf("step %d: %+v, want %v", step, h, want)
		}
	}
}
