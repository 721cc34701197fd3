// Package confirm lets concurrent requests share one check that a node is still a partition's leader.
package confirm

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/partition"
)

// Timeout limits the request to one replica.
const Timeout = time.Second

// Rounds lets concurrent requests share a leadership confirmation. A round is valid only for requests that arrived
// before it started, so those that arrive during a round share the next one.
type Rounds struct {
	mu            sync.Mutex
	running, next *confirmRound
}

type confirmRound struct {
	done chan struct{}
	err  error // once done is closed
}

// Join waits for a call of confirm that starts after Join was called. The first request of a round makes that call
// and waits for it, even if its context is canceled.
func (q *Rounds) Join(ctx context.Context, confirm func() error) error {
	q.mu.Lock()
	round := q.next
	if round != nil {
		q.mu.Unlock()
		if !wake.Wait(ctx, round.done) {
			return fmt.Errorf("%w: %w", partition.ErrOffsetNotAvailable, context.Cause(ctx))
		}
		return round.err
	}
	round = &confirmRound{done: make(chan struct{})}
	if before := q.running; before != nil {
		q.next = round
		q.mu.Unlock()
		<-before.done // confirm has a timeout
		q.mu.Lock()
		q.next = nil
	}
	q.running = round
	q.mu.Unlock()
	round.err = confirm()
	q.mu.Lock()
	if q.running == round {
		q.running = nil
	}
	q.mu.Unlock()
	close(round.done)
	return round.err
}
