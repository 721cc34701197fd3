package queue

import (
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/queue/internal/delivery"
)

// JobID names a record in one of a queue's topics.
type JobID struct {
	Topic     string
	Partition int32
	Offset    int64
}

func (id JobID) String() string { return fmt.Sprintf("%s/%d/%d", id.Topic, id.Partition, id.Offset) }

// Job is the state of one record in a queue.
type Job struct {
	JobID
	// State is waiting, delayed, locked, accepted, dead, canceled, skipped or done.
	State string
	// Detail says why it is skipped, or what else it waits for.
	Detail string
	// Deliveries are those since the last redrive or resend. It is negative if that is unknown.
	Deliveries int
	Redrives   int
	// These times are zero if they do not apply.
	DueAt, LockedUntil, LastErrorAt time.Time
	LastError                       string
	// LastTraceback is omitted in lists of jobs.
	LastTraceback string
	// Worker, StartedAt and Progress, which is JSON, describe a locked job.
	Worker, Progress string
	StartedAt        time.Time
	// Result is the JSON of an accepted job's result, and ResultError says why there is none. Both are empty in lists,
	// and unless the queue keeps results.
	Result, ResultError string
}

func (j *Job) unfinished() bool {
	return j.State == delivery.Waiting.String() || j.State == delivery.Delayed.String() || j.State == delivery.Locked.String()
}

// JobChange is what an operator does with one job.
type JobChange string

// The changes.
const (
	noChange      JobChange = ""
	CancelJob     JobChange = "cancel"
	DeliverJobNow JobChange = "deliver-now"
	ResendJob     JobChange = "resend"
)

func newJob(p *placedPartition, j *delivery.Job) Job {
	job := Job{
		JobID: JobID{p.topic.Name, p.Index, j.Offset}, State: j.State.String(), Detail: j.Detail,
		Deliveries: j.Deliveries, Redrives: j.Redrives, LastError: j.LastError,
	}
	at := func(nanos int64) time.Time { return time.UnixMilli(millis(nanos)).UTC() }
	switch j.State {
	case delivery.Delayed:
		job.DueAt = at(j.Until)
	case delivery.Locked:
		job.LockedUntil, job.Worker, job.Progress = at(j.Until), j.Holder.Worker, j.Progress
		if j.Holder.Since != 0 {
			job.StartedAt = at(j.Holder.Since)
		}
	}
	if j.LastErrorAt != 0 {
		job.LastErrorAt = at(j.LastErrorAt)
	}
	return job
}
