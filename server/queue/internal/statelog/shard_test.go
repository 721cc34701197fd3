package statelog

import (
	"math"
	"testing"

	"github.com/chroniklog/chronik/server/queue/staterecord"
)

// A restore can leave additions in a cluster whose partitions are still led by 0.3.0, which opens from MinInt64.
func TestOlderLeadersGetNoAdditions(t *testing.T) {
	state := &staterecord.State{Pages: map[int64][]byte{-2: {1}, -1: {1}, 0: {1}}}
	for from, want := range map[int64]int{math.MinInt64: 1, fromAdditions: 3, -1: 2} {
		if got := read(state, from, readBytes).pages; len(got) != want {
			t.Errorf("from %d: %v", from, got)
		}
	}
}
