package retry

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestLoop(t *testing.T) {
	for name, tc := range map[string]struct {
		timeout, cancelAt, attemptTakes time.Duration
		failures, waits                 int // before an attempt succeeds, and before wait gives up

		finished bool
		attempts int
		took     time.Duration
	}{
		"success":             {timeout: time.Hour, failures: 2, waits: 9, finished: true, attempts: 3, took: 3 * time.Second},
		"wait gives up":       {timeout: time.Hour, failures: 9, waits: 2, attempts: 2, took: 2 * time.Second},
		"timeout ends a wait": {timeout: 2500 * time.Millisecond, failures: 9, waits: 9, attempts: 2, took: 2500 * time.Millisecond},
		"no time":             {failures: 9, waits: 9},
		"canceled":            {timeout: time.Hour, cancelAt: 1500 * time.Millisecond, failures: 9, waits: 9, attempts: 1, took: 1500 * time.Millisecond},
		"late success counts": {timeout: 2 * time.Second, attemptTakes: time.Minute, waits: 9, finished: true, attempts: 1, took: 61 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if tc.cancelAt > 0 {
					time.AfterFunc(tc.cancelAt, cancel)
				}
				began, attempts := time.Now(), 0
				wait := func(ctx context.Context) bool { return attempts < tc.waits && Sleep(ctx, time.Second) }
				finished := Loop(ctx, tc.timeout, wait, func() bool {
					attempts++
					time.Sleep(tc.attemptTakes)
					return attempts <= tc.failures
				})
				if took := time.Since(began); finished != tc.finished || attempts != tc.attempts || took != tc.took {
					t.Errorf("finished %v after %d attempts and %v, want %v, %d and %v", finished, attempts, took, tc.finished, tc.attempts, tc.took)
				}
			})
		})
	}
}
