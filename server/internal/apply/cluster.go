// Package apply makes a cluster match a manifest (files that declare topics, queues, users and other resources), and
// exports a cluster's resources as a manifest.
//
// Cluster.Read takes a snapshot, NewPlan compares it with the manifest without any I/O, Cluster.Check asks
// a node about each step, and Cluster.Execute runs them in order. Nothing is stored between runs: each step can be
// repeated, and a new plan after an interruption has just the steps that remain.
package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/apply/manifest"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// Cluster sends the requests of a run.
type Cluster struct {
	API *client.Client
	// Retry runs each request or step by calling try one or more times. It retries errors other than a *client.Problem.
	Retry func(ctx context.Context, try func(context.Context) error) error
	// Starting makes Read wait until the node is ready and the cluster has enough nodes for the new topics.
	Starting bool
}

// State is what a plan depends on. It has only what the caller may see.
type State struct {
	Caller client.Login
	Nodes  int
	Topics map[string]client.Topic
	// TopicDefaults has the cluster's default of each config, if the manifest has an existing topic.
	TopicDefaults map[string]string
	Queues        map[string]client.Queue
	// ChangedSecrets has the fields of each webhook whose stored secret is not that of the manifest.
	ChangedSecrets map[string][]string
	// Schedules have their record if the manifest has them too.
	Schedules map[string]client.Schedule
	Registry  Registry

	// NoAuthentication means that the cluster cannot have users, ACLs and quotas.
	NoAuthentication bool
	Users            map[string]client.User
	// SamePassword has the result for each user whose password was compared.
	SamePassword map[string]bool
	ACLs         []client.ACL
	// MirrorsWithACLs has the names of the mirrors that copy ACLs, if the plan can prune any.
	MirrorsWithACLs map[string]bool
	Quotas          []client.Quota
}

// Read returns the state that is needed to plan m.
func (c *Cluster) Read(ctx context.Context, m *manifest.Manifest, o Options) (*State, error) {
	if c.Starting {
		if err := c.Retry(ctx, c.checkReady); err != nil {
			return nil, err
		}
	}
	listed := m.Listed
	s, err := c.list(ctx, map[manifest.Kind]bool{
		manifest.Topics: true, manifest.Queues: true, manifest.Schedules: true, manifest.Schemas: listed[manifest.Schemas],
		manifest.Users: listed[manifest.Users] || listed[manifest.ACLs], manifest.Quotas: listed[manifest.Quotas],
		manifest.ACLs: listed[manifest.ACLs] || listed[manifest.Users] && o.Prune,
	})
	if err != nil {
		return nil, err
	}
	for _, read := range []func(context.Context, *manifest.Manifest, *State) error{
		c.awaitNodes, c.readTopicDefaults, c.readRecords, c.readNames, c.findVersions, c.comparePasswords, c.compareSecrets,
	} {
		if err := read(ctx, m, s); err != nil {
			return nil, err
		}
	}
	if o.Prune && len(s.ACLs) > 0 {
		mirrors, err := fetch(ctx, c, func(ctx context.Context) ([]client.Mirror, error) { return c.API.Mirrors(ctx, "") })
		if err != nil {
			return nil, fmt.Errorf("list mirrors: %w", err)
		}
		for _, mirror := range mirrors {
			s.MirrorsWithACLs[mirror.Name] = mirror.Settings.ACLs
		}
	}
	return s, nil
}

func (c *Cluster) checkReady(ctx context.Context) error {
	err := c.API.Health(ctx, "/readyz")
	if problem, ok := errors.AsType[*client.Problem](err); ok && problem.Code == "not_found" {
		return nil // --ops has moved the route, and only a node that has started responds like this
	}
	if err != nil {
		return fmt.Errorf("the cluster is not ready: %v", err) // not wrapped, so that it is retried
	}
	return nil
}

// fetch retries a request that returns a value.
func fetch[T any](ctx context.Context, c *Cluster, request func(context.Context) (T, error)) (out T, err error) {
	err = c.Retry(ctx, func(ctx context.Context) (err error) {
		out, err = request(ctx)
		return err
	})
	return out, err
}

// list reads the given kinds with their list routes.
func (c *Cluster) list(ctx context.Context, kinds map[manifest.Kind]bool) (s *State, err error) {
	s = &State{
		Topics: map[string]client.Topic{}, Queues: map[string]client.Queue{}, Schedules: map[string]client.Schedule{},
		Users: map[string]client.User{}, SamePassword: map[string]bool{}, MirrorsWithACLs: map[string]bool{},
		ChangedSecrets: map[string][]string{},
	}
	cluster, err := fetch(ctx, c, c.API.Cluster)
	if err != nil {
		return nil, err
	}
	if cluster.MaxFormatVersion == 0 {
		return nil, fmt.Errorf("node %d runs a release before 0.5.0, which apply and export do not support: upgrade the cluster first", cluster.NodeID)
	}
	s.Nodes = len(cluster.Nodes)
	if s.Caller, err = fetch(ctx, c, c.API.WhoAmI); err != nil {
		return nil, err
	}
	for _, kind := range manifest.Kinds() {
		switch {
		case !kinds[kind]:
		case kind == manifest.Schemas:
			err = c.listSchemas(ctx, &s.Registry)
		default:
			err = c.Retry(ctx, func(ctx context.Context) error { return s.list(ctx, c.API, kind) })
		}
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", kind, err)
		}
	}
	return s, nil
}

func (s *State) list(ctx context.Context, api *client.Client, kind manifest.Kind) (err error) {
	switch kind {
	case manifest.Topics:
		return api.Topics(ctx, "", func(t client.Topic) error { s.Topics[t.Name] = t; return nil })
	case manifest.Queues:
		return api.Queues(ctx, "", func(q client.Queue) error { s.Queues[q.Name] = q; return nil })
	case manifest.Schedules:
		return api.Schedules(ctx, "", "", func(sc client.Schedule) error { s.Schedules[sc.Name] = sc; return nil })
	case manifest.Users:
		var users []client.User
		users, err = api.Users(ctx)
		for _, u := range users {
			s.Users[u.Name] = u
		}
	case manifest.ACLs:
		s.ACLs, err = api.ACLs(ctx, client.ACLFilter{})
	case manifest.Quotas:
		s.Quotas, err = api.Quotas(ctx)
	}
	if hasCode(err, "not_found") {
		s.NoAuthentication, err = true, nil
	}
	return err
}

// awaitNodes waits until a cluster that is starting has enough nodes for the new topics.
func (c *Cluster) awaitNodes(ctx context.Context, m *manifest.Manifest, s *State) error {
	needed := 0
	for _, t := range m.Topics {
		if _, exists := s.Topics[t.Name]; !exists {
			needed = max(needed, int(t.ReplicationFactor))
		}
	}
	if !c.Starting || needed <= s.Nodes {
		return nil
	}
	return c.Retry(ctx, func(ctx context.Context) error {
		cluster, err := c.API.Cluster(ctx)
		if s.Nodes = len(cluster.Nodes); err == nil && s.Nodes < needed {
			return fmt.Errorf("a topic has replication_factor %d, but the cluster has %d node(s)", needed, s.Nodes)
		}
		return err
	})
}

// readTopicDefaults describes one topic, because the defaults that decide about data loss are the same for all.
func (c *Cluster) readTopicDefaults(ctx context.Context, m *manifest.Manifest, s *State) error {
	for _, want := range m.Topics {
		if have, ok := s.Topics[want.Name]; !ok || have.Internal || have.ConfigsHidden {
			continue
		}
		t, err := fetch(ctx, c, func(ctx context.Context) (client.Topic, error) { return c.API.Topic(ctx, want.Name) })
		if err != nil {
			return fmt.Errorf("describe topic %s: %w", want.Name, err)
		}
		s.TopicDefaults = map[string]string{}
		for _, e := range t.EffectiveConfigs {
			s.TopicDefaults[e.Name] = e.Default
		}
		break
	}
	return nil
}

func (c *Cluster) readRecords(ctx context.Context, m *manifest.Manifest, s *State) error {
	for _, want := range m.Schedules {
		if _, ok := s.Schedules[want.Name]; ok {
			if err := c.readRecord(ctx, s, want.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *Cluster) readRecord(ctx context.Context, s *State, name string) error {
	sc, err := fetch(ctx, c, func(ctx context.Context) (client.Schedule, error) { return c.API.Schedule(ctx, name) })
	if err != nil {
		return fmt.Errorf("describe schedule %s: %w", name, err)
	}
	if sc.Record == nil {
		return fmt.Errorf("reading the record of schedule %s requires Read on topic %s", name, sc.Topic)
	}
	s.Schedules[name] = sc
	return nil
}

// comparePasswords needs an administrator, because anybody else could test guesses.
func (c *Cluster) comparePasswords(ctx context.Context, m *manifest.Manifest, s *State) error {
	for _, u := range m.Users {
		if _, exists := s.Users[u.Name]; !exists || !s.callerIsAdmin() || u.Password == nil || u.Password.Value == "" {
			continue
		}
		result, err := fetch(ctx, c, func(ctx context.Context) (client.PasswordResult, error) {
			return c.API.ChangePassword(ctx, u.Name, client.PasswordChange{Password: u.Password.Value, ValidateOnly: true})
		})
		if err != nil {
			return u.At.Errorf("compare the password of user %s: %w", u.Name, err)
		}
		s.SamePassword[u.Name] = result.Unchanged
	}
	return nil
}

// compareSecrets asks a node, because none returns the secrets and headers of a webhook.
func (c *Cluster) compareSecrets(ctx context.Context, m *manifest.Manifest, s *State) error {
	value := func(s *manifest.Secret) string { return cmp.Or(s, &manifest.Secret{}).Value }
	for _, q := range m.Queues {
		if q.Push == nil || s.Queues[q.Name].Push == nil {
			continue
		}
		push, headers := client.PushSpec{Authorization: value(q.Push.Authorization), Secret: value(q.Push.Secret)}, client.PushHeaders{}
		for name, header := range q.Push.Headers {
			if header.Value != "" && slices.Contains(headerNames(s.Queues[q.Name].Push), name) {
				headers[name], push.Headers = &header.Value, &headers
			}
		}
		if push == (client.PushSpec{}) {
			continue
		}
		result, err := fetch(ctx, c, func(ctx context.Context) (client.Queue, error) {
			return c.API.AlterQueue(ctx, q.Name, client.QueueSpec{Push: &push, ValidateOnly: true})
		})
		if err != nil {
			return q.At.Errorf("compare the secrets of queue %s: %w", q.Name, err)
		}
		s.ChangedSecrets[q.Name] = result.ChangedSecrets
	}
	return nil
}

// readNames reads the subjects and users that topics and quotas name, although the manifest does not list those kinds.
func (c *Cluster) readNames(ctx context.Context, m *manifest.Manifest, s *State) error {
	namesSubject := func(t manifest.Topic) bool {
		subject := t.Configs[topicconfig.ValueSchema]
		return subject != "" && subject != s.Topics[t.Name].Configs[topicconfig.ValueSchema]
	}
	if !m.Listed[manifest.Schemas] && slices.ContainsFunc(m.Topics, namesSubject) {
		if err := c.listVersions(ctx, &s.Registry); err != nil {
			return fmt.Errorf("list schemas: %w", err)
		}
	}
	if len(m.Quotas) == 0 || len(s.Users) > 0 || !s.callerIsAdmin() {
		return nil
	}
	return c.Retry(ctx, func(ctx context.Context) error { return s.list(ctx, c.API, manifest.Users) })
}

// Execute runs the steps in order, calls done after each, and stops at the first error.
func (c *Cluster) Execute(ctx context.Context, steps []Step, done func(Step) error) error {
	for _, step := range steps {
		checked, attempts := *cmp.Or(step.Warnings, new(Warnings)), 0
		err := c.Retry(ctx, func(ctx context.Context) error {
			attempts++
			return step.run(ctx, c.API)
		})
		if err != nil {
			return step.failed(err)
		}
		if attempts > 1 && len(checked) > 0 && step.Warnings.IsZero() { // the retry may have found the change already made
			step.Warnings.update(checked)
		}
		if err := done(step); err != nil {
			return err
		}
	}
	return nil
}

func hasCode(err error, code string) bool {
	problem, ok := errors.AsType[*client.Problem](err)
	return ok && problem.Code == code
}

// unlessMissing lets a deletion be retried after its response was lost.
func unlessMissing(err error) error {
	if client.IsStatus(err, http.StatusNotFound) {
		return nil
	}
	return err
}
