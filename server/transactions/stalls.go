package transactions

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/txn"
)

// A partition that rejects a request's records usually rejects its abort marker, too.
// The transaction then keeps its id and a goroutine until the partition recovers. So
// that retries don't accumulate, no request begins for such a partition.

const (
	// maxStalledAborts is how many abort markers may wait for a partition before new
	// requests do.
	maxStalledAborts = 2
	// stallWait is how long they wait. It covers the next attempt of each marker, so a
	// request succeeds as soon as the partition has recovered.
	stallWait = mostPause + 200*time.Millisecond
)

// stalls counts, by partition, the abort markers of requests that are being retried.
type stalls struct {
	mu   sync.Mutex
	list map[txn.Partition]*stall
}

type stall struct {
	markers int
	cause   error         // of the latest failure
	shrunk  chan struct{} // closed when one of the markers is no longer retried
}

// stallCause is what clients are told about a marker that was not written.
func stallCause(err error) error {
	for _, cause := range []error{partition.ErrNotEnoughReplicas, server.ErrDiskFull, server.ErrNoLeader} {
		if errors.Is(err, cause) {
			return cause
		}
	}
	return server.ErrThrottled
}

// note records a failed attempt; first is true once for each marker.
func (s *stalls) note(p txn.Partition, cause error, first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.list == nil {
		s.list = map[txn.Partition]*stall{}
	}
	if s.list[p] == nil {
		s.list[p] = &stall{shrunk: make(chan struct{})}
	}
	if s.list[p].cause = cause; first {
		s.list[p].markers++
	}
}

func (s *stalls) remove(p txn.Partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.list[p]
	close(x.shrunk)
	x.shrunk = make(chan struct{})
	if x.markers--; x.markers == 0 {
		delete(s.list, p)
	}
}

// check returns a *stalledError if a request for these partitions must not begin now.
func (s *stalls) check(partitions []txn.Partition) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range partitions {
		if x := s.list[p]; x != nil && x.markers >= maxStalledAborts {
			return &stalledError{p, *x}
		}
	}
	return nil
}

type stalledError struct {
	txn.Partition
	stall
}

func (e *stalledError) Error() string {
	return fmt.Sprintf("%s/%d cannot store the abort markers of earlier transactions: %v", e.Topic, e.Partition.Partition, e.cause)
}

func (e *stalledError) Unwrap() error { return e.cause }

// await reports whether a marker was written before the deadline.
func (e *stalledError) await(ctx context.Context, deadline time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	return wake.Wait(ctx, e.shrunk)
}
