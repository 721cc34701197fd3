package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
)

// PushPolicy decides which destinations push queues may have; *push.Policy implements it.
type PushPolicy interface {
	Check(ctx context.Context, url string) error
}

// putQueue implements PUT /v1/queues/{queue}.
func (s *Server) putQueue(w http.ResponseWriter, r *http.Request, name string) error {
	createOnly, err := onlyIfAbsent(r, "queue")
	if err != nil {
		return err
	}
	return s.changeQueue(w, r, &settingsChange{name: name, replace: true}, func(exists bool) error {
		if exists && createOnly {
			return problem.Errorf(problem.CodeQueueExists, "queue %s already exists; to change its settings, use PATCH", problem.Quote(name))
		}
		return nil
	})
}

// alterQueue implements PATCH /v1/queues/{queue}.
func (s *Server) alterQueue(w http.ResponseWriter, r *http.Request, name string) error {
	return s.changeQueue(w, r, &settingsChange{name: name}, func(exists bool) error {
		if !exists {
			return problem.Errorf(problem.CodeUnknownQueue, "queue %s does not exist; create it with PUT", problem.Quote(name))
		}
		return nil
	})
}

// changeQueue applies the settings in a request's body, and responds with the queue.
func (s *Server) changeQueue(w http.ResponseWriter, r *http.Request, c *settingsChange, precondition func(exists bool) error) error {
	who := middleware.Identity(w)
	c.owner, c.accounts, c.now = who, s.knownAccounts(), s.now()
	c.hidden = func(topic string) bool { return !s.authz.MayDescribe(who, auth.Topic, topic) }
	if err := readSettingsChange(r, c); err != nil {
		return err
	}
	var before queue.Settings
	target := queueRequest{name: c.name, stateFrom: deref(trimmed(c.StateFrom)), triesToMove: c.From != nil && c.Topics == nil, validateOnly: c.ValidateOnly}
	result, err := s.configureQueue(r, who, target, func(current *queue.Settings) (queue.Settings, error) {
		before = deref(current)
		if err := precondition(current != nil); err != nil {
			return queue.Settings{}, err
		}
		next, err := c.apply(current)
		// Setting the same topic again is how a user takes over from an owner who has lost the permission.
		if (c.replace || c.DeadLetterTopic != nil) && s.authz.May(who, auth.Write, authz.Topic(next.DeadLetterTopic)) {
			next.DeadLetterOwner = queue.NewOwner(who, c.accounts)
		}
		// A PUT repeats where along with other changes, and its user may read fewer schemas than the filter needs.
		if c.replace && current != nil && next.Where == current.Where && s.security != nil && current.WhereOwner.IsUser(s.security) {
			next.WhereOwner = current.WhereOwner
		}
		return next, err
	})
	if err != nil {
		return err
	}
	q := result.queue
	warnings := append(result.warnings, c.pushWarnings(before.Push, q.Settings.Push)...)
	if c.ValidateOnly {
		out := s.queueJSON(who, q, &queue.Status{})
		out.Warnings = warnings
		if out.ChangedSecrets, err = s.compareSecrets(r.Context(), c, before.Push, q.Settings.Push); err != nil {
			return err
		}
		return response.WriteJSON(w, out)
	}
	out := s.queueJSON(who, q, &s.queues.Status(r.Context(), q)[0])
	out.Warnings = warnings
	if p := q.Settings.Push; p != nil && p.Secret == c.secret {
		out.Push.Secret = c.secret
		w.Header().Set("Cache-Control", "no-store")
	}
	if result.created {
		return response.WriteJSONStatus(w, http.StatusCreated, "/v1/queues/"+url.PathEscape(q.Name), out)
	}
	return response.WriteJSON(w, out)
}

// queueRequest has what a change of a queue needs besides its settings.
type queueRequest struct {
	name         string
	stateFrom    string // the queue whose state the added topics get, if any
	triesToMove  bool   // it has "from" without topics, so it expects an effect even if the value is the same
	byWorker     bool   // a receive creates the queue
	validateOnly bool
}

// queueResult is the result of a change of a queue.
type queueResult struct {
	queue    *queue.Queue
	created  bool
	warnings []string
}

// configureQueue authorizes, applies and audits a change of a queue. It tries the change on the
// current settings before it creates missing topics, so that an invalid request leaves none behind.
// With validateOnly, it stops there, and returns a queue that has only a name and settings.
func (s *Server) configureQueue(
	r *http.Request, who *auth.Identity, req queueRequest, change func(current *queue.Settings) (queue.Settings, error),
) (result queueResult, err error) {
	ctx, cancel := context.WithTimeout(r.Context(), s.limits.AppendTimeout)
	defer cancel()
	var before *queue.Settings // of the latest attempt
	var after queue.Settings
	attempt := func(current *queue.Settings) (_ queue.Settings, err error) {
		before = current
		if after, err = change(current); err == nil {
			err = s.authorizeSettings(who, req.name, current, &after)
		}
		if was := deref(current); after.DeadLetterTopic == "" {
			after.DeadLetterOwner = nil
		} else if redirectsDeadLetters(&was, &after) {
			after.DeadLetterOwner = queue.NewOwner(who, s.knownAccounts())
		}
		return after, err
	}
	planned := queueChange{queueRequest: req, after: &after}
	switch planned.before, err = s.queues.Latest(ctx, req.name); {
	case err == nil:
		_, err = attempt(&planned.before.Settings)
	case errors.Is(err, queue.ErrUnknownQueue):
		_, err = attempt(nil)
	}
	if err != nil {
		return result, err
	}
	missing, err := s.validateQueue(ctx, who, req.name, deref(before), &after, req.validateOnly)
	if err == nil && req.stateFrom != "" {
		planned.source, result.warnings, err = s.stateSource(ctx, who, req, addedTopics(new(deref(before)), &after))
	}
	if err != nil {
		return result, err
	}
	result.warnings = append(result.warnings, s.jobWarnings(ctx, who, planned)...)
	if req.validateOnly {
		result.queue = &queue.Queue{Name: req.name, Settings: after}
		return result, nil
	}
	mutations := &quota.Mutations{Account: s.accountOf(r, who)}
	for _, topic := range missing {
		if _, err := s.resolveTopic(ctx, mutations, topic, true); err != nil {
			return result, err
		}
	}
	err = s.chargeOwnTopics(ctx, mutations, req.name, deref(before), &after, func() (err error) {
		if planned.source != nil {
			result.queue, result.created, err = s.ext.copies.ConfigureFrom(ctx, req.name, req.stateFrom, attempt)
		} else {
			result.queue, result.created, err = s.queues.Configure(ctx, req.name, attempt)
		}
		return err
	})
	if detail := describeChange("queue", req.name, before, &after, auditedSettings); detail != "" {
		if planned.source != nil {
			detail += fmt.Sprintf(" with the state of queue %q", req.stateFrom)
		}
		s.authz.RecordChange(ctx, who, detail, err)
	}
	return result, err
}

// stateSource authorizes and finds the queue that state_from names. It returns nil if no topic is added, because an
// application sends the same settings at each start. The warning then ends when that queue is deleted.
func (s *Server) stateSource(ctx context.Context, who *auth.Identity, req queueRequest, added []string) (*queue.Queue, []string, error) {
	if s.ext.copies == nil {
		return nil, nil, problem.InvalidField("state_from", "this node cannot copy the state of a queue")
	}
	if len(added) == 0 {
		if _, exists := s.queues.Lookup(req.stateFrom); !exists || !s.authz.MayDescribe(who, auth.Group, req.stateFrom) {
			return nil, nil, nil
		}
		return nil, []string{fmt.Sprintf("state_from has an effect only on topics that are added, so queue %s keeps its own state; "+
			"to replace that state, delete the queue and create it again", problem.Quote(req.name))}, nil
	}
	if err := s.authz.Require(who, auth.Read, auth.Resource{Type: auth.Group, Name: req.stateFrom}); err != nil {
		return nil, nil, err
	}
	source, err := s.ext.copies.StateSource(ctx, req.stateFrom, added)
	return source, nil, err
}

// knownAccounts returns nil on a node without authentication.
func (s *Server) knownAccounts() *auth.Accounts {
	if s.security == nil {
		return nil
	}
	return s.security.Accounts()
}

// isLockedOut reports whether an owner can no longer log in. A nil owner stands for none.
func (s *Server) isLockedOut(o *queue.Owner) bool {
	switch {
	case o == nil || s.security == nil:
		return false
	case o.Principal == "":
		return s.authz.LoginRequired()
	}
	return !o.IsUser(s.security)
}

// authorizeSettings checks the permissions for a change of settings. current is nil for a new queue.
func (s *Server) authorizeSettings(who *auth.Identity, name string, current, next *queue.Settings) error {
	before := deref(current)
	if err := s.requireQueueTopics(who, before.Topics); err != nil {
		return err
	}
	for _, topic := range next.Topics {
		if err := s.authz.Require(who, auth.Read, authz.Topic(topic)); err != nil {
			return err
		}
	}
	if redirectsResults(&before, next) || next.ResultTTL != before.ResultTTL {
		if err := s.authz.Require(who, auth.Write, authz.Topic(queue.ResultTopic(name))); err != nil {
			return err
		}
	}
	if !redirectsDeadLetters(&before, next) {
		return nil
	}
	err := s.authz.Require(who, auth.Write, authz.Topic(next.DeadLetterTopic))
	if denial, ok := errors.AsType[*problem.Error](err); ok {
		denial.Detail = `the queue writes dead letters to a topic; to have none, send "dead_letter_topic": null with PUT or PATCH. ` +
			denial.Detail
	}
	return err
}

// redirectsDeadLetters reports whether a change lets other records reach a dead-letter topic.
func redirectsDeadLetters(before, after *queue.Settings) bool {
	return after.DeadLetterTopic != "" && (after.DeadLetterTopic != before.DeadLetterTopic || !sameTopics(before.Topics, after.Topics))
}

// redirectsResults reports whether a change sets the retention of the results topic, or lets other results reach it.
func redirectsResults(before, after *queue.Settings) bool {
	return after.ResultTTL > 0 && (after.ResultTTL != before.ResultTTL || !sameTopics(before.Topics, after.Topics))
}

// sameTopics reports whether two lists without duplicates have the same names, in any order.
func sameTopics(a, b []string) bool {
	return slices.Equal(a, b) || len(a) == len(b) && slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// validateQueue checks new settings, and returns the added topics that are missing. Unless allowMissing
// is set, the request must be able to create them.
func (s *Server) validateQueue(
	ctx context.Context, who *auth.Identity, name string, before queue.Settings, after *queue.Settings, allowMissing bool,
) (missing []string, err error) {
	for _, topic := range after.Topics {
		if slices.Contains(before.Topics, topic) {
			continue
		}
		mayCreate := !allowMissing && s.authz.RequireCreate(who, topic) == nil
		switch t, err := s.broker.ResolveSpec(ctx, server.TopicSpec{Name: topic, ValidateOnly: true}, mayCreate); {
		case err != nil && !(allowMissing && errors.Is(err, server.ErrUnknownTopic)):
			return nil, err
		case t.Internal:
			return nil, problem.Errorf(problem.CodeReservedTopic, "topic %s is internal and cannot be read by a queue", problem.Clip(topic))
		case t.ID == server.TopicID{}:
			missing = append(missing, topic)
		}
	}
	if u := deref(after.Push).URL; u != "" && u != deref(before.Push).URL { // an endpoint that is no longer allowed must not prevent a pause
		if s.pushPolicy == nil {
			return nil, problem.InvalidField("push.url", "this node does not deliver webhooks")
		}
		if err := s.pushPolicy.Check(ctx, u); err != nil {
			return nil, problem.InvalidField("push.url", "%v", err)
		}
	}
	return missing, s.queues.Validate(ctx, name, *after)
}

// chargeOwnTopics runs configure, and charges the partitions of the topics for dead letters and results that it creates.
func (s *Server) chargeOwnTopics(
	ctx context.Context, m *quota.Mutations, name string, before queue.Settings, after *queue.Settings, configure func() error,
) error {
	var missing []string
	if _, err := s.broker.Topic(after.DeadLetterTopic); err != nil && redirectsDeadLetters(&before, after) {
		missing = append(missing, after.DeadLetterTopic)
	}
	if _, err := s.broker.Topic(queue.ResultTopic(name)); err != nil && redirectsResults(&before, after) {
		missing = append(missing, queue.ResultTopic(name))
	}
	if len(missing) == 0 {
		return configure()
	}
	return m.Apply(ctx, int32(len(missing)), func() (created int32, _ error) {
		err := configure()
		for _, topic := range missing {
			t, _ := s.broker.Topic(topic) // it has no partitions if it was not created
			created += t.Partitions
		}
		return created, err
	})
}
