package read

import (
	"math/bits"
	"sync"
	"time"
)

// alarms lets waits that end at about the same time share a timer. The runtime scans all timers whenever one
// that was reset is due, so a timer for each idle reader would slow down every write. The zero value is ready.
type alarms struct {
	mu      sync.Mutex
	start   time.Time
	pending map[time.Duration]*alarm // by the time since start
}

type alarm struct {
	due   chan time.Time
	wakes []chan<- struct{} // signaled after due is closed
}

// within returns a channel that is closed after d, or up to a sixteenth earlier. wake then gets a signal.
func (a *alarms) within(d time.Duration, wake chan<- struct{}) <-chan time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	next := a.between(d-d/16, d)
	next.wakes = append(next.wakes, wake)
	return next.due
}

// after returns a channel that is closed after d, or up to 1% later.
func (a *alarms) after(d time.Duration) <-chan time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.between(d, d+d/100).due
}

// between needs a.mu.
func (a *alarms) between(earliest, latest time.Duration) *alarm {
	if a.pending == nil {
		a.start, a.pending = time.Now(), map[time.Duration]*alarm{}
	}
	now, step := time.Since(a.start), time.Duration(1)<<bits.Len64(uint64(latest-earliest)/2)
	at := (now + latest).Truncate(step)
	if a.pending[at] == nil {
		a.pending[at] = &alarm{due: make(chan time.Time)}
		time.AfterFunc(at-now, func() {
			a.mu.Lock()
			defer a.mu.Unlock()
			close(a.pending[at].due)
			for _, wake := range a.pending[at].wakes {
				signal(wake)
			}
			delete(a.pending, at)
		})
	}
	return a.pending[at]
}
