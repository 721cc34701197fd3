package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// jobID is an argument of the form TOPIC/PARTITION/OFFSET. Its topic is empty only if it is not given.
type jobID client.JobID

// UnmarshalText is called by kong.
func (id *jobID) UnmarshalText(text []byte) error {
	parts := strings.Split(textinput.Trim(string(text)), "/")
	if len(parts) != 3 || parts[0] == "" {
		return fmt.Errorf("%q: use TOPIC/PARTITION/OFFSET, such as orders/0/17", text)
	}
	partition, err := strconv.ParseUint(parts[1], 10, 31)
	if err != nil {
		return fmt.Errorf("%q: %q is not a partition: use a number from 0, as in orders/0/17", text, parts[1])
	}
	offset, err := strconv.ParseUint(parts[2], 10, 63)
	if err != nil {
		return fmt.Errorf("%q: %q is not an offset: use a number from 0, as in orders/0/17", text, parts[2])
	}
	*id = jobID{Topic: parts[0], Partition: int32(partition), Offset: int64(offset)}
	return nil
}

func (id jobID) String() string { return fmt.Sprintf("%s/%d/%d", id.Topic, id.Partition, id.Offset) }

// JobSelection names one job of a queue.
type JobSelection struct {
	Remote `embed:""`
	Name   string `arg:"" name:"queue" help:"Name of the queue."`
	Job    jobID  `arg:"" name:"job" help:"The record, as TOPIC/PARTITION/OFFSET."`
}

// change calls a method of the client, and prints the job's state after it.
func (s JobSelection) change(ctx context.Context, streams Streams, method func(context.Context, string, client.JobID) (client.Job, error)) error {
	j, err := method(ctx, s.Name, client.JobID(s.Job))
	if err != nil {
		return err
	}
	if s.JSON() {
		return writeJSON(streams.Out, j)
	}
	state := j.State
	if j.Detail != "" {
		state += ": " + printable(j.Detail)
	}
	_, err = fmt.Fprintf(streams.Err, "job %s is %s\n", s.Job, state)
	return err
}

// lastLookTime limits the request for a job's state after --wait.
const lastLookTime = 5 * time.Second

// QueueJobCmd shows one job.
type QueueJobCmd struct {
	JobSelection `embed:""`
	Wait         milliseconds `name:"wait" placeholder:"DURATION" help:"Wait this long for the job to end, and exit with 1 if it has not."`
	Result       bool         `name:"result" help:"Print only the job's result, as JSON, and exit with 1 if it has none."`
}

// Help shows examples.
func (QueueJobCmd) Help() string {
	return `The state is waiting, delayed, locked, accepted, dead or canceled. A record is skipped if it
precedes the queue's start, does not match its --where, exceeds its --max-age, or has a later
job with --latest-per-key. It is done if it has ended and the queue no longer knows how. The
deliveries omit webhook attempts that do not count toward the limit, such as those while the
endpoint is down; "chronik queue attempts" lists them too.

An accepted job has a result if its queue has a --result-ttl. --wait continues through failovers.

Examples:

    chronik queue job workers jobs/0/17
    chronik queue job workers jobs/0/17 --output json
    chronik queue job workers jobs/0/17 --wait 5m --result`
}

// Run shows the job.
func (c QueueJobCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	j, err := c.job(ctx, streams, api)
	if err != nil {
		return err
	}
	switch {
	case c.Result:
		var result json.RawMessage
		if err := j.DecodeResult(&result); err != nil {
			return err
		}
		return writeJSON(streams.Out, result)
	case c.JSON():
		err = writeJSON(streams.Out, j)
	default:
		writeJob(streams.Out, &j)
	}
	if err == nil && c.Wait > 0 && !j.Ended() {
		return fmt.Errorf("job %s has not ended after %v", c.Job, c.Wait.duration())
	}
	return err
}

// job returns the job once it has ended, or as it is after --wait.
func (c QueueJobCmd) job(ctx context.Context, streams Streams, api *client.Client) (client.Job, error) {
	j, err := api.Job(ctx, c.Name, client.JobID(c.Job)) // Without retries, a wrong address is reported at once.
	if c.Wait == 0 || err == nil && j.Ended() || err != nil && !isTemporary(err) {
		return j, err
	}
	handle := client.NewApp(api, client.AppOptions{NoTracing: true}).Queue(c.Name).Job(client.JobID(c.Job))
	handle.Retrier = Retry{For: new(c.Wait.duration())}.patience(api, streams.Err, false)
	waiting, cancel := context.WithTimeout(ctx, c.Wait.duration())
	defer cancel()
	j, err = handle.Wait(waiting)
	if err != nil && waiting.Err() != nil && ctx.Err() == nil {
		last, cancel := context.WithTimeout(ctx, lastLookTime)
		defer cancel()
		return api.Job(last, c.Name, handle.ID)
	}
	return j, err
}

func isTemporary(err error) bool {
	p, ok := errors.AsType[*client.Problem](err)
	return ok && p.Retryable
}

func writeJob(w io.Writer, j *client.Job) {
	writeField(w, "job", jobID(j.JobID))
	writeField(w, "state", j.State)
	writeField(w, "detail", printable(j.Detail))
	writeField(w, "deliveries", deliveries(j))
	if j.Redrives > 0 {
		writeField(w, "redrives", j.Redrives)
	}
	writeField(w, "due at", localTime(j.DueAt))
	writeField(w, "locked until", localTime(j.LockedUntil))
	writeField(w, "worker", printable(j.Worker))
	writeField(w, "started at", localTime(j.StartedAt))
	if j.Progress != nil {
		writeField(w, "progress", escapeControls(string(*j.Progress)))
	}
	if j.Result != nil {
		writeField(w, "result", escapeControls(string(*j.Result)))
	}
	writeField(w, "result error", printable(j.ResultError))
	writeField(w, "last error", printable(j.LastError))
	writeField(w, "last error at", localTime(j.LastErrorAt))
	label := "last traceback"
	for line := range strings.Lines(j.LastTraceback) {
		if text := strings.ReplaceAll(strings.TrimRight(line, "\r\n"), "\t", "    "); text != "" {
			writeField(w, label, printable(text))
			label = ""
		}
	}
}

// deliveries returns a job's number of deliveries, and nothing if it is unknown.
func deliveries(j *client.Job) string {
	if j.Deliveries == nil {
		return ""
	}
	return strconv.Itoa(*j.Deliveries)
}

// QueueSignCmd creates a signed URL for one job.
type QueueSignCmd struct {
	JobSelection `embed:""`
	Expires      string `name:"expires" default:"1h" help:"Lifetime of the URL, such as 15m or 365d."`
}

// Help shows examples.
func (QueueSignCmd) Help() string {
	return `Prints a URL that shows the job's state, progress, result and last error without credentials.
With &wait=30, the response waits up to 30s for the job to end. See docs/guides/SIGNED-URLS.md.

Examples:

    chronik queue sign workers jobs/0/17 --expires 15m`
}

// Run prints the URL.
func (c QueueSignCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	spec := client.SignedURLSpec{Operation: "get_job", Queue: c.Name, Topic: c.Job.Topic, Partition: &c.Job.Partition, Offset: &c.Job.Offset}
	return printSignedURL(ctx, streams, api, spec, c.Expires, c.JSON())
}

// QueueResendCmd delivers one job again.
type QueueResendCmd struct {
	JobSelection `embed:""`
}

// Help shows examples.
func (QueueResendCmd) Help() string {
	return `The job is delivered to this queue only, with a new count of deliveries and a new webhook-id.
A locked job is rejected. The command does not retry, because a retry can deliver the job twice.

Examples:

    chronik queue resend billing orders/0/17`
}

// Run sends the request once.
func (c QueueResendCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	err := c.change(ctx, streams, api.ResendJob)
	if mayBeApplied(err) {
		return fmt.Errorf("%w\nthe job may have been resent; before you retry, check its redrives with: chronik queue job %s %s",
			err, shellWord(c.Name), shellWord(c.Job.String()))
	}
	return err
}

// mayBeApplied reports whether a request that failed can still have had its effect.
func mayBeApplied(err error) bool {
	if p, ok := errors.AsType[*client.Problem](err); ok {
		return p.Outcome == "unknown" || p.Code == "" && p.Status >= 500 // the second is a proxy's response
	}
	unsent := errors.Is(err, client.ErrNoNode) || errors.Is(err, client.ErrUntrusted) ||
		errors.Is(err, client.ErrPlaintext) || errors.Is(err, client.ErrNoTLS)
	return err != nil && !unsent
}

// QueuePurgeCmd cancels the jobs of one queue.
type QueuePurgeCmd struct {
	Remote      `embed:""`
	Name        string `arg:"" name:"queue" help:"Name of the queue."`
	IncludeDead bool   `name:"include-dead" help:"Also cancel the dead jobs. Their copies stay in the dead-letter topic."`
}

// Help shows examples.
func (QueuePurgeCmd) Help() string {
	return `Cancels every waiting, delayed and locked job. The records stay in their topics, and later
records are delivered as usual. In a terminal, the command asks for confirmation.

Examples:

    chronik queue purge workers
    chronik queue purge workers --include-dead`
}

// Run purges the queue and prints the number of jobs.
func (c QueuePurgeCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	if isInteractive(streams) {
		if err := c.confirm(ctx, streams, api); err != nil {
			return err
		}
	}
	n, err := api.PurgeQueue(ctx, c.Name, c.IncludeDead)
	if err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, map[string]int64{"purged": n})
	}
	_, err = fmt.Fprintf(streams.Err, "queue %s: %d job(s) canceled\n", c.Name, n)
	return err
}

func (c QueuePurgeCmd) confirm(ctx context.Context, streams Streams, api *client.Client) error {
	q, err := api.Queue(ctx, c.Name)
	if err != nil {
		return err
	}
	counts := fmt.Sprintf("%d waiting, %d delayed, %d locked", q.Waiting, q.Delayed, q.Locked)
	if c.IncludeDead {
		counts += fmt.Sprintf(", %d dead", q.Dead)
	}
	if q.Incomplete {
		counts += ", and more in partitions that are unavailable"
	}
	fmt.Fprintf(streams.Err, "This cancels the jobs of queue %s: %s.\n", c.Name, counts)
	return agreed(streams.In, streams.Err)
}
