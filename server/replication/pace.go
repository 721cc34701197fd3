package replication

import (
	"sync"
	"time"
)

const (
	// burstsPerSecond limits a throttled response to the allowed bytes per second divided by this number.
	burstsPerSecond = 4
	// minBurstBytes is the lowest size limit of a throttled response at any rate, because batches cannot be split.
	minBurstBytes = 16 << 10
	// maxThrottleWait is the longest wait before a throttled partition is checked again. By then the rate
	// may have changed, or the follower may be in sync.
	maxThrottleWait = time.Second
)

// Pace limits the bytes per second that a node sends to new replicas during reassignments. Each send delays the
// next by its size divided by its rate, and idle time earns no credit. Partitions that share a Pace may have
// different rates. Together they then stay within the highest of those rates.
type Pace struct {
	now func() time.Time

	mu     sync.Mutex
	freeAt time.Time // when the next send may start
}

// NewPace returns a Pace that uses the monotonic clock now.
func NewPace(now func() time.Time) *Pace { return &Pace{now: now} }

// Reserve reserves n bytes at a rate in bytes per second, and returns 0. If earlier sends still delay this
// one, it reserves nothing and returns how long to wait.
func (p *Pace) Reserve(n int, rate int64) (wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	if wait = p.freeAt.Sub(now); wait > 0 {
		return wait
	}
	p.freeAt = now.Add(cost(n, rate))
	return 0
}

// Settle corrects a reservation by diff, the bytes sent minus the bytes reserved.
func (p *Pace) Settle(diff int, rate int64) {
	p.mu.Lock()
	p.freeAt = p.freeAt.Add(cost(diff, rate))
	p.mu.Unlock()
}

func cost(n int, rate int64) time.Duration {
	return time.Duration(float64(n) / float64(rate) * float64(time.Second))
}

// Throttled is implemented by a Led that limits the replication rate of some followers. The limit applies to a
// follower that a reassignment has added, until it is in sync. A rate of 0 means no limit.
type Throttled interface {
	Throttle(follower int32) (p *Pace, bytesPerSecond int64)
}

// allowance is how many bytes of one partition the leader may send to a follower now.
type allowance struct {
	maxBytes int
	wait     time.Duration // if maxBytes is 0, when to try again
	pace     *Pace         // nil if the follower is not throttled
	rate     int64
}

// reserve returns the follower's allowance for a partition, and reserves it if the follower is throttled.
func (s *session) reserve(led Led, wants bool, maxBytes int) allowance {
	if !wants {
		return allowance{}
	}
	t, ok := led.(Throttled)
	if !ok {
		return allowance{maxBytes: maxBytes}
	}
	r := allowance{maxBytes: maxBytes}
	if r.pace, r.rate = t.Throttle(s.follower); r.rate <= 0 {
		return allowance{maxBytes: maxBytes}
	}
	r.maxBytes = int(min(max(r.rate/burstsPerSecond, minBurstBytes), int64(maxBytes)))
	if r.wait = r.pace.Reserve(r.maxBytes, r.rate); r.wait > 0 {
		r.maxBytes = 0
	}
	return r
}

// settle corrects the throttle's reservation of maxBytes to n, the number of bytes that were actually read.
func (r *allowance) settle(n int) {
	if r.pace != nil && r.maxBytes > 0 {
		r.pace.Settle(n-r.maxBytes, r.rate)
	}
}

// retryAfter queues a throttled partition again after wait, or after maxThrottleWait if that is shorter.
func (s *session) retryAfter(pl *sessionPartition, wait time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if pl.stopThrottle == nil && !pl.removed {
		pl.stopThrottle = s.after(min(wait, maxThrottleWait), func() {
			s.mu.Lock()
			pl.stopThrottle = nil
			s.mu.Unlock()
			s.enqueue(pl)
		})
	}
}

func afterFunc(d time.Duration, fn func()) (stop func()) {
	t := time.AfterFunc(d, fn)
	return func() { t.Stop() }
}
