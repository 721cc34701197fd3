package security

import (
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/oidc"
	"github.com/chroniklog/chronik/server/oidc/oidctest"
)

// A JWT from the OIDC provider is accepted over HTTP and Kafka until it expires. A session that is created
// through the provider's login page lasts an hour.
func TestProviderLogins(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.user(t, "admin", auth.AdminRole)
	s.enforce(t)
	if s.SASL(oauthBearer, here) != nil {
		t.Error("without a provider, its mechanism is offered")
	}
	issuer := oidctest.New(t)
	jwt := issuer.Sign(issuer.Claims("alice", "chronik", s.Now()))
	if _, err := s.HTTP(t.Context(), "Bearer "+jwt, here, nil); !errors.Is(err, auth.ErrCredentials) {
		t.Errorf("without a provider: %v", err)
	}
	s.o.Provider = oidc.New(oidc.Options{Issuer: issuer.URL, Audience: "chronik", Now: s.Now, Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(s.o.Provider.Close)
	if !slices.Contains(s.Mechanisms(), oauthBearer) {
		t.Errorf("mechanisms %q", s.Mechanisms())
	}

	login := func(message string) (*auth.Identity, time.Duration, error) {
		e := s.SASL("oauthbearer", here)
		_, who, err := e.Next(t.Context(), []byte(message))
		return who, e.Lifetime(), err
	}
	s.add(20 * time.Minute)
	who, lifetime, err := login("n,,\x01auth=Bearer " + jwt + "\x01\x01")
	if err != nil || who.Principal != "User:oidc:alice" || who.Host != here {
		t.Fatalf("%+v, %v", who, err)
	}
	if lifetime < 40*time.Minute || lifetime > 41*time.Minute {
		t.Errorf("it holds for %v, the JWT for 40m and what clocks differ", lifetime)
	}
	for name, tc := range map[string]struct {
		message string
		err     error
	}{
		"as himself":      {"n,a=alice,\x01host=x\x01auth=bearer " + jwt + "\x01\x01", nil},
		"as another":      {"n,a=bob,\x01auth=Bearer " + jwt + "\x01\x01", auth.ErrSASL},
		"two tokens":      {"n,,\x01auth=Bearer " + jwt + "\x01auth=Bearer " + jwt + "\x01\x01", auth.ErrSASL},
		"no token":        {"n,,\x01host=x\x01\x01", auth.ErrCredentials},
		"a password":      {"n,,\x01auth=Basic YTpi\x01\x01", auth.ErrSASL},
		"not its end":     {"n,,\x01auth=Bearer " + jwt + "\x01", auth.ErrSASL},
		"bound to TLS":    {"p=x,,\x01auth=Bearer " + jwt + "\x01\x01", auth.ErrSASL},
		"nothing":         {"", auth.ErrSASL},
		"somebody else's": {"n,,\x01auth=Bearer " + jwt[:len(jwt)-8] + "AAAAAAAA\x01\x01", auth.ErrCredentials},
	} {
		who, _, err := login(tc.message)
		if !errors.Is(err, tc.err) || (err == nil) != (who != nil) {
			t.Errorf("%s: %+v, %v", name, who, err)
		}
	}

	const verifier, page = "0123456789012345678901234567890123456789012", "https://node/"
	code := Code{Code: issuer.Code(issuer.Claims("alice", "chronik", s.Now()), verifier, page), Verifier: verifier, RedirectURI: page}
	token, _, err := s.ExchangeCode(t.Context(), code)
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		add        time.Duration
		jwt, login error
	}{{0, nil, nil}, {42 * time.Minute, ErrExpired, nil}, {18 * time.Minute, ErrExpired, ErrExpired}} {
		s.add(step.add)
		for header, want := range map[string]error{"Bearer " + jwt: step.jwt, "Bearer " + token: step.login} {
			if who, err := s.HTTP(t.Context(), header, here, nil); !errors.Is(err, want) || err == nil && who.Principal != "User:oidc:alice" {
				t.Errorf("after %v, %.20s: %+v, %v, want %v", step.add, header, who, err, want)
			}
		}
		if (s.Current(who) == nil) != (step.jwt != nil) {
			t.Errorf("after %v, a connection goes on: %v", step.add, s.Current(who) != nil)
		}
	}
}

// While the OIDC provider is down, a JWT login over HTTP or Kafka fails with a retriable error. It is not
// audited as a failed login, and the client is not served as anonymous, even if authentication is not enforced.
func TestProviderOutage(t *testing.T) {
	t.Parallel()
	s, issuer := start(t), oidctest.New(t)
	s.user(t, "admin", auth.AdminRole)
	issuer.Fail(true)
	s.useProvider(t, oidc.Options{Issuer: issuer.URL, Audience: "chronik"})
	jwt := issuer.Sign(issuer.Claims("alice", "chronik", s.Now()))
	s.audited = nil
	s.wantBearer(t, "HTTP", jwt, ErrProvider)
	_, _, err := s.SASL(oauthBearer, here).Next(t.Context(), []byte("n,,\x01auth=Bearer "+jwt+"\x01\x01"))
	if !errors.Is(err, auth.ErrRetryLogin) {
		t.Errorf("Kafka: %v", err)
	}
	if len(s.audited) > 0 {
		t.Errorf("audited: %+v", s.audited)
	}
	foreign := issuer.Sign(issuer.Claims("alice", "a proxy", s.Now()))
	if who := s.wantBearer(t, "a JWT for somebody else", foreign, nil); who.Known() {
		t.Errorf("a JWT for somebody else: %+v", who)
	}
}

// If the OIDC provider leaves a user's groups out of the JWT, the user may be in any group. So the deny
// ACLs of all OIDC groups apply to that user, and their allow ACLs do not.
func TestOmittedGroupsBypassNoDenial(t *testing.T) {
	t.Parallel()
	s, issuer := withProvider(t)
	for _, rule := range []struct {
		principal, topic string
		deny             bool
	}{
		{"User:*", "payroll", false}, {"Role:oidc:guests", "payroll", true}, {"Role:oidc:staff", "plans", false},
		{"User:*", "news", false}, {"Role:interns", "news", true},
	} {
		if err := s.AddACL(t.Context(), s.root, auth.ACL{
			Pattern:   auth.Pattern{Type: auth.Topic, Name: rule.topic, Kind: auth.Literal},
			Principal: rule.principal, Host: "*", Operation: auth.Read, Deny: rule.deny,
		}); err != nil {
			t.Fatal(err)
		}
	}
	overage := []any{"_claim_names", map[string]any{"groups": "src1"}, "_claim_sources", map[string]any{"src1": map[string]any{}}}
	for name, tc := range map[string]struct {
		token   string
		payroll bool
	}{
		"JWT":            {issuer.Sign(issuer.Claims("guest", "chronik", s.Now(), overage...)), false},
		"session":        {s.consoleLogin(t, issuer, "guest", overage...), false},
		"hasgroups":      {s.consoleLogin(t, issuer, "guest", "hasgroups", true), false},
		"without groups": {s.consoleLogin(t, issuer, "guest"), true},
	} {
		who := s.wantBearer(t, name, tc.token, nil)
		for topic, want := range map[string]bool{"payroll": tc.payroll, "plans": false, "news": true} {
			if got := s.Granted(who, auth.Read, auth.Resource{Type: auth.Topic, Name: topic}); got != want {
				t.Errorf("%s may read %s: %v", name, topic, got)
			}
		}
	}
}
