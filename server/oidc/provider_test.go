package oidc

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"go.uber.org/goleak"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/oidc/oidctest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// clock is turned by hand.
type clock struct {
	mu  sync.Mutex
	now time.Time
}

func (c *clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

func (c *clock) add(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

type setup struct {
	*Provider
	*clock
	issuer *oidctest.Issuer
	log    *bytes.Buffer // read it after Close
}

func start(t *testing.T, change func(*Options)) *setup {
	t.Helper()
	s := &setup{issuer: oidctest.New(t), clock: &clock{now: time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)}, log: new(bytes.Buffer)}
	o := Options{Issuer: s.issuer.URL, Audience: "chronik", Now: s.Now, Logger: slog.New(slog.NewTextHandler(s.log, nil))}
	if change != nil {
		change(&o)
	}
	s.Provider = New(o)
	t.Cleanup(s.Provider.Close)
	return s
}

func (s *setup) jwt(more ...any) string {
	return s.issuer.Sign(s.issuer.Claims("alice", "chronik", s.Now(), more...))
}

// Only what the provider has signed for us, and what holds now, proves anybody.
func TestVerify(t *testing.T) {
	t.Parallel()
	s := start(t, func(o *Options) { o.AdminGroup = "operators" })
	other := oidctest.New(t)
	claims := s.issuer.Claims("alice", "chronik", s.Now())
	key, kid := s.issuer.Key()
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		t.Fatal(err)
	}
	foreign, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	named := func(alg jose.SignatureAlgorithm, key any) string {
		return oidctest.Sign(t, jose.SigningKey{Algorithm: alg, Key: jose.JSONWebKey{Key: key, KeyID: kid}}, claims)
	}
	payload, err := json.Marshal(claims)
	if err != nil {
		t.Fatal(err)
	}
	unsigned := func(alg string) string {
		return base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"`+alg+`"}`)) + "." + base64.RawURLEncoding.EncodeToString(payload) + "."
	}
	at := func(d time.Duration) int64 { return s.Now().Add(d).Unix() }
	good := s.jwt()
	for name, tc := range map[string]struct {
		jwt string
		err error
	}{
		"right":                       {good, nil},
		"for several":                 {s.jwt("aud", []string{"grafana", "chronik"}), nil},
		"ended within the skew":       {s.jwt("exp", at(-59*time.Second)), nil},
		"begins within the skew":      {s.jwt("nbf", at(59*time.Second)), nil},
		"alg none":                    {unsigned("none"), auth.ErrCredentials},
		"alg None":                    {unsigned("None"), auth.ErrCredentials},
		"no signature":                {unsigned("ES256"), auth.ErrCredentials},
		"HS256 by the public key":     {named(jose.HS256, public), auth.ErrCredentials},
		"somebody's key of that name": {named(jose.RS256, foreign), auth.ErrCredentials},
		"another issuer's":            {other.Sign(other.Claims("alice", "chronik", s.Now())), auth.ErrCredentials},
		"another issuer's name":       {s.jwt("iss", other.URL), auth.ErrCredentials},
		"no issuer":                   {s.jwt("iss", nil), auth.ErrCredentials},
		"another audience":            {s.jwt("aud", "grafana"), auth.ErrCredentials},
		"no audience":                 {s.jwt("aud", nil), auth.ErrCredentials},
		"no exp":                      {s.jwt("exp", nil), auth.ErrCredentials},
		"expired":                     {s.jwt("exp", at(-time.Minute)), ErrExpired},
		"not valid yet":               {s.jwt("nbf", at(2*time.Minute)), auth.ErrCredentials},
		"changed":                     {good[:len(good)-8] + "AAAAAAAA", auth.ErrCredentials},
		"no subject":                  {s.jwt("sub", nil), auth.ErrCredentials},
		"a line break in the name":    {s.jwt("sub", "alice\nbob"), auth.ErrCredentials},
		"a long name":                 {s.jwt("sub", strings.Repeat("a", maxName+1)), auth.ErrCredentials},
		"nothing":                     {"", auth.ErrCredentials},
	} {
		who, err := s.Verify(t.Context(), tc.jwt)
		if !errors.Is(err, tc.err) || (err == nil) != (tc.err == nil) {
			t.Errorf("%s: %+v, %v", name, who, err)
		}
		if err == nil && (who.Principal != "User:oidc:alice" || !who.External || who.Admin() || who.ExpiresMs <= s.Now().UnixMilli()) {
			t.Errorf("%s: %+v", name, who)
		}
	}
	s.Close()
	if log := s.log.String(); !strings.Contains(log, "level=WARN") || strings.Contains(log, good) {
		t.Errorf("logged: %s", log)
	}
}

// Without an audience every application's tokens would do.
func TestNoAudience(t *testing.T) {
	t.Parallel()
	s := start(t, func(o *Options) { o.Audience = "" })
	for _, audience := range []any{nil, "", "chronik"} {
		if who, err := s.Verify(t.Context(), s.jwt("aud", audience)); !errors.Is(err, auth.ErrCredentials) {
			t.Errorf("for %v: %+v, %v", audience, who, err)
		}
	}
}

func TestClaims(t *testing.T) {
	t.Parallel()
	s := start(t, func(o *Options) { o.UserClaim, o.GroupsClaim, o.AdminGroup = "email", "realm.roles", "operators" })
	for name, tc := range map[string]struct {
		claims []any
		who    string
		roles  []string
	}{
		"groups":      {[]any{"email", "a@b", "realm", map[string]any{"roles": []any{"dev", 7}}}, "User:oidc:a@b", []string{"oidc:dev", "oidc:7"}},
		"one":         {[]any{"email", "a@b", "realm.roles", "dev"}, "User:oidc:a@b", []string{"oidc:dev"}},
		"admin group": {[]any{"email", "a@b", "realm.roles", []string{"operators"}}, "User:oidc:a@b", []string{"oidc:operators", "admin"}},
		// A group of that name is no role of ours.
		"named admin": {[]any{"email", "a@b", "realm.roles", "admin"}, "User:oidc:a@b", []string{"oidc:admin"}},
		"none":        {[]any{"email", "a@b", "email_verified", true}, "User:oidc:a@b", nil},
		"unverified":  {[]any{"email", "a@b", "email_verified", false}, "", nil},
		"no email":    {nil, "", nil},
	} {
		who, err := s.Verify(t.Context(), s.jwt(tc.claims...))
		if tc.who == "" {
			if !errors.Is(err, auth.ErrCredentials) {
				t.Errorf("%s: %+v, %v", name, who, err)
			}
			continue
		}
		if err != nil || who.Principal != tc.who || !slices.Equal(who.Roles, tc.roles) {
			t.Errorf("%s: %+v, %v", name, who, err)
		}
	}
}

// A new key is asked for once a minute, whoever sends how many unknown ones, and a
// key that is gone holds for an hour at most.
func TestKeysChange(t *testing.T) {
	t.Parallel()
	s := start(t, nil)
	old := s.jwt()
	fine := func(jwt string) bool {
		t.Helper()
		_, err := s.Verify(t.Context(), jwt)
		return err == nil
	}
	if !fine(old) || s.issuer.Asked() != 1 {
		t.Fatalf("at first: asked %d times", s.issuer.Asked())
	}
	s.issuer.Rotate()
	fresh := s.jwt()
	for range 10 {
		if fine(fresh) {
			t.Error("a key is known that nobody has asked for")
		}
	}
	if n := s.issuer.Asked(); n != 1 {
		t.Errorf("asked %d times within a minute", n)
	}
	s.add(askEvery)
	var all sync.WaitGroup
	for range 10 { // at once: they wait for one answer
		all.Go(func() {
			if _, err := s.Verify(t.Context(), fresh); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if n := s.issuer.Asked(); n != 2 || fine(old) {
		t.Errorf("asked %d times; the old key holds: %v", n, fine(old))
	}

	s.issuer.Rotate()
	s.add(keptFor)
	fresh = s.issuer.Sign(s.issuer.Claims("alice", "chronik", s.Now()))
	if !fine(fresh) {
		t.Error("the newest key is not known")
	}
}

// A provider that is down keeps nobody from starting; when it comes, it is asked. And
// when it goes, those log in whose key is known.
func TestProviderIsDown(t *testing.T) {
	t.Parallel()
	s := start(t, nil)
	s.issuer.Fail(true)
	down := New(s.o) // the provider of another node
	defer down.Close()
	if _, err := down.Verify(t.Context(), s.jwt()); !errors.Is(err, ErrUnavailable) {
		t.Errorf("while it is down: %v", err)
	}
	if _, err := down.Page(t.Context()); !errors.Is(err, ErrUnavailable) {
		t.Errorf("a page, while it is down: %v", err)
	}
	s.issuer.Fail(false)
	s.add(firstEvery)
	if _, err := down.Verify(t.Context(), s.jwt()); err != nil {
		t.Errorf("when it has come: %v", err)
	}
	s.issuer.Fail(true)
	s.add(keptFor)
	for range 2 {
		if _, err := down.Verify(t.Context(), s.jwt()); err != nil {
			t.Errorf("when it has gone: %v", err)
		}
	}
}

// A page's code proves its user, with what only the page knows.
func TestExchange(t *testing.T) {
	t.Parallel()
	s := start(t, nil)
	const verifier, page = "a verifier that only the page knows, of 43 letters", "https://node/login"
	if got, err := s.Page(t.Context()); err != nil || got.AuthorizationEndpoint != s.issuer.URL+"/authorize" || got.ClientID != "chronik" {
		t.Errorf("%+v, %v", got, err)
	}
	for name, tc := range map[string]struct {
		change func(*Code)
		claims []any
		err    error
	}{
		"right":              {func(*Code) {}, nil, nil},
		"another verifier":   {func(c *Code) { c.Verifier += "x" }, nil, auth.ErrCredentials},
		"another page":       {func(c *Code) { c.RedirectURI = "https://other/" }, nil, auth.ErrCredentials},
		"another code":       {func(c *Code) { c.Code = "x" }, nil, auth.ErrCredentials},
		"a token for nobody": {func(*Code) {}, []any{"sub", ""}, auth.ErrCredentials},
	} {
		c := Code{Code: s.issuer.Code(s.issuer.Claims("alice", "chronik", s.Now(), tc.claims...), verifier, page), Verifier: verifier, RedirectURI: page}
		tc.change(&c)
		who, err := s.Exchange(t.Context(), c)
		if !errors.Is(err, tc.err) || err == nil && who.Principal != "User:oidc:alice" {
			t.Errorf("%s: %+v, %v", name, who, err)
		}
		if err == nil {
			if _, err := s.Exchange(t.Context(), c); !errors.Is(err, auth.ErrCredentials) {
				t.Errorf("%s, once more: %v", name, err)
			}
		}
	}
	for range maxExchanges {
		s.exchange <- struct{}{}
	}
	if _, err := s.Exchange(t.Context(), Code{}); !errors.Is(err, ErrBusy) {
		t.Errorf("too many: %v", err)
	}
}

func TestPrivate(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]bool{
		"https://id.example/keys": true, "http://127.0.0.1:1/": true, "http://[::1]:1/": true, "http://localhost/": true,
		"http://id.example/keys": false, "http://127.0.0.1.example/": false, "file:///etc/passwd": false, "": false, "https:/keys": false,
	} {
		if private(address) != want {
			t.Errorf("%q: %v", address, !want)
		}
	}
}
