package kafka

import (
	"testing"
	"time"
)

func TestRedirectPause(t *testing.T) {
	var rs redirects
	now := time.Unix(1, 0)
	for _, step := range []struct {
		name   string
		after  time.Duration
		offset int64
		paused bool
	}{
		{"the first fetch", 0, 0, false},
		{"back after reading from the follower", 0, 10, false},
		{"back without progress", 0, 10, true},
		{"the end of the pause", redirectPause - 1, 20, true},
		{"after the pause", 1, 20, false},
		{"a slow consumer is back without progress", time.Hour, 20, true},
		{"an idle partition after the pause", redirectPause, 20, false},
	} {
		now = now.Add(step.after)
		p := &fetchPart{fetchKey: fetchKey{name: "t"}, offset: step.offset}
		paused := rs.paused(p, now)
		if paused != step.paused {
			t.Errorf("%s: paused is %v", step.name, paused)
		}
		rs.note([]*fetchPart{p}, []fetchResult{{redirected: !paused}})
	}
}

func TestRedirectsAreLimited(t *testing.T) {
	const n = maxRedirects + 1
	var rs redirects
	for _, topic := range []string{"a", "b"} {
		parts, results := make([]*fetchPart, n), make([]fetchResult, n)
		for i := range parts {
			parts[i], results[i].redirected = &fetchPart{fetchKey: fetchKey{name: topic, index: int32(i)}}, true
		}
		rs.note(parts, results)
		if now := time.Unix(1, 0); len(rs.last) != n || !rs.paused(parts[0], now) || !rs.paused(parts[n-1], now) {
			t.Errorf("topic %s: %d redirects are kept, want the %d of the last response", topic, len(rs.last), n)
		}
	}
}
