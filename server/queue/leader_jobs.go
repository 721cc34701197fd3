package queue

import (
	"context"
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/format"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/storage/plog"
)

// serveJobs executes a request about the jobs of a partition. It returns when the state that it reports is durable.
func (l *Leader) serveJobs(ctx context.Context, r *jobRequest) (response jobResponse, err error) {
	p, err := l.enterForJobs(ctx, r)
	if err != nil {
		return response, err
	}
	changes := false
	switch {
	case r.One != nil:
		response.Job, changes, err = p.changeJob(r.One.Offset, r.One.Change)
	case r.Purge != nil:
		response.Count, changes = p.state.Purge(max(p.end, p.state.Next()), r.Purge.IncludeDead), true
	case r.Dead != nil:
		response.Dead = p.state.DeadJobs(r.Dead.Below, min(max(r.Dead.Limit, 1), maxDeadFetch))
	case len(r.Redrive) > 0:
		response.Count, changes = p.state.RedriveOffsets(r.Redrive), true
	default:
		err = p.checkRedrive(r.CheckRedrive)
	}
	if changes {
		p.endLetterWait() // an acknowledgement may wait for the letter of a canceled job
	}
	round := p.currentRound()
	p.leave()
	if failure := round.wait(ctx); failure != nil && changes {
		return response, fmt.Errorf("%w: %v", server.ErrOutcomeUnknown, failure)
	} else if failure != nil {
		return response, failure
	}
	return response, err
}

// enterForJobs is enter for a leader that has confirmed that it was not replaced, and has seen the log's current ends.
func (l *Leader) enterForJobs(ctx context.Context, r *jobRequest) (*ledPartition, error) {
	if err := l.catalog.checkJobsAllowed(ctx); err != nil {
		return nil, err
	}
	p, err := l.enter(ctx, Partition{r.Queue.Name, r.TopicID, r.Index})
	if err != nil {
		return nil, err
	}
	p.keepOutcomes()
	err = p.refresh()
	p.leave()
	if err != nil {
		return nil, err
	}
	if p.queueID != r.Queue.ID {
		return nil, fmt.Errorf("%w: %q was deleted", ErrUnknownQueue, r.Queue.Name)
	}
	if !p.recentlyConfirmed() {
		if err := p.confirmLeadership(ctx); err != nil {
			return nil, err
		}
	}
	if len(r.CheckRedrive)+len(r.Redrive) > 0 || r.One != nil && r.One.Change == ResendJob {
		p.forgetDead(ctx)
	}
	if err := p.enter(); err != nil {
		return nil, err
	}
	return p, nil
}

// keepOutcomes moves the state to version 2 once the cluster has been upgraded.
func (p *ledPartition) keepOutcomes() {
	if !p.state.KeepsOutcomes() && p.l.catalog.entries.Allows(format.JobOutcomes) {
		p.state.Configure(p.config(p.queue))
	}
}

// foundJob is a job with its record, if that had to be read.
type foundJob struct {
	delivery.Job
	summary delivery.Record
	record  located
}

func (p *ledPartition) findJob(offset int64) (j foundJob, err error) {
	if offset >= p.end {
		return j, fmt.Errorf("%w: %s: the queue can read only the offsets below %d", ErrUnknownJob, p.jobID(offset), p.end)
	}
	j.summary.Offset = offset
	if j.Job = p.state.Job(j.summary); j.State == delivery.Dead || j.Letter.Exists() {
		return j, nil // it may be only in the dead-letter topic
	}
	var found bool
	if j.record, found, err = p.locateIn(p.source(), offset); errors.Is(err, plog.ErrCorrupt) {
		return j, fmt.Errorf("read %s: %w", p.jobID(offset), err)
	} else if err != nil {
		return j, p.unavailable("read", err)
	}
	if !found {
		if err := p.refresh(); err != nil {
			return j, err
		}
		if offset < p.logStart {
			return j, &server.OffsetTrimmedError{Offset: offset, LogStart: p.logStart}
		}
		return j, fmt.Errorf("%w: %s has no record: it is a transaction marker, was aborted, or was removed by compaction",
			ErrUnknownJob, p.jobID(offset))
	}
	j.summary = j.record.batch.from(offset)[0].Record
	if j.Job = p.state.Job(j.summary); offset < p.origin.Offset {
		j.Job = skippedJob(offset, fmt.Sprintf("the queue starts at offset %d", p.origin.Offset))
	} else if j.IfMatches {
		if matches, err := p.matches(j.record); err != nil {
			return j, p.unavailable("filter", err)
		} else if !matches {
			j.Job = skippedJob(offset, detailNoMatch)
		}
	}
	return j, nil
}

const detailNoMatch = "it does not match the queue's where"

func skippedJob(offset int64, detail string) delivery.Job {
	return delivery.Job{Offset: offset, State: delivery.Skipped, Detail: detail, Letter: delivery.NoLetter()}
}

func (p *ledPartition) jobID(offset int64) JobID { return JobID{p.topic, p.id.Index, offset} }

// changeJob returns the job after the change. changed is false if the change was rejected or not needed.
func (p *ledPartition) changeJob(offset int64, change JobChange) (job delivery.Job, changed bool, err error) {
	j, err := p.findJob(offset)
	if change == CancelJob && j.State == delivery.Canceled && errors.Is(err, server.ErrOffsetTrimmed) {
		err = nil // the retry for a job that only its dead letter had
	}
	if err != nil {
		return job, false, err
	}
	reject := func(advice string) error {
		return fmt.Errorf("%w: %s is %s; %s", ErrJobState, p.jobID(offset), j.State, advice)
	}
	fits, changed := true, true
	switch state := j.State; {
	case change == noChange, change == CancelJob && state == delivery.Canceled, change != CancelJob && state == delivery.Waiting,
		change == DeliverJobNow && state == delivery.Locked:
		changed = false
	case change == CancelJob && (state.Unfinished() || state == delivery.Dead):
		fits = p.state.Cancel(offset)
	case change == CancelJob:
		err = reject("only a waiting, delayed, locked or dead job can be canceled")
	case state == delivery.Delayed:
		fits = p.state.MakeDue(offset)
	case change == DeliverJobNow:
		err = reject("to deliver a job that has ended, resend it")
	case state == delivery.Locked:
		err = reject("wait until its delivery ends, or cancel it first")
	case offset < p.origin.Offset:
		err = reject(j.Detail + ", so write the record again")
	default:
		if err = p.checkResend(&j, reject); err == nil {
			fits = p.state.Resend(j.summary)
		}
	}
	if !fits {
		err = reject("the partition has reached its limit of changed jobs that the queue has not reached; " +
			"retry when its workers have caught up, or purge the queue")
	}
	if err != nil {
		return job, false, err
	}
	if job = j.Job; changed {
		job = p.state.Job(j.summary)
	}
	switch {
	case job.Detail != "":
	case job.State == delivery.Skipped:
		job.Detail = "it did not match the queue's where at that time"
	case job.State == delivery.Waiting && p.queue.Settings.Paused:
		job.Detail = "the queue is paused"
	}
	return job, changed, nil
}

// checkResend checks that a job that has ended can be read, and matches the filter.
func (p *ledPartition) checkResend(j *foundJob, reject func(advice string) error) error {
	if j.record.batch == nil {
		r, found, err := p.locate(delivery.Item{Offset: j.Offset, Letter: j.Letter, HasKey: j.HasKey})
		if err != nil {
			return p.unavailable("read", err)
		} else if !found {
			return fmt.Errorf("%w: neither the topic nor the dead-letter topic has %s any longer", ErrUnknownJob, p.jobID(j.Offset))
		}
		j.record = r
	}
	matches, err := p.matches(j.record)
	if err != nil {
		return p.unavailable("filter", err)
	} else if !matches {
		return reject(detailNoMatch + ", so change that first")
	}
	return nil
}

// checkRedrive fails unless each job is dead or has been redriven, so that a redrive can be retried.
func (p *ledPartition) checkRedrive(offsets []int64) error {
	for _, offset := range offsets {
		if j := p.state.Job(delivery.Record{Offset: offset}); j.State == delivery.Dead || j.Redrives > 0 {
			continue
		}
		j, err := p.findJob(offset)
		if errors.Is(err, server.ErrOffsetTrimmed) {
			return fmt.Errorf("%w: %s is not dead, and its record has been deleted", ErrUnknownJob, p.jobID(offset))
		} else if err != nil {
			return err
		}
		return fmt.Errorf("%w: %s is %s, and only dead jobs can be redriven; remove it from jobs", ErrJobState, p.jobID(offset), j.State)
	}
	return nil
}
