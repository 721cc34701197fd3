package api

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
)

// errValidated stops a valid change before it is stored.
var errValidated = errors.New("the change was only validated")

// scheduleChange is what a request does to a schedule.
type scheduleChange struct {
	scheduleSettingsJSON
	replace    bool // omitted settings get their defaults
	createOnly bool
	record     *server.ScheduleRecord // nil if the body has none
}

// putSchedule implements PUT /v1/schedules/{schedule}.
func (s *Server) putSchedule(w http.ResponseWriter, r *http.Request, name string) error {
	createOnly, err := onlyIfAbsent(r, "schedule")
	if err != nil {
		return err
	}
	return s.changeSchedule(w, r, name, &scheduleChange{replace: true, createOnly: createOnly})
}

// alterSchedule implements PATCH /v1/schedules/{schedule}.
func (s *Server) alterSchedule(w http.ResponseWriter, r *http.Request, name string) error {
	return s.changeSchedule(w, r, name, &scheduleChange{})
}

func (s *Server) changeSchedule(w http.ResponseWriter, r *http.Request, name string, c *scheduleChange) error {
	if err := s.readScheduleChange(r, c); err != nil {
		return err
	}
	who := middleware.Identity(w)
	var before, after *server.Schedule // of the latest attempt
	var audited string
	owner := queue.NewOwner(who, s.knownAccounts())
	sc, err := s.schedules.Configure(r.Context(), name, server.ScheduleChange{
		Settings: func(current *server.Schedule) (next server.ScheduleSettings, err error) {
			switch before = current; {
			case current == nil && !c.replace:
				return next, problem.Errorf(problem.CodeUnknownSchedule, "schedule %s does not exist; create it with PUT", problem.Quote(name))
			case current != nil && c.createOnly:
				return next, problem.Errorf(problem.CodeScheduleExists, "schedule %s already exists; to change its settings, use PATCH", problem.Quote(name))
			}
			next = c.apply(current, s.authorOf(who))
			next.Owner, next.Login = owner.Principal, server.ScheduleLogin(owner.Login)
			return next, s.authorizeSchedule(who, current, &next, c.record == nil)
		},
		Prepare: func(next *server.Schedule) (err error) {
			after = next
			if c.Topic != nil || c.record != nil { // a topic that rejects the record must not prevent a pause
				err = s.prepareScheduleTopic(r, who, next, c.ValidateOnly)
			}
			if c.ValidateOnly {
				return cmp.Or(err, errValidated)
			}
			audited = describeChange("schedule", next.Name, before, next, auditedSchedule)
			return err
		},
	})
	if audited != "" {
		s.authz.RecordChange(r.Context(), who, audited, err)
	}
	visible := func(sc *server.Schedule) bool { return c.record != nil || sc != nil && s.maySeeRecord(who, sc) }
	switch {
	case errors.Is(err, errValidated):
		return response.WriteJSON(w, s.scheduleInFull(after, visible(after)))
	case err != nil:
		return revealIf(visible(after), err)
	case before == nil:
		return response.WriteJSONStatus(w, http.StatusCreated, "/v1/schedules/"+url.PathEscape(name), s.scheduleInFull(sc, visible(sc)))
	}
	return response.WriteJSON(w, s.scheduleInFull(sc, visible(sc)))
}

func (s *Server) readScheduleChange(r *http.Request, c *scheduleChange) error {
	body, err := io.ReadAll(r.Body)
	if err == nil {
		err = c.decode(body)
	}
	if err != nil {
		return err
	}
	for _, f := range []struct {
		name, example string
		absent        bool
	}{
		{"cron", `"0 6 * * *"`, c.Cron == nil}, {"topic", `"jobs"`, c.Topic == nil}, {"record", `{"value":"hello"}`, c.rawRecord == nil},
	} {
		if f.absent && c.resets(f.name) {
			return problem.InvalidField(f.name, "is required, for example %s", f.example)
		}
	}
	if c.Topic != nil {
		*c.Topic = strings.TrimSpace(*c.Topic)
		if err := server.CheckTopicName(*c.Topic); err != nil {
			return problem.InField(problem.Translate(err), "topic")
		}
	}
	if c.rawRecord != nil {
		c.record, err = parseScheduleRecord(c.rawRecord, s.limits.record())
	}
	return err
}

// resets reports whether a setting gets its default unless the request has a value for it.
func (c *scheduleChange) resets(field string) bool { return c.replace || c.nulls[field] }

// apply returns the changed settings. current is nil for a new schedule.
func (c *scheduleChange) apply(current *server.Schedule, author string) server.ScheduleSettings {
	defaults := server.ScheduleSettings{Timezone: "UTC", Missed: "latest"}
	next := defaults
	if current != nil {
		next = current.Settings
	}
	merge(&next.Cron, c.Cron, false, "")
	merge(&next.Topic, c.Topic, false, "")
	merge(&next.Timezone, c.Timezone, c.resets("timezone"), defaults.Timezone)
	merge(&next.Missed, c.Missed, c.resets("missed"), defaults.Missed)
	merge(&next.Paused, c.Paused, !c.replace && c.nulls["paused"], false)
	if c.record != nil {
		next.Record, next.Author = *c.record, author
	}
	return next
}

// authorOf distinguishes a user from others, and from an earlier user of the same name.
func (s *Server) authorOf(who *auth.Identity) string {
	owner := queue.NewOwner(who, s.knownAccounts())
	if owner.Principal == "" {
		return ""
	}
	return fmt.Sprintf("%s/%d", owner.Principal, owner.UserCreated)
}

func (s *Server) authorizeSchedule(who *auth.Identity, current *server.Schedule, next *server.ScheduleSettings, keepsRecord bool) error {
	if current != nil {
		if err := s.requireScheduleTopic(who, auth.Write, current); err != nil {
			return err
		}
		// Otherwise a user could read another's record by sending it to a topic of their own.
		if next.Topic != current.Topic && keepsRecord && !s.readsAsAuthor(who, current) {
			if err := s.requireScheduleTopic(who, auth.Read, current); err != nil {
				return err
			}
		}
	}
	return s.authz.Require(who, auth.Write, authz.Topic(next.Topic))
}

// prepareScheduleTopic checks the record against the topic, and then creates the topic if it is missing.
func (s *Server) prepareScheduleTopic(r *http.Request, who *auth.Identity, sc *server.Schedule, validateOnly bool) error {
	t, err := s.broker.ResolveSpec(r.Context(), server.TopicSpec{Name: sc.Topic, ValidateOnly: true}, true)
	if err != nil {
		return err
	}
	missing := t.ID == server.TopicID{}
	if missing {
		if err := s.authz.RequireCreate(who, sc.Topic); err != nil {
			return err
		}
	}
	if err := s.schedules.CheckTopic(r.Context(), sc, t); err != nil || !missing || validateOnly {
		return err
	}
	_, err = s.resolveTopic(r.Context(), &quota.Mutations{Account: s.accountOf(r, who)}, sc.Topic, true)
	return err
}

// auditedSchedule lists a schedule's settings for the audit log. It does not show the record's content.
func auditedSchedule(sc *server.Schedule) []auditedSetting {
	return []auditedSetting{
		{"cron", sc.Cron, fmt.Sprintf("%q", sc.Cron)},
		{"timezone", sc.Timezone, sc.Timezone},
		{"topic", sc.Topic, sc.Topic},
		{"record", sc.Record, "(set)"},
		{"missed", sc.Missed, sc.Missed},
		{"paused", sc.Paused, sc.Paused},
		{"owner", fmt.Sprintln(sc.Owner, sc.Login.UserCreated, sc.Login.Token), sc.Owner},
	}
}
