package oidc

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/server/oidc/oidctest"
)

func writeFile(t *testing.T, name, text string) string {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestCAAndTokenFiles(t *testing.T) {
	t.Parallel()
	issuer, dir := oidctest.NewKubernetes(t, "first"), t.TempDir()
	ca, token := writeFile(t, filepath.Join(dir, "ca"), issuer.CA()), writeFile(t, filepath.Join(dir, "token"), "\ufefffirst\r\n")
	with := func(ca, token string) *setup {
		s := start(t, func(o *Options) { o.Issuer, o.CAFile, o.TokenFile = issuer.Name(), ca, token })
		s.issuer = issuer
		return s
	}
	s := with(ca, token)
	s.want(t, "both", s.jwt(), nil)
	with("", token).want(t, "no CA", s.jwt(), ErrUnavailable)
	with(ca, "").want(t, "no token", s.jwt(), ErrUnavailable)
	if _, err := s.Page(t.Context()); !errors.Is(err, ErrNoPage) {
		t.Errorf("the login page: %v", err)
	}

	issuer.Rotate()
	issuer.RequireToken("second")
	writeFile(t, token, "second")
	writeFile(t, ca, "")
	s.add(askEvery)
	s.want(t, "an empty CA file", s.jwt(), ErrUnavailable)
	writeFile(t, ca, issuer.CA())
	s.add(firstEvery)
	s.want(t, "renewed files", s.jwt(), nil)

	for _, text := range []string{"", "Bearer x", "a\nb", issuer.CA()} {
		if _, err := ReadToken(writeFile(t, token, text)); err == nil {
			t.Errorf("%q is a token", text)
		}
	}
}

func TestWhoGetsTheToken(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		issuer, ca, to string
		want           bool
	}{
		{"https://id.example", "", "https://ID.example:443/keys", true},
		{"https://id.example", "", "https://id.example:8443/keys", false},
		{"https://id.example", "", "https://cdn.example/keys", false},
		{"https://id.example", "ca.crt", "https://192.0.2.1:6443/keys", true},
		{"https://id.example", "ca.crt", "http://localhost/keys", false},
		{"http://localhost", "ca.crt", "https://id.example/keys", false},
	} {
		if (&Provider{o: Options{Issuer: tc.issuer, CAFile: tc.ca, TokenFile: "token"}}).getsToken(tc.to) != tc.want {
			t.Errorf("%+v", tc)
		}
	}
}

// The token reaches the key endpoint that the issuer names, but not a plaintext endpoint,
// the target of a redirect or the token endpoint.
func TestTokenStaysWithTheIssuer(t *testing.T) {
	t.Parallel()
	keys, dir := oidctest.NewKubernetes(t, "secret"), t.TempDir()
	ca, token := writeFile(t, filepath.Join(dir, "ca"), keys.CA()), writeFile(t, filepath.Join(dir, "token"), "secret")
	var leaked atomic.Bool
	spy := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			leaked.Store(true)
		}
	})
	plain, other := httptest.NewServer(spy), httptest.NewTLSServer(spy) // all TLS test servers share one certificate
	t.Cleanup(plain.Close)
	t.Cleanup(other.Close)
	for _, tc := range []struct {
		name, keys, login string
		want              error
	}{
		{"keys on another host", keys.URL + "/keys", other.URL, nil},
		{"a placeholder for the login page", keys.URL + "/keys", "urn:kubernetes:programmatic_authorization", nil},
		{"plaintext", plain.URL, other.URL, ErrUnavailable},
		{"redirect", "", other.URL, ErrUnavailable},
	} {
		issuer := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			self, from := "https://"+r.Host, tc.keys
			if r.URL.Path == "/moved" {
				http.Redirect(w, r, other.URL, http.StatusFound)
				return
			}
			if from == "" {
				from = self + "/moved"
			}
			fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%q,"authorization_endpoint":%q,"token_endpoint":%[3]q}`, self, from, tc.login)
		}))
		t.Cleanup(issuer.Close)
		s := start(t, func(o *Options) { o.Issuer, o.CAFile, o.TokenFile = issuer.URL, ca, token })
		s.want(t, tc.name, keys.Sign(keys.Claims("alice", "chronik", s.Now(), "iss", issuer.URL)), tc.want)
		if _, err := s.Exchange(t.Context(), Code{}); err == nil || leaked.Load() {
			t.Errorf("%s: exchange: %v; the token has leaked: %v", tc.name, err, leaked.Load())
		}
	}
}
