package api

import (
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
	// maxRedriveJobs limits the jobs that a redrive names, and maxRedriveMatches those that one request selects with where.
	maxRedriveJobs    = 1000
	maxRedriveMatches = 50_000
	// auditedJobs limits the jobs that the audit log names.
	auditedJobs = 10
)

type redriveJSON struct {
	Jobs      []jobIDJSON `json:"jobs"`
	Where     *string     `json:"where"`
	PageToken string      `json:"page_token"`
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

// redriveSelection has either jobs or an expression. With neither, it selects all dead jobs.
type redriveSelection struct {
	jobs []queue.JobID
	deadSearch
	pageToken string
}

// parseRedrive rejects each selection that is empty or null, because a mistake must not redrive everything.
func parseRedrive(r *http.Request) (sel redriveSelection, err error) {
	data, err := io.ReadAll(r.Body)
	if err != nil || len(data) == 0 {
		return sel, err
	}
	var body redriveJSON
	var present *struct {
		Jobs, Where json.RawMessage
		PageToken   json.RawMessage `json:"page_token"`
	}
	if err := errors.Join(json.Unmarshal(data, &body), json.Unmarshal(data, &present)); err != nil {
		return sel, err
	}
	switch {
	case present == nil: // some clients send null for a missing body
		return sel, nil
	case present.Jobs != nil && (len(body.Jobs) == 0 || len(body.Jobs) > maxRedriveJobs):
		return sel, problem.InvalidField("jobs", "expected 1 to %d jobs, got %d; omit it to use where or to redrive all dead jobs",
			maxRedriveJobs, len(body.Jobs))
	case present.Where != nil && body.Where == nil:
		return sel, problem.InvalidField("where", "is null; omit it to use jobs or to redrive all dead jobs")
	case body.Jobs != nil && body.Where != nil:
		return sel, problem.InvalidField("where", "cannot be combined with jobs; omit one of them")
	case body.Where != nil:
		sel.pageToken = body.PageToken
		return sel, sel.setWhere(*body.Where, problem.InvalidField)
	case body.PageToken != "", present.PageToken != nil && body.Jobs == nil:
		return sel, problem.InvalidField("page_token", "requires the where of the previous request")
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
func (sel *redriveSelection) String() string {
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
	sel, err := parseRedrive(r)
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

// selectMatches adds the jobs of one page of the search. It omits those that have died again since the first page.
func (s *Server) selectMatches(r *http.Request, who *auth.Identity, sel *redriveSelection) error {
	if err := sel.setToken(sel.pageToken, problem.InvalidField); err != nil {
		return err
	}
	if err := s.accountOf(r, who).Admit(auth.ConsumerByteRate); err != nil {
		return err
	}
	return s.searchDead(r.Context(), who, &sel.deadSearch, maxRedriveJobs, func(job *queue.DeadJob) bool {
		if sel.token == nil || job.Redrives == 0 || job.LastErrorAt.UnixMilli() < sel.token.Began {
			sel.jobs = append(sel.jobs, job.JobID)
		}
		return len(sel.jobs) == maxRedriveMatches
	})
}
