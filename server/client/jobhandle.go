package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
)

const (
	// jobWait is the long poll for the end of a job.
	jobWait = 20 * time.Second
	// jobPause limits the requests to a node that responds early, as it does while it shuts down.
	jobPause = 200 * time.Millisecond
)

// The reasons why a job that has ended has no result. A [*JobError] wraps them.
var (
	ErrJobDead     = errors.New("the job is dead")
	ErrJobCanceled = errors.New("the job was canceled")
	ErrJobSkipped  = errors.New("the job was skipped")
	// ErrNoResult means that the result was rejected or has expired, that the worker sent none, that the queue keeps no
	// results, or that it no longer knows how the job has ended.
	ErrNoResult = errors.New("the job has ended without a result")
)

// JobError is the error of a job that has no result.
type JobError struct{ Job Job }

// Error includes the job's last error, or the node's explanation.
func (e *JobError) Error() string {
	j, reason := &e.Job, e.Job.Detail
	switch j.State {
	case "dead":
		reason = j.LastError
	case "accepted":
		reason = cmp.Or(j.ResultError, "either the queue keeps no results (set its result_ttl_ms), or the worker sent none, "+
			"for example because it received the job before results were turned on")
	case "done":
		reason = cmp.Or(j.ResultError, "the queue no longer knows how it has ended")
	}
	text := fmt.Sprintf("%s: %v", j.position(), cmp.Or(e.Unwrap(), errors.New("the job is still "+j.State)))
	if reason != "" {
		text += ": " + reason
	}
	return text
}

// Unwrap returns [ErrJobDead], [ErrJobCanceled], [ErrJobSkipped] or [ErrNoResult], and nil if the job has not ended.
func (e *JobError) Unwrap() error {
	if !e.Job.Ended() {
		return nil
	}
	switch e.Job.State {
	case "dead":
		return ErrJobDead
	case "canceled":
		return ErrJobCanceled
	case "skipped":
		return ErrJobSkipped
	}
	return ErrNoResult
}

// DecodeResult decodes the job's result into v, unless v is nil. If the job has no result, the error is a [*JobError].
func (j Job) DecodeResult(v any) error {
	if j.Result == nil {
		return &JobError{j}
	}
	if v == nil {
		return nil
	}
	if err := json.Unmarshal(*j.Result, v); err != nil {
		return fmt.Errorf("%s: decode the result: %w", j.position(), err)
	}
	return nil
}

// JobHandle is one job of a queue.
type JobHandle struct {
	ID JobID
	// Retrier replaces the default of Wait and Result, which reports temporary errors to [AppOptions.OnError] and
	// retries them until the context ends.
	Retrier *Retrier

	queue *QueueHandle
}

// Job returns a handle, without a request.
func (q *QueueHandle) Job(id JobID) *JobHandle { return &JobHandle{ID: id, queue: q} }

// Enqueue writes a job to one of the queue's topics, and returns its handle. It ignores [TopicOptions.Acks], because the
// position of a record is final only when all in-sync replicas have the record.
func (q *QueueHandle) Enqueue(ctx context.Context, topic *TopicHandle, m Message) (*JobHandle, error) {
	o := topic.produceOptions()
	o.Acks = ""
	at, err := topic.write(ctx, m, o)
	if err != nil {
		return nil, err
	}
	return q.Job(JobID{topic.name, at.Partition, at.Offset}), nil
}

// Result is Wait followed by [Job.DecodeResult].
func (h *JobHandle) Result(ctx context.Context, v any) error {
	j, err := h.Wait(ctx)
	if err != nil {
		return err
	}
	return j.DecodeResult(v)
}

// Wait returns the job once it has ended in any way, also through failovers. Only ctx limits the wait.
func (h *JobHandle) Wait(ctx context.Context) (Job, error) {
	app := h.queue.app
	retrier := cmp.Or(h.Retrier, app.background)
	for ctx = withoutSpan(ctx); ; {
		var j Job
		wait, began, ended := jobWait, time.Now(), false
		err := retrier.Do(ctx, func(context.Context) (err error) {
			attempt, cancel := context.WithTimeout(ctx, wait+app.attemptTime())
			defer cancel()
			j, err = retrier.Client.AwaitJob(attempt, h.queue.name, h.ID, wait)
			ended = err == nil && j.Ended()
			wait = 0 // A retry ends the outage at once, so that a later outage gets its own time.
			if ctx.Err() != nil || isCode(err, "in_transaction") {
				return nil
			}
			return err
		})
		if ended {
			return j, nil
		}
		if err == nil && (ctx.Err() != nil || !retry.Sleep(ctx, jobPause-time.Since(began))) {
			err = ctx.Err()
		}
		if err != nil {
			return Job{}, fmt.Errorf("wait for %s: %w", h.ID.position(), err)
		}
	}
}

// Sign returns a URL that shows the job's state, progress, result and last error without credentials. With the query
// parameter wait, a browser can wait there for the job to end. An expiresIn of 0 means an hour.
func (h *JobHandle) Sign(ctx context.Context, expiresIn time.Duration) (SignedURL, error) {
	spec := SignedURLSpec{Operation: "get_job", Queue: h.queue.name, Topic: h.ID.Topic, Partition: &h.ID.Partition, Offset: &h.ID.Offset}
	return h.queue.app.sign(ctx, spec, expiresIn)
}
