package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
)

const (
	// renewalsPerLock leaves time for retries before a lock expires.
	renewalsPerLock = 3
	// progressDelay is how long progress waits for its renewal. It limits their rate, and spares short jobs the request.
	progressDelay = 250 * time.Millisecond
	// minAckRetry outlasts a leader election, because an acknowledgment that fails wastes a finished job.
	minAckRetry = 6 * time.Second
	// oldNodeTime is how long a worker omits the fields that a node of 0.4.0 has rejected.
	oldNodeTime = time.Minute
	// restartLock is the least time for which a lock lasts after its node has started again.
	restartLock = 5 * time.Second
	// A worker counts the cluster's nodes when a job has run for countAfter, at most once in countEvery.
	countAfter = time.Second
	countEvery = time.Minute
)

var (
	errLockExpired = errors.New("it expired, or the partition has a new leader")
	errOldNode     = errors.New("a node of an earlier release cannot postpone jobs, so this delivery counts as failed")
)

// rejectedResult is a node's reason for accepting a job without its result.
type rejectedResult string

func (r rejectedResult) Error() string { return string(r) }

// locks takes, renews and ends the locks of one worker. Each acknowledgment has its own request.
type locks struct {
	retrier     *Retrier
	queue       string
	duration    time.Duration
	attemptTime time.Duration // of a receive, after its wait
	oldSeen     atomic.Pointer[time.Time]
	counted     atomic.Pointer[time.Time]
	singleNode  atomic.Bool // the cluster has one node, and the client has one address
}

// compatibly calls send, and again with old set if a node does not know a field.
func (l *locks) compatibly(send func(old bool) error) error {
	if seen := l.oldSeen.Load(); seen == nil || time.Since(*seen) >= oldNodeTime {
		if err := send(false); !isOldNode(err) {
			return err
		}
		l.oldSeen.Store(new(time.Now()))
	}
	return send(true)
}

func isOldNode(err error) bool { return isCode(err, "unknown_field") }

// isRejectedBody reports whether a node or a proxy has rejected a request for its content or size.
func isRejectedBody(err error) bool {
	return IsStatus(err, http.StatusBadRequest) || IsStatus(err, http.StatusRequestEntityTooLarge)
}

func (l *locks) receive(ctx context.Context, request Receive) ([]QueueRecord, error) {
	inFlight, cancel := withGrace(ctx, receiveGrace)
	defer cancel()
	var got Received
	err := l.retrier.Do(ctx, func(context.Context) error {
		// A node may wait for a leader, and the records of an abandoned response stay locked, so the limit is generous.
		inFlight, cancel := context.WithTimeout(inFlight, time.Duration(request.WaitMs)*time.Millisecond+max(l.attemptTime, ackTimeout))
		defer cancel()
		err := l.compatibly(func(old bool) (err error) {
			request.Isolate = !old
			got, err = l.retrier.Client.Receive(inFlight, l.queue, request)
			return err
		})
		if ctx.Err() != nil {
			return nil // An interruption is no outage to report.
		}
		return err
	})
	if printer, ok := l.retrier.Observer.(interface{ Warned(warnings []string) }); ok { // the command has its own format
		printer.Warned(got.Warnings)
	} else {
		logWarnings(got.Warnings)
	}
	return got.Records, err
}

// logWarnings does not use OnError, because programs may treat each call of it as a failure.
func logWarnings(warnings []string) {
	for _, warning := range warnings {
		slog.Warn("chronik client", "warning", warning)
	}
}

// hold renews a lock until stop is called, and calls lost if that fails.
func (l *locks) hold(ctx context.Context, receipt string, reports *progress, lost func(error)) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var renewer sync.WaitGroup
	renewer.Go(func() {
		if retry.Sleep(ctx, countAfter) {
			l.countNodes(ctx)
		}
	})
	renewer.Go(func() {
		if err := l.renew(ctx, receipt, reports); ctx.Err() == nil {
			lost(fmt.Errorf("%w: %w", ErrLockLost, err))
		}
	})
	return func() {
		cancel()
		renewer.Wait()
	}
}

// countNodes learns whether the cluster has a single node. Otherwise a refusal says nothing about the other nodes.
func (l *locks) countNodes(ctx context.Context) {
	c, last := l.retrier.Client, l.counted.Load()
	if !c.nodes.onlyOne() || last != nil && time.Since(*last) < countEvery || !l.counted.CompareAndSwap(last, new(time.Now())) {
		return
	}
	if view, err := c.view(ctx, c.Server()); err == nil {
		l.singleNode.Store(len(view.Nodes) == 1)
	}
}

func isRestarting(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || isCode(err, "shutting_down") || isCode(err, "not_ready")
}

// renew extends a lock until ctx ends or the lock is lost. Each renewal has the latest progress, because a new leader lacks it.
func (l *locks) renew(ctx context.Context, receipt string, reports *progress) error {
	for renewed := time.Now(); ; renewed = time.Now() {
		due := renewed.Add(l.duration / renewalsPerLock)
		select {
		case <-reports.changed:
			retry.Sleep(ctx, min(progressDelay, time.Until(due)))
		case <-time.After(time.Until(due)):
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		renewal := []Renew{{Receipt: receipt, LockMs: l.duration.Milliseconds(), Progress: reports.take()}}
		err := l.renewBy(ctx, Acks{Renew: renewal}, renewed.Add(l.duration))
		if renewal[0].Progress != nil && isRejectedBody(err) { // A node of an earlier release must not cost the job its lock.
			reports.rejected(err)
			reports, renewal[0].Progress = newProgress(nil), nil
			err = l.renewBy(ctx, Acks{Renew: renewal}, renewed.Add(l.duration))
		}
		if err != nil {
			return err
		}
	}
}

// renewBy fails at the deadline, because another worker may hold the record by then. The deadline moves while the
// cluster's only node restarts, because that node keeps the lock.
func (l *locks) renewBy(ctx context.Context, acks Acks, deadline time.Time) error {
	for {
		var keptUntil time.Time
		locked, cancel := context.WithDeadline(ctx, deadline)
		err := l.ackObserved(locked, acks, func(err error) {
			if l.singleNode.Load() && isRestarting(err) {
				keptUntil = time.Now().Add(restartLock)
			}
		})
		late := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrGaveUp)
		cancel()
		if !late || !time.Now().Before(keptUntil) {
			return err
		}
		if keptUntil.After(deadline) {
			deadline = keptUntil
		}
	}
}

// settle sends a job's outcome. It changes the result if the job had to be released instead.
func (l *locks) settle(ctx context.Context, receipt string, r *JobResult) error {
	send := func(old bool) error {
		if old && r.Outcome == JobPostponed {
			r.Outcome = JobReleased
			if !errors.Is(r.Err, ErrAborted) {
				r.Err = fmt.Errorf("%w: %w", r.Err, errOldNode)
			}
		}
		return l.ack(ctx, r.acks(receipt, old))
	}
	err := l.compatibly(send)
	if r.result != nil && isRejectedBody(err) { // A proxy may have a lower limit, and the job must not run again for that.
		r.result = &Acceptance{Receipt: receipt, ResultError: shorten("the request with the result was rejected: " + err.Error())}
		err = l.compatibly(send)
	}
	if reason, ok := errors.AsType[rejectedResult](err); ok {
		r.resultError = string(reason)
		return nil
	}
	if p, ok := errors.AsType[*Problem](err); ok && p.Code != "" && !p.Retryable && r.delayMs != nil {
		r.Outcome, r.delayMs, r.Err = JobReleased, nil, fmt.Errorf("%w, but the delay was rejected: %w", r.Err, err)
		err = l.compatibly(send)
	}
	return err
}

func (r *JobResult) acks(receipt string, old bool) Acks {
	reason, traceback := shorten(fmt.Sprint(r.Err)), r.traceback // Sprint survives an Error method that panics.
	if old {
		traceback = ""
	}
	switch r.Outcome {
	case JobAccepted:
		if r.result != nil {
			return Acks{AcceptResults: []Acceptance{*r.result}}
		}
		return Acks{Accept: []string{receipt}}
	case JobPostponed:
		return Acks{Postpone: []Postponement{{Receipt: receipt, DelayMs: *r.delayMs}}}
	case JobRejected:
		return Acks{Reject: []Reject{{Receipt: receipt, Reason: reason, Traceback: traceback}}}
	}
	return Acks{Release: []Release{{Receipt: receipt, DelayMs: r.delayMs, Reason: reason, Traceback: traceback}}}
}

// ackAtNewNode sends an acknowledgment that has no form for old nodes. In a rolling upgrade, another node may know it.
func (l *locks) ackAtNewNode(ctx context.Context, acks Acks) (err error) {
	for range ackAttempts {
		at := l.retrier.Client.Server()
		err = l.ack(ctx, acks)
		if !isOldNode(err) || l.retrier.turn(ctx, at) != nil {
			break
		}
	}
	return err
}

// ack sends one acknowledgment, and retries while the cluster is unavailable.
func (l *locks) ack(ctx context.Context, acks Acks) error {
	return l.ackObserved(ctx, acks, func(error) {})
}

// ackObserved is ack, and passes the error of each failed request to failed.
func (l *locks) ackObserved(ctx context.Context, acks Acks, failed func(error)) error {
	var result AckResult
	err := l.retrier.doFor(ctx, max(l.retrier.For, minAckRetry), func(context.Context) error {
		attempt := ctx
		if len(acks.Renew) > 0 { // A node that hangs must leave time to try another.
			var cancel context.CancelFunc
			attempt, cancel = context.WithTimeout(ctx, max(l.duration/(2*renewalsPerLock), time.Second))
			defer cancel()
		}
		results, err := l.retrier.Client.ackOnce(attempt, l.queue, acks)
		switch {
		case err != nil:
			failed(err)
			return err
		case len(results) != 1:
			return fmt.Errorf("the response has %d results for one receipt", len(results))
		}
		result = results[0]
		if result.Status != AckExpired && result.Error != nil {
			return result.Error
		}
		return nil
	})
	switch result.Status {
	case AckExpired:
		return errLockExpired
	case AckResultRejected:
		return rejectedResult(result.ResultError)
	}
	return err
}
