package hosted

import (
	"testing"
	"time"
)

// Records are also spread at a low rate.
func TestStickyTurnsEnd(t *testing.T) {
	now := time.Unix(1, 0)
	var s stickyCounter
	turns := map[uint32]int{}
	for range 10 {
		turns[s.Turn(now)]++
		now = now.Add(stickyTime / 2)
	}
	if len(turns) != 4 {
		t.Errorf("turns of %v records", turns)
	}
	first := s.Turn(now)
	for range stickiness - 1 {
		s.Turn(now)
	}
	if next := s.Turn(now); next-first > 1 {
		t.Errorf("turn %d follows %d", next, first)
	}
}
