package continuous

import (
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
)

func TestExpired(t *testing.T) {
	const cutoff, now = 50, 100
	for name, c := range map[string]struct {
		times []int64
		want  int
	}{
		"none":                          {nil, 0},
		"the newest stays":              {[]int64{1, 2, 3}, 2},
		"the state at the cutoff stays": {[]int64{1, 2, 99}, 1},
		"a clock was ahead":             {[]int64{1, 999, 3, 60}, 2},
		"a clock was behind":            {[]int64{60, 70, 1, 80}, 0},
		"only future points follow":     {[]int64{1, 999}, 0},
	} {
		var points []restorepoint.ID
		for _, at := range c.times {
			points = append(points, restorepoint.ID{Time: time.Unix(at, 0)})
		}
		if got := expired(points, time.Unix(cutoff, 0), time.Unix(now, 0)); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}
