package api

import (
	"context"
	"net/http"

	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

// accountOf returns the quota account of a request.
func (s *Server) accountOf(r *http.Request, who *auth.Identity) quota.Account {
	return quota.NewAccount(s.security, who, quota.ClientID(r))
}

// accountIn is accountOf for handlers that get only a context.
func (s *Server) accountIn(ctx context.Context) quota.Account {
	if c, ok := ctx.Value(identityKey{}).(*caller); ok {
		return quota.NewAccount(s.security, c.who, c.client)
	}
	return quota.Account{}
}

// readAccountOf is accountOf for the records of a response. HEAD returns none.
func (s *Server) readAccountOf(r *http.Request, who *auth.Identity) quota.Account {
	if r.Method == http.MethodHead {
		return quota.Account{}
	}
	return s.accountOf(r, who)
}

// byteQuota is the byte quota of a route that reads or writes the topic in its path.
func byteQuota(r *http.Request, a *access) string {
	switch {
	case a.on != auth.Topic:
	case a.op == auth.Write:
		return auth.ProducerByteRate
	case a.op == auth.Read && r.Method != http.MethodHead:
		return auth.ConsumerByteRate
	}
	return ""
}

// mutate is mutations.apply for a request with one change.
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
