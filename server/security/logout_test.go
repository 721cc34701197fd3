package security

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/oidc"
	"github.com/chroniklog/chronik/server/oidc/oidctest"
)

// useProvider sets or replaces the OIDC identity provider, as restarting the node with different flags would.
func (s *setup) useProvider(t *testing.T, o oidc.Options) {
	t.Helper()
	o.Now, o.Logger = s.Now, slog.New(slog.DiscardHandler)
	s.o.Provider = oidc.New(o)
	t.Cleanup(s.o.Provider.Close)
	s.Reload()
}

// withProvider starts a cluster that enforces authentication and uses a fake OIDC identity provider.
func withProvider(t *testing.T) (*setup, *oidctest.Issuer) {
	t.Helper()
	s, issuer := start(t), oidctest.New(t)
	s.user(t, "admin", auth.AdminRole)
	s.enforce(t)
	s.useProvider(t, oidc.Options{Issuer: issuer.URL, Audience: "chronik", AdminGroup: "ops"})
	return s, issuer
}

// consoleLogin logs a user in through the OIDC provider, as the web console does, and returns the session token.
func (s *setup) consoleLogin(t *testing.T, issuer *oidctest.Issuer, user string, claims ...any) string {
	t.Helper()
	const verifier, page = "0123456789012345678901234567890123456789012", "https://node/"
	code := issuer.Code(issuer.Claims(user, "chronik", s.Now(), claims...), verifier, page)
	token, _, err := s.ExchangeCode(t.Context(), Code{Code: code, Verifier: verifier, RedirectURI: page})
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func (s *setup) wantBearer(t *testing.T, what, token string, want error) *auth.Identity {
	t.Helper()
	who, err := s.HTTP(t.Context(), "Bearer "+token, here, nil)
	if !errors.Is(err, want) {
		t.Fatalf("%s: %v, want %v", what, err, want)
	}
	return who
}

func TestProviderLogout(t *testing.T) {
	t.Parallel()
	s, issuer := withProvider(t)
	jwt := issuer.Sign(issuer.Claims("carol", "chronik", s.Now()))
	other := s.consoleLogin(t, issuer, "dave")
	// The fake clock stands still here, which checks that a login in the same instant as a logout is valid.
	for name, end := range map[string]func(session *auth.Identity) error{
		"by the session":      func(who *auth.Identity) error { return s.EndSessions(t.Context(), who) },
		"by a JWT":            func(*auth.Identity) error { return s.EndSessions(t.Context(), s.wantBearer(t, "JWT", jwt, nil)) },
		"by an administrator": func(*auth.Identity) error { return s.EndSessionsOf(t.Context(), s.root, "oidc:carol") },
	} {
		first, second := s.consoleLogin(t, issuer, "carol"), s.consoleLogin(t, issuer, "carol")
		who := s.wantBearer(t, name+", before", first, nil)
		if err := end(who); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if s.Current(who) != nil {
			t.Errorf("%s: an open stream continues", name)
		}
		s.wantBearer(t, name, first, ErrExpired)
		s.Reload()
		s.wantBearer(t, name+", after a restart", second, ErrExpired)
		s.wantBearer(t, name+", another user", other, nil)
		s.wantBearer(t, name+", the JWT", jwt, nil)
	}

	if err := s.EndSessionsOf(t.Context(), s.wantBearer(t, "dave", other, nil), "oidc:carol"); !errors.Is(err, ErrForbidden) {
		t.Errorf("by another user: %v", err)
	}
	for _, name := range []string{"carol", "oidc:", "oidc:a\nb", ""} {
		if err := s.EndSessionsOf(t.Context(), s.root, name); !errors.Is(err, ErrUnknownUser) {
			t.Errorf("of %q: %v", name, err)
		}
	}
	if err := s.EndSessions(t.Context(), &auth.Identity{Principal: "User:CN=admin", External: true}); !errors.Is(err, ErrForbidden) {
		t.Errorf("by a certificate: %v", err)
	}
}

func TestProviderSessionEndsWithItsSettings(t *testing.T) {
	t.Parallel()
	s, issuer := withProvider(t)
	session := s.consoleLogin(t, issuer, "carol", "groups", "ops")
	for name, tc := range map[string]struct {
		change func(*oidc.Options)
		want   error
	}{
		"the same":     {func(*oidc.Options) {}, nil},
		"issuer":       {func(o *oidc.Options) { o.Issuer = oidctest.New(t).URL }, ErrExpired},
		"client":       {func(o *oidc.Options) { o.Audience = "other" }, ErrExpired},
		"user claim":   {func(o *oidc.Options) { o.UserClaim = "email" }, ErrExpired},
		"groups claim": {func(o *oidc.Options) { o.GroupsClaim = "roles" }, ErrExpired},
		"admin group":  {func(o *oidc.Options) { o.AdminGroup = "" }, ErrExpired},
	} {
		o := oidc.Options{Issuer: issuer.URL, Audience: "chronik", AdminGroup: "ops"}
		tc.change(&o)
		s.useProvider(t, o)
		s.wantBearer(t, name, session, tc.want)
	}
	s.o.Provider = nil
	s.Reload()
	s.wantBearer(t, "no provider", session, ErrExpired)
}

// An OIDC session token from an older release (0.2.0), which has no epoch or provider fingerprint, stays
// valid after an upgrade and can be revoked.
func TestProviderSessionOfLastRelease(t *testing.T) {
	t.Parallel()
	s, _ := withProvider(t)
	session, _, err := s.signSession(sessionClaims{Principal: "User:oidc:carol"}, providerSessionTime)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.EndSessions(t.Context(), s.wantBearer(t, "before", session, nil)); err != nil {
		t.Fatal(err)
	}
	s.wantBearer(t, "after", session, ErrExpired)
}

func TestProviderLogoutFailsInMixedCluster(t *testing.T) {
	t.Parallel()
	s := startOld(t)
	if _, err := s.log.Propose(t.Context(), meta.AgreeOn(5)); err != nil {
		t.Fatal(err)
	}
	if err := s.EndSessionsOf(t.Context(), s.root, "oidc:carol"); !errors.Is(err, ErrNotReady) {
		t.Errorf("got %v", err)
	}
	if s.Accounts().Version(auth.LogoutSpace, "User:oidc:carol") != 0 {
		t.Error("the logout was stored")
	}
}

//test:norace
func TestProviderLogoutsAreBounded(t *testing.T) {
	t.Parallel()
	s, issuer := withProvider(t)
	stored := fmt.Appendf(nil, `{"keep_until_ms":%d}`, s.Now().Add(logoutRetention).UnixMilli()) // JSON of an auth.Logout
	applied := s.log.applied
	s.log.applied = nil
	for i := range maxLogouts {
		if _, err := s.log.Propose(t.Context(), &meta.SetEntry{Space: "logouts", Key: fmt.Sprint("User:oidc:", i), Value: stored}); err != nil {
			t.Fatal(err)
		}
	}
	s.log.applied = applied
	s.Reload()
	if err := s.EndSessionsOf(t.Context(), s.root, "oidc:carol"); !errors.Is(err, auth.ErrInvalid) {
		t.Errorf("one too many: %v", err)
	}
	if err := s.EndSessionsOf(t.Context(), s.root, "oidc:0"); err != nil {
		t.Errorf("a user with an entry: %v", err)
	}
	s.add(logoutRetention)
	session := s.consoleLogin(t, issuer, "0")
	if err := s.EndSessionsOf(t.Context(), s.root, "oidc:carol"); err != nil {
		t.Fatalf("a day later: %v", err)
	}
	if n := len(maps.Collect(s.Accounts().Logouts())); n != maxLogouts-prunedPerLogout+1 {
		t.Errorf("%d entries are left", n)
	}
	s.elsewhere(t, &meta.SetEntry{Space: auth.LogoutSpace, Key: "User:oidc:0", Delete: true})
	s.Reload()
	s.wantBearer(t, "a newer session, after its user's entry was deleted", session, nil)
}

// A change fails if its caller is logged out after the change was authorized but before it is applied.
func TestProviderLogoutOvertakesChange(t *testing.T) {
	t.Parallel()
	s, issuer := withProvider(t)
	who := s.wantBearer(t, "before", s.consoleLogin(t, issuer, "carol", "groups", "ops"), nil)
	s.log.before = func() {
		if err := s.EndSessionsOf(t.Context(), s.root, "oidc:carol"); err != nil {
			t.Error(err)
		}
	}
	if _, err := s.CreateUser(t.Context(), who, UserSpec{Name: "mallory"}); !errors.Is(err, ErrExpired) {
		t.Errorf("got %v", err)
	}
}
