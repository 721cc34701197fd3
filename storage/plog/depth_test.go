package plog

import (
	"testing"
	"time"
)

func TestDepthFollowsTheDisk(t *testing.T) {
	const ms = time.Millisecond
	type disk func(cycle, ahead int) time.Duration
	parallel := func(d time.Duration) disk { return func(int, int) time.Duration { return d } }
	serial := func(_, ahead int) time.Duration { return time.Duration(1+ahead) * 4 * ms }
	for name, tc := range map[string]struct {
		before, after disk
		least, most   float64 // of the mean depth
	}{
		"fast":       {parallel(ms / 3), parallel(ms / 3), 1, 1},
		"network":    {parallel(2 * ms), parallel(2 * ms), 5, 5},
		"very slow":  {parallel(50 * ms), parallel(50 * ms), MaxCommitDepth, MaxCommitDepth},
		"serial":     {serial, serial, 1, 1.2},
		"got faster": {parallel(2 * ms), parallel(ms / 3), 1, 1},
		"got slower": {parallel(2 * ms), parallel(10 * ms), MaxCommitDepth, MaxCommitDepth},
		"busy CPU":   {parallel(ms / 3), func(cycle, _ int) time.Duration { return ms/3 + time.Duration(cycle%2)*5*ms }, 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			var d depthControl
			run := func(took disk, cycles int) (mean float64) {
				for cycle := range cycles {
					ahead := d.depth() - 1 // the load fills every slot
					d.observe(ahead, took(cycle, ahead))
					mean += float64(d.depth())
				}
				return mean / float64(cycles)
			}
			run(tc.before, 1000)
			run(tc.after, 200)
			if mean := run(tc.after, 3000); mean < tc.least || mean > tc.most {
				t.Errorf("the mean depth is %.2f, want %v to %v", mean, tc.least, tc.most)
			}
		})
	}
}
