package api

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

// license is what a request that lasts goes on by: it is judged anew when the
// security data have changed, or the login has ended.
type license struct {
	who  *auth.Identity // nil: nobody asks
	op   auth.Operation
	on   auth.Resource
	asOf uint64 // the version of the security data by which it holds

	previewed time.Time // when previewStream last recorded it
}

// holds is an error if it holds no more.
func (l *license) holds(s *Server) error {
	if s.security == nil || l.who == nil {
		return nil
	}
	version, ends := s.security.Version(), l.who.ExpiresMs
	if version == l.asOf && (ends == 0 || s.now().UnixMilli() < ends) {
		s.previewStream(l)
		return nil
	}
	now := s.security.Current(l.who)
	if now == nil {
		return badRequest(CodeCredentialsExpired, "the user, the password or the token that this began with holds no more")
	}
	l.who, l.asOf, l.previewed = now, version, time.Time{}
	if !s.security.Allowed(now, l.op, l.on) {
		return s.forbid(now, l.op, l.on)
	}
	s.previewStream(l)
	return nil
}

// pause has who is over a quota wait: an error if he loses his right meanwhile. A
// node that shuts down waits for nobody. moved, which may be nil, ends the wait with
// errSeatMoved.
func (l *license) pause(ctx context.Context, s *Server, wait time.Duration, moved <-chan struct{}) error {
	for ; wait > 0; wait -= time.Second {
		if err := pauseFor(ctx, min(wait, time.Second), s.broker.Draining(), moved); err != nil {
			return err
		}
		if s.drains() {
			return nil
		}
		if err := l.holds(s); err != nil {
			return err
		}
	}
	return nil
}

func pauseFor(ctx context.Context, d time.Duration, draining, moved <-chan struct{}) error {
	t := getTimer(d)
	defer putTimer(t)
	select {
	case <-t.C:
	case <-draining:
	case <-moved:
		return errSeatMoved
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}
