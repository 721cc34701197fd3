package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/retry"
)

const (
	// receiveWait is the long poll of a worker, and emptyWait that of one with --exit-when-empty.
	receiveWait = 20 * time.Second
	emptyWait   = time.Second
	// receiveLimit is the most records of one request.
	receiveLimit = 100
	// receiveGrace lets a request in flight finish at shutdown. Cancelling it would leave its records locked.
	receiveGrace = 500 * time.Millisecond
	// newQueueLock is the lock of a queue that --topic creates.
	newQueueLock = 30 * time.Second
	// renewalsPerLock leaves time for retries before a lock expires.
	renewalsPerLock = 3
	// finalAckTime limits the acknowledgments after the second signal.
	finalAckTime = 5 * time.Second
)

var errLockLost = errors.New("the lock was lost")

// worker is one run of QueueWorkCmd.
type worker struct {
	cmd      QueueWorkCmd
	api      *client.Client
	streams  Streams
	patience *patience
	lock     time.Duration

	started                  atomic.Bool // the command could be started at least once
	running                  atomic.Int64
	accepted, released, lost atomic.Int64
}

// run receives records until ctx ends or an error occurs, and then waits for its jobs. abort stops the jobs.
func (w *worker) run(ctx, abort context.Context) error {
	ctx, stopReceiving := context.WithCancel(ctx)
	defer stopReceiving()
	var failure error
	var once sync.Once
	fail := func(err error) {
		once.Do(func() { failure = err })
		stopReceiving()
	}

	var jobs sync.WaitGroup
	slots := make(chan struct{}, w.cmd.Concurrency)
	err := w.receive(ctx, slots, func(r *client.QueueRecord) {
		w.running.Add(1)
		// Starting here keeps the order of the records, and detects a broken command before the next request.
		j := w.start(abort, r)
		if j.startErr != nil {
			fail(j.startErr)
		}
		jobs.Go(func() {
			if err := w.finish(abort, j); err != nil {
				fail(err)
			}
			w.running.Add(-1)
			<-slots
		})
	})
	if err != nil && ctx.Err() == nil {
		fail(err)
	}
	jobs.Wait()
	return failure
}

// receive calls handle for each record, after it has taken one of slots for it.
func (w *worker) receive(ctx context.Context, slots chan struct{}, handle func(*client.QueueRecord)) error {
	if err := w.prepare(ctx); err != nil {
		return err
	}
	request := client.Receive{Topics: w.cmd.Topics, LockMs: w.lock.Milliseconds()}
	if w.cmd.Decode {
		request.Value = client.ValueDecoded
	}
	for {
		select {
		case slots <- struct{}{}: // waits until one is free; only this goroutine takes them
			<-slots
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return nil
		}
		request.Limit = min(cap(slots)-len(slots), receiveLimit)
		if !w.started.Load() {
			request.Limit = 1 // a command that cannot be started uses up only one delivery
		}
		records, err := w.poll(ctx, request)
		if err != nil {
			return err
		}
		for i := range records {
			slots <- struct{}{}
			handle(&records[i])
		}
		request.Topics = nil // a queue that is deleted must not be created again
		switch {
		case !w.cmd.ExitWhenEmpty:
			request.WaitMs = receiveWait.Milliseconds()
		case len(records) > 0:
			request.WaitMs = 0
		default:
			request.WaitMs = emptyWait.Milliseconds()
			if empty, err := w.isEmpty(ctx); empty || err != nil {
				return err
			}
		}
	}
}

// prepare checks the queue and chooses the lock duration. Every request names that duration, so that a change of the
// queue cannot shorten a lock unnoticed.
func (w *worker) prepare(ctx context.Context) error {
	q, err := w.describe(ctx)
	w.lock = cmp.Or(w.cmd.Lock.duration(), milliseconds(q.LockMs).duration(), newQueueLock)
	if q.Paused {
		w.logf("queue %s is paused: resume it with \"chronik queue alter --resume\"", w.cmd.Name)
	}
	switch missing := isCode(err, "unknown_queue"); {
	case missing && len(w.cmd.Topics) == 0:
		return fmt.Errorf("queue %s does not exist: add --topic to create it, or use \"chronik queue create\"", w.cmd.Name)
	case missing:
		return nil
	case err == nil && len(w.cmd.Topics) > 0 && !slices.Equal(sortedSet(q.Topics), sortedSet(w.cmd.Topics)):
		return fmt.Errorf("queue %s reads other topics (%s): omit --topic, or change them with \"chronik queue alter\"",
			w.cmd.Name, list(q.Topics))
	}
	return err
}

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

func (w *worker) describe(ctx context.Context) (q client.Queue, err error) {
	err = w.patience.insist(ctx, func(context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, receiveWait)
		defer cancel()
		q, err = w.api.Queue(ctx, w.cmd.Name)
		return err
	})
	return q, err
}

func (w *worker) poll(ctx context.Context, request client.Receive) ([]client.QueueRecord, error) {
	inFlight, cancel := withGrace(ctx, receiveGrace)
	defer cancel()
	var got client.Received
	err := w.patience.insist(ctx, func(context.Context) (err error) {
		got, err = w.api.Receive(inFlight, w.cmd.Name, request)
		if err != nil && ctx.Err() != nil {
			return nil // interrupted, which is no outage to report
		}
		return err
	})
	return got.Records, err
}

// withGrace returns a context that ends some time after its parent.
func withGrace(parent context.Context, grace time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	stop := context.AfterFunc(parent, func() { time.AfterFunc(grace, cancel) })
	return ctx, func() {
		stop()
		cancel()
	}
}

// isEmpty reports whether every record of the queue is finished. An empty response does not prove that: records may
// be delayed, locked by another worker, or in a partition without a leader.
func (w *worker) isEmpty(ctx context.Context) (bool, error) {
	if w.running.Load() > 0 {
		return false, nil
	}
	q, err := w.describe(ctx)
	return err == nil && !q.Incomplete && q.Waiting+q.Locked+q.Delayed == 0, err
}

// start runs the command for a record.
func (w *worker) start(abort context.Context, r *client.QueueRecord) *job {
	j := startJob(abort, w.cmd.Command, w.cmd.Name, r, w.streams)
	if j.process.Process != nil {
		w.started.Store(true)
	}
	return j
}

// finish holds the lock until the command has exited, and acknowledges the record. An error ends the worker.
func (w *worker) finish(abort context.Context, j *job) error {
	renewing, stopRenewing := context.WithCancel(context.WithoutCancel(abort))
	var renewer sync.WaitGroup
	renewer.Go(func() {
		if err := w.renew(renewing, j.record.Receipt); renewing.Err() == nil {
			j.stop(fmt.Errorf("%w: %w", errLockLost, err))
		}
	})
	failure := j.wait()
	stopRenewing()
	renewer.Wait()
	if errors.Is(failure, errLockLost) {
		w.lost.Add(1)
		w.logf("%s: the command was stopped because %v", j, failure)
		return nil
	}

	acks, counter := client.Acks{Accept: []string{j.record.Receipt}}, &w.accepted
	if failure != nil {
		release := client.Release{Receipt: j.record.Receipt, Reason: failure.Error()}
		// Other failures keep the backoff, or a broken worker that is restarted would use up the deliveries at once.
		if errors.Is(failure, errAborted) {
			release.DelayMs = new(int64(0))
		}
		acks, counter = client.Acks{Release: []client.Release{release}}, &w.released
	}
	ctx, cancel := withGrace(abort, finalAckTime)
	defer cancel()
	switch err := w.ack(ctx, acks); {
	case errors.Is(err, errLockExpired):
		w.lost.Add(1)
		w.logf("%s: the lock was lost before the acknowledgment, so the record may be processed again", j)
	case err != nil:
		return fmt.Errorf("%s was not acknowledged and may be processed again: %w", j, err)
	default:
		if counter.Add(1); failure != nil && j.startErr == nil {
			w.logf("%s: delivery %d failed: %v", j, j.record.Delivery, failure)
		}
	}
	if failure != nil && (hasNoReader(w.streams.Out) || hasNoReader(w.streams.Err)) {
		return errors.New("the worker's output is closed, so further commands would fail too")
	}
	return nil
}

// renew extends a lock until ctx ends or the lock is lost. A lock that could not be renewed in time counts as lost,
// because another worker may hold the record by then.
func (w *worker) renew(ctx context.Context, receipt string) error {
	acks := client.Acks{Renew: []client.Renew{{Receipt: receipt, LockMs: w.lock.Milliseconds()}}}
	for renewed := time.Now(); ; {
		if !retry.Sleep(ctx, w.lock/renewalsPerLock) {
			return ctx.Err()
		}
		locked, cancel := context.WithDeadline(ctx, renewed.Add(w.lock))
		err := w.ack(locked, acks)
		cancel()
		if err != nil {
			return err
		}
		renewed = time.Now()
	}
}

var errLockExpired = errors.New("it expired, or the partition has a new leader")

// ack sends one acknowledgment, and retries while the cluster is unavailable.
func (w *worker) ack(ctx context.Context, acks client.Acks) error {
	var expired bool
	err := w.patience.insist(ctx, func(context.Context) error {
		attempt := ctx
		if len(acks.Renew) > 0 { // a node that hangs must leave time to try another
			var cancel context.CancelFunc
			attempt, cancel = context.WithTimeout(ctx, max(w.lock/(2*renewalsPerLock), time.Second))
			defer cancel()
		}
		results, err := w.api.Ack(attempt, w.cmd.Name, acks)
		switch {
		case err != nil:
			return err
		case len(results) != 1:
			return fmt.Errorf("the response has %d results for one receipt", len(results))
		}
		if expired = results[0].Status == client.AckExpired; !expired && results[0].Error != nil {
			return results[0].Error
		}
		return nil
	})
	if expired {
		return errLockExpired
	}
	return err
}

func (w *worker) logf(format string, args ...any) {
	if !w.cmd.Quiet {
		fmt.Fprintf(w.streams.Err, "chronik: %s\n", fmt.Sprintf(format, args...))
	}
}

func (w *worker) summary() error {
	accepted, released, lost := w.accepted.Load(), w.released.Load(), w.lost.Load()
	if w.cmd.JSON() {
		return writeJSON(w.streams.Out, map[string]int64{"accepted": accepted, "released": released, "locks_lost": lost})
	}
	w.logf("%d accepted, %d released, %d lock(s) lost", accepted, released, lost)
	return nil
}
