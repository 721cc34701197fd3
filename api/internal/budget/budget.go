// Package budget limits the memory that the HTTP responses of a node hold for their clients.
//
// A response that has loaded data may keep it if the budget has room. Otherwise it drops the data,
// waits for room and loads it again. Nothing is reserved in advance, so a read that waits for
// records, a leader or a disk costs nothing. While memory is short, responses whose clients have
// stopped reading are aborted (reclaim.go).
package budget

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// ErrFull means that a response has waited too long for memory. It is retryable.
var ErrFull = errors.New("this node has reached its memory limit for responses in flight; retry later")

const (
	// Small is what a response may hold without waiting. Its connection costs about as much.
	Small = 32 << 10
	// maxWait limits the wait of a request, and maxStartedWait that of a response that has sent its status.
	maxWait        = 5 * time.Second
	maxStartedWait = 25 * time.Second
	// turn is how long a stream keeps its memory while others need it.
	turn = 250 * time.Millisecond
)

// Budget is the memory of one node's responses. The last response that it admits may exceed the
// limit, so that data of any size can be read.
type Budget struct {
	limit    int64
	pressure chan struct{} // see Share.Pressure
	full     atomic.Bool   // Used has reached limit; only then are there waiters

	mu         sync.Mutex
	stats      Stats
	optional   int64     // the part of Used that TryOptional has taken
	waiters    list.List // of *waiter, the oldest first
	newestNext bool
	writers    []*Share // those in a write
	reclaiming bool     // a call of reclaim is scheduled
}

// Stats are the bytes in use, and the numbers of responses that were rejected and aborted.
type Stats struct{ Used, Rejected, Aborted int64 }

type waiter struct {
	share   *Share
	bytes   int64
	granted chan struct{}
}

// New returns a budget of limit bytes.
func New(limit int64) *Budget { return &Budget{limit: limit, pressure: make(chan struct{})} }

// Stats returns the current values.
func (b *Budget) Stats() Stats {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stats
}

// unlock passes free memory to waiters, and unlocks. It alternates between the oldest and the newest,
// so that nobody starves and a new request does not wait behind thousands of paused clients.
func (b *Budget) unlock() {
	for b.stats.Used < b.limit && b.waiters.Len() > 0 {
		next := b.waiters.Front()
		if b.newestNext {
			next = b.waiters.Back()
		}
		b.newestNext = !b.newestNext
		w := b.waiters.Remove(next).(*waiter)
		w.share.set(w.bytes)
		w.share.granted = true
		close(w.granted)
	}
	b.full.Store(b.stats.Used >= b.limit)
	if b.full.Load() && !b.reclaiming {
		b.reclaiming = true
		time.AfterFunc(reclaimInterval, b.reclaim)
	}
	b.mu.Unlock()
}

// Share is one response's part of a Budget. For the methods that handlers use, nil has no limit.
type Share struct {
	Budget *Budget
	Client Client

	held    atomic.Int64 // changes under Budget.mu
	started atomic.Bool  // the response has been written to

	// Budget.mu guards these fields.
	heldSince time.Time
	granted   bool // held comes from Wait, and the data is not loaded yet
	optional  int64
	write     write
}

func (s *Share) set(n int64) {
	before := s.held.Swap(n)
	if before == 0 {
		s.heldSince = time.Now()
	}
	s.granted = false
	s.Budget.stats.Used += n - before
}

// Hold records that the response holds n bytes now, whether or not there is room.
func (s *Share) Hold(n int) { s.hold(n, true) }

// TryHold is Hold if there is room, or if the response holds memory already: responses that waited
// with their memory could deadlock. After false, the caller drops its data and calls Wait.
func (s *Share) TryHold(n int) bool { return s.hold(n, false) }

func (s *Share) hold(n int, force bool) bool {
	if n <= Small {
		n, force = 0, true
	}
	if s == nil || n == 0 && s.held.Load() == 0 {
		return true
	}
	b := s.Budget
	b.mu.Lock()
	defer b.unlock()
	switch held := s.held.Load(); {
	case force:
	case held == 0 && b.full.Load():
		return false
	case s.granted && b.stats.Used-held > b.limit+b.limit/2: // other waiters needed more than they expected
		s.set(0)
		return false
	}
	s.set(int64(n))
	return true
}

// Wait returns at once if there is room. Otherwise it waits until the response holds n bytes.
func (s *Share) Wait(ctx context.Context, n int) error {
	if !s.Full() {
		return nil
	}
	b, w := s.Budget, &waiter{share: s, bytes: int64(n), granted: make(chan struct{})}
	b.mu.Lock()
	s.set(0)
	place := b.waiters.PushBack(w)
	b.unlock()
	timeout := maxWait
	if s.started.Load() {
		timeout = maxStartedWait
	}
	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
	case <-time.After(timeout):
	}
	b.mu.Lock()
	defer b.unlock()
	b.waiters.Remove(place)
	if s.granted || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	b.stats.Rejected++
	return ErrFull
}

// Full reports whether the budget has no room.
func (s *Share) Full() bool { return s != nil && s.Budget.full.Load() }

// ShouldYield reports whether a stream has had its turn, and should release its memory to others.
func (s *Share) ShouldYield() bool {
	if !s.Full() || s.held.Load() == 0 {
		return false
	}
	s.Budget.mu.Lock()
	defer s.Budget.mu.Unlock()
	return time.Since(s.heldSince) >= turn
}

// Pressure signals a long poll that others need the memory that it holds. It is nil if there is none.
func (s *Share) Pressure() <-chan struct{} {
	if s == nil || s.held.Load() == 0 {
		return nil
	}
	return s.Budget.pressure
}

// TryOptional takes n bytes until Close, for something that the response can do without. An idle
// stream keeps them, so they are limited to half of the budget.
func (s *Share) TryOptional(n int64) bool {
	b := s.Budget
	b.mu.Lock()
	defer b.unlock()
	if b.optional+n > b.limit/2 {
		return false
	}
	s.optional += n
	b.optional += n
	b.stats.Used += n
	return true
}

// Close releases everything, and reports whether the response was aborted. No other call may be running.
func (s *Share) Close() (aborted bool) {
	if b := s.Budget; s.held.Load() > 0 || s.optional > 0 {
		b.mu.Lock()
		s.set(0)
		b.optional -= s.optional
		b.stats.Used -= s.optional
		s.optional = 0
		b.unlock()
	}
	return s.write.aborted()
}
