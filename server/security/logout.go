package security

import (
	"context"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/format"
	"github.com/chroniklog/chronik/server/oidc"
)

const (
	// logoutKeptFor is how long the logout of an identity provider's user is stored. It
	// exceeds providerSessionTime by far more than the nodes' clocks may differ.
	logoutKeptFor = 24 * time.Hour
	// maxLogouts bounds the users with a stored logout.
	maxLogouts = 10_000
	// prunedPerLogout bounds the outdated entries that one logout deletes.
	prunedPerLogout = 8
)

// EndSessions ends all of the caller's sessions.
func (s *Service) EndSessions(ctx context.Context, who *auth.Identity) error {
	if who.User() == "" || who.Token != "" || who.External && !oidc.IsUser(who.User()) {
		return fmt.Errorf("%w: only users have sessions to revoke", ErrForbidden)
	}
	return s.change(ctx, who, "ending his logins", func(w *warrant) error { return s.logOut(ctx, w, who.User()) })
}

// EndSessionsOf lets an administrator end all sessions of a stored user or of an
// identity provider's user (oidc:NAME). Passwords, API tokens and JWTs stay valid.
func (s *Service) EndSessionsOf(ctx context.Context, who *auth.Identity, name string) error {
	return s.change(ctx, who, fmt.Sprintf("ending the logins of %.300q", name), func(w *warrant) error {
		if err := w.admin(); err != nil {
			return err
		}
		if w.User(name) == nil && !oidc.IsUser(name) {
			return fmt.Errorf("%w: user %.64q does not exist; specify a user of the identity provider as %sNAME",
				ErrUnknownUser, name, oidc.Prefix)
		}
		return s.logOut(ctx, w, name)
	})
}

func (s *Service) logOut(ctx context.Context, w *warrant, name string) error {
	if oidc.IsUser(name) {
		return s.storeLogout(ctx, w, "User:"+name)
	}
	return s.alterUser(ctx, w, name, func(u *auth.User) error {
		s.endSessions(u)
		return nil
	})
}

// storeLogout ends the sessions of an identity provider's user on every node.
func (s *Service) storeLogout(ctx context.Context, w *warrant, principal string) error {
	if err := s.agree(ctx); err != nil {
		return err
	}
	agreed := false
	s.o.Metadata.View(func(img *meta.Image) { agreed = format.ProviderLogouts.Allowed(img.Version()) })
	if !agreed {
		return fmt.Errorf("%w: no session was revoked, because nodes of an older release would still accept it: "+
			"upgrade or remove them; %s. A session from the identity provider expires after an hour",
			ErrNotReady, raft.AwaitedNodes(ctx, s.o.Metadata))
	}
	left, err := s.pruneLogouts(ctx, w)
	if err != nil {
		return err
	}
	version := w.Version(auth.LogoutSpace, principal)
	if version == 0 && left >= maxLogouts {
		return fmt.Errorf("%w: no session was revoked, because %d users of the identity provider have logged out within a day, "+
			"which is the limit; rotating the secret file revokes all sessions", auth.ErrInvalid, left)
	}
	logout := auth.Logout{KeepUntilMs: s.o.Now().Add(logoutKeptFor).UnixMilli()}
	return s.set(ctx, w, &meta.SetEntry{Space: auth.LogoutSpace, Key: principal, Value: auth.Encode(logout)})
}

// pruneLogouts deletes some outdated logouts and returns how many entries are left.
func (s *Service) pruneLogouts(ctx context.Context, w *warrant) (left int, err error) {
	quiet := *w
	quiet.audited = true // this is not the change that was requested
	now, pruned := s.o.Now().UnixMilli(), 0
	for principal, logout := range w.Logouts() {
		// The warrant may depend on the caller's own entry.
		if now < logout.KeepUntilMs || pruned == prunedPerLogout || principal == w.who.Principal {
			left++
			continue
		}
		if err := s.remove(ctx, &quiet, auth.LogoutSpace, principal); err != nil {
			return 0, err
		}
		pruned++
	}
	return left, nil
}
