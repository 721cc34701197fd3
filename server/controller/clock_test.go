package controller

import (
	"testing"
	"time"
)

func TestSessionsAgeOnlyWhileTheControllerWorks(t *testing.T) {
	var c sessionClock
	for _, step := range []struct {
		name        string
		passed      time.Duration
		unconfirmed bool
		want        int64
	}{
		{"running", 250 * time.Millisecond, false, 250},
		{"after a pause", time.Minute, false, 750},
		{"without a majority", 50 * time.Millisecond, true, 750},
		{"running again", 50 * time.Millisecond, false, 800},
	} {
		if got := c.advance(c.read.Add(step.passed), step.unconfirmed); got != step.want {
			t.Errorf("%s: %d ms, want %d", step.name, got, step.want)
		}
	}
}
