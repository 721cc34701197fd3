package api

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
)

const (
	// maxNamedJobs limits the jobs that a request names, and maxMatchedJobs those that one request selects with where.
	maxNamedJobs   = 1000
	maxMatchedJobs = 50_000
	// auditedJobs limits the jobs that the audit log names.
	auditedJobs = 10
)

type redriveJSON struct {
	Jobs      []jobIDJSON `json:"jobs"`
	Where     *string     `json:"where"`
	PageToken string      `json:"page_token"`
}

// selectionJSON is schema QueueJobSelection.
type selectionJSON struct {
	redriveJSON
	State *string `json:"state"`
}

type jobIDJSON struct {
	Topic     string `json:"topic"`
	Partition *int32 `json:"partition"`
	Offset    *int64 `json:"offset"`
}

type redrivenJSON struct {
	Redriven      int64  `json:"redriven"`
	NextPageToken string `json:"next_page_token,omitempty"`
	Failed        int64  `json:"failed,omitempty"`
	FirstFailure  string `json:"first_failure,omitempty"`
}

// changedJobsJSON is schema QueueJobsChanged.
type changedJobsJSON struct {
	Changed       int64  `json:"changed"`
	NextPageToken string `json:"next_page_token,omitempty"`
	Failed        int64  `json:"failed,omitempty"`
	FirstFailure  string `json:"first_failure,omitempty"`
}

// jobSelection has either jobs or a search.
type jobSelection struct {
	jobs []queue.JobID
	jobSearch
	pageToken string
}

// parseSelection rejects each selection that is empty or null, because a mistake must not change everything. verb names
// the change, and state the jobs that it applies to by default.
func parseSelection(r *http.Request, verb, state string) (sel jobSelection, err error) {
	sel.state = state
	data, err := io.ReadAll(r.Body)
	if err != nil || len(data) == 0 {
		return sel, err
	}
	var body selectionJSON
	var present *struct {
		Jobs, Where, State json.RawMessage
		PageToken          json.RawMessage `json:"page_token"`
	}
	if err := errors.Join(json.Unmarshal(data, &body), json.Unmarshal(data, &present)); err != nil {
		return sel, err
	}
	switch {
	case present == nil: // some clients send null for a missing body
		return sel, nil
	case present.Jobs != nil && (len(body.Jobs) == 0 || len(body.Jobs) > maxNamedJobs):
		return sel, problem.InvalidField("jobs", "expected 1 to %d jobs, got %d; omit it to use where or to %s all %s",
			maxNamedJobs, len(body.Jobs), verb, sel.noun())
	case present.Where != nil && body.Where == nil:
		return sel, problem.InvalidField("where", "is null; omit it to use jobs or to %s all %s", verb, sel.noun())
	case present.State != nil && body.Jobs != nil:
		return sel, problem.InvalidField("state", "cannot be combined with jobs; omit one of them")
	case body.Jobs != nil && body.Where != nil:
		return sel, problem.InvalidField("where", "cannot be combined with jobs; omit one of them")
	case body.Jobs != nil && body.PageToken != "", state == stateDead && body.Jobs == nil && body.Where == nil && present.PageToken != nil,
		body.Jobs == nil && body.Where == nil && present.State == nil && present.PageToken != nil && body.PageToken == "":
		return sel, problem.InvalidField("page_token", "requires the where of the previous request")
	}
	sel.pageToken = body.PageToken
	if present.State != nil {
		err = sel.setState(deref(body.State), problem.InvalidField)
	}
	if err == nil && body.Where != nil {
		err = sel.setWhere(*body.Where, problem.InvalidField)
	}
	if err != nil {
		return sel, err
	}
	for i, job := range body.Jobs {
		id := queue.JobID{Topic: strings.TrimSpace(job.Topic), Partition: deref(job.Partition), Offset: deref(job.Offset)}
		switch field := fmt.Sprintf("jobs[%d].", i); {
		case id.Topic == "":
			return sel, problem.InvalidField(field+"topic", "is required")
		case job.Partition == nil:
			return sel, problem.InvalidField(field+"partition", "is required")
		case job.Offset == nil:
			return sel, problem.InvalidField(field+"offset", "is required")
		case id.Partition < 0:
			return sel, problem.InvalidField(field+"partition", "expected 0 or more, got %d", id.Partition)
		case id.Offset < 0 || id.Offset > server.MaxOffset:
			return sel, problem.InvalidField(field+"offset", "expected an integer from 0 to %d, got %d", server.MaxOffset, id.Offset)
		}
		sel.jobs = append(sel.jobs, id)
	}
	return sel, nil
}

// String is for the audit log.
func (sel *jobSelection) String() string {
	switch {
	case sel.where != nil:
		return fmt.Sprintf(" where=%.200q", sel.text)
	case len(sel.jobs) > auditedJobs:
		return fmt.Sprintf(" jobs=%v and %d more", sel.jobs[:auditedJobs], len(sel.jobs)-auditedJobs)
	case len(sel.jobs) > 0:
		return fmt.Sprintf(" jobs=%v", sel.jobs)
	}
	return ""
}

// redriveQueue implements POST /v1/queues/{queue}/redrive.
func (s *Server) redriveQueue(w http.ResponseWriter, r *http.Request, name string) error {
	sel, err := parseSelection(r, "redrive", stateDead)
	if err != nil {
		return err
	}
	who := middleware.Identity(w)
	sel.queue, err = s.queues.Latest(r.Context(), name) // or the dead records of a new topic could be omitted
	if err == nil {
		err = s.requireQueueTopics(who, sel.queue.Settings.Topics)
	}
	if err != nil {
		return err
	}
	var n int64
	switch {
	case sel.jobs == nil && sel.where == nil:
		n, err = s.queues.Redrive(r.Context(), sel.queue)
	case s.ext.jobs == nil:
		return errNoJobs()
	case sel.where == nil:
		n, err = s.ext.jobs.RedriveJobs(r.Context(), sel.queue, sel.jobs, true)
	default:
		if err := s.selectMatches(r, who, &sel); err != nil {
			return err
		}
		n, err = s.ext.jobs.RedriveJobs(r.Context(), sel.queue, sel.jobs, false)
	}
	if n > 0 || err != nil {
		s.authz.RecordChange(r.Context(), who, fmt.Sprintf("redrive queue %q: records=%d%s", name, n, &sel), err)
	}
	if err != nil {
		return err
	}
	return response.WriteJSON(w, redrivenJSON{n, sel.next, sel.stats.Failed, sel.stats.FirstFailure})
}

// cancelJobs implements POST /v1/queues/{queue}/cancel.
func (s *Server) cancelJobs(w http.ResponseWriter, r *http.Request, name string) error {
	sel, err := parseSelection(r, "cancel", "")
	if err == nil && sel.jobs == nil { // A search can do what a purge does.
		err = s.authz.Require(middleware.Identity(w), auth.Delete, auth.Resource{Type: auth.Group, Name: name})
	}
	if err != nil {
		return err
	}
	return s.changeJobs(w, r, name, &sel, queue.CancelJob)
}

// deliverJobsNow implements POST /v1/queues/{queue}/deliver-now.
func (s *Server) deliverJobsNow(w http.ResponseWriter, r *http.Request, name string) error {
	sel, err := parseSelection(r, "deliver", "delayed")
	if err != nil {
		return err
	} else if sel.state != "delayed" && sel.state != "retrying" {
		return problem.InvalidField("state", "expected delayed or retrying, because only those jobs can be made due; to deliver dead jobs, redrive them")
	}
	return s.changeJobs(w, r, name, &sel, queue.DeliverJobNow)
}

func (s *Server) changeJobs(w http.ResponseWriter, r *http.Request, name string, sel *jobSelection, change queue.JobChange) (err error) {
	who := middleware.Identity(w)
	if sel.queue, err = s.queueForJobs(w, r, name, nil); err != nil {
		return err
	}
	var state *string
	selected := sel.String()
	if sel.jobs == nil {
		state, selected = &sel.state, fmt.Sprintf(" state=%s%s", cmp.Or(sel.state, "unfinished"), selected)
		if err := s.selectMatches(r, who, sel); err != nil {
			return err
		}
	}
	n, err := s.ext.controls.ChangeJobs(r.Context(), sel.queue, sel.jobs, change, state)
	if n > 0 || err != nil {
		s.authz.RecordChange(r.Context(), who, fmt.Sprintf("%s jobs of queue %q: records=%d%s", change, name, n, selected), err)
	}
	if err != nil {
		return err
	}
	return response.WriteJSON(w, changedJobsJSON{n, sel.next, sel.stats.Failed, sel.stats.FirstFailure})
}

// selectMatches adds the jobs of one page of the search. It omits those that have died again since the first page.
func (s *Server) selectMatches(r *http.Request, who *auth.Identity, sel *jobSelection) error {
	sel.whole = true
	if err := sel.setToken(sel.pageToken, problem.InvalidField); err != nil {
		return err
	}
	if err := s.accountOf(r, who).Admit(auth.ConsumerByteRate); err != nil {
		return err
	}
	return s.searchJobs(r.Context(), who, &sel.jobSearch, maxNamedJobs, func(job *queue.DeadJob) bool {
		if sel.token == nil || sel.state != stateDead || job.Redrives == 0 || job.LastErrorAt.UnixMilli() < sel.token.Began {
			sel.jobs = append(sel.jobs, job.JobID)
		}
		return len(sel.jobs) == maxMatchedJobs
	})
}
