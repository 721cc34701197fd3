package api

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"slices"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/queue"
)

// queueJobs are the optional methods of Queues.
type queueJobs interface {
	Job(ctx context.Context, q *queue.Queue, id queue.JobID) (queue.Job, error)
	ChangeJob(ctx context.Context, q *queue.Queue, id queue.JobID, change queue.JobChange) (queue.Job, error)
	Purge(ctx context.Context, q *queue.Queue, includeDead bool) (int64, error)
	DeadJobs(ctx context.Context, q *queue.Queue, after *queue.DeadPosition, expected int) iter.Seq2[queue.DeadJob, error]
	RedriveJobs(ctx context.Context, q *queue.Queue, jobs []queue.JobID, strict bool) (int64, error)
}

func newJobJSON(j *queue.Job) client.Job {
	out := client.Job{
		JobID: client.JobID{Topic: j.Topic, Partition: j.Partition, Offset: j.Offset}, State: j.State, Detail: j.Detail, Redrives: j.Redrives,
		DueAt: j.DueAt, LockedUntil: j.LockedUntil, LastError: j.LastError, LastErrorAt: j.LastErrorAt, LastTraceback: j.LastTraceback,
	}
	if j.Deliveries >= 0 {
		out.Deliveries = new(j.Deliveries)
	}
	return out
}

type purgeJSON struct {
	IncludeDead bool `json:"include_dead"`
}

func errNoJobs() error {
	return problem.Errorf(problem.CodeNotFound, "this node does not serve operations on jobs")
}

// queueForJobs returns a queue if the caller may read all of its topics. This node catches up first, unless
// suffices accepts the definition that it has. suffices may be nil.
func (s *Server) queueForJobs(w http.ResponseWriter, r *http.Request, name string, suffices func(*queue.Queue) bool,
) (q *queue.Queue, err error) {
	if s.ext.jobs == nil {
		return nil, errNoJobs()
	}
	if suffices != nil {
		q, err = s.queues.Get(r.Context(), name)
	}
	if suffices == nil || err == nil && !suffices(q) {
		q, err = s.queues.Latest(r.Context(), name)
	}
	if err != nil {
		return nil, err
	}
	return q, s.requireQueueTopics(middleware.Identity(w), q.Settings.Topics)
}

// jobOfPath returns the queue and the job that a path names.
func (s *Server) jobOfPath(w http.ResponseWriter, r *http.Request, name string) (q *queue.Queue, id queue.JobID, err error) {
	if id.Topic, id.Partition, err = request.PathTopicPartition(r); err != nil {
		return nil, id, err
	}
	offset, err := request.PathParam(r, "offset")
	if err == nil {
		id.Offset, err = request.ParseOffset("offset", offset)
	}
	if err != nil {
		return nil, id, err
	}
	q, err = s.queueForJobs(w, r, name, func(q *queue.Queue) bool { return slices.Contains(q.Settings.Topics, id.Topic) })
	return q, id, err
}

// describeJob implements GET /v1/queues/{queue}/jobs/{topic}/{partition}/{offset}.
func (s *Server) describeJob(w http.ResponseWriter, r *http.Request, name string) error {
	q, id, err := s.jobOfPath(w, r, name)
	if err != nil {
		return err
	}
	job, err := s.ext.jobs.Job(r.Context(), q, id)
	if err != nil {
		return err
	}
	return response.WriteJSON(w, newJobJSON(&job))
}

func (s *Server) cancelJob(w http.ResponseWriter, r *http.Request, name string) error {
	return s.changeJob(w, r, name, queue.CancelJob)
}

func (s *Server) deliverJobNow(w http.ResponseWriter, r *http.Request, name string) error {
	return s.changeJob(w, r, name, queue.DeliverJobNow)
}

func (s *Server) resendJob(w http.ResponseWriter, r *http.Request, name string) error {
	return s.changeJob(w, r, name, queue.ResendJob)
}

func (s *Server) changeJob(w http.ResponseWriter, r *http.Request, name string, change queue.JobChange) error {
	q, id, err := s.jobOfPath(w, r, name)
	if err != nil {
		return err
	}
	job, err := s.ext.jobs.ChangeJob(r.Context(), q, id, change)
	s.authz.RecordChange(r.Context(), middleware.Identity(w), fmt.Sprintf("%s job %s of queue %q", change, id, name), err)
	if err != nil {
		return err
	}
	return response.WriteJSON(w, newJobJSON(&job))
}

// purgeQueue implements POST /v1/queues/{queue}/purge.
func (s *Server) purgeQueue(w http.ResponseWriter, r *http.Request, name string) error {
	var body purgeJSON
	if r.Body != http.NoBody {
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			return err
		}
	}
	q, err := s.queueForJobs(w, r, name, nil)
	if err != nil {
		return err
	}
	n, err := s.ext.jobs.Purge(r.Context(), q, body.IncludeDead)
	detail := fmt.Sprintf("purge queue %q: include_dead=%t records=%d", name, body.IncludeDead, n)
	if s.authz.RecordChange(r.Context(), middleware.Identity(w), detail, err); err != nil {
		return err
	}
	return response.WriteJSON(w, struct {
		Purged int64 `json:"purged"`
	}{n})
}
