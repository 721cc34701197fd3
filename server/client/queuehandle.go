package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"
)

// The causes with which a worker cancels a job's context. See [context.Cause].
var (
	ErrJobTimeout = errors.New("the handler exceeded its time limit")
	ErrLockLost   = errors.New("the lock was lost")
	ErrAborted    = errors.New("the worker was stopped")
	// ErrShutdown is the ErrAborted of [WorkOptions.ShutdownTimeout].
	ErrShutdown = fmt.Errorf("%w at its shutdown timeout", ErrAborted)
)

// ErrHungHandlers ends a worker with too many handlers that ignore their canceled context.
var ErrHungHandlers = errors.New("too many handlers are still running after their time limit")

// QueueHandle is a work queue, which need not exist yet.
type QueueHandle struct {
	app  *App
	name string
}

// Queue returns a handle, without a request.
func (a *App) Queue(name string) *QueueHandle { return &QueueHandle{a, name} }

// Ensure creates the queue or replaces its settings, where a zero field means the default. The jobs keep their state,
// except in topics that spec omits. Call it in a deployment, because a worker of the previous one would undo the change.
func (q *QueueHandle) Ensure(ctx context.Context, spec QueueSpec) (Queue, error) {
	if spec.Push != nil && spec.Push.RotateSecret { // A retry would retire the secret that the endpoint still uses.
		return Queue{}, fmt.Errorf("%w: rotate a secret with Client.AlterQueue", ErrArgument)
	}
	return retried(ctx, q.app, func(ctx context.Context) (Queue, error) {
		ensured, err := callFor[Queue](ctx, q.app.client, http.MethodPut, Path("queues", q.name), spec)
		logWarnings(ensured.Warnings)
		return ensured, err
	})
}

// WorkOptions configure a worker. The zero value runs one job at a time.
type WorkOptions struct {
	// Topics create the queue if it is missing. An existing queue must read them, and also delivers its other topics.
	Topics      []string
	Concurrency int
	// Timeout limits each job. The lower of it and the queue's limit applies. By default, there is none.
	Timeout time.Duration
	// Lock is the time after which the jobs of a crashed worker are delivered again. The default is the queue's.
	Lock time.Duration
	// Decode converts records that have a schema to JSON.
	Decode bool
	// UntilEmpty ends the worker when the queue has no waiting, locked or delayed jobs.
	UntilEmpty bool
	// ShutdownTimeout is how long the running jobs may continue once the worker stops. They are then canceled, and returned
	// without counting their deliveries. Outcomes that are not confirmed 3 seconds later go to OnError, as [ErrShutdown].
	// By default, there is no limit.
	ShutdownTimeout time.Duration
	// Name identifies the worker in its jobs and in [QueueActivity], in up to 128 bytes. The default is HOSTNAME:PID.
	Name string
	// Abort stops the worker when it ends, cancels the running jobs and returns them without counting their deliveries.
	Abort context.Context
	// OnResult is called concurrently, after each job that has run. The default passes failures to OnError.
	OnResult func(JobResult)
	// Retrier replaces the default, which retries for as long as the worker runs.
	Retrier *Retrier
}

// Delivery is one attempt to run a job.
type Delivery struct {
	Record
	Attempt int // 1 for the first

	task *handlerTask
}

// Values of JobResult.Outcome.
const (
	JobAccepted  = "accepted"
	JobReleased  = "released"
	JobRejected  = "rejected"
	JobPostponed = "postponed"
	JobTimedOut  = "timeout" // it was released at its time limit
)

// JobResult says how a delivery has ended.
type JobResult struct {
	Job     JobID
	Attempt int
	Outcome string
	Err     error // the handler's, or the cause for which it was canceled
	// LockLost means that the queue may not have the outcome, so the job may run again.
	LockLost bool

	delayMs     *int64
	traceback   string
	result      *Acceptance // nil unless the job is accepted and its queue keeps results
	resultError string      // why the job was accepted without its result
}

// Work calls handle for each job, and renews the job's lock meanwhile. Delivery is at least once.
//
// If handle returns nil, the job is accepted. After an error or a panic, it is retried with the queue's backoff; see
// also [Postpone], [ReleaseJob] and [RejectJob]. Its context is canceled at the time limit and if the lock is lost, and
// its result is then ignored. At the time limit, the next job starts even if handle does not return.
// handle can call [Delivery.SetResult] and [Delivery.SetProgress].
//
// When ctx ends, Work finishes the running jobs, for at most ShutdownTimeout, and returns nil. A permanent error, such as a
// revoked token, ends it too.
func (q *QueueHandle) Work(ctx context.Context, o WorkOptions, handle func(context.Context, *Delivery) error) error {
	stacks := new(stackDump)
	return q.RunTasks(ctx, o, func(ctx context.Context, r *QueueRecord) (Task, error) {
		return &handlerTask{ctx: ctx, record: r, handle: handle, stacks: stacks, marshal: q.app.options.Marshal}, nil
	})
}

// Task is a running job of [QueueHandle.RunTasks].
type Task interface {
	// Wait returns what a handler would, or the cause of the task's context if that has stopped it. It is called once.
	Wait() error
	// Traceback says where the task has failed. At the time limit, it is called while Wait runs.
	Traceback() string
}

// ResultTask is a Task that gives its job a result.
type ResultTask interface {
	Task
	// Result returns JSON, or nothing for null. It is called after Wait has returned nil, if the record has MaxResultBytes.
	// The job is accepted even after an error, which then explains why it has no result.
	Result() (json.RawMessage, error)
}

// RunTasks is Work for jobs that run elsewhere, such as in processes. It calls start for one job at a time, in the order
// of delivery. If start fails, its job is released, and the worker ends with that error.
func (q *QueueHandle) RunTasks(ctx context.Context, o WorkOptions, start func(context.Context, *QueueRecord) (Task, error)) error {
	invalid := func(d time.Duration) bool { return d < 0 || lacksUnit(d) }
	if o.Concurrency < 0 || invalid(o.Timeout) || invalid(o.Lock) || invalid(o.ShutdownTimeout) {
		return fmt.Errorf("%w: Concurrency must not be negative, and Timeout, Lock and ShutdownTimeout are durations such as 30*time.Second", ErrArgument)
	}
	if !isHeaderText(o.Name) {
		return fmt.Errorf("%w: the worker's name %q has a control character", ErrArgument, o.Name)
	}
	if o.Name == "" {
		host, _ := os.Hostname() // Without it, the process id still tells workers apart.
		o.Name = fmt.Sprintf("%.100s:%d", host, os.Getpid())
	}
	o.Concurrency = max(o.Concurrency, 1)
	w := &worker{
		QueueHandle: q, options: o, start: start, ended: make(chan struct{}, 1), drainWait: firstDrainWait,
		locks: &locks{retrier: cmp.Or(o.Retrier, q.app.background), queue: q.name, duration: o.Lock, attemptTime: q.app.attemptTime()},
	}
	return w.run(withoutSpan(ctx))
}

// verdict is an error with which a handler chooses the outcome.
type verdict struct {
	error
	outcome string
	delayMs *int64
}

func (v *verdict) Unwrap() error { return v.error }

// Postpone returns the error with which a handler has its job delivered again after delay, without using an attempt.
func Postpone(delay time.Duration) error {
	if lacksUnit(delay) { // The job would be delivered in a tight loop.
		return fmt.Errorf("%w: Postpone(%d) has no unit: write, for example, 30*time.Second", ErrArgument, int64(delay))
	}
	return &verdict{fmt.Errorf("postponed by %v", delay), JobPostponed, new(max(delay, 0).Milliseconds())}
}

// ReleaseJob returns the error with which a handler fails, and has its job retried after delay instead of the backoff.
func ReleaseJob(reason error, delay time.Duration) error {
	if lacksUnit(delay) {
		return errors.Join(reason, fmt.Errorf("%w: the delay %d has no unit: write, for example, 30*time.Second", ErrArgument, int64(delay)))
	}
	return &verdict{cmp.Or(reason, errors.New("released by the handler")), JobReleased, new(max(delay, 0).Milliseconds())}
}

// RejectJob returns the error with which a handler makes its job a dead letter, without further attempts.
func RejectJob(reason error) error {
	return &verdict{cmp.Or(reason, errors.New("rejected by the handler")), JobRejected, nil}
}
