package api

import (
	"cmp"
	"context"
	"math"
	"net/url"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// ListTopics implements GET /v1/topics.
func (s *Server) ListTopics(
	ctx context.Context, req gen.ListTopicsRequestObject,
) (gen.ListTopicsResponseObject, error) {
	after, limit, err := s.parsePage(req.Params.Limit, req.Params.PageToken)
	if err != nil {
		return nil, err
	}
	who := identityOf(ctx)
	list, next, err := s.visibleTopics(who, deref(req.Params.Prefix)).page(after, limit)
	out := gen.ListTopics200JSONResponse{Topics: make([]gen.Topic, len(list)), NextPageToken: next}
	for i := range list {
		out.Topics[i] = topicJSON(list[i])
		if !s.maySeeConfigs(who, list[i].Name) {
			out.Topics[i].Configs, out.Topics[i].ConfigsHidden = map[string]string{}, new(true)
		}
	}
	if deref(req.Params.Stats) {
		s.addStats(ctx, list, out.Topics)
	}
	return out, err
}

// visibleTopics lists the topics with a prefix that who may describe.
func (s *Server) visibleTopics(who *auth.Identity, prefix string) listing[server.Topic] {
	return listing[server.Topic]{
		fetch: func(after string, n int) ([]server.Topic, bool, error) {
			list, more := s.broker.Topics(prefix, after, n)
			return list, more, nil
		},
		name:    func(t server.Topic) string { return t.Name },
		visible: func(t server.Topic) bool { return s.authz.MayDescribe(who, auth.Topic, t.Name) },
	}
}

// maySeeConfigs reports whether who may see a topic's configs. A negative result is not a denial: the request was
// for the topic.
func (s *Server) maySeeConfigs(who *auth.Identity, topic string) bool {
	return s.authz.May(who, auth.DescribeConfigs, authz.Topic(topic))
}

// redactConfigs removes a topic's configs unless who may see them.
func (s *Server) redactConfigs(who *auth.Identity, t server.Topic) server.Topic {
	if !s.maySeeConfigs(who, t.Name) {
		t.Configs = nil
	}
	return t
}

// CreateTopic implements POST /v1/topics.
func (s *Server) CreateTopic(
	ctx context.Context, req gen.CreateTopicRequestObject,
) (gen.CreateTopicResponseObject, error) {
	spec, err := topicSpec(req.Body.Name, req.Body.Partitions, req.Body.ReplicationFactor, req.Body.Configs)
	if err != nil {
		return nil, err
	}
	if err := s.authz.RequireCreate(identityOf(ctx), spec.Name); err != nil {
		return nil, err
	}
	if err := s.requireValueSchema(ctx, spec.Configs[topicconfig.ValueSchema]); err != nil {
		return nil, err
	}
	s.authz.PreviewConflict(identityOf(ctx), spec.Name)
	var t server.Topic
	spec.ValidateOnly = deref(req.Body.ValidateOnly)
	if spec.ValidateOnly {
		t, err = s.broker.CreateTopic(ctx, spec)
		return gen.CreateTopic200JSONResponse(s.newTopicJSON(t)), err
	}
	err = s.mutate(ctx, spec.Partitions, func() (_ int32, err error) {
		t, err = s.broker.CreateTopic(ctx, spec)
		return t.Partitions, err
	})
	return gen.CreateTopic201JSONResponse{
		Body: s.newTopicJSON(t), Headers: gen.CreateTopic201ResponseHeaders{Location: new(topicPath(t.Name))},
	}, err
}

// EnsureTopic implements PUT /v1/topics/{topic}.
func (s *Server) EnsureTopic(
	ctx context.Context, req gen.EnsureTopicRequestObject,
) (gen.EnsureTopicResponseObject, error) {
	settings := deref(req.Body)
	spec, err := topicSpec(req.Topic, settings.Partitions, settings.ReplicationFactor, settings.Configs)
	if err != nil {
		return nil, err
	}
	spec.ValidateOnly = deref(settings.ValidateOnly)
	t, exists := s.existingTopic(ctx, spec.Name)
	created := false
	if !exists {
		t, created, err = s.createIfAbsent(ctx, spec)
	}
	if err != nil {
		return nil, err
	}
	if created && spec.ValidateOnly {
		return gen.EnsureTopic200JSONResponse(s.newTopicJSON(t)), nil
	}
	if created {
		return gen.EnsureTopic201JSONResponse{
			Body: s.newTopicJSON(t), Headers: gen.EnsureTopic201ResponseHeaders{Location: new(topicPath(t.Name))},
		}, nil
	}
	if ctx.Value(createOnlyKey{}) == true {
		return nil, server.ErrTopicExists
	}
	if err := s.checkSameTopic(ctx, t, spec); err != nil {
		return nil, err
	}
	return gen.EnsureTopic200JSONResponse(topicJSON(s.redactConfigs(identityOf(ctx), t))), nil
}

// existingTopic does not return a topic whose deletion another node has acknowledged.
func (s *Server) existingTopic(ctx context.Context, name string) (server.Topic, bool) {
	if _, err := s.broker.Topic(name); err != nil {
		return server.Topic{}, false
	}
	t, absent, err := s.broker.EnsureTopic(ctx, server.TopicSpec{Name: name, ValidateOnly: true})
	return t, err == nil && !absent
}

// createIfAbsent creates a topic that this node does not know. Another node may have just created it.
func (s *Server) createIfAbsent(ctx context.Context, spec server.TopicSpec) (t server.Topic, created bool, err error) {
	if err := s.authz.RequireCreate(identityOf(ctx), spec.Name); err != nil {
		return t, false, err
	}
	if err := s.requireValueSchema(ctx, spec.Configs[topicconfig.ValueSchema]); err != nil {
		return t, false, err
	}
	if spec.ValidateOnly {
		return s.broker.EnsureTopic(ctx, spec)
	}
	return s.ensureTopic(ctx, &quota.Mutations{Account: s.accountIn(ctx)}, spec, spec.Partitions)
}

// checkSameTopic returns an error if a setting in spec differs from the existing topic.
func (s *Server) checkSameTopic(ctx context.Context, t server.Topic, spec server.TopicSpec) error {
	differs := func(what string, have, want any) error {
		return problem.Errorf(problem.CodeTopicExists, "topic %s exists with %s %v, not %v; PATCH changes configs, "+
			"POST …/partitions adds partitions, and PUT …/replication changes the replication factor", t.Name, what, have, want)
	}
	if spec.Partitions != 0 && spec.Partitions != t.Partitions {
		return differs("partitions", t.Partitions, spec.Partitions)
	}
	if spec.ReplicationFactor != 0 && spec.ReplicationFactor != t.ReplicationFactor {
		return differs("replication_factor", t.ReplicationFactor, spec.ReplicationFactor)
	}
	if len(spec.Configs) == 0 {
		return nil
	}
	// The comparison confirms guesses. It is allowed to those who may create the topic, so
	// that the request that created it can be retried.
	who := identityOf(ctx)
	visible := s.maySeeConfigs(who, t.Name)
	if !visible && !s.authz.May(who, auth.Create, authz.Topic(t.Name)) && !s.authz.May(who, auth.Create, auth.TheCluster()) {
		return s.authz.Require(who, auth.DescribeConfigs, authz.Topic(t.Name))
	}
	s.authz.PreviewConfigCheck(who, t.Name)
	for _, entry := range s.broker.DescribeConfigs(t) {
		// A value stored by an older release may differ from the effective one.
		stored, set := t.Configs[entry.Name]
		if want, stated := spec.Configs[entry.Name]; stated && want != entry.Value && (!set || want != stored) {
			if !visible {
				return problem.Errorf(problem.CodeTopicExists,
					"topic %s exists with different configs; viewing them requires DescribeConfigs on the topic", t.Name)
			}
			return differs(entry.Name, entry.Value, want)
		}
	}
	return nil
}

// DescribeTopic implements GET /v1/topics/{topic}.
func (s *Server) DescribeTopic(
	ctx context.Context, req gen.DescribeTopicRequestObject,
) (gen.DescribeTopicResponseObject, error) {
	t, err := s.broker.Topic(req.Topic)
	if err != nil {
		return nil, err
	}
	return gen.DescribeTopic200JSONResponse(s.describedTopicJSON(identityOf(ctx), t)), nil
}

// AlterTopic implements PATCH /v1/topics/{topic}.
func (s *Server) AlterTopic(
	ctx context.Context, req gen.AlterTopicRequestObject,
) (gen.AlterTopicResponseObject, error) {
	if req.Body.Configs == nil {
		return nil, problem.InvalidField("configs", `expected an object such as {"retention.ms": "3600000"}`)
	}
	old, _ := s.broker.Topic(req.Topic) // AlterConfigs reports an unknown topic
	if subject := deref(req.Body.Configs[topicconfig.ValueSchema]); subject != old.Configs[topicconfig.ValueSchema] {
		if err := s.requireValueSchema(ctx, subject); err != nil {
			return nil, err
		}
	}
	var warnings []string
	if _, err := topicconfig.Change(old.Configs, req.Body.Configs, int32(old.ReplicationFactor)); err == nil && old.Name != "" {
		warnings = s.configWarnings(ctx, identityOf(ctx), old, req.Body.Configs)
	}
	alter := s.broker.AlterConfigs
	if deref(req.Body.ValidateOnly) {
		alter = s.validateConfigs
	}
	t, err := alter(ctx, req.Topic, req.Body.Configs)
	if err != nil {
		return nil, err
	}
	out := s.describedTopicJSON(identityOf(ctx), t)
	out.Warnings = optionalWarnings(warnings)
	return gen.AlterTopic200JSONResponse(out), nil
}

// validateConfigs checks changes of a topic's configs, and returns the topic as it is.
func (s *Server) validateConfigs(ctx context.Context, name string, changes map[string]*string) (server.Topic, error) {
	t, err := s.broker.Topic(name)
	if err != nil {
		return t, err
	}
	if s.ext.configs == nil {
		return t, problem.InvalidField("validate_only", "this node cannot check configs")
	}
	_, err = topicconfig.Change(t.Configs, changes, int32(t.ReplicationFactor))
	return t, cmp.Or(t.CheckMirroredConfigs(changes), t.CheckCleanupPolicy(changes), err, s.ext.configs.CheckConfigChanges(ctx, changes))
}

// requireValueSchema authorizes a new value of chronik.value.schema, which reveals the subject to the topic's users.
func (s *Server) requireValueSchema(ctx context.Context, subject string) error {
	if subject == "" {
		return nil
	}
	return s.authz.Require(identityOf(ctx), auth.Describe, authz.Topic(schema.TopicOf(subject)))
}

// DeleteTopic implements DELETE /v1/topics/{topic}.
func (s *Server) DeleteTopic(
	ctx context.Context, req gen.DeleteTopicRequestObject,
) (gen.DeleteTopicResponseObject, error) {
	t, _ := s.broker.Topic(req.Topic) // DeleteTopic reports an unknown topic
	err := s.mutate(ctx, t.Partitions, func() (int32, error) { return t.Partitions, s.broker.DeleteTopic(ctx, req.Topic) })
	return gen.DeleteTopic204Response{}, err
}

// topicSpec validates the optional fields of a body and builds a spec from them.
func topicSpec(name string, partitions, replication *int32, configs *gen.Configs) (server.TopicSpec, error) {
	spec := server.TopicSpec{Name: name, Configs: deref(configs)}
	if partitions != nil {
		if *partitions < 1 {
			return spec, problem.InvalidField("partitions", "expected 1 or more, got %d", *partitions)
		}
		spec.Partitions = *partitions
	}
	if replication != nil {
		if *replication < 1 || *replication > math.MaxInt16 {
			return spec, problem.InvalidField("replication_factor", "expected an integer from 1 to %d, got %d",
				math.MaxInt16, *replication)
		}
		spec.ReplicationFactor = int16(*replication)
	}
	return spec, nil
}

func topicPath(name string) string { return "/v1/topics/" + url.PathEscape(name) }

func topicJSON(t server.Topic) gen.Topic {
	return gen.Topic{
		Id: [16]byte(t.ID), Name: t.Name, Partitions: t.Partitions,
		ReplicationFactor: int32(t.ReplicationFactor), Configs: nonNilMap(t.Configs),
		Internal: t.Internal, CreatedAt: t.CreatedAt.UTC(), AutomaticReplication: optional(t.AutomaticReplication),
		UnevenReplication: optional(t.UnevenReplication),
	}
}

// newTopicJSON is the response to the creation of a topic.
func (s *Server) newTopicJSON(t server.Topic) gen.Topic {
	out := topicJSON(t)
	out.Warnings = optionalWarnings(s.creationWarnings(t))
	return out
}

// describedTopicJSON is a topic with the value of every config, or with none if the caller may not see them.
func (s *Server) describedTopicJSON(who *auth.Identity, t server.Topic) gen.Topic {
	if !s.maySeeConfigs(who, t.Name) {
		t.Configs = nil
		out := topicJSON(t)
		if s.authz.May(who, auth.Write, authz.Topic(t.Name)) { // a writer needs these, and can find them out by writing
			l := s.broker.TopicLimits(t)
			out.WriteRules = &gen.WriteRules{Partitioner: string(l.Partitioner), MaxMessageBytes: int64(l.MaxMessageBytes), Compacted: l.Compacted}
			out.WriteRules.Validated = optional(l.Validation.Enabled())
		}
		return out
	}
	out := topicJSON(t)
	entries := s.broker.DescribeConfigs(t)
	list := make([]gen.ConfigEntry, len(entries))
	for i, e := range entries {
		list[i] = gen.ConfigEntry{Name: e.Name, Value: e.Value, Default: e.Default, IsDefault: e.IsDefault, Description: topicconfig.Doc(e.Name)}
	}
	out.EffectiveConfigs = &list
	return out
}

// addStats sets the stats of out, the JSON form of topics. Like the partition list, which
// has the same numbers, it requires only Describe on each topic.
func (s *Server) addStats(ctx context.Context, topics []server.Topic, out []gen.Topic) {
	if s.ext.stats == nil {
		return
	}
	for i, stats := range s.ext.stats.TopicStats(ctx, topics) {
		out[i].Stats = &gen.TopicStats{Records: stats.Records, Bytes: stats.Bytes, UnavailablePartitions: stats.Unavailable}
		if stats.RemoteBytes > 0 {
			out[i].Stats.RemoteBytes = &stats.RemoteBytes
		}
		if stats.HighWatermarks == topics[i].Partitions {
			out[i].Stats.HighWatermarkSum = &stats.HighWatermarkSum
		}
	}
}

// mutate charges one change of partitions to the mutation quota; see quota.Mutations.
func (s *Server) mutate(ctx context.Context, expected int32, change func() (int32, error)) error {
	m := quota.Mutations{Account: s.accountIn(ctx)}
	return m.Apply(ctx, expected, change)
}

// ensureTopic creates a topic unless it exists. Of concurrent requests, the one that creates it pays.
func (s *Server) ensureTopic(ctx context.Context, m *quota.Mutations, spec server.TopicSpec, partitions int32) (
	t server.Topic, created bool, err error,
) {
	err = m.Apply(ctx, partitions, func() (int32, error) {
		if t, created, err = s.broker.EnsureTopic(ctx, spec); !created {
			return 0, err
		}
		return t.Partitions, err
	})
	return t, created, err
}

// resolveTopic finds a topic, or creates it if the node and the caller's permissions allow that.
func (s *Server) resolveTopic(ctx context.Context, m *quota.Mutations, name string, mayCreate bool) (server.Topic, error) {
	t, err := s.broker.ResolveSpec(ctx, server.TopicSpec{Name: name, ValidateOnly: true}, mayCreate)
	if err != nil || t.ID != (server.TopicID{}) {
		return t, err
	}
	t, _, err = s.ensureTopic(server.IgnoreWrites(ctx), m, server.TopicSpec{Name: name}, t.Partitions)
	return t, err
}
