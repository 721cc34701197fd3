package replication

import (
	"slices"
	"time"
)

const (
	// maxWindow limits the bytes of catch-up in flight at any speed, and so the follower's memory for them.
	maxWindow = 32 << 20
	// queueDelay is how long catch-up may queue even where a round trip takes no time.
	queueDelay = time.Millisecond
	// lateInterval is how long all sends must be late before a window shrinks, as in CoDel. A queue delays every send,
	// but a busy CPU only some.
	lateInterval = 50 * time.Millisecond
	// A window measures its base latency for probeTime, at each multiple of probeInterval on the wall clock. All
	// leaders thus pause together, and none takes the others' queue for the length of the path.
	probeInterval = 4 * time.Second
	probeTime     = 50 * time.Millisecond
	// probeRounds is the minimum number of round trips between two probes, which limits their cost on a slow path.
	probeRounds = 30
	// probeSamples is how many of its last latencies a probe uses.
	probeSamples = 9
	// maxPause limits the pause after a large batch, which may have been slow for another reason.
	maxPause = 100 * time.Millisecond
)

// window limits the bytes of catch-up in flight to what a path delivers within a target latency. The target is a
// multiple of the latency without catch-up, so a long or busy path is still filled, but its queue stays short.
type window struct {
	least     int     // the lowest limit
	startRate float64 // the first limit is these bytes per second of the base latency
	stretch   float64 // the target latency is about base × stretch

	limit, inFlight int
	live            int64 // bytes of live traffic so far
	base            time.Duration
	reviewedAt      time.Time       // when a send was last on time, or the limit was lowered
	best            int             // the highest limit that a send has supported since
	probedAt        time.Time       // when the last probe began
	probing         bool            // only one send is in flight, to measure base
	samples         []time.Duration // of the running probe
	liveLatency     time.Duration   // what a live write to the follower takes, or 0 if there are none
}

// flight is one send that a window counts.
type flight struct {
	at     time.Time
	bytes  int
	queued int   // window.inFlight, including this send
	live   int64 // window.live
}

// admits reports whether a send of n bytes may start.
func (w *window) admits(n int) bool { return w.inFlight == 0 || !w.probing && w.inFlight+n <= w.limit }

// size returns the limit from which to derive the size of the next send.
func (w *window) size() int {
	if w.probing {
		return w.least
	}
	return max(w.limit, w.least)
}

// sent counts a send of n bytes. The caller subtracts them from inFlight when they have arrived or are lost.
func (w *window) sent(now time.Time, n int) flight {
	due := !now.Truncate(probeInterval).Equal(w.probedAt.Truncate(probeInterval))
	if due && !w.probing && now.Sub(w.probedAt) >= probeRounds*w.base {
		w.probing, w.probedAt, w.samples = true, now, w.samples[:0]
	}
	w.inFlight += n
	return flight{at: now, bytes: n, queued: w.inFlight, live: w.live}
}

// measure adjusts the limit to the latency of a send that has arrived.
func (w *window) measure(now time.Time, f flight) {
	latency := max(now.Sub(f.at), time.Microsecond)
	if w.probing {
		if f.queued == f.bytes {
			w.sample(now, latency)
		}
		return
	}
	target := float64(w.target())
	fits := float64(f.queued) * min(target/float64(latency), 2)
	// Catch-up may always send as much as live traffic does, so that no load starves it.
	want := int(min(max(fits, float64(w.live-f.live), float64(w.least)), maxWindow))
	w.limit, w.best = max(w.limit, want), max(w.best, want)
	if float64(latency) <= target {
		w.reviewedAt, w.best = now, 0
	} else if now.Sub(w.reviewedAt) >= max(lateInterval, 2*latency) {
		w.limit, w.reviewedAt, w.best = max(w.best, w.limit/2), now, 0
	}
}

// setLiveLatency sets liveLatency. When live traffic begins, the limit follows the target immediately.
func (w *window) setLiveLatency(latency time.Duration) {
	begins, before := w.liveLatency == 0, w.target()
	w.liveLatency = latency
	if begins && latency > 0 && w.limit > 0 {
		w.limit, w.best = max(int(float64(w.limit)*float64(w.target())/float64(before)), w.least), 0
	}
}

// target returns the latency that a send may have. Fast live traffic lowers it, because base includes the time for a
// whole batch, which may be large.
func (w *window) target() time.Duration {
	stretched := time.Duration(float64(w.base) * w.stretch)
	if w.liveLatency == 0 {
		return stretched + queueDelay
	}
	return min(stretched+min(queueDelay, w.liveLatency/8), 3*w.liveLatency)
}

// delaysLive reports whether there is live traffic, and a send of n bytes takes most of the window by itself.
func (w *window) delaysLive(n int) bool { return w.liveLatency > 0 && n > max(w.least, w.limit*3/4) }

// pauseAfter returns how long to leave the path to live traffic after a send has arrived. A window cannot shrink
// below one batch, so large batches may delay live traffic for only a third of the time, unless that is heavy too.
func (w *window) pauseAfter(now time.Time, f flight) time.Duration {
	if !w.delaysLive(f.bytes) || f.queued > f.bytes || 3*(w.live-f.live) >= int64(f.bytes) {
		return 0
	}
	return min(2*(now.Sub(f.at)-w.liveLatency), maxPause)
}

// sample records a latency without catch-up, and ends the probe when it is complete.
func (w *window) sample(now time.Time, latency time.Duration) {
	if len(w.samples) == probeSamples {
		w.samples = slices.Delete(w.samples, 0, 1)
	}
	w.samples = append(w.samples, latency)
	if now.Sub(w.probedAt) >= probeTime || w.base == 0 && len(w.samples) == probeSamples {
		slices.Sort(w.samples)
		w.base, w.probing = w.samples[(len(w.samples)-1)/2], false
		if w.limit == 0 {
			w.limit = max(w.least, int(min(w.startRate*min(w.base, w.target()).Seconds(), maxWindow)))
		}
	}
}
