package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// JobID names a record in one of a queue's topics.
type JobID struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

func (id JobID) path(queue string) string {
	return Path("queues", queue, "jobs", id.Topic, strconv.Itoa(int(id.Partition)), strconv.FormatInt(id.Offset, 10))
}

func (id JobID) position() string {
	return (&Record{Topic: id.Topic, Partition: id.Partition, Offset: id.Offset}).position()
}

// Job is the state of one record in a queue.
type Job struct {
	JobID
	State       string    `json:"state"`                // waiting, delayed, locked, accepted, dead, canceled, skipped or done
	Detail      string    `json:"detail,omitempty"`     // why it is skipped, or what else it waits for
	Deliveries  *int      `json:"deliveries,omitempty"` // since the last redrive or resend; nil: unknown
	Redrives    int       `json:"redrives,omitempty"`   // including resends
	DueAt       time.Time `json:"due_at,omitzero"`
	LockedUntil time.Time `json:"locked_until,omitzero"`
	LastError   string    `json:"last_error,omitempty"` // untrusted: escape it before you show it
	LastErrorAt time.Time `json:"last_error_at,omitzero"`
	// LastTraceback belongs to LastError, and is untrusted too.
	LastTraceback string `json:"last_traceback,omitempty"`
	// Worker, StartedAt and Progress describe a locked job. Worker is untrusted.
	Worker    string           `json:"worker,omitempty"`
	StartedAt time.Time        `json:"started_at,omitzero"`
	Progress  *json.RawMessage `json:"progress,omitempty"`
	// Result is the JSON of an accepted job's result, which can be null. If it is nil although the queue keeps results,
	// ResultError says why. A list of jobs has neither.
	Result      *json.RawMessage `json:"result,omitempty"`
	ResultError string           `json:"result_error,omitempty"`
	// Record is set only in a list of jobs, if the record can still be read.
	Record *GroupRecord `json:"record,omitempty"`
}

// Ended reports whether the job is no longer waiting, delayed or locked.
func (j Job) Ended() bool { return j.State != "waiting" && j.State != "delayed" && j.State != "locked" }

// Job returns what has happened to one record in a queue.
func (c *Client) Job(ctx context.Context, queue string, id JobID) (Job, error) {
	return c.AwaitJob(ctx, queue, id, 0)
}

// AwaitJob is Job after the job has ended, or after wait, which is at most a minute. A node that shuts down responds
// sooner. [JobHandle.Wait] waits for any time, and through failovers.
func (c *Client) AwaitJob(ctx context.Context, queue string, id JobID, wait time.Duration) (Job, error) {
	path := id.path(queue)
	if wait > 0 {
		path += fmt.Sprintf("?wait=%dms", wait.Milliseconds())
	}
	var response struct {
		Job
		Result json.RawMessage `json:"result"` // Job's pointer would be nil for null too.
	}
	err := c.Call(ctx, http.MethodGet, path, nil, &response)
	if response.Result != nil {
		response.Job.Result = &response.Result
	}
	return response.Job, err
}

// CancelJob keeps a waiting, delayed, locked or dead job from being delivered again. It is safe to retry.
func (c *Client) CancelJob(ctx context.Context, queue string, id JobID) (Job, error) {
	return callFor[Job](ctx, c, http.MethodPost, id.path(queue)+"/cancel", nil)
}

// DeliverJobNow ends the delay or the backoff of a job. A retry causes no extra delivery, but can end a later backoff too.
func (c *Client) DeliverJobNow(ctx context.Context, queue string, id JobID) (Job, error) {
	return callFor[Job](ctx, c, http.MethodPost, id.path(queue)+"/deliver-now", nil)
}

// ResendJob delivers a finished or dead job again. A retry can deliver it once more, so after a lost response, compare
// Job.Redrives with its earlier value first.
func (c *Client) ResendJob(ctx context.Context, queue string, id JobID) (Job, error) {
	return callFor[Job](ctx, c, http.MethodPost, id.path(queue)+"/resend", nil)
}

// DeadLetterQuery selects dead jobs. The zero value selects all.
type DeadLetterQuery struct {
	Where string // a search expression, which also sees the chronik-dead-* headers
	Value string // ValueDecoded, or empty for the stored bytes
	Limit int64  // 0: no limit
}

// SearchFailures describes the records that a search skipped because its expression could not be evaluated.
type SearchFailures struct {
	Failed       int64  `json:"failed"`
	FirstFailure string `json:"first_failure"`
}

func (f SearchFailures) plus(later SearchFailures) SearchFailures {
	return SearchFailures{f.Failed + later.Failed, cmp.Or(f.FirstFailure, later.FirstFailure)}
}

// DeadLetters calls each for the jobs that are dead now, newest first, with their records.
func (c *Client) DeadLetters(ctx context.Context, queue string, q DeadLetterQuery, each func(Job) error) (SearchFailures, error) {
	return c.eachJob(ctx, Path("queues", queue, "dead-letters"), JobQuery{Where: q.Where, Value: q.Value, Limit: q.Limit}, each)
}

// JobQuery selects the jobs of a list. The zero value selects all that are waiting, delayed or locked.
type JobQuery struct {
	State string // waiting, delayed, locked, retrying or dead
	Where string // a search expression
	Value string // ValueDecoded, or empty for the stored bytes
	Limit int64  // 0: no limit
}

// Jobs calls each for the selected jobs, with their records: one partition after another, each from its oldest job.
// Dead jobs come in the order of [Client.DeadLetters].
func (c *Client) Jobs(ctx context.Context, queue string, q JobQuery, each func(Job) error) (SearchFailures, error) {
	return c.eachJob(ctx, Path("queues", queue, "jobs"), q, each)
}

func (c *Client) eachJob(ctx context.Context, path string, q JobQuery, each func(Job) error) (SearchFailures, error) {
	type page struct {
		SearchFailures
		Jobs []Job  `json:"jobs"`
		Next string `json:"next_page_token"`
	}
	query := url.Values{}
	for name, value := range map[string]string{"state": q.State, "where": q.Where, "value": q.Value} {
		if value != "" {
			query.Set(name, value)
		}
	}
	var all SearchFailures
	err := eachUpTo(ctx, c, path, query, q.Limit, func(p page) ([]Job, string) {
		all = all.plus(p.SearchFailures)
		return p.Jobs, p.Next
	}, each)
	return all, err
}

// JobSelection selects the jobs to change: set Jobs, or State and Where, or All. The zero value is an error. State and
// Where are pointers, so that an empty text is an error too instead of no restriction.
type JobSelection struct {
	Jobs  []JobID `json:"jobs,omitzero"`   // 1 to 1,000; if one of them does not exist, nothing changes
	State *string `json:"state,omitempty"` // as in JobQuery
	Where *string `json:"where,omitempty"`
	All   bool    `json:"-"`
}

// CancelJobs cancels the selected jobs, and returns their number. Without a State, it omits dead jobs that Jobs does not
// name. A long search takes several requests, so the number can be positive with an error too.
func (c *Client) CancelJobs(ctx context.Context, queue string, s JobSelection) (int64, SearchFailures, error) {
	return c.changeJobs(ctx, Path("queues", queue, "cancel"), s)
}

// DeliverJobsNow ends the delay or the backoff of the selected jobs, and returns their number as CancelJobs does. State
// can be delayed or retrying.
func (c *Client) DeliverJobsNow(ctx context.Context, queue string, s JobSelection) (int64, SearchFailures, error) {
	return c.changeJobs(ctx, Path("queues", queue, "deliver-now"), s)
}

func (c *Client) changeJobs(ctx context.Context, path string, s JobSelection) (total int64, skipped SearchFailures, err error) {
	if restricted := s.Jobs != nil || s.State != nil || s.Where != nil; restricted == s.All {
		return 0, skipped, fmt.Errorf("%w: select jobs either with Jobs, State or Where, or with All", ErrArgument)
	}
	request := struct {
		JobSelection
		PageToken string `json:"page_token,omitempty"`
	}{JobSelection: s}
	for {
		response, err := callFor[struct {
			SearchFailures
			Changed int64  `json:"changed"`
			Next    string `json:"next_page_token"`
		}](ctx, c, http.MethodPost, path, request)
		total, skipped = total+response.Changed, skipped.plus(response.SearchFailures)
		if err != nil || response.Next == "" {
			return total, skipped, err
		}
		request.PageToken = response.Next
	}
}

// RedriveJobs delivers 1 to 1,000 dead jobs again, and returns the number that were still dead. If one of them is not dead
// and was never redriven, nothing changes.
func (c *Client) RedriveJobs(ctx context.Context, queue string, jobs []JobID) (int64, error) {
	response, err := c.redrive(ctx, queue, map[string][]JobID{"jobs": jobs})
	return response.Redriven, err
}

// RedriveWhere delivers the dead jobs that match a search expression again, and returns their number. A long search takes
// several requests, so the number can be positive with an error too. The skipped jobs stay dead.
func (c *Client) RedriveWhere(ctx context.Context, queue, where string) (total int64, skipped SearchFailures, err error) {
	body := map[string]string{"where": where}
	for {
		response, err := c.redrive(ctx, queue, body)
		if total, skipped = total+response.Redriven, skipped.plus(response.SearchFailures); err != nil || response.Next == "" {
			return total, skipped, err
		}
		body["page_token"] = response.Next
	}
}

type redriveResponse struct {
	SearchFailures
	Redriven int64  `json:"redriven"`
	Next     string `json:"next_page_token"`
}

func (c *Client) redrive(ctx context.Context, queue string, selection any) (redriveResponse, error) {
	return callFor[redriveResponse](ctx, c, http.MethodPost, Path("queues", queue, "redrive"), selection)
}
