package objstore

import (
	"context"

	"golang.org/x/time/rate"
)

// requestBytes is what a request adds to the bytes that a paced store reads, so that one limit covers both.
const requestBytes = 256 << 10

// Paced returns a store that reads and lists at most bytesPerSecond, unless that is 0.
func (s *Store) Paced(bytesPerSecond int64) *Store {
	store := *s
	if bytesPerSecond > 0 {
		store.pace = rate.NewLimiter(rate.Limit(bytesPerSecond), int(min(max(bytesPerSecond, requestBytes), 1<<30)))
	}
	return &store
}

// charge waits until n more bytes fit the pace. If ctx ends first, the caller's next request fails.
func (s *Store) charge(ctx context.Context, n int) {
	for ; s.pace != nil && n > 0; n -= requestBytes {
		_ = s.pace.WaitN(ctx, min(n, requestBytes))
	}
}
