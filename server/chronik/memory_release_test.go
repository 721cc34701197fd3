package main

import (
	"slices"
	"testing"
)

func TestMemoryIsReleasedOncePerBurst(t *testing.T) {
	for name, tc := range map[string]struct {
		liveMiB   uint64
		allocated []uint64 // MiB per interval
		released  []int    // after these intervals
	}{
		"steady and light":  {50, []uint64{7, 7, 7, 7, 7, 7, 7, 7, 7, 7}, nil},
		"steady and heavy":  {50, []uint64{500, 500, 500}, nil},
		"two bursts":        {50, []uint64{500, 20, 0, 0, 100, 1, 0}, []int{2, 5}},
		"with a large heap": {1000, []uint64{600, 0, 600, 0, 600, 0}, []int{3}},
	} {
		var b burst
		var released []int
		for i, n := range tc.allocated {
			if b.ended(b.total+n<<20, tc.liveMiB<<20) {
				released = append(released, i)
			}
		}
		if !slices.Equal(released, tc.released) {
			t.Errorf("%s: released after %v, want %v", name, released, tc.released)
		}
	}
}
