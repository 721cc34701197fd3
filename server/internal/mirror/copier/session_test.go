package copier

import (
	"testing"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/chroniklog/chronik/server/internal/mirror/source"
)

func TestLargeFetchesShareTheNodesMemory(t *testing.T) {
	s := newSession(&Copier{o: Options{Throttle: new(source.Throttle), Memory: semaphore.NewWeighted(42 << 20)}}, 0)
	s.window.Observe(source.NearFetch, 80*time.Millisecond)
	for _, want := range []int{32 << 20, 18 << 20, 4 << 20} {
		if size, _ := s.reserve(); size != want {
			t.Errorf("got %d, want %d", size, want)
		}
	}
}
