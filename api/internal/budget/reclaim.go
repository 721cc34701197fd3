package budget

import (
	"errors"
	"slices"
	"time"
)

// ErrAborted is the error of a write whose memory was reclaimed.
var ErrAborted = errors.New("the client stopped reading while the node was short of memory for responses")

const (
	// pausedAfter is how long a write must block for its client to count as paused.
	pausedAfter     = 2 * time.Second
	reclaimInterval = 100 * time.Millisecond
	// smallWrite is about what the buffers of a connection hold anyway.
	smallWrite = 8 << 10
)

// Client is the receiver of a response.
type Client interface {
	// Abort makes the write in progress fail. It must not wait for the client.
	// again means that an earlier call has not had that effect.
	Abort(again bool)
}

// write is the state of a Share's current write.
type write struct {
	bytes            int64
	index            int // in Budget.writers
	since, abortedAt time.Time
}

func (w *write) aborted() bool { return !w.abortedAt.IsZero() }

// Write runs send, which may block on the client, and counts n more bytes meanwhile.
func (s *Share) Write(n int, send func() error) (err error) {
	if !s.started.Load() {
		s.started.Store(true)
	}
	if s.write.aborted() {
		return ErrAborted
	}
	if n <= smallWrite && s.held.Load() == 0 {
		return send()
	}
	b := s.Budget
	b.mu.Lock()
	s.write = write{bytes: int64(n), index: len(b.writers), since: time.Now()}
	b.writers = append(b.writers, s)
	b.stats.Used += s.write.bytes
	b.unlock()
	defer func() {
		b.mu.Lock()
		defer b.unlock()
		last := len(b.writers) - 1
		b.writers[last].write.index = s.write.index
		b.writers[s.write.index] = b.writers[last]
		b.writers = slices.Delete(b.writers, last, last+1)
		b.stats.Used -= s.write.bytes
		if s.write.aborted() {
			err = ErrAborted
		}
	}()
	return send()
}

// reclaim aborts the responses that have been paused longest, until the waiters fit. It runs at
// intervals while the budget is full. The lock keeps a write from returning during its Abort.
func (b *Budget) reclaim() {
	b.mu.Lock()
	defer b.unlock()
	b.reclaiming = false
	// Without waiters, some excess is no reason to abort: one response may be larger than the budget.
	overdrawn := b.stats.Used > 2*b.limit && len(b.writers) > 1
	if b.waiters.Len() == 0 && !overdrawn {
		return
	}
	b.endLongPolls()
	missing, timeout := b.stats.Used-b.limit, pausedAfter
	for e := b.waiters.Front(); e != nil; e = e.Next() {
		missing += e.Value.(*waiter).bytes
	}
	if overdrawn {
		timeout /= 4
	}
	now := time.Now()
	for _, s := range slices.SortedFunc(slices.Values(b.writers), func(x, y *Share) int { return x.write.since.Compare(y.write.since) }) {
		switch w := &s.write; {
		case missing <= 0 || now.Sub(w.since) < timeout:
			return
		case !w.aborted():
			w.abortedAt = now
			b.stats.Aborted++
			s.Client.Abort(false)
		case now.Sub(w.abortedAt) >= pausedAfter/2:
			s.Client.Abort(true)
		}
		missing -= s.held.Load() + s.optional + s.write.bytes
	}
}

func (b *Budget) endLongPolls() {
	for {
		select {
		case b.pressure <- struct{}{}:
		default:
			return
		}
	}
}
