package security

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/oidc"
)

// Page holds the settings that a web page needs to redirect its user to the identity provider. Code is the
// authorization code that the provider sends back.
type (
	Page = oidc.Page
	Code = oidc.Code
)

// providerSessionTime is the session lifetime for an identity provider's user. It is short because the
// provider does not notify the cluster when it removes a user.
const providerSessionTime = time.Hour

// oauthBearer is the SASL mechanism that authenticates with a JWT.
const oauthBearer = "OAUTHBEARER"

// providerOutage is the error for an unreachable OIDC provider. It matches ErrProvider and auth.ErrRetryLogin.
type providerOutage struct{ error }

// Is implements errors.Is.
func (providerOutage) Is(target error) bool {
	return target == ErrProvider || target == auth.ErrRetryLogin
}

// providerError translates errors of package oidc into this package's errors.
func providerError(err error) error {
	switch {
	case errors.Is(err, oidc.ErrUnavailable):
		return providerOutage{err}
	case errors.Is(err, oidc.ErrNoPage):
		return fmt.Errorf("%w for the console: %w", ErrNoProvider, err)
	}
	for _, known := range [...]struct{ of, as error }{
		{oidc.ErrExpired, ErrExpired}, {oidc.ErrBusy, ErrTooManyLogins},
	} {
		if errors.Is(err, known.of) {
			return known.as
		}
	}
	return err
}

func (s *Service) jwt(ctx context.Context, token string, from netip.Addr) (*auth.Identity, error) {
	if s.o.Provider == nil {
		return nil, auth.ErrCredentials
	}
	who, err := s.o.Provider.Verify(ctx, token)
	if err != nil {
		if !errors.Is(err, oidc.ErrUnavailable) {
			s.auditLimited(Event{Event: "login_failed", Principal: "User:oidc:", Host: from, Detail: err.Error()})
		}
		return nil, providerError(err)
	}
	who.Host = from
	return who, nil
}

// LoginPage returns the settings for logging in at the identity provider. It returns ErrProvider if the
// provider is unreachable, and ErrNoProvider if none is configured.
func (s *Service) LoginPage(ctx context.Context) (Page, error) {
	if s.o.Provider == nil {
		return Page{}, ErrNoProvider
	}
	p, err := s.o.Provider.Page(ctx)
	return p, providerError(err)
}

// ExchangeCode redeems an authorization code at the identity provider and returns a cluster-wide session token.
func (s *Service) ExchangeCode(ctx context.Context, c Code) (token string, expires time.Time, err error) {
	if s.o.Provider == nil {
		return "", expires, ErrNoProvider
	}
	who, err := s.o.Provider.Exchange(ctx, c)
	if err != nil {
		return "", expires, providerError(err)
	}
	return s.signSession(sessionClaims{
		Principal: who.Principal, Roles: who.Roles, Epoch: s.Accounts().SessionEpoch(who.Principal), Provider: s.o.Provider.Fingerprint(),
	}, providerSessionTime)
}

// parseOAuthBearer returns the token and authorization ID in a SASL OAUTHBEARER message (RFC 7628).
func parseOAuthBearer(message []byte) (token, authzID string, err error) {
	parts := strings.Split(string(message), "\x01")
	header, ok := strings.CutPrefix(parts[0], "n,")
	authzID, ok2 := strings.CutSuffix(header, ",")
	if !ok || !ok2 || len(parts) < 4 || parts[len(parts)-1] != "" || parts[len(parts)-2] != "" {
		return "", "", fmt.Errorf("%w: expected n,,^Aauth=Bearer TOKEN^A^A", auth.ErrSASL)
	}
	for _, pair := range parts[1 : len(parts)-2] {
		if value, ok := strings.CutPrefix(pair, "auth="); ok {
			scheme, text, _ := strings.Cut(value, " ")
			if token != "" || !strings.EqualFold(scheme, "bearer") {
				return "", "", fmt.Errorf("%w: expected one auth=Bearer TOKEN", auth.ErrSASL)
			}
			token = strings.TrimSpace(text)
		}
	}
	return token, strings.TrimPrefix(authzID, "a="), nil
}

func (s *Service) authenticateOAuthBearer(ctx context.Context, message []byte, from netip.Addr) (*auth.Identity, error) {
	token, authzID, err := parseOAuthBearer(message)
	if err != nil {
		return nil, err
	}
	who, err := s.jwt(ctx, token, from)
	if err == nil && authzID != "" && "User:"+oidc.Prefix+authzID != who.Principal && "User:"+authzID != who.Principal {
		return nil, fmt.Errorf("%w: the authorization id must match the authenticated user", auth.ErrSASL)
	}
	return who, err
}

// signSession creates a session token that every node accepts.
func (s *Service) signSession(c sessionClaims, lifetime time.Duration) (token string, expires time.Time, err error) {
	keys := s.keys("login")
	if len(keys) == 0 {
		return "", expires, fmt.Errorf("%w: sessions require a secret file; start the node with --secret-file", ErrForbidden)
	}
	expires = s.o.Now().Add(lifetime).Truncate(time.Second)
	c.Expires = expires.Unix()
	claims := base64.RawURLEncoding.EncodeToString(auth.Encode(c))
	return sessionPrefix + claims + "." + base64.RawURLEncoding.EncodeToString(hmacSHA256(keys[0], claims)), expires, nil
}
