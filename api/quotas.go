package api

import (
	"context"
	"net/http"
	"time"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/server/auth"
)

// accountOf returns the quota account of a request.
func (s *Server) accountOf(r *http.Request, who *auth.Identity) quota.Account {
	return quota.NewAccount(s.ledger, who, quota.ClientID(r))
}

// accountIn is accountOf for handlers that get only a context.
func (s *Server) accountIn(ctx context.Context) quota.Account {
	if c, ok := ctx.Value(identityKey{}).(*caller); ok {
		return quota.NewAccount(s.ledger, c.who, c.client)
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

// pause delays a client that is over a quota, and fails if the permission is revoked
// meanwhile. It returns early at shutdown. rebalanced, which may be nil, ends the wait with
// read.ErrRebalanced.
func (s *Server) pause(ctx context.Context, l *authz.Lease, wait time.Duration, rebalanced <-chan struct{}) error {
	t := time.NewTimer(time.Second)
	defer t.Stop()
	for ; wait > 0; wait -= time.Second {
		t.Reset(min(wait, time.Second))
		select {
		case <-t.C:
		case <-s.broker.Draining():
			return nil
		case <-rebalanced:
			return read.ErrRebalanced
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if err := l.Check(s.authz); err != nil {
			return err
		}
	}
	return nil
}

func (s *Server) quotas() gen.QuotaList {
	out := gen.QuotaList{Quotas: []gen.Quota{}}
	for _, q := range s.security.Accounts().Quotas() {
		out.Quotas = append(out.Quotas, gen.Quota{User: optional(q.User), ClientId: optional(q.ClientID), Limits: q.Limits})
	}
	return out
}

// ListQuotas implements GET /v1/quotas.
func (s *Server) ListQuotas(context.Context, gen.ListQuotasRequestObject) (gen.ListQuotasResponseObject, error) {
	return gen.ListQuotas200JSONResponse(s.quotas()), nil
}

// AlterQuota implements PATCH /v1/quotas.
func (s *Server) AlterQuota(ctx context.Context, req gen.AlterQuotaRequestObject) (gen.AlterQuotaResponseObject, error) {
	q := auth.Quota{User: deref(req.Body.User), ClientID: deref(req.Body.ClientId), Limits: map[string]float64{}}
	for name, limit := range req.Body.Limits {
		if limit != nil && *limit <= 0 {
			return nil, problem.InvalidField("limits."+problem.Clip(name), "expected a number above 0, or null for no limit, got %v", *limit)
		}
		q.Limits[name] = deref(limit)
	}
	if err := s.security.SetQuota(ctx, identityOf(ctx), q, false); err != nil {
		return nil, err
	}
	return gen.AlterQuota200JSONResponse(s.quotas()), nil
}
