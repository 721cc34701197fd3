// Package retry has the retry loop, periodic loop and cancelable sleep that nodes and clients share.
// Callers decide which errors are retryable and how long to wait.
package retry

import (
	"context"
	"sync"
	"time"
)

// Loop retries an operation whose first attempt has failed. It alternates wait and attempt
// until attempt returns false, and reports whether that happened. It gives up when wait returns
// false, ctx is done or timeout has elapsed. The timeout applies to the context of wait, so it
// never cancels an attempt in flight.
func Loop(ctx context.Context, timeout time.Duration, wait func(context.Context) bool, attempt func() (again bool)) (finished bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for ctx.Err() == nil && wait(ctx) {
		if !attempt() {
			return true
		}
	}
	return false
}

// Sleep waits for d. It returns false if ctx is done first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// Every calls f after each interval until ctx is done. It skips ticks while f is slow.
func Every(ctx context.Context, interval time.Duration, f func()) {
	t := time.NewTicker(interval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			f()
		case <-ctx.Done():
			return
		}
	}
}

// While calls holds after each interval, and cancels the returned context with cause once it returns false.
func While(ctx context.Context, interval time.Duration, holds func() bool, cause error) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		Every(ctx, interval, func() {
			if !holds() {
				cancel(cause)
			}
		})
	})
	return ctx, func() { cancel(nil); wg.Wait() }
}
