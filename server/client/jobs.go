package client

import (
	"cmp"
	"context"
	"encoding/json"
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
	// Result is nil unless an accepted job has a result other than null. ResultError says why its result is missing.
	Result      *json.RawMessage `json:"result,omitempty"`
	ResultError string           `json:"result_error,omitempty"`
	// Record is set only in a list of jobs, if the record can still be read.
	Record *GroupRecord `json:"record,omitempty"`
}

// Job returns what has happened to one record in a queue.
func (c *Client) Job(ctx context.Context, queue string, id JobID) (Job, error) {
	return callFor[Job](ctx, c, http.MethodGet, id.path(queue), nil)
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
	type page struct {
		SearchFailures
		Jobs []Job  `json:"jobs"`
		Next string `json:"next_page_token"`
	}
	query := url.Values{}
	if q.Where != "" {
		query.Set("where", q.Where)
	}
	if q.Value != "" {
		query.Set("value", q.Value)
	}
	var all SearchFailures
	err := eachUpTo(ctx, c, Path("queues", queue, "dead-letters"), query, q.Limit, func(p page) ([]Job, string) {
		all = all.plus(p.SearchFailures)
		return p.Jobs, p.Next
	}, each)
	return all, err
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
