package queue

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/storage/plog"
)

// A purge waits for open transactions for up to transactionWait, because it cannot reach the records behind them.
const (
	transactionWait = 2 * time.Second
	transactionPoll = 20 * time.Millisecond
)

// maxLeaderWait limits one wait for a job. A trim, or a later job that the queue has not reached, ends a job without waking its waiters.
const maxLeaderWait = 3 * time.Second

// serveJobs executes a request about the jobs of a partition. It returns when the state that it reports is durable.
func (l *Leader) serveJobs(ctx context.Context, r *jobRequest) (jobResponse, error) {
	var until time.Time
	if r.One != nil {
		until = time.Now().Add(min(r.One.Wait, maxLeaderWait))
	}
	for {
		p, written, err := l.enterForJobs(ctx, r)
		if err != nil {
			return jobResponse{}, err
		}
		o := p.applyJobRequest(r, written, time.Now().Before(until))
		if o.await != nil {
			if !o.await(ctx, until) {
				until = time.Time{}
			}
			continue
		}
		switch failure := o.round.wait(ctx); {
		case failure != nil && o.changes:
			return o.jobResponse, fmt.Errorf("%w: %v", server.ErrOutcomeUnknown, failure)
		case failure != nil:
			return o.jobResponse, failure
		case o.lookup != nil:
			o.err = p.addResult(ctx, o.lookup, &o.jobResponse, o.err)
		}
		return o.jobResponse, o.err
	}
}

// jobOutcome is the response to a jobRequest, with what is left to do outside the partition.
type jobOutcome struct {
	jobResponse
	err     error
	changes bool
	round   *writeRound                           // that makes the response durable
	lookup  *resultLookup                         // nil if there is no result to add
	await   func(context.Context, time.Time) bool // nil unless the request waits, and is then applied again
}

// applyToJob is applyJobRequest for one job.
func (p *ledPartition) applyToJob(r *oneJobRequest, waits bool) (o jobOutcome) {
	j, err := p.findJob(r.Offset)
	if r.Change == CancelJob && j.State == delivery.Canceled && errors.Is(err, server.ErrOffsetTrimmed) {
		err = nil // the retry for a job that only its dead letter had
	}
	o.Job, o.err = j.Job, err
	if err == nil {
		o.Job, o.changes, o.err = p.changeJob(&j, r.Change)
	}
	o.Traceback = p.state.Traceback(r.Offset)
	if r.Change == noChange {
		o.lookup = p.lookupFor(&j, err)
	}
	if waits && err == nil && j.State.Unfinished() {
		o.await = p.awaitChange(r.Offset)
	}
	return o
}

// applyJobRequest leaves the partition.
func (p *ledPartition) applyJobRequest(r *jobRequest, written int64, waits bool) (o jobOutcome) {
	defer p.leave()
	response := &o.jobResponse
	switch {
	case r.One != nil:
		o = p.applyToJob(r.One, waits)
	case r.List != nil && p.end < r.List.Written:
		response.BlockedAt = new(p.jobID(p.end))
	case r.List != nil:
		response.Listed, response.Count, o.err = p.listJobs(r.List)
		if o.err == nil && response.Count < 0 && r.List.Whole && r.List.Written == 0 && p.end < p.written {
			response.Count, response.Written = max(p.end, r.List.From), p.written // The next step waits for open transactions.
		}
	case r.Change != nil:
		response.Count, o.err = p.changeJobs(r.Change)
		o.changes = response.Count > 0
		if o.changes && o.err != nil { // An error would lose the count.
			response.Failure, o.err = o.err.Error(), nil
		}
	case r.Purge != nil:
		response.Count, o.changes = p.state.Purge(max(p.end, p.state.Next()), r.Purge.IncludeDead), true
		p.wakeAllWaiters()
		if p.end < written {
			response.BlockedAt = new(p.jobID(p.end))
		}
	case r.Dead != nil:
		for dropped := true; dropped; {
			response.Dead, dropped = p.state.DeadJobs(r.Dead.Below, min(max(r.Dead.Limit, 1), maxDeadFetch)), false
			for i := range response.Dead {
				dropped = p.anticipateSweep(response.Dead[i].Offset) || dropped
			}
		}
	case r.Erased:
		response.Count = p.state.Erased()
		if failure := p.erasure.failure; failure != nil {
			response.Failure = failure.Error()
		}
	case len(r.Redrive) > 0:
		response.Count, o.changes = p.state.RedriveOffsets(r.Redrive), true
	default:
		o.err = p.checkRedrive(r.CheckRedrive) // an empty request only shows that the leader responds
	}
	if o.changes {
		p.endLetterWait() // an acknowledgement may wait for the letter of a canceled job
	}
	o.round = p.currentRound()
	return o
}

// enterForJobs is enter for a leader that has confirmed that it was not replaced, and has seen the log's current ends.
// For a purge, written is the end of the log when the request arrived, including open transactions.
func (l *Leader) enterForJobs(ctx context.Context, r *jobRequest) (p *ledPartition, written int64, err error) {
	if err := l.catalog.checkJobsAllowed(ctx); err != nil {
		return nil, 0, err
	}
	if p, err = l.enter(ctx, Partition{r.Queue.Name, r.TopicID, r.Index}); err != nil {
		return nil, 0, err
	}
	p.keepOutcomes()
	if err = p.refresh(); err == nil && p.queueID != r.Queue.ID {
		err = fmt.Errorf("%w: %q was deleted", ErrUnknownQueue, r.Queue.Name)
	}
	if r.Purge != nil {
		written = p.written
	} else if r.List != nil {
		written = r.List.Written
	}
	waits := p.end < written
	if p.leave(); err == nil && waits {
		err = p.awaitTransactions(ctx, written)
	}
	if err == nil && !p.recentlyConfirmed() {
		err = p.confirmLeadership(ctx)
	}
	if err != nil {
		return nil, 0, err
	}
	if len(r.CheckRedrive)+len(r.Redrive) > 0 || r.One != nil && r.One.Change == ResendJob {
		p.forgetDead(ctx)
	}
	if err := p.enter(); err != nil {
		return nil, 0, err
	}
	if err := p.refresh(); err != nil {
		p.leave()
		return nil, 0, err
	}
	return p, written, nil
}

// awaitTransactions returns once the transactions before end have ended, or transactionWait is over.
func (p *ledPartition) awaitTransactions(ctx context.Context, end int64) error {
	ctx, cancel := context.WithTimeout(ctx, transactionWait)
	defer cancel()
	offsets, err := p.offsets()
	for err == nil && offsets.LastStable < end && retry.Sleep(ctx, transactionPoll) {
		offsets, err = p.offsets()
	}
	if err != nil {
		return p.unavailable("read", err)
	}
	return nil
}

// keepOutcomes starts the additions to the state once the cluster has been upgraded.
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
		if offsets, err := p.offsets(); err == nil && offsets.LastStable <= offset && offset < offsets.HighWatermark {
			return j, errBehindTransaction(p.jobID(p.end))
		} else if err == nil && offset < offsets.LogEnd { // A write with acks=leader has returned this offset.
			return j, p.unavailable("read", errNotReadable)
		}
		return j, fmt.Errorf("%w: %s: the queue can read only the offsets below %d", ErrUnknownJob, p.jobID(offset), p.end)
	}
	j.summary.Offset = offset
	p.anticipateSweep(offset)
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
		if p.erasure.possible && j.State == delivery.Canceled {
			return j, nil
		}
		return j, fmt.Errorf("%w: %s has no record: it is a marker, was aborted or erased, or was removed by compaction",
			ErrUnknownJob, p.jobID(offset))
	}
	j.summary = j.record.summary(offset)
	if j.Job = p.state.Job(j.summary); offset < p.origin.Offset {
		j.Job = skippedJob(offset, fmt.Sprintf("the queue starts at offset %d", p.origin.Offset))
	} else if j.IfMatches {
		if j.Job, err = p.filteredJob(j.Job, j.record); err != nil {
			return j, p.unavailable("filter", err)
		}
	}
	return j, p.skipIfSuperseded(&j)
}

// skipIfSuperseded also describes a job as skipped that the queue has yet to reach.
func (p *ledPartition) skipIfSuperseded(j *foundJob) error {
	if j.State != delivery.Waiting && j.State != delivery.Delayed || j.Dying {
		return nil
	}
	switch later, err := p.superseded(j.Offset, j.Redrives, j.record); {
	case err != nil:
		return p.unavailable("read", err)
	case later && j.Offset >= p.state.Next():
		j.Job = skippedJob(j.Offset, delivery.DetailSuperseded)
	case later:
		p.state.Supersede(j.summary)
		j.Job = p.state.Job(j.summary)
	}
	return nil
}

const detailNoMatch = "it does not match the queue's where"

func skippedJob(offset int64, detail string) delivery.Job {
	return delivery.Job{Offset: offset, State: delivery.Skipped, Detail: detail, Letter: delivery.NoLetter()}
}

func (p *ledPartition) jobID(offset int64) JobID { return JobID{p.topic, p.id.Index, offset} }

// changeJob returns the job after the change. changed is false if the change was rejected or not needed.
func (p *ledPartition) changeJob(j *foundJob, change JobChange) (job delivery.Job, changed bool, err error) {
	offset := j.Offset
	reject := func(advice string) error {
		return fmt.Errorf("%w: %s is %s; %s", ErrJobState, p.jobID(offset), j.State, advice)
	}
	fits, changed := true, true
	switch state := j.State; {
	case change == noChange, change == CancelJob && state == delivery.Canceled, change == DeliverJobNow && state == delivery.Locked,
		change != CancelJob && state == delivery.Waiting && !j.Dying && offset < p.state.Next():
		changed = false
	case change == CancelJob && (state.Unfinished() || state == delivery.Dead):
		p.state.Recall(j.summary)
		fits = p.state.Cancel(offset)
	case change == CancelJob:
		err = reject("only a waiting, delayed, locked or dead job can be canceled")
	case state == delivery.Delayed, state == delivery.Waiting && !j.Dying:
		p.state.Recall(j.summary)
		fits = p.state.MakeDue(offset)
	case state == delivery.Locked:
		err = reject("wait until its delivery ends, or cancel it first")
	case offset < p.origin.Offset:
		err = reject(j.Detail + ", so write the record again")
	default:
		if err = p.checkResend(j, reject); err == nil && change == DeliverJobNow {
			err = reject("to deliver a job that has ended or failed for the last time, resend it")
		} else if err == nil {
			fits = p.state.Resend(j.summary)
		}
	}
	if !fits {
		err = reject("the partition has reached its limit of changed jobs that the queue has not reached; " +
			"retry when its workers have caught up, skip the jobs with the queue's where, or purge the queue")
	}
	if err != nil {
		return job, false, err
	}
	if job = j.Job; changed {
		job = p.state.Job(j.summary)
	}
	return p.explain(job), changed, nil
}

// explain adds a detail that the state does not know.
func (p *ledPartition) explain(job delivery.Job) delivery.Job {
	switch {
	case job.Detail != "":
	case job.State == delivery.Skipped:
		job.Detail = "it did not match the queue's where at that time"
	case job.State == delivery.Waiting && p.queue.Settings.Paused:
		job.Detail = "the queue is paused"
	}
	return job
}

// checkResend checks that a job that has ended can be read, and matches the filter. As in a redrive, a dead one need not match.
func (p *ledPartition) checkResend(j *foundJob, reject func(advice string) error) error {
	if p.erasure.possible && !j.Letter.Exists() {
		if erased, err := p.isErased(j.Offset); err != nil {
			return p.unavailable("read", err)
		} else if erased {
			return fmt.Errorf("%w: the record of %s was erased", ErrUnknownJob, p.jobID(j.Offset))
		}
	}
	if j.record.batch == nil {
		r, found, err := p.locate(delivery.Item{Offset: j.Offset, Letter: j.Letter, HasKey: j.HasKey})
		if err != nil {
			return p.unavailable("read", err)
		} else if !found {
			return fmt.Errorf("%w: neither the topic nor the dead-letter topic has %s any longer", ErrUnknownJob, p.jobID(j.Offset))
		}
		j.record = r
	}
	if j.State == delivery.Dead || j.Dying {
		return nil
	}
	if reason, err := p.whyNotResent(j.record); err != nil {
		return p.unavailable("filter", err)
	} else if reason != "" {
		return reject(reason)
	}
	return nil
}

// checkRedrive fails unless each job is dead, or has been redriven and not canceled, so that a redrive can be retried.
func (p *ledPartition) checkRedrive(offsets []int64) error {
	for _, offset := range offsets {
		if j := p.state.Job(delivery.Record{Offset: offset}); j.State == delivery.Dead || j.Redrives > 0 && j.State != delivery.Canceled {
			continue
		}
		j, err := p.findJob(offset)
		if errors.Is(err, server.ErrOffsetTrimmed) {
			return fmt.Errorf("%w: %s is not dead, and its record has been deleted", ErrUnknownJob, p.jobID(offset))
		} else if err != nil {
			return err
		} else if j.Dying {
			return fmt.Errorf("%w: %s is not dead until its dead letter is written; resend it instead", ErrJobState, p.jobID(offset))
		}
		return fmt.Errorf("%w: %s is %s, and only dead jobs can be redriven; remove it from jobs", ErrJobState, p.jobID(offset), j.State)
	}
	return nil
}
