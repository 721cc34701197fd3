package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/chroniklog/chronik/server/client"
)

// QueueAttemptsCmd lists the webhook requests of a queue or of one job.
type QueueAttemptsCmd struct {
	Remote    `embed:""`
	Name      string `arg:"" name:"queue" help:"Name of the queue."`
	Job       jobID  `arg:"" optional:"" name:"job" help:"List only the attempts of this record, given as TOPIC/PARTITION/OFFSET."`
	Failed    bool   `name:"failed" xor:"result" help:"List only attempts that failed."`
	Succeeded bool   `name:"succeeded" xor:"result" help:"List only attempts that succeeded."`
	Limit     count  `name:"limit" short:"n" placeholder:"N" help:"Stop after this many attempts. Default: all that the queue has kept."`
}

// Help shows examples.
func (QueueAttemptsCmd) Help() string {
	return `The newest attempt is first. RESPONSE is the start of the response's body or, without one, the
error. The table shortens it unless you name a job. With --output json, each line is one attempt.

Examples:

    chronik queue attempts billing --failed --limit 20
    chronik queue attempts billing orders/0/17`
}

// Run lists the attempts page by page.
func (c QueueAttemptsCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	query := client.AttemptQuery{Limit: int64(c.Limit)}
	if c.Job.Topic != "" {
		query.Job = new(client.JobID(c.Job))
	}
	switch {
	case c.Failed:
		query.Result = client.AttemptFailed
	case c.Succeeded:
		query.Result = client.AttemptSucceeded
	}
	if c.JSON() {
		return api.Attempts(ctx, c.Name, query, func(a client.Attempt) error { return writeJSON(streams.Out, a) })
	}
	var rows [][]any
	err := api.Attempts(ctx, c.Name, query, func(a client.Attempt) error {
		rows = append(rows, attemptRow(&a, query.Job != nil))
		return nil
	})
	if err != nil {
		return err
	}
	return writeTable(streams.Out, "TIME JOB DELIVERY RESULT STATUS DURATION RESPONSE", rows)
}

func attemptRow(a *client.Attempt, wholeResponse bool) []any {
	job, delivery := "test", "-"
	if id, ok := a.Job(); ok {
		job, delivery = jobID(id).String(), strconv.Itoa(a.Delivery)
	}
	response := excerpt(a.Response)
	switch {
	case a.Response == "":
		response = orDash(printable(a.Error))
	case wholeResponse:
		response = responseText(a)
	}
	return []any{localTime(a.Time), job, delivery, a.Result, orDash(statusText(a)), milliseconds(a.DurationMs).duration(), response}
}

// statusText returns the status code of an attempt, and nothing if there was no response.
func statusText(a *client.Attempt) string {
	if a.Status == 0 {
		return ""
	}
	return strconv.Itoa(a.Status)
}

func responseText(a *client.Attempt) string {
	if a.ResponseTruncated {
		return printable(a.Response) + "..."
	}
	return printable(a.Response)
}

// QueueTestCmd sends a test request to the endpoint of one queue.
type QueueTestCmd struct {
	Remote `embed:""`
	Name   string `arg:"" name:"queue" help:"Name of the queue."`
}

// Help shows examples.
func (QueueTestCmd) Help() string {
	return `A node sends one signed request with the header 'Log-Test: true', even if the queue is paused.
The exit code is 1 unless the endpoint responds with a 2xx status.

Examples:

    chronik queue test billing
    chronik queue test billing --output json`
}

// Run sends the request once and shows the response.
func (c QueueTestCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	a, err := api.TestWebhook(ctx, c.Name)
	if err != nil {
		return err
	}
	if c.JSON() {
		err = writeJSON(streams.Out, a)
	} else {
		writeAttempt(streams.Out, &a)
	}
	if q, err := api.Queue(ctx, c.Name); err == nil && q.Push != nil &&
		cmp.Or(q.Push.ContentType, "record") == "record" && q.Push.Value != client.ValueDecoded {
		fmt.Fprintln(streams.Err, "warning: unlike this test, JSON records without a content-type header are sent as application/octet-stream; "+
			"change that with chronik queue alter --push-content-type auto")
	}
	if err == nil && a.Result != client.AttemptSucceeded {
		return errors.New("the test request failed: " + printable(a.Error))
	}
	return err
}

func writeAttempt(w io.Writer, a *client.Attempt) {
	writeField(w, "url", printable(a.URL))
	writeField(w, "result", a.Result)
	writeField(w, "status", statusText(a))
	writeField(w, "duration", milliseconds(a.DurationMs).duration())
	writeField(w, "node", a.Node)
	writeField(w, "webhook id", a.WebhookID)
	writeField(w, "response", responseText(a))
}
