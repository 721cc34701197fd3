package client

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// firstDrainWait is how long a job that must run alone waits for the others. It doubles up to lastDrainWait.
	firstDrainWait = time.Minute
	lastDrainWait  = time.Hour
	// drainPauses is the number of such waits for which the job is then postponed, so that the worker is mostly busy.
	drainPauses = 4
)

// isolate runs jobs that may have crashed a worker, each while no other job runs or awaits its acknowledgment.
func (w *worker) isolate(ctx context.Context, suspects []*QueueRecord) {
	if len(suspects) == 0 {
		return
	}
	stopHolding := make([]func(), len(suspects))
	for i, r := range suspects {
		stopHolding[i] = w.locks.hold(ctx, r.Receipt, newProgress(nil), func(error) {}) // The start detects a lost lock.
	}
	wait := w.drainWait
	draining, cancel := context.WithTimeout(ctx, wait)
	drained := w.awaitRunning(draining, 0)
	cancel()
	w.drainWait = min(2*wait, lastDrainWait)
	if drained {
		w.drainWait = firstDrainWait
	}
	for i, r := range suspects {
		stopHolding[i]()
		switch {
		case ctx.Err() != nil:
			w.jobs.Go(func() { w.postponeSuspect(r, 0) })
		case !drained:
			w.report(r, fmt.Errorf("the job must run alone, but others still run after %v: postponing it by %v", wait, drainPauses*wait))
			w.jobs.Go(func() { w.postponeSuspect(r, drainPauses*wait) })
		default:
			w.runAlone(ctx, r)
		}
	}
}

func (w *worker) runAlone(ctx context.Context, r *QueueRecord) {
	err := w.ackSuspect(Acks{Renew: []Renew{{Receipt: r.Receipt, LockMs: w.locks.duration.Milliseconds(), Start: true}}})
	switch {
	case err == nil:
		w.launch(r)
		w.awaitRunning(ctx, 0)
	case !errors.Is(err, errLockExpired):
		w.report(r, fmt.Errorf("the job must run alone, but could not be started: %w", err))
		w.postponeSuspect(r, 0)
	}
}

// postponeSuspect never falls back to a release, which would end the job's last delivery. An expired lock does not.
func (w *worker) postponeSuspect(r *QueueRecord, delay time.Duration) {
	err := w.ackSuspect(Acks{Postpone: []Postponement{{Receipt: r.Receipt, DelayMs: delay.Milliseconds()}}})
	if err != nil && !errors.Is(err, errLockExpired) {
		w.report(r, fmt.Errorf("the job could not be postponed, and returns when its lock expires: %w", err))
	}
}

func (w *worker) ackSuspect(acks Acks) error {
	ctx, cancel := w.ackContext()
	defer cancel()
	return w.locks.ackAtNewNode(ctx, acks)
}
