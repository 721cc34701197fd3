package loss

import (
	"fmt"
	"testing"
)

func TestLosses(t *testing.T) {
	all := Losses{}.With(1, 0, Loss{Partition: 1, From: 20, To: 30}, Loss{Partition: 1, From: 5, To: 10}).With(0, 0, Loss{From: 0, To: 99})
	all = all.With(1, 10, Loss{Partition: 1, From: 30, To: 32}, Loss{Partition: 1, From: 20, To: 30}, Loss{Partition: 1, From: 40, To: 41})
	if got, want := fmt.Sprint(all.Of(1, 0)), "[{1 20 30 []} {1 30 32 []} {1 40 41 []}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for query, want := range map[[2]int64]string{{0, 20}: "", {0, 99}: "20 32", {25, 31}: "25 31", {32, 99}: "40 41", {25, 25}: "", {41, 99}: ""} {
		got := ""
		if first, next, ok := all.Overlap(1, query[0], query[1]); ok {
			got = fmt.Sprint(first, next)
		}
		if got != want {
			t.Errorf("%v: got %q, want %q", query, got, want)
		}
	}
}

func TestLossesPastTheirLimits(t *testing.T) {
	var all Losses
	for i := range int64(maxLosses + 1) {
		all = all.With(0, 0, Loss{From: 10 * i, To: 10*i + 1, Keys: make([]uint32, 100)})
		keys := 0
		for _, l := range all {
			keys += len(l.Keys)
		}
		if keys > maxLostKeys {
			t.Fatalf("%d keys", keys)
		}
	}
	if len(all) != 1 || all[0].From != 0 || all[0].To != 10*maxLosses+1 {
		t.Errorf("the ranges were not joined: %d, the first is %v", len(all), all[0])
	}
}
