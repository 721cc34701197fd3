package api

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/queue/push"
)

// Webhooks reports and tests the push delivery of queues; *push.Service implements it. It checks no permissions.
type Webhooks interface {
	Attempts(ctx context.Context, q push.AttemptQuery) ([]push.Attempt, error)
	Test(ctx context.Context, q *queue.Queue) (push.Attempt, error)
}

const (
	resultFailed    = "failed"
	resultSucceeded = "succeeded"

	defaultAttempts, maxAttempts = 50, 1000
	// attemptToken is the format of a push.AttemptPosition in a page token.
	attemptToken = "attempt %d %d"
)

// attemptsJSON is schema WebhookAttempts.
type attemptsJSON struct {
	Attempts      []client.Attempt `json:"attempts"`
	NextPageToken *string          `json:"next_page_token,omitempty"`
}

func newAttemptJSON(q *queue.Queue, a *push.Attempt, topic string) client.Attempt {
	out := client.Attempt{
		Time: time.UnixMicro(a.Time).Truncate(time.Millisecond).UTC(), DurationMs: a.DurationMs, Result: resultSucceeded, URL: a.URL,
		Node: a.Node, WebhookID: a.WebhookID, Test: a.Test(), Topic: topic, Delivery: int(a.Delivery), Status: int(a.Status), Error: a.Error,
		Response: a.Response, ResponseTruncated: a.Truncated,
	}
	if a.Failed() {
		out.Result = resultFailed
	}
	if !a.Test() {
		out.Partition, out.Offset = &a.Partition, &a.Offset
	}
	if a.URL != deref(q.Settings.Push).URL { // the URL may have been changed to withdraw a token
		out.URL, _, _ = strings.Cut(a.URL, "?")
	}
	return out
}

// attemptsQuery holds the query parameters of a list of attempts.
type attemptsQuery struct {
	listQuery
	failed *bool
}

func (q *attemptsQuery) Names() []string { return []string{"result", "limit", "page_token"} }

func (q *attemptsQuery) Set(name, value string) error {
	if name != "result" {
		return q.listQuery.Set(name, value)
	}
	result := strings.ToLower(strings.TrimSpace(value))
	if result != resultFailed && result != resultSucceeded {
		return problem.InvalidParameter(name, "expected %s or %s, got %s", resultFailed, resultSucceeded, problem.Quote(value))
	}
	q.failed = new(result == resultFailed)
	return nil
}

// attemptPosition parses the content of a page token. It returns nil for the first page.
func attemptPosition(token string) (*push.AttemptPosition, error) {
	if token == "" {
		return nil, nil
	}
	var p push.AttemptPosition
	if _, err := fmt.Sscanf(token, attemptToken, &p.Time, &p.Serial); err != nil {
		_, err = parsePageToken("") // the error of any other invalid token
		return nil, err
	}
	return &p, nil
}

func errNoWebhooks() error {
	return problem.Errorf(problem.CodeNotFound, "this node does not send webhooks")
}

// webhookQueue returns the latest version of a queue if the caller may read all of its topics.
func (s *Server) webhookQueue(ctx context.Context, who *auth.Identity, name string) (*queue.Queue, error) {
	if s.webhooks == nil {
		return nil, errNoWebhooks()
	}
	ctx, cancel := context.WithTimeout(ctx, s.limits.AppendTimeout)
	defer cancel()
	q, err := s.queues.Latest(ctx, name)
	if err != nil {
		return nil, err
	}
	return q, s.requireQueueTopics(who, q.Settings.Topics)
}

// listQueueAttempts implements GET /v1/queues/{queue}/attempts.
func (s *Server) listQueueAttempts(w http.ResponseWriter, r *http.Request, name string) error {
	if s.webhooks == nil {
		return errNoWebhooks()
	}
	q, err := s.queueForJobs(w, r, name, func(*queue.Queue) bool { return true }) // so that no controller is needed
	if err != nil {
		return err
	}
	return s.writeAttempts(w, r, q, nil)
}

// listJobAttempts implements GET /v1/queues/{queue}/jobs/{topic}/{partition}/{offset}/attempts.
// The job's record need not exist any longer.
func (s *Server) listJobAttempts(w http.ResponseWriter, r *http.Request, name string) error {
	if s.webhooks == nil {
		return errNoWebhooks()
	}
	q, id, err := s.jobOfPath(w, r, name)
	if err != nil {
		return err
	}
	if _, ok := q.Subscriptions[id.Topic]; !ok {
		return fmt.Errorf("%w: topic %.249q is not one of the topics of queue %q", queue.ErrUnknownJob, id.Topic, q.Name)
	}
	t, err := s.broker.Topic(id.Topic)
	if err != nil {
		return err
	}
	offsets, err := s.broker.Offsets(r.Context(), id.Topic, id.Partition)
	if err != nil {
		return err
	}
	if id.Offset >= offsets.HighWatermark {
		return fmt.Errorf("%w: %s/%d has no record at offset %d; its next offset is %d",
			queue.ErrUnknownJob, id.Topic, id.Partition, id.Offset, offsets.HighWatermark)
	}
	return s.writeAttempts(w, r, q, &push.Job{TopicID: t.ID, Partition: id.Partition, Offset: id.Offset})
}

// writeAttempts responds with a page of a queue's attempts, or of those of one job.
func (s *Server) writeAttempts(w http.ResponseWriter, r *http.Request, q *queue.Queue, job *push.Job) error {
	query, who := attemptsQuery{listQuery: listQuery{limit: defaultAttempts, maxLimit: maxAttempts}}, middleware.Identity(w)
	if err := request.ParseQuery(r.URL.RawQuery, &query); err != nil {
		return err
	}
	// A topic may have left the queue, or have been deleted. Then its name may belong to other records.
	readable := map[[16]byte]string{}
	topicOf := func(a *push.Attempt) string {
		name, known := readable[a.TopicID]
		if !known && !a.Test() {
			if t, err := s.broker.TopicByID(a.TopicID); err == nil && s.authz.May(who, auth.Read, authz.Topic(t.Name)) {
				name = t.Name
			}
			readable[a.TopicID] = name
		}
		return name
	}
	page, next, err := listing[push.Attempt]{
		fetch: func(after string, n int) ([]push.Attempt, bool, error) {
			before, err := attemptPosition(after)
			if err != nil {
				return nil, false, err
			}
			n = max(n, defaultAttempts) // so that hidden attempts take few requests
			list, err := s.webhooks.Attempts(r.Context(), push.AttemptQuery{Queue: q.ID, Job: job, Failed: query.failed, Before: before, Limit: n})
			return list, len(list) == n, err
		},
		name:    func(a push.Attempt) string { return fmt.Sprintf(attemptToken, a.Time, a.Serial) },
		visible: func(a push.Attempt) bool { return a.Test() || topicOf(&a) != "" },
	}.page(query.after, query.limit)
	if err != nil {
		return err
	}
	out := attemptsJSON{Attempts: make([]client.Attempt, len(page)), NextPageToken: next}
	for i := range page {
		out.Attempts[i] = newAttemptJSON(q, &page[i], topicOf(&page[i]))
	}
	return response.WriteJSON(w, out)
}

// testWebhook implements POST /v1/queues/{queue}/test.
func (s *Server) testWebhook(w http.ResponseWriter, r *http.Request, name string) error {
	who := middleware.Identity(w)
	q, err := s.webhookQueue(r.Context(), who, name)
	if err != nil {
		return err
	}
	if q.Settings.Push == nil {
		return problem.Errorf(problem.CodePushNotConfigured, "queue %s has no endpoint to test; set push.url first", problem.Quote(name))
	}
	a, err := s.webhooks.Test(r.Context(), q)
	if err != nil {
		return err
	}
	s.authz.RecordChange(r.Context(), who, fmt.Sprintf("test the webhook of queue %q: status=%d", name, a.Status), nil)
	return response.WriteJSON(w, newAttemptJSON(q, &a, ""))
}
