package mirror

import (
	"testing"
	"time"
)

func TestLaggards(t *testing.T) {
	type look struct {
		second int
		shortfall
		leftOut bool
	}
	behind := func(have, want int64) shortfall { return shortfall{have: have, want: want} }
	offline, required := shortfall{have: 5, want: -1, fault: "has no leader"}, shortfall{have: 5, want: 9, required: true}
	for name, looks := range map[string][]look{
		"offline":              {{0, offline, false}, {14, offline, false}, {15, offline, true}, {900, offline, true}},
		"online again":         {{0, offline, false}, {15, offline, true}, {16, behind(5, 9), false}},
		"standing still":       {{0, behind(5, 9), false}, {15, behind(5, 20), true}},
		"moving again":         {{0, behind(5, 9), false}, {15, behind(5, 9), true}, {16, behind(6, 9), false}},
		"slow":                 {{0, behind(1, 9), false}, {50, behind(2, 9), false}, {60, behind(3, 9), true}},
		"a constant short lag": {{0, behind(1, 9), false}, {50, behind(9, 20), false}, {100, behind(20, 30), false}},
		"required":             {{0, required, false}, {900, required, false}},
		"required later":       {{0, behind(5, 9), false}, {15, behind(5, 9), true}, {16, required, false}},
	} {
		var known laggards
		for _, l := range looks {
			next, awaited, leftOut := known.split(time.Unix(int64(l.second), 0), []shortfall{l.shortfall}, waitLimits{15 * time.Second, time.Minute})
			if len(awaited)+len(leftOut) != 1 || (len(leftOut) == 1) != l.leftOut {
				t.Errorf("%s, at second %d: %v are awaited, and %v left out", name, l.second, awaited, leftOut)
			}
			known = next
		}
		if next, _, _ := known.split(time.Unix(1000, 0), nil, waitLimits{}); len(next) > 0 {
			t.Errorf("%s: a partition that has caught up is remembered", name)
		}
	}
}
