package source

import (
	"sync"
	"sync/atomic"
	"time"
)

// Throttle spaces the fetches of several connections. It is safe for concurrent use.
type Throttle struct {
	rate atomic.Int64
	mu   sync.Mutex
	next time.Time
}

// SetRate sets the limit in bytes per second. 0 means no limit. Bytes that were already charged are then due at the new rate.
func (t *Throttle) SetRate(rate int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.rate.Swap(rate)
	if rate == 0 {
		t.next = time.Time{}
	} else if owed := time.Until(t.next); owed > 0 {
		t.next = time.Now().Add(time.Duration(float64(owed) * float64(old) / float64(rate)))
	}
}

// Limit reduces the size of a fetch, so that it causes no long burst.
func (t *Throttle) Limit(size int) int {
	if rate := t.rate.Load(); rate > 0 {
		return int(min(max(rate/4, minFetch), int64(size)))
	}
	return size
}

// Charge returns how long to wait after receiving some bytes.
func (t *Throttle) Charge(bytes int) time.Duration {
	rate := t.rate.Load()
	if rate == 0 || bytes == 0 {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if earliest := time.Now().Add(-100 * time.Millisecond); t.next.Before(earliest) { // the time of a fetch counts toward the wait
		t.next = earliest
	}
	t.next = t.next.Add(time.Duration(float64(bytes) / float64(rate) * float64(time.Second)))
	return time.Until(t.next)
}
