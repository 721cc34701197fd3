package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/server/internal/base/retry"
)

const (
	// receiveWait is the long poll of a worker, and emptyWait that of one with UntilEmpty.
	receiveWait = 20 * time.Second
	emptyWait   = time.Second
	// receiveLimit is the most records of one request.
	receiveLimit = 100
	// receiveGrace lets a request in flight finish at shutdown. Cancelling it would leave its records locked.
	receiveGrace = 500 * time.Millisecond
	// newQueueLock is the lock of a queue that a worker creates.
	newQueueLock = 30 * time.Second
	// finalAckTime limits an acknowledgment after an abort.
	finalAckTime = 5 * time.Second
	// shutdownAckTime is how long after the shutdown timeout the worker still tries to send outcomes.
	shutdownAckTime = 3 * time.Second
	// cancelGrace is how long a canceled task may take to end before it counts as hung.
	cancelGrace = 10 * time.Second
	// releaseGrace lets a task end at its time limit before its retry can start. The queue keeps the lock for a second.
	releaseGrace = 500 * time.Millisecond
	maxHung      = 100
)

// worker is one call of RunTasks.
type worker struct {
	*QueueHandle
	options WorkOptions
	start   func(context.Context, *QueueRecord) (Task, error)
	locks   *locks

	abort   context.Context // the parent of the jobs' contexts
	overdue <-chan struct{} // closed releaseGrace after the shutdown timeout; nil without that option
	acking  context.Context // ends when acknowledgments get their last finalAckTime
	cutOff  context.Context // ends all acknowledgments, shutdownAckTime after the shutdown timeout
	stop    context.CancelFunc
	failure atomic.Pointer[error]

	jobs    sync.WaitGroup
	running atomic.Int64  // jobs that are not yet acknowledged
	ended   chan struct{} // signals that running has fallen
	hung    atomic.Int64

	// Only the receiving goroutine uses these.
	started   bool // a task could be started
	drainWait time.Duration
}

// run receives records until ctx ends or an error occurs, and then waits for its jobs.
func (w *worker) run(ctx context.Context) error {
	abort, cancelJobs := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancelJobs(nil)
	ctx, w.stop = context.WithCancel(ctx)
	defer w.stop()
	if w.options.Abort != nil {
		defer context.AfterFunc(w.options.Abort, func() {
			w.stop()
			cancelJobs(ErrAborted)
		})()
	}
	acking, stopAcking := context.WithCancel(abort)
	defer stopAcking()
	w.abort, w.acking, w.cutOff = abort, acking, context.Background()
	if limit := w.options.ShutdownTimeout; limit > 0 {
		jobs, shutDown := context.WithCancelCause(abort)
		due, cancelDue := withGrace(ctx, limit)
		defer cancelDue()
		context.AfterFunc(due, func() { shutDown(ErrShutdown) })
		overdue, cancelOverdue := withGrace(due, releaseGrace)
		defer cancelOverdue()
		cutOff, cancelCutOff := withGrace(due, shutdownAckTime)
		defer cancelCutOff()
		w.abort, w.overdue, w.cutOff = jobs, overdue.Done(), cutOff
	}
	if w.options.Retrier == nil { // The default has no limit, so an outage would keep a stop from ending.
		overdue, cancel := withGrace(ctx, w.app.options.RetryFor)
		defer cancel()
		context.AfterFunc(overdue, stopAcking)
	}

	if err := w.receive(ctx); err != nil && ctx.Err() == nil {
		w.fail(err)
	}
	w.jobs.Wait()
	if failure := w.failure.Load(); failure != nil {
		return *failure
	}
	return nil
}

func (w *worker) fail(err error) {
	w.failure.CompareAndSwap(nil, &err)
	w.stop()
}

func (w *worker) report(r *QueueRecord, err error) {
	w.app.options.OnError(fmt.Errorf("%s: %w", r.position(), err))
}

func (r *QueueRecord) position() string { return JobID{r.Topic, r.Partition, r.Offset}.position() }

func (w *worker) receive(ctx context.Context) error {
	if err := w.chooseLock(ctx); err != nil {
		return err
	}
	o := w.options
	request := Receive{Topics: o.Topics, LockMs: w.locks.duration.Milliseconds(), Value: valueForm(o.Decode), Worker: o.Name}
	for w.awaitRunning(ctx, o.Concurrency-1) {
		request.Limit = min(o.Concurrency-int(w.running.Load()), receiveLimit)
		if !w.started {
			request.Limit = 1 // A task that cannot be started uses up only one delivery.
		}
		records, err := w.locks.receive(ctx, request)
		if err != nil {
			return err
		}
		var suspects []*QueueRecord
		for i := range records {
			if records[i].Alone {
				suspects = append(suspects, &records[i])
			} else {
				w.launch(&records[i])
			}
		}
		w.isolate(ctx, suspects)
		request.Topics = nil // A queue that is deleted must not be created again.
		switch {
		case !o.UntilEmpty:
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
	return nil
}

// awaitRunning waits until at most count jobs run. It returns false if ctx has ended.
func (w *worker) awaitRunning(ctx context.Context, count int) bool {
	for ctx.Err() == nil && w.running.Load() > int64(count) {
		select {
		case <-w.ended:
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}

// chooseLock fixes the lock duration. Every request names it, so that a change of the queue cannot shorten a lock unnoticed.
func (w *worker) chooseLock(ctx context.Context) error {
	if w.locks.duration != 0 {
		return nil
	}
	q, err := w.describe(ctx)
	w.locks.duration = cmp.Or(time.Duration(q.LockMs)*time.Millisecond, newQueueLock)
	switch missing := isCode(err, "unknown_queue"); {
	case missing && len(w.options.Topics) == 0:
		return fmt.Errorf("%w: call Ensure first, or set WorkOptions.Topics", err)
	case missing, IsStatus(err, http.StatusForbidden): // The first receive creates the queue, or reports the denial.
		return nil
	}
	return err
}

func (w *worker) describe(ctx context.Context) (q Queue, err error) {
	err = w.locks.retrier.Do(ctx, func(context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, receiveWait)
		defer cancel()
		q, err = w.locks.retrier.Client.Queue(ctx, w.name)
		return err
	})
	return q, err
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

// launch starts a job. Starting it here keeps the order of the records, and detects a broken task before the next request.
func (w *worker) launch(r *QueueRecord) {
	if w.failure.Load() != nil || w.abort.Err() != nil {
		w.jobs.Go(func() { w.settle(r, resultOf(r, ErrAborted)) })
		return
	}
	record, err := newRecord(&r.GroupRecord, "")
	if err != nil {
		w.fail(err)
		return
	}
	ctx, span := w.app.tracer.startProcess(w.abort, w.name, record, r.Delivery)
	ctx, cancel := context.WithCancelCause(ctx)
	task, err := w.start(ctx, r)
	if err != nil {
		w.fail(err)
	}
	w.started = w.started || r.SchemaError == "" // A task may fail such a record without starting anything.
	w.running.Add(1)
	w.jobs.Go(func() {
		// A failed start keeps the backoff, or a broken worker that is restarted would use up the deliveries at once.
		result := resultOf(r, err)
		if err == nil {
			result = w.await(r, task, cancel)
		}
		cancel(nil)
		end := trace.WithTimestamp(time.Now())
		settled := w.settle(r, result) // This can change the outcome, so the span waits for it.
		endJobSpan(span, result, end)
		if settled && err == nil {
			w.publish(r, result)
		}
		w.running.Add(-1)
		notify(w.ended)
	})
}

// await holds a job's lock until its task has ended or is abandoned.
func (w *worker) await(r *QueueRecord, task Task, cancel context.CancelCauseFunc) *JobResult {
	reports := newProgress(func(err error) { w.report(r, fmt.Errorf("the job's progress is not shown: %w", err)) })
	if handler, ok := task.(*handlerTask); ok {
		handler.progress = reports
	}
	defer w.locks.hold(w.abort, r.Receipt, reports, cancel)()
	returned, markReturned := context.WithCancel(context.Background())
	err := errNoReturn // This remains after runtime.Goexit.
	go func() {        // Nothing can stop a task that hangs, so abandon limits their number instead.
		defer markReturned()
		err = task.Wait()
	}()
	var timeout <-chan time.Time
	ofQueue := time.Duration(r.TimeoutMs) * time.Millisecond
	limit := min(cmp.Or(w.options.Timeout, ofQueue), cmp.Or(ofQueue, w.options.Timeout))
	if limit > 0 {
		timeout = time.After(limit)
	}
	aborted, stop := withGrace(w.abort, cancelGrace)
	defer stop()
	select {
	case <-returned.Done():
		result := resultOf(r, err)
		if err != nil {
			result.traceback = shorten(task.Traceback())
		} else if finished, ok := task.(ResultTask); ok && r.MaxResultBytes > 0 {
			result.result = r.acceptance(finished.Result())
		} else if r.MaxResultBytes > 0 {
			result.result = r.acceptance(nil, nil)
		}
		return result
	case <-timeout:
		result := resultOf(r, fmt.Errorf("%w of %v", ErrJobTimeout, limit))
		result.Outcome, result.traceback = JobTimedOut, shorten(task.Traceback())
		cancel(result.Err)
		w.abandon(returned)
		retry.Sleep(returned, releaseGrace)
		return result
	case <-aborted.Done():
		return resultOf(r, ErrAborted)
	case <-w.overdue:
		return resultOf(r, ErrShutdown)
	}
}

// abandon counts a canceled task as hung from the end of its grace period until it returns.
func (w *worker) abandon(returned context.Context) {
	grace := time.AfterFunc(cancelGrace, func() {
		if w.hung.Add(1) > maxHung {
			w.fail(fmt.Errorf("%w (more than %d): make them return when their context ends", ErrHungHandlers, maxHung))
		}
	})
	context.AfterFunc(returned, func() {
		if !grace.Stop() {
			w.hung.Add(-1)
		}
	})
}

func resultOf(r *QueueRecord, err error) *JobResult {
	result := &JobResult{Job: JobID{r.Topic, r.Partition, r.Offset}, Attempt: r.Delivery, Outcome: JobReleased, Err: err}
	switch v, chosen := errors.AsType[*verdict](err); {
	case err == nil:
		result.Outcome = JobAccepted
	case chosen:
		result.Outcome, result.delayMs = v.outcome, v.delayMs
	case errors.Is(err, ErrLockLost):
		result.LockLost = true
	case errors.Is(err, ErrAborted):
		result.Outcome, result.delayMs = JobPostponed, new(int64(0))
	}
	return result
}

// ackContext returns the context of one acknowledgment.
func (w *worker) ackContext() (context.Context, context.CancelFunc) {
	ctx, cancel := withGrace(w.acking, finalAckTime)
	stop := context.AfterFunc(w.cutOff, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// settle acknowledges a job. If that is impossible, it returns false, and the worker ends.
func (w *worker) settle(r *QueueRecord, result *JobResult) bool {
	if result.LockLost {
		return true
	}
	ctx, cancel := w.ackContext()
	defer cancel()
	err := w.locks.settle(ctx, r.Receipt, result)
	result.LockLost = errors.Is(err, errLockExpired)
	switch {
	case err == nil || result.LockLost:
		return true
	case w.cutOff.Err() != nil:
		w.report(r, fmt.Errorf("%w, and the job's outcome was not confirmed, so the job may run again: %w", ErrShutdown, err))
	default:
		w.fail(fmt.Errorf("%s was not acknowledged and may be processed again: %w", r.position(), err))
	}
	return false
}

func (w *worker) publish(r *QueueRecord, result *JobResult) {
	if result.resultError != "" {
		w.report(r, fmt.Errorf("%w: %s", ErrNoResult, result.resultError))
	}
	if w.options.OnResult != nil {
		w.options.OnResult(*result)
		return
	}
	if result.Err != nil && result.Outcome != JobPostponed {
		w.report(r, fmt.Errorf("delivery %d failed: %w", r.Delivery, result.Err))
	}
	if result.LockLost && !errors.Is(result.Err, ErrLockLost) {
		w.report(r, fmt.Errorf("%w before the acknowledgment, so the record may be processed again", ErrLockLost))
	}
}
