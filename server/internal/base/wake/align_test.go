package wake

import (
	"testing"
	"time"
)

func TestAlignEndsLongWaitsTogether(t *testing.T) {
	ends := map[int64]bool{}
	for ms := range int64(1000) {
		now := time.UnixMilli(1e12 + ms)
		wait := Align(now, 10*time.Second)
		if wait > 10*time.Second || wait <= 10*time.Second-alignment || Align(now, time.Second) != time.Second {
			t.Fatalf("at %d ms: %v", ms, wait)
		}
		ends[now.Add(wait).UnixNano()] = true
	}
	if len(ends) != 4 {
		t.Errorf("the waits of a second end at %d times", len(ends))
	}
}
