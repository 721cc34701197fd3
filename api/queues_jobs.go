package api

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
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

// jobControls are further optional methods of Queues. They require queueJobs.
type jobControls interface {
	AwaitJob(ctx context.Context, q *queue.Queue, id queue.JobID, wait time.Duration) (queue.Job, error)
	Jobs(ctx context.Context, q *queue.Queue, state string, after *queue.DeadPosition, expected int, whole bool) iter.Seq2[queue.DeadJob, error]
	ChangeJobs(ctx context.Context, q *queue.Queue, jobs []queue.JobID, change queue.JobChange, state *string) (int64, error)
	Activity(ctx context.Context, q *queue.Queue) (queue.Activity, error)
}

// withJobControls is withQueues for a route that needs jobControls.
func (s *Server) withJobControls(h namedHandler) http.HandlerFunc {
	return withName("queue", s.ext.controls != nil, h)
}

// rawJSON returns nil for an empty text.
func rawJSON(text string) *json.RawMessage {
	if text == "" {
		return nil
	}
	return new(json.RawMessage(text))
}

func newJobJSON(j *queue.Job) client.Job {
	out := client.Job{
		JobID: client.JobID{Topic: j.Topic, Partition: j.Partition, Offset: j.Offset}, State: j.State, Detail: j.Detail, Redrives: j.Redrives,
		DueAt: j.DueAt, LockedUntil: j.LockedUntil, LastError: j.LastError, LastErrorAt: j.LastErrorAt, LastTraceback: j.LastTraceback,
		Worker: j.Worker, StartedAt: j.StartedAt, Progress: rawJSON(j.Progress), Result: rawJSON(j.Result), ResultError: j.ResultError,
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
	query := jobQuery{maxWait: s.limits.MaxWait}
	if err := request.ParseQuery(r.URL.RawQuery, &query); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), query.wait+s.limits.AppendTimeout)
	defer cancel()
	q, id, err := s.jobOfPath(w, r.WithContext(ctx), name)
	if err != nil {
		return err
	}
	account := s.readAccountOf(r, middleware.Identity(w))
	if q.Settings.ResultTTL > 0 {
		if err := account.Admit(auth.ConsumerByteRate); err != nil {
			return err
		}
	}
	var job queue.Job
	if query.wait > 0 && s.ext.controls != nil {
		job, err = s.ext.controls.AwaitJob(ctx, q, id, query.wait)
	} else {
		job, err = s.ext.jobs.Job(ctx, q, id)
	}
	// The permissions and the topic may have changed during the wait.
	if denial := cmp.Or(middleware.Reauthorize(w, r), s.requireQueueTopics(middleware.Identity(w), q.Settings.Topics)); denial != nil {
		return denial
	}
	if query.topicID != nil {
		_, mismatch := s.pinnedTopic(id.Topic, query.topicID)
		err = cmp.Or(mismatch, err)
	}
	if err != nil {
		return err
	}
	if middleware.Identity(w).Signed() { // These describe the backend.
		job.Worker, job.LastTraceback = "", ""
	}
	account.Charge(auth.ConsumerByteRate, len(job.Result))
	w.Header().Set("Cache-Control", cacheNever)
	return response.WriteJSON(w, newJobJSON(&job))
}

// jobQuery holds the query parameters of a request for one job.
type jobQuery struct {
	wait, maxWait time.Duration
	topicID       *server.TopicID
}

func (*jobQuery) Names() []string { return []string{"wait", "topic_id"} }

func (q *jobQuery) Set(name, value string) (err error) {
	if name == "wait" {
		q.wait, err = request.ParseWait(name, value, q.maxWait)
	} else {
		q.topicID, err = parseTopicID(name, value)
	}
	return err
}

// activityJSON is schema QueueActivity.
type activityJSON struct {
	Workers    []workerJSON `json:"workers"`
	History    []minuteJSON `json:"history"`
	Incomplete bool         `json:"incomplete,omitempty"`
}

type workerJSON struct {
	Name   string `json:"name"`
	Locked int64  `json:"locked"`
}

type minuteJSON struct {
	Time      time.Time `json:"time"`
	Completed uint64    `json:"completed"`
	Failed    uint64    `json:"failed"`
}

// describeQueueActivity implements GET /v1/queues/{queue}/activity.
func (s *Server) describeQueueActivity(w http.ResponseWriter, r *http.Request, name string) error {
	q, err := s.queueForJobs(w, r, name, func(*queue.Queue) bool { return true })
	if err != nil {
		return err
	}
	activity, err := s.ext.controls.Activity(r.Context(), q)
	if err != nil {
		return err
	}
	out := activityJSON{Workers: []workerJSON{}, Incomplete: activity.Incomplete}
	for _, worker := range slices.Sorted(maps.Keys(activity.Workers)) {
		out.Workers = append(out.Workers, workerJSON{worker, activity.Workers[worker]})
	}
	for _, m := range activity.History {
		out.History = append(out.History, minuteJSON{time.Unix(m.Number*60, 0).UTC(), m.Completed, m.Failed})
	}
	return response.WriteJSON(w, out)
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
