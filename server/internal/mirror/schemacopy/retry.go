package schemacopy

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/retry"
)

// firstPause doubles with each attempt.
const firstPause = 20 * time.Millisecond

// Retry retries a request to a source that meets a rate limit or a brief outage.
type Retry struct {
	Attempts int
	Timeout  time.Duration // of one attempt
	// MaxRetryAfter limits the pause that a rate limit may ask for.
	MaxRetryAfter time.Duration

	reached atomic.Bool // before that, a connection error indicates a wrong address
}

// Do is a client.Registry's Retry.
func (r *Retry) Do(ctx context.Context, send func(context.Context) error) error {
	for attempt := 0; ; attempt++ {
		limited, cancel := context.WithTimeout(ctx, r.Timeout)
		err := send(limited)
		cancel()
		if err == nil {
			r.reached.Store(true)
			return nil
		}
		temporary, pause := r.reached.Load(), firstPause<<attempt
		if p, ok := errors.AsType[*client.Problem](err); ok {
			temporary = p.Status >= http.StatusInternalServerError && !IsAbsent(err)
			if p.Status == http.StatusTooManyRequests {
				temporary, pause = true, max(pause, min(p.RetryAfter, r.MaxRetryAfter))
			}
		}
		if !temporary || attempt+1 >= r.Attempts || !retry.Sleep(ctx, pause) {
			return err
		}
	}
}
