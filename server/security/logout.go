package security

import (
	"context"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/oidc"
)

const (
	// logoutRetention is how long an OIDC user's logout is stored. Revoked sessions must expire before the logout is
	// deleted. It is therefore much longer than a session (providerSessionTime), to allow for clock skew.
	logoutRetention = 24 * time.Hour
	// maxLogouts limits the number of users with a stored logout.
	maxLogouts = 10_000
	// prunedPerLogout is the maximum number of expired logout entries that are deleted when a new one is stored.
	prunedPerLogout = 8
)

// EndSessions revokes all of the caller's sessions.
func (s *Service) EndSessions(ctx context.Context, who *auth.Identity) error {
	if who.User() == "" || who.Token != "" || who.External && !oidc.IsUser(who.User()) {
		return fmt.Errorf("%w: only users have sessions to revoke", ErrForbidden)
	}
	return s.change(ctx, who, "ending his logins", func(az *changeAuth) error { return s.logOut(ctx, az, who.User()) })
}

// EndSessionsOf lets an administrator revoke all sessions of a stored user or of an identity provider's user
// (oidc:NAME). Passwords, API tokens and JWTs stay valid.
func (s *Service) EndSessionsOf(ctx context.Context, who *auth.Identity, name string) error {
	return s.change(ctx, who, fmt.Sprintf("ending the logins of %.300q", name), func(az *changeAuth) error {
		if err := az.requireAdmin(); err != nil {
			return err
		}
		if az.User(name) == nil && !oidc.IsUser(name) {
			return fmt.Errorf("%w: user %.64q does not exist; specify a user of the identity provider as %sNAME",
				ErrUnknownUser, name, oidc.Prefix)
		}
		return s.logOut(ctx, az, name)
	})
}

func (s *Service) logOut(ctx context.Context, az *changeAuth, name string) error {
	if oidc.IsUser(name) {
		return s.storeLogout(ctx, az, "User:"+name)
	}
	return s.alterUser(ctx, az, name, func(u *auth.User) error {
		s.endSessions(u)
		return nil
	})
}

// storeLogout revokes the sessions of an identity provider's user on every node.
func (s *Service) storeLogout(ctx context.Context, az *changeAuth, principal string) error {
	if err := s.awaitFormat(ctx); err != nil {
		return err
	}
	agreed := false
	s.o.Metadata.View(func(img *meta.Image) { agreed = format.ProviderLogouts.Allowed(img.Version()) })
	if !agreed {
		return fmt.Errorf("%w: no session was revoked, because nodes of an older release would still accept it: "+
			"upgrade or remove them; %s. A session from the identity provider expires after an hour",
			ErrNotReady, raft.AwaitedNodes(ctx, s.o.Metadata))
	}
	left, err := s.pruneLogouts(ctx, az)
	if err != nil {
		return err
	}
	version := az.Version(auth.LogoutSpace, principal)
	if version == 0 && left >= maxLogouts {
		return fmt.Errorf("%w: no session was revoked, because %d users of the identity provider have logged out within a day, "+
			"which is the limit; rotating the secret file revokes all sessions", auth.ErrInvalid, left)
	}
	logout := auth.Logout{KeepUntilMs: s.o.Now().Add(logoutRetention).UnixMilli()}
	s.o.Metadata.View(func(img *meta.Image) {
		if format.Standbys.Allowed(img.Version()) { // the time keeps it above the epoch of a pruned logout
			logout.Epoch = max(az.SessionEpoch(principal), uint64(logout.KeepUntilMs))
		}
	})
	return s.put(ctx, az, auth.LogoutSpace, principal, logout, version)
}

// pruneLogouts deletes up to prunedPerLogout expired logouts and returns how many entries remain.
func (s *Service) pruneLogouts(ctx context.Context, az *changeAuth) (left int, err error) {
	quiet := *az
	quiet.audited = true // do not audit the cleanup as the requested change
	now, pruned := s.o.Now().UnixMilli(), 0
	for principal, logout := range az.Logouts() {
		// Keep the caller's own logout entry: the current change may be conditional on that entry's version.
		if now < logout.KeepUntilMs || pruned == prunedPerLogout || principal == az.who.Principal {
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
