package plog

import (
	"slices"
	"time"
)

const (
	// Cycles overlap if a sync takes at least overlapFrom. Below that, the CPU time of more cycles outweighs the shorter wait.
	overlapFrom = time.Millisecond
	// cycleSpacing is the part of a sync's time that justifies one more cycle in flight.
	cycleSpacing = 400 * time.Microsecond
	// depthWindow is the number of cycles from which one decision about the depth is made.
	depthWindow = 32
	// calmWindows is the number of windows after which a lowered depth rises by one.
	calmWindows = 8
)

// depthControl chooses how many commit cycles may be in flight, from the sync times of small cycles. A disk that serves
// one request at a time, or limits their rate, gains nothing from more cycles: each only takes longer. The depth is
// then halved.
type depthControl struct {
	syncTime time.Duration // of a cycle that has no other cycle ahead of it
	lowered  int           // is subtracted from MaxCommitDepth
	calm     int           // windows since lowered has changed

	alone, overlapped []time.Duration // the current window
}

func (d *depthControl) depth() int {
	if d.syncTime < overlapFrom {
		return 1
	}
	return min(int(d.syncTime/cycleSpacing), MaxCommitDepth-d.lowered)
}

// observe records the sync of a cycle that had ahead cycles in flight before it.
func (d *depthControl) observe(ahead int, took time.Duration) {
	if ahead == 0 {
		d.alone = append(d.alone, took)
	} else {
		d.overlapped = append(d.overlapped, took)
	}
	if len(d.alone)+len(d.overlapped) == depthWindow {
		d.decide()
		d.alone, d.overlapped = d.alone[:0], d.overlapped[:0]
	}
}

func (d *depthControl) decide() {
	if len(d.alone) >= depthWindow/4 {
		took := lowerQuartile(d.alone)
		if muchLonger(took, d.syncTime) { // overlapping was not what made the syncs slow
			d.lowered = 0
		}
		d.syncTime = took
	}
	d.calm++
	if len(d.overlapped) >= depthWindow/2 {
		took := lowerQuartile(d.overlapped)
		if muchLonger(took, d.syncTime) {
			d.lowered, d.calm = MaxCommitDepth-max(d.depth()/2, 1), 0
		}
		d.syncTime = min(d.syncTime, took)
	}
	if d.calm == calmWindows {
		d.lowered, d.calm = max(d.lowered-1, 0), 0
	}
}

func muchLonger(a, b time.Duration) bool { return a > b*8/5 }

// lowerQuartile sorts times. A slow disk delays every sync, but a busy CPU delays only some.
func lowerQuartile(times []time.Duration) time.Duration {
	slices.Sort(times)
	return times[len(times)/4]
}
