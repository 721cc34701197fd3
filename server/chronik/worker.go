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
)

// describeTime limits one request for the queue's settings.
const describeTime = 20 * time.Second

var errOutputClosed = errors.New("the worker's output is closed, so further commands would fail too")

// worker is one run of QueueWorkCmd.
type worker struct {
	cmd      QueueWorkCmd
	api      *client.Client
	streams  Streams
	patience *client.Retrier

	processes sync.WaitGroup
	copies    sync.WaitGroup  // of the commands' output
	copying   context.Context // ends after the last command
	// stopFor stops the worker with an error, after its running commands.
	stopFor func(error)

	running                  atomic.Int64
	accepted, released, lost atomic.Int64
}

// run receives records until ctx ends or an error occurs, and then waits for its jobs. abort stops the jobs.
func (w *worker) run(ctx, abort context.Context) error {
	o, err := w.options(ctx)
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var failure atomic.Pointer[error]
	w.stopFor = func(err error) {
		failure.CompareAndSwap(nil, &err)
		stop()
	}
	o.Abort = abort
	o.OnResult = func(r client.JobResult) {
		w.count(r)
		if r.Err != nil && (hasNoReader(w.streams.Out) || hasNoReader(w.streams.Err)) {
			w.stopFor(errOutputClosed)
		}
	}
	copying, stopCopying := context.WithCancel(context.WithoutCancel(ctx))
	w.copying = copying
	app := client.NewApp(w.api, client.AppOptions{NoTracing: true, OnError: w.report})
	err = app.Queue(w.cmd.Name).RunTasks(ctx, o, w.start)
	w.processes.Wait() // A command that has exceeded its time limit may still need its SIGKILL.
	stopCopying()
	w.copies.Wait()
	if err == nil && failure.Load() != nil {
		return *failure.Load()
	}
	return err
}

// options checks the queue, so that errors name the command's flags.
func (w *worker) options(ctx context.Context) (client.WorkOptions, error) {
	c := w.cmd
	var q client.Queue
	err := w.patience.Do(ctx, func(context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, describeTime)
		defer cancel()
		q, err = w.api.Queue(ctx, c.Name)
		return err
	})
	o := client.WorkOptions{
		Concurrency: int(c.Concurrency), Timeout: c.Timeout.duration(), Lock: cmp.Or(c.Lock, milliseconds(q.LockMs)).duration(),
		Decode: c.Decode, UntilEmpty: c.ExitWhenEmpty, Retrier: w.patience,
		ShutdownTimeout: c.ShutdownTimeout.duration(), Name: string(c.WorkerName),
	}
	if q.Paused {
		w.logf("queue %s is paused: resume it with \"chronik queue alter --resume\"", c.Name)
	}
	switch missing := isCode(err, "unknown_queue"); {
	case missing && len(c.Topics) == 0:
		return o, fmt.Errorf("queue %s does not exist: add --topic to create it, or use \"chronik queue create\"", c.Name)
	case missing:
		o.Topics = c.Topics
		return o, nil
	case err == nil && slices.ContainsFunc(c.Topics, func(topic string) bool { return !slices.Contains(q.Topics, topic) }):
		return o, fmt.Errorf("queue %s reads other topics (%s): omit --topic, or change them with \"chronik queue alter\"",
			c.Name, list(q.Topics))
	}
	return o, err
}

func (w *worker) count(r client.JobResult) {
	job := fmt.Sprintf("%s/%d offset %d", r.Job.Topic, r.Job.Partition, r.Job.Offset)
	switch {
	case errors.Is(r.Err, client.ErrLockLost):
		w.lost.Add(1)
		w.logf("%s: the command was stopped because %v", job, r.Err)
	case r.LockLost && errors.Is(r.Err, client.ErrShutdown): // An attempt whose response was lost may have ended the lock.
		w.released.Add(1)
		w.logf("%s: the command was stopped at the shutdown timeout; its release was not confirmed, so its delivery may count", job)
	case r.LockLost:
		w.lost.Add(1)
		w.logf("%s: the lock was lost before the acknowledgment, so the record may be processed again", job)
	case errors.Is(r.Err, client.ErrShutdown):
		w.released.Add(1)
		w.logf("%s: the command was stopped at the shutdown timeout, and its delivery does not count", job)
	case r.Err != nil:
		w.released.Add(1)
		w.logf("%s: delivery %d failed: %v", job, r.Attempt, r.Err)
	default:
		w.accepted.Add(1)
	}
}

// report prints an error after which the worker continues. --quiet does not hide an outcome that was never confirmed.
func (w *worker) report(err error) {
	if !w.cmd.Quiet || errors.Is(err, client.ErrShutdown) {
		fmt.Fprintf(w.streams.Err, "chronik: %v\n", err)
	}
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
