package source

import (
	"cmp"
	"time"
)

const (
	// MaxFetch is the size of the largest fetch. NearFetch is enough for a nearby source.
	MaxFetch, NearFetch = 32 << 20, 4 << 20

	minFetch, firstFetch = 16 << 10, 256 << 10
	// fetchTime is how long a fetch should take at most, because other partitions wait for it.
	fetchTime = 3 * time.Second
	maxGrowth = 8
	// fastLink is the rate, in bytes per second, that round trips should not limit.
	fastLink = 1 << 30
)

// Window sizes the fetches of one connection by the progress of earlier ones. The zero value starts small.
type Window struct {
	size    int
	fastest time.Duration // an upper bound of the round-trip time
}

// Size returns the bytes to request next.
func (w *Window) Size() int { return cmp.Or(w.size, firstFetch) }

// Observe records a response.
func (w *Window) Observe(received int, took time.Duration) {
	took = max(took, time.Microsecond)
	w.fastest = min(cmp.Or(w.fastest, took), took)
	size := min(w.Size(), NearFetch) // A source without a backlog needs no more memory than that.
	fits := int(min(float64(received)*min(fetchTime.Seconds()/took.Seconds(), maxGrowth), MaxFetch))
	if fits > size || took > fetchTime && received > 0 {
		size = max(fits, minFetch)
	}
	w.size = int(min(float64(size), max(w.fastest.Seconds()*fastLink, NearFetch)))
}
