package transactions

import (
	"context"
	"fmt"
	"sync"

	"github.com/chroniklog/chronik/server/internal/base/wake"
)

const (
	maxBatchSize = 1000 // requests in one message
	maxInFlight  = 4    // messages to one destination
)

// batcher combines concurrent requests to the same destination into one message. A
// request is sent immediately unless maxInFlight messages are in flight; then it waits
// for one of them to return.
type batcher[K comparable, Q, R any] struct {
	// start runs a function on an owned goroutine. It returns false after shutdown.
	start func(func()) bool
	send  func(to K, requests []Q) ([]R, error)

	mu     sync.Mutex
	queues map[K]*sendQueue[Q, R]
}

type sendQueue[Q, R any] struct {
	waiting []*queuedRequest[Q, R]
	senders int
}

type queuedRequest[Q, R any] struct {
	request  Q
	response R
	err      error
	done     chan struct{}
}

func newBatcher[K comparable, Q, R any](start func(func()) bool, send func(K, []Q) ([]R, error)) *batcher[K, Q, R] {
	return &batcher[K, Q, R]{start: start, send: send, queues: map[K]*sendQueue[Q, R]{}}
}

// do sends a request and waits for its response.
func (b *batcher[K, Q, R]) do(ctx context.Context, to K, request Q) (none R, err error) {
	x := &queuedRequest[Q, R]{request: request, done: make(chan struct{})}
	b.mu.Lock()
	q := b.queues[to]
	if q == nil {
		q = &sendQueue[Q, R]{}
		b.queues[to] = q
	}
	q.waiting = append(q.waiting, x)
	running := true
	if q.senders < maxInFlight {
		if running = b.start(func() { b.drain(to, q) }); running {
			q.senders++
		}
	}
	b.mu.Unlock()
	if !running {
		return none, ErrUnavailable
	}
	if !wake.Wait(ctx, x.done) {
		return none, fmt.Errorf("%w: %w", ErrUnavailable, context.Cause(ctx))
	}
	return x.response, x.err
}

// drain sends batches until the queue is empty.
func (b *batcher[K, Q, R]) drain(to K, q *sendQueue[Q, R]) {
	for batch := b.next(to, q); len(batch) > 0; batch = b.next(to, q) {
		requests := make([]Q, len(batch))
		for i, x := range batch {
			requests[i] = x.request
		}
		responses, err := b.send(to, requests)
		if err == nil && len(responses) != len(batch) {
			err = fmt.Errorf("%w: %d results for %d queries", ErrUnavailable, len(responses), len(batch))
		}
		for i, x := range batch {
			if x.err = err; err == nil {
				x.response = responses[i]
			}
			close(x.done)
		}
	}
}

// next removes a batch from the queue. If there is none, the calling sender must exit.
func (b *batcher[K, Q, R]) next(to K, q *sendQueue[Q, R]) []*queuedRequest[Q, R] {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := min(len(q.waiting), maxBatchSize)
	batch := q.waiting[:n:n]
	if q.waiting = q.waiting[n:]; n > 0 {
		return batch
	}
	if q.senders--; q.senders == 0 {
		delete(b.queues, to)
	}
	return nil
}
