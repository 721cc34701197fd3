package plog

import (
	"testing"
	"time"
)

func TestLateBatchesDoNotAgeTheirNeighbors(t *testing.T) {
	k := newKit(t, Config{LateAfter: time.Hour})
	var arrivals []int64 // of each offset; 0 if it was in time
	for range 3 * maxLateRanges {
		k.add(rec(k.ms(), "in time", "v"))
		k.add(rec(1, "late", "v"))
		arrivals = append(arrivals, 0, k.ms())
		k.checkpoint()
		k.ck.pass(time.Hour / 2)
	}
	expired := k.ms() - 2*time.Hour.Milliseconds()
	for offset, want := range arrivals {
		got, merged := k.l.LateArrivalOf(int64(offset)), offset < len(arrivals)-maxLateRanges
		if got < want || merged && got > expired || !merged && got > want+time.Minute.Milliseconds() {
			t.Errorf("offset %d has arrived at %d, want %d", offset, got, want)
		}
	}
	if n := len(k.l.late); n > maxLateRanges {
		t.Errorf("the log has %d ranges", n)
	}
}
