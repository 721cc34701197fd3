package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/replay"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
)

// Queues are the cluster's work queues; *queue.Service implements it. It checks no permissions.
type Queues interface {
	Lookup(name string) (*queue.Queue, bool)
	Get(ctx context.Context, name string) (*queue.Queue, error)
	Latest(ctx context.Context, name string) (*queue.Queue, error)
	Recognizes(q *queue.Queue, acks []queue.ReceiptAck) bool
	List() []*queue.Queue
	Validate(ctx context.Context, name string, s queue.Settings) error
	Configure(ctx context.Context, name string, change func(current *queue.Settings) (queue.Settings, error),
	) (q *queue.Queue, created bool, err error)
	Delete(ctx context.Context, name string) error
	Receive(ctx context.Context, q *queue.Queue, r queue.ReceiveRequest) (records []queue.Received, acks []error, err error)
	Ack(ctx context.Context, q *queue.Queue, acks []queue.ReceiptAck) []error
	Status(ctx context.Context, queues ...*queue.Queue) []queue.Status
	Redrive(ctx context.Context, q *queue.Queue) (int64, error)
	FinishRestore(ctx context.Context) error
}

// withQueues adapts the handler of a queue route. name is the {queue} of the path, if there is one.
func (s *Server) withQueues(h namedHandler) http.HandlerFunc {
	return withName("queue", s.queues != nil, h)
}

// readableQueue returns a queue if the caller may read all of its topics. If the topics or
// receipts of a request do not match the queue, this node catches up first: their errors are permanent.
func (s *Server) readableQueue(
	ctx context.Context, who *auth.Identity, name string, topics []string, acks []queue.ReceiptAck,
) (*queue.Queue, error) {
	q, err := s.queues.Get(ctx, name)
	if err == nil && (!readsAll(q, topics) || !s.queues.Recognizes(q, acks)) {
		ctx, cancel := context.WithTimeout(ctx, s.limits.AppendTimeout)
		defer cancel()
		q, err = s.queues.Latest(ctx, name)
	}
	if err != nil {
		return nil, err
	}
	return q, s.requireQueueTopics(who, q.Settings.Topics)
}

// requireQueueTopics requires Read on the stored topics of a queue. The caller has not named
// them, so the error names only a topic that the caller may describe.
func (s *Server) requireQueueTopics(who *auth.Identity, topics []string) error {
	for _, topic := range topics {
		err := s.authz.Require(who, auth.Read, authz.Topic(topic))
		if denial, ok := errors.AsType[*problem.Error](err); ok && !s.authz.MayDescribe(who, auth.Topic, topic) {
			denial.Detail = "the queue has a topic that you are not allowed to read; an administrator can grant Read on each of its topics"
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// listQueues implements GET /v1/queues.
func (s *Server) listQueues(w http.ResponseWriter, r *http.Request, _ string) error {
	query, who := s.newListQuery(), middleware.Identity(w)
	if err := request.ParseQuery(r.URL.RawQuery, &query); err != nil {
		return err
	}
	list, next, err := listing[*queue.Queue]{
		fetch: func(after string, _ int) ([]*queue.Queue, bool, error) {
			return slices.DeleteFunc(slices.Clone(s.queues.List()), func(q *queue.Queue) bool {
				return q.Name <= after || !strings.HasPrefix(q.Name, query.prefix)
			}), false, nil
		},
		name:    func(q *queue.Queue) string { return q.Name },
		visible: func(q *queue.Queue) bool { return s.authz.MayDescribe(who, auth.Group, q.Name) },
	}.page(query.after, query.limit)
	if err != nil {
		return err
	}
	out := queueListJSON{Queues: make([]queueJSON, len(list)), NextPageToken: next}
	for i, status := range s.queues.Status(r.Context(), list...) {
		out.Queues[i] = s.queueJSON(who, list[i], &status)
		out.Queues[i].Partitions = nil
	}
	return response.WriteJSON(w, out)
}

// describeQueue implements GET /v1/queues/{queue}.
func (s *Server) describeQueue(w http.ResponseWriter, r *http.Request, name string) (err error) {
	var strict bool
	if query := r.URL.Query(); query.Has("strict") {
		if strict, err = request.ParseBool("strict", query.Get("strict")); err != nil {
			return err
		}
	}
	q, err := s.queues.Get(r.Context(), name)
	if err != nil {
		return err
	}
	out := s.queueJSON(middleware.Identity(w), q, &s.queues.Status(r.Context(), q)[0])
	switch {
	case strict && len(out.Topics) < len(q.Settings.Topics):
		return problem.Errorf(problem.CodeForbidden, "the counts would omit a topic that you are not allowed to describe; "+
			"an administrator can grant Describe on each of the queue's topics")
	case strict && out.Incomplete:
		return problem.Errorf(problem.CodeNoLeader, "the counts would omit partitions that are unavailable; retry, or omit strict to see which")
	}
	return response.WriteJSON(w, out)
}

// describeChangedQueue responds to the retry of a change.
func (s *Server) describeChangedQueue(w http.ResponseWriter, r *http.Request, name string) error {
	q, err := s.queues.Get(r.Context(), name)
	if err != nil {
		return err
	}
	out := s.queueJSON(middleware.Identity(w), q, &s.queues.Status(r.Context(), q)[0])
	out.Warnings = replay.Warnings(r.Context())
	return response.WriteJSON(w, out)
}

// deleteQueue implements DELETE /v1/queues/{queue}.
func (s *Server) deleteQueue(w http.ResponseWriter, r *http.Request, name string) error {
	err := s.queues.Delete(r.Context(), name)
	return s.finishDeletion(w, r, fmt.Sprintf("delete queue %q", name), err)
}
