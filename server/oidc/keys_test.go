package oidc

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/oidc/oidctest"
)

func (s *setup) want(t *testing.T, what, jwt string, want error) {
	t.Helper()
	if who, err := s.Verify(t.Context(), jwt); !errors.Is(err, want) || (err == nil) != (who != nil) {
		t.Errorf("%s: %+v, %v, want %v", what, who, err, want)
	}
}

// A JWT is retriable exactly if it may be valid.
func TestOutageIsNotWrongCredentials(t *testing.T) {
	t.Parallel()
	s := start(t, nil)
	good := s.jwt()
	s.want(t, "at first", good, nil)
	s.issuer.Rotate()
	rotated := s.jwt()
	s.want(t, "a new key, just after a fetch", rotated, ErrUnavailable)

	s.issuer.Fail(true)
	s.add(askEvery)
	s.want(t, "a new key, during an outage", rotated, ErrUnavailable)
	s.want(t, "a known key", good, nil)
	s.want(t, "a known key and a wrong signature", good[:len(good)-8]+"AAAAAAAA", auth.ErrCredentials)
	s.want(t, "older than the key list", s.jwt("iat", s.Now().Add(-time.Hour).Unix()), auth.ErrCredentials)
	s.want(t, "another audience", s.jwt("aud", "grafana"), auth.ErrCredentials)
	s.want(t, "another issuer", s.jwt("iss", "https://other.example"), auth.ErrCredentials)
	s.want(t, "expired", s.jwt("exp", s.Now().Add(-time.Hour).Unix()), ErrExpired)
	s.want(t, "not a JWT", "secret", auth.ErrCredentials)

	s.issuer.Fail(false)
	s.add(firstEvery)
	s.want(t, "after the outage", rotated, nil)
	s.add(askEvery)
	s.want(t, "a key that a fresh list lacks", good, auth.ErrCredentials)
}

// A code can be used only once, so its exchange does not wait for the next fetch.
func TestExchangeFetchesNewKey(t *testing.T) {
	t.Parallel()
	s := start(t, nil)
	s.want(t, "at first", s.jwt(), nil)
	s.issuer.Rotate()
	if _, err := s.Exchange(t.Context(), s.code(s.issuer, "chronik")); err != nil {
		t.Error(err)
	}
}

func (s *setup) code(issuer *oidctest.Issuer, client string) Code {
	const verifier, page = "0123456789012345678901234567890123456789012", "https://node/"
	return Code{Code: issuer.Code(issuer.Claims("alice", client, s.Now()), verifier, page), Verifier: verifier, RedirectURI: page}
}

func TestTemporaryExchangeErrors(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		status int
		code   string
		want   bool
	}{
		{400, "invalid_grant", false}, {401, "invalid_client", false}, {400, "temporarily_unavailable", true}, {429, "", true}, {503, "", true},
	} {
		if temporary(&oauth2.RetrieveError{Response: &http.Response{StatusCode: tc.status}, ErrorCode: tc.code}) != tc.want {
			t.Errorf("%+v", tc)
		}
	}
}
