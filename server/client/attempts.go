package client

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// Values of Attempt.Result.
const (
	AttemptSucceeded = "succeeded"
	AttemptFailed    = "failed"
)

// Attempt is one request to a queue's endpoint.
type Attempt struct {
	Time       time.Time `json:"time"`
	DurationMs int64     `json:"duration_ms"`
	Result     string    `json:"result"`
	URL        string    `json:"url"`
	Node       int32     `json:"node"`
	WebhookID  string    `json:"webhook_id"`
	Test       bool      `json:"test,omitempty"`
	// The record and its Log-Delivery header. A test request has neither.
	Topic     string `json:"topic,omitempty"`
	Partition *int32 `json:"partition,omitempty"`
	Offset    *int64 `json:"offset,omitempty"`
	Delivery  int    `json:"delivery,omitempty"`

	Status int `json:"status,omitempty"` // 0: there was no response
	// Error and Response, the start of the response's body, are untrusted: escape them before you show them.
	Error             string `json:"error,omitempty"`
	Response          string `json:"response,omitempty"`
	ResponseTruncated bool   `json:"response_truncated,omitempty"`
}

// Job returns the job that the attempt sent. A test request has none.
func (a *Attempt) Job() (id JobID, ok bool) {
	if a.Partition == nil || a.Offset == nil {
		return id, false
	}
	return JobID{a.Topic, *a.Partition, *a.Offset}, true
}

// AttemptQuery selects attempts. The zero value selects all that the queue has kept.
type AttemptQuery struct {
	Job    *JobID // only those that sent this record
	Result string // only AttemptFailed, or only AttemptSucceeded
	Limit  int64  // 0: no limit
}

// Attempts calls each for the recent webhook requests of a queue, newest first.
func (c *Client) Attempts(ctx context.Context, queue string, q AttemptQuery, each func(Attempt) error) error {
	type page struct {
		Attempts []Attempt `json:"attempts"`
		Next     string    `json:"next_page_token"`
	}
	path, query := Path("queues", queue), url.Values{}
	if q.Job != nil {
		path = q.Job.path(queue)
	}
	if q.Result != "" {
		query.Set("result", q.Result)
	}
	return eachUpTo(ctx, c, path+"/attempts", query, q.Limit, func(p page) ([]Attempt, string) { return p.Attempts, p.Next }, each)
}

// maxPushTimeout is the largest push timeout that a node accepts.
const maxPushTimeout = 5 * time.Minute

// TestWebhook sends a signed test request to a queue's endpoint. A failure of the endpoint is not an error: check
// Attempt.Result. Each call sends another request, and can take as long as the queue's push timeout.
func (c *Client) TestWebhook(ctx context.Context, queue string) (Attempt, error) {
	if c.options != nil {
		c = c.Through(newTransport(*c.options, maxPushTimeout+responseTimeout))
		defer c.Close()
	}
	return callFor[Attempt](ctx, c, http.MethodPost, Path("queues", queue, "test"), nil)
}
