package main

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server/client"
)

// QueueDeadLettersCmd lists the dead jobs of one queue.
type QueueDeadLettersCmd struct {
	Remote `embed:""`
	Name   string   `arg:"" name:"queue" help:"Name of the queue."`
	Where  nonEmpty `name:"where" short:"w" placeholder:"EXPRESSION" help:"List only jobs that match this CEL expression, such as 'json.total > 6000'."`
	Limit  count    `name:"limit" short:"n" placeholder:"N" help:"Stop after this many jobs. Default: all."`
	Decode bool     `name:"decode" help:"Show Avro, Protobuf and JSON Schema records as JSON."`
}

// Help shows examples.
func (QueueDeadLettersCmd) Help() string {
	return `Lists the jobs that are dead now, newest first. The table shortens long text. With --output json,
each line is one job with its whole record. --where works as in "chronik consume", and also sees
the headers of a dead letter, such as chronik-dead-reason.

Examples:

    chronik queue dead-letters workers --limit 20
    chronik queue dead-letters billing --where 'json.region == "eu"' --output json`
}

// Run lists the jobs page by page.
func (c QueueDeadLettersCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	query := client.DeadLetterQuery{Where: string(c.Where), Limit: int64(c.Limit)}
	if c.Decode {
		query.Value = client.ValueDecoded
	}
	var rows [][]any
	skipped, err := api.DeadLetters(ctx, c.Name, query, func(j client.Job) error {
		if c.JSON() {
			return writeJSON(streams.Out, listedJobFields(&j))
		}
		key, value, err := recordCells(&j)
		rows = append(rows, []any{jobID(j.JobID), orDash(deliveries(&j)), orDash(localTime(j.LastErrorAt)), excerpt(j.LastError), key, value})
		return err
	})
	if err == nil && !c.JSON() {
		err = writeTable(streams.Out, "JOB DELIVERIES FAILED-AT ERROR KEY VALUE", rows)
	}
	reportSkippedJobs(streams, skipped)
	return err
}

func reportSkippedJobs(streams Streams, skipped client.SearchFailures) {
	if skipped.Failed > 0 {
		fmt.Fprintf(streams.Err, "chronik: %d record(s) could not be evaluated and were skipped; first error: %s\n",
			skipped.Failed, printable(skipped.FirstFailure))
	}
}

// listedJobFields returns a value whose JSON has the fields that the HTTP API gives a job in a list.
func listedJobFields(j *client.Job) any {
	if j.Record == nil {
		return j
	}
	return struct {
		*client.Job
		Record any `json:"record"`
	}{j, recordFields(j.Record, true)}
}

func recordCells(j *client.Job) (key, value string, _ error) {
	if j.Record == nil {
		return "-", "(unavailable)", nil
	}
	r, err := j.Record.Record()
	if err != nil {
		return "", "", fmt.Errorf("job %s: %w", jobID(j.JobID), err)
	}
	return excerpt(string(r.Key)), excerpt(string(r.Value)), nil
}

// QueueRedriveCmd redrives dead jobs of one queue.
type QueueRedriveCmd struct {
	Remote `embed:""`
	Name   string   `arg:"" name:"queue" help:"Name of the queue."`
	Jobs   []jobID  `name:"job" sep:"none" xor:"selection" placeholder:"JOB" help:"Redrive only this job, given as TOPIC/PARTITION/OFFSET. Repeatable."`
	Where  nonEmpty `name:"where" short:"w" xor:"selection" placeholder:"EXPRESSION" help:"Redrive only jobs that match this CEL expression."`
}

// Help shows examples.
func (QueueRedriveCmd) Help() string {
	return `Without --job or --where, all dead jobs are redriven. They are delivered to this queue only, and
their delivery count starts again. Their copies stay in the dead-letter topic. To see what an
expression selects, pass it to "chronik queue dead-letters" first.

Examples:

    chronik queue redrive workers
    chronik queue redrive workers --job jobs/0/17 --job jobs/2/40
    chronik queue redrive billing --where 'json.region == "eu"'`
}

// Run redrives the selected jobs and prints their number.
func (c QueueRedriveCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	n, skipped, err := c.redrive(ctx, api)
	reportSkippedJobs(streams, skipped)
	switch {
	case err != nil && n > 0:
		return fmt.Errorf("%w\nthe redrive is incomplete after %d record(s): run the command again for the rest", err, n)
	case err != nil:
		return err
	case c.JSON():
		return writeJSON(streams.Out, struct {
			Redriven     int64  `json:"redriven"`
			Failed       int64  `json:"failed,omitempty"`
			FirstFailure string `json:"first_failure,omitempty"`
		}{n, skipped.Failed, skipped.FirstFailure})
	}
	_, err = fmt.Fprintf(streams.Err, "queue %s: %d record(s) redriven\n", c.Name, n)
	return err
}

func (c QueueRedriveCmd) redrive(ctx context.Context, api *client.Client) (n int64, skipped client.SearchFailures, err error) {
	if c.Where != "" {
		return api.RedriveWhere(ctx, c.Name, string(c.Where))
	}
	if len(c.Jobs) == 0 {
		n, err = api.RedriveQueue(ctx, c.Name)
		return n, skipped, err
	}
	n, err = api.RedriveJobs(ctx, c.Name, jobIDs(c.Jobs))
	return n, skipped, err
}
