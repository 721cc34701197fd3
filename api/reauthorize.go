package api

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/timerpool"
	"github.com/chroniklog/chronik/server/auth"
)

// license is the permission of a long-running request. It is checked again when the
// security data change or the credentials expire.
type license struct {
	who  *auth.Identity // nil: nobody asks
	op   auth.Operation
	on   auth.Resource
	asOf uint64 // the version of the security data by which it holds

	previewed time.Time // when previewStream last recorded it
}

// holds returns an error if the permission or the credentials are no longer valid.
func (l *license) holds(z *authorizer) error {
	if z.security == nil || l.who == nil {
		return nil
	}
	version, ends := z.security.Version(), l.who.ExpiresMs
	if version == l.asOf && (ends == 0 || z.now().UnixMilli() < ends) {
		z.previewStream(l)
		return nil
	}
	now := z.security.Current(l.who)
	if now == nil {
		return problem.New(problem.CodeCredentialsExpired,
			"the credentials that started this request were revoked or have expired; authenticate again")
	}
	l.who, l.asOf, l.previewed = now, version, time.Time{}
	if !z.security.Allowed(now, l.op, l.on) {
		return z.forbid(now, l.op, l.on)
	}
	z.previewStream(l)
	return nil
}

// pause delays a client that is over a quota, and fails if the permission is revoked
// meanwhile. It returns early at shutdown. rebalanced, which may be nil, ends the wait with
// read.ErrRebalanced.
func (s *Server) pause(ctx context.Context, l *license, wait time.Duration, rebalanced <-chan struct{}) error {
	t := timerpool.Get(time.Second)
	defer timerpool.Put(t)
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
		if err := l.holds(s.authz); err != nil {
			return err
		}
	}
	return nil
}
