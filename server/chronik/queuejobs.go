package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server/client"
)

// tableJobs is the default limit of a table, which is held in memory to align its columns.
const tableJobs = 100

// QueueJobsCmd lists the jobs of one queue.
type QueueJobsCmd struct {
	Remote `embed:""`
	Name   string   `arg:"" name:"queue" help:"Name of the queue."`
	State  *string  `name:"state" enum:"waiting,delayed,locked,retrying,dead" placeholder:"STATE" help:"List only jobs in this state: waiting, delayed, locked, retrying or dead."`
	Where  nonEmpty `name:"where" short:"w" placeholder:"EXPRESSION" help:"List only jobs that match this CEL expression, such as 'json.total > 6000'."`
	Limit  count    `name:"limit" short:"n" placeholder:"N" help:"Stop after this many jobs. Default: 100, or all with --output json."`
	Decode bool     `name:"decode" help:"Show Avro, Protobuf and JSON Schema records as JSON."`
}

// Help shows examples.
func (QueueJobsCmd) Help() string {
	return `Without --state, lists the jobs that are waiting, delayed or locked: one partition after another,
each from its oldest job. A job is retrying if it is waiting or delayed after a failed delivery.
The table shortens long text. With --output json, each line is one job with its whole record.

Examples:

    chronik queue jobs workers --state locked
    chronik queue jobs workers --state delayed --where 'key == "customer-4"' --output json`
}

// Run lists the jobs page by page.
func (c QueueJobsCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	query := client.JobQuery{State: *cmp.Or(c.State, new("")), Where: string(c.Where), Limit: int64(c.Limit)}
	if c.Decode {
		query.Value = client.ValueDecoded
	}
	if c.Limit == 0 && !c.JSON() {
		query.Limit = tableJobs + 1 // The last job only shows that the table is incomplete.
	}
	var rows [][]any
	skipped, err := api.Jobs(ctx, c.Name, query, func(j client.Job) error {
		if c.JSON() {
			return writeJSON(streams.Out, listedJobFields(&j))
		}
		key, value, err := recordCells(&j)
		rows = append(rows, []any{
			jobID(j.JobID), j.State, orDash(deliveries(&j)), orDash(localTime(j.DueAt)), excerpt(j.Worker), orDash(localTime(j.StartedAt)),
			excerpt(j.LastError), key, value,
		})
		return err
	})
	if c.Limit == 0 && len(rows) > tableJobs {
		rows = rows[:tableJobs]
		defer fmt.Fprintf(streams.Err, "chronik: only the first %d jobs are shown; for more, use --limit or --output json\n", tableJobs)
	}
	if err == nil && !c.JSON() {
		err = writeTable(streams.Out, "JOB STATE DELIVERIES DUE-AT WORKER STARTED-AT ERROR KEY VALUE", rows)
	}
	reportSkippedJobs(streams, skipped)
	return err
}

// JobsToChange names one job as an argument, or selects several with flags. Each command adds its own --state.
type JobsToChange struct {
	Remote `embed:""`
	Name   string   `arg:"" name:"queue" help:"Name of the queue."`
	Job    jobID    `arg:"" name:"job" optional:"" help:"One record, as TOPIC/PARTITION/OFFSET."`
	Jobs   []jobID  `name:"job" sep:"none" xor:"where,state" placeholder:"JOB" help:"Select this job, given as TOPIC/PARTITION/OFFSET. Repeatable."`
	Where  nonEmpty `name:"where" short:"w" xor:"where" placeholder:"EXPRESSION" help:"Select the jobs that match this CEL expression."`
	All    bool     `name:"all" xor:"where,state" help:"Select all jobs that the command applies to, except dead jobs."`
}

// jobChange has the methods of the client for one job and for a selection, and the words for their effect.
type jobChange struct {
	one     func(context.Context, string, client.JobID) (client.Job, error)
	several func(context.Context, string, client.JobSelection) (int64, client.SearchFailures, error)
	effect  string
}

// run changes the jobs, and prints the state of a single job or the number of selected jobs.
func (c JobsToChange) run(ctx context.Context, streams Streams, state *string, change jobChange) error {
	selection := client.JobSelection{Jobs: jobIDs(c.Jobs), State: state, All: c.All}
	if c.Where != "" {
		selection.Where = new(string(c.Where))
	}
	switch single, selected := c.Job.Topic != "", len(c.Jobs) > 0 || state != nil || c.Where != "" || c.All; {
	case single && selected:
		return usagef("a job as an argument cannot be combined with --job, --state, --where or --all")
	case single:
		return JobSelection{c.Remote, c.Name, c.Job}.change(ctx, streams, change.one)
	case !selected:
		return usagef("name a job as TOPIC/PARTITION/OFFSET, or select jobs with --job, --state, --where or --all")
	}
	n, skipped, err := change.several(ctx, c.Name, selection)
	reportSkippedJobs(streams, skipped)
	switch {
	case err != nil && n > 0:
		return fmt.Errorf("%w\nthe change is incomplete after %d job(s): run the command again for the rest", err, n)
	case err != nil:
		return err
	case c.JSON():
		return writeJSON(streams.Out, struct {
			Changed      int64  `json:"changed"`
			Failed       int64  `json:"failed,omitempty"`
			FirstFailure string `json:"first_failure,omitempty"`
		}{n, skipped.Failed, skipped.FirstFailure})
	}
	_, err = fmt.Fprintf(streams.Err, "queue %s: %d job(s) %s\n", c.Name, n, change.effect)
	return err
}

// jobIDs returns nil for no jobs.
func jobIDs(given []jobID) (jobs []client.JobID) {
	for _, id := range given {
		jobs = append(jobs, client.JobID(id))
	}
	return jobs
}

// QueueCancelCmd cancels jobs.
type QueueCancelCmd struct {
	JobsToChange `embed:""`
	State        *string `name:"state" xor:"state" enum:"waiting,delayed,locked,retrying,dead" placeholder:"STATE" help:"Select the jobs in this state: waiting, delayed, locked, retrying or dead."`
}

// Help shows examples.
func (QueueCancelCmd) Help() string {
	return `A job can be waiting, delayed, locked or dead. A worker that holds it loses its lock. The
record stays in its topic, and "chronik queue resend" delivers it after all. To see what --state
and --where select, pass them to "chronik queue jobs" first.

Examples:

    chronik queue cancel workers jobs/0/17
    chronik queue cancel workers --state delayed --where 'key == "customer-4"'`
}

// Run cancels the jobs.
func (c QueueCancelCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	return c.run(ctx, streams, c.State, jobChange{api.CancelJob, api.CancelJobs, "canceled"})
}

// QueueDeliverNowCmd makes jobs due.
type QueueDeliverNowCmd struct {
	JobsToChange `embed:""`
	State        *string `name:"state" xor:"state" enum:"delayed,retrying" placeholder:"STATE" help:"Select the jobs in this state: delayed or retrying."`
}

// Help shows examples.
func (QueueDeliverNowCmd) Help() string {
	return `A job keeps its count of deliveries. A waiting or locked job is left as it is.

Examples:

    chronik queue deliver-now workers jobs/0/17
    chronik queue deliver-now workers --state retrying`
}

// Run makes the jobs due.
func (c QueueDeliverNowCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	return c.run(ctx, streams, c.State, jobChange{api.DeliverJobNow, api.DeliverJobsNow, "made due"})
}
