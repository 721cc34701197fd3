package api

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"strings"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
)

// Schedules are the cluster's schedules. It does not check the caller's permissions.
type Schedules interface {
	Get(ctx context.Context, name string) (*server.Schedule, error)
	List(ctx context.Context, prefix, after string) iter.Seq2[*server.Schedule, error]
	Status(sc *server.Schedule, runs int) server.ScheduleStatus
	CheckTopic(ctx context.Context, sc *server.Schedule, t server.Topic) error
	Configure(ctx context.Context, name string, c server.ScheduleChange) (*server.Schedule, error)
	Delete(ctx context.Context, name string, authorize func(*server.Schedule) error) error
	RunNow(ctx context.Context, sc *server.Schedule, user, idempotencyKey string) (run server.ScheduleRun, repeated bool, err error)
}

// maxScheduleName is the length of the longest name, in bytes.
const maxScheduleName = 249

// withSchedules adapts the handler of a route with {schedule} in its path.
func (s *Server) withSchedules(h namedHandler) http.HandlerFunc {
	return withName("schedule", s.schedules != nil, func(w http.ResponseWriter, r *http.Request, name string) error {
		if !request.IsPlainText(name, maxScheduleName) || name == "." || name == ".." {
			return problem.InvalidParameter("schedule", "expected a name of 1 to %d bytes of UTF-8 without control characters, other than . and .., got %s",
				maxScheduleName, problem.Quote(name))
		}
		return scheduleProblem(h(w, r, name))
	})
}

// scheduleProblem translates the errors of schedules that have no sentinel.
func scheduleProblem(err error) error {
	if e, ok := errors.AsType[*server.ScheduleSettingError](err); ok {
		return problem.InvalidField(e.Field, "%s", e.Reason)
	}
	if e, ok := errors.AsType[*server.ScheduleQuotaError](err); ok {
		exceeded := quota.Exceeded(auth.ProducerByteRate, e.Wait)
		if p, ok := errors.AsType[*problem.Error](exceeded); ok {
			p.Detail = e.Error()
		}
		return exceeded
	}
	return err
}

// requireScheduleTopic requires an operation on the stored topic of a schedule. The caller has not
// named it, so the error names it only if the caller may describe it.
func (s *Server) requireScheduleTopic(who *auth.Identity, op auth.Operation, sc *server.Schedule) error {
	err := s.authz.Require(who, op, authz.Topic(sc.Topic))
	if denial, ok := errors.AsType[*problem.Error](err); ok && !s.authz.MayDescribe(who, auth.Topic, sc.Topic) {
		denial.Detail = fmt.Sprintf("schedule %s writes to a topic on which you do not have %s; an administrator can grant it", problem.Quote(sc.Name), op)
	}
	return err
}

// scheduleQuery is the query of GET /v1/schedules.
type scheduleQuery struct {
	listQuery
	topic string
}

func (q *scheduleQuery) Names() []string { return append(q.listQuery.Names(), "topic") }

func (q *scheduleQuery) Set(name, value string) error {
	if name == "topic" {
		q.topic = strings.TrimSpace(value)
	}
	return q.listQuery.Set(name, value)
}

// listSchedules implements GET /v1/schedules.
func (s *Server) listSchedules(w http.ResponseWriter, r *http.Request) error {
	query, who := scheduleQuery{listQuery: s.newListQuery()}, middleware.Identity(w)
	if err := request.ParseQuery(r.URL.RawQuery, &query); err != nil {
		return err
	}
	out := scheduleListJSON{Schedules: []scheduleJSON{}}
	if s.schedules == nil {
		return response.WriteJSON(w, out)
	}
	for sc, err := range s.schedules.List(r.Context(), query.prefix, query.after) {
		if err != nil {
			return err
		}
		if query.topic != "" && sc.Topic != query.topic || !s.authz.MayDescribe(who, auth.Topic, sc.Topic) {
			continue
		}
		if len(out.Schedules) == query.limit {
			out.NextPageToken = pageToken(out.Schedules[query.limit-1].Name)
			break
		}
		out.Schedules = append(out.Schedules, s.newScheduleJSON(sc, s.schedules.Status(sc, 1)))
	}
	return response.WriteJSON(w, out)
}

// describeSchedule implements GET /v1/schedules/{schedule}.
func (s *Server) describeSchedule(w http.ResponseWriter, r *http.Request, name string) error {
	who := middleware.Identity(w)
	sc, err := s.schedules.Get(r.Context(), name)
	if err == nil {
		err = s.requireScheduleTopic(who, auth.Describe, sc)
	}
	if err != nil {
		return err
	}
	return response.WriteJSON(w, s.scheduleInFull(sc, s.maySeeRecord(who, sc)))
}

// describedRuns is how many next and last runs the description of one schedule has.
const describedRuns = 5

func (s *Server) scheduleInFull(sc *server.Schedule, withRecord bool) scheduleJSON {
	out := s.newScheduleJSON(sc, s.schedules.Status(sc, describedRuns))
	if withRecord {
		out.Record = newScheduleRecordJSON(&sc.Record)
	}
	return out
}

func (s *Server) maySeeRecord(who *auth.Identity, sc *server.Schedule) bool {
	return s.readsAsAuthor(who, sc) || s.authz.May(who, auth.Read, authz.Topic(sc.Topic))
}

// readsAsAuthor reports whether the caller has supplied the record. That replaces an ACL, but not a token's scope.
func (s *Server) readsAsAuthor(who *auth.Identity, sc *server.Schedule) bool {
	return sc.Author == s.authorOf(who) && (who == nil || who.InScope(auth.Read, authz.Topic(sc.Topic)))
}

// concealedError omits details that quote a schedule's record.
type concealedError interface {
	error
	Revealed() error
}

// revealIf adds those details if the user may see the record. The result is only for the response.
func revealIf(visible bool, err error) error {
	if e, ok := errors.AsType[concealedError](err); ok && visible {
		return e.Revealed()
	}
	return err
}

// deleteSchedule implements DELETE /v1/schedules/{schedule}.
func (s *Server) deleteSchedule(w http.ResponseWriter, r *http.Request, name string) error {
	who := middleware.Identity(w)
	err := s.schedules.Delete(r.Context(), name, func(sc *server.Schedule) error { return s.requireScheduleTopic(who, auth.Write, sc) })
	return s.finishDeletion(w, r, fmt.Sprintf("delete schedule %q", name), err)
}

// runSchedule implements POST /v1/schedules/{schedule}/run.
func (s *Server) runSchedule(w http.ResponseWriter, r *http.Request, name string) error {
	who, keys := middleware.Identity(w), r.Header["Idempotency-Key"]
	if len(keys) > 1 || len(keys) == 1 && (keys[0] == "" || len(keys[0]) > partition.MaxIdempotencyKey) {
		return problem.InvalidParameter("Idempotency-Key", "expected one key of 1 to %d bytes", partition.MaxIdempotencyKey)
	}
	sc, err := s.schedules.Get(r.Context(), name)
	if err == nil {
		err = s.requireScheduleTopic(who, auth.Write, sc)
	}
	if err != nil {
		return err
	}
	var account quota.Account // the service charges the owner; another user must not write more through it than directly
	if userOf(who) != sc.Owner {
		account = s.accountOf(r, who)
	}
	if err := account.Admit(auth.ProducerByteRate); err != nil {
		return err
	}
	run, repeated, err := s.schedules.RunNow(r.Context(), sc, userOf(who), strings.Join(keys, ""))
	if !repeated {
		s.authz.RecordChange(r.Context(), who, fmt.Sprintf("run schedule %q: topic=%s", name, sc.Topic), err)
	}
	if err != nil {
		return revealIf(s.maySeeRecord(who, sc), err)
	}
	if !repeated {
		account.Charge(auth.ProducerByteRate, sc.Record.Size()+len(name))
	}
	return response.WriteJSON(w, newScheduleRunJSON(run, s.schedules.Status(sc, 0).Zone))
}
