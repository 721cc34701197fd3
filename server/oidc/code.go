package oidc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/chroniklog/chronik/server/auth"
)

// maxExchanges bounds the codes that are exchanged at once: whoever wants to log in
// can have us ask the provider.
const maxExchanges = 32

// Page is what a web page needs to send its user to the provider. It makes state
// and PKCE's verifier itself, so that any node can exchange the code.
type Page struct {
	AuthorizationEndpoint, ClientID string
	Scopes                          []string
}

// Page tells where users log in: ErrUnavailable, ErrNoPage.
func (p *Provider) Page(ctx context.Context) (Page, error) {
	i, err := p.issuer(ctx)
	if err != nil {
		return Page{}, err
	}
	return Page{AuthorizationEndpoint: i.endpoint.AuthURL, ClientID: p.o.ClientID, Scopes: p.scopes()}, nil
}

// scopes begin with openid: without it the provider returns no ID token.
func (p *Provider) scopes() []string {
	list := []string{oidc.ScopeOpenID}
	for _, scope := range strings.Fields(strings.ReplaceAll(cmp.Or(p.o.Scopes, "profile email"), ",", " ")) {
		if !slices.Contains(list, scope) {
			list = append(list, scope)
		}
	}
	return list
}

// issuer waits for the provider's first answer.
func (p *Provider) issuer(ctx context.Context) (*issuer, error) {
	if p.known.Load() == nil {
		if asking := p.refresh(false); asking != nil {
			select {
			case <-asking:
			case <-ctx.Done():
				return nil, context.Cause(ctx)
			}
		}
	}
	i := p.known.Load()
	switch {
	case i == nil:
		return nil, ErrUnavailable
	case i.endpoint.AuthURL == "":
		return nil, ErrNoPage
	}
	return i, nil
}

// Code is what the provider has given a page, with what the page has made for it.
type Code struct{ Code, Verifier, RedirectURI string }

// Exchange proves the user whom a code is for: auth.ErrCredentials, ErrUnavailable,
// ErrBusy, ErrNoPage.
func (p *Provider) Exchange(ctx context.Context, c Code) (*auth.Identity, error) {
	i, err := p.issuer(ctx)
	if err != nil {
		return nil, err
	}
	select {
	case p.exchange <- struct{}{}:
		defer func() { <-p.exchange }()
	default:
		return nil, ErrBusy
	}
	config := oauth2.Config{ClientID: p.o.ClientID, Endpoint: i.endpoint, RedirectURL: c.RedirectURI}
	config.Endpoint.AuthStyle = oauth2.AuthStyleInParams // only the id
	if p.o.ClientSecretFile != "" {
		if config.ClientSecret, err = ReadClientSecret(p.o.ClientSecretFile); err != nil {
			p.complain("nobody can log in by the identity provider's page", err)
			return nil, ErrUnavailable
		}
		config.Endpoint.AuthStyle = i.style
	}
	client, err := p.newClient("")
	if err != nil {
		p.complain("nobody can log in by the identity provider's page", err)
		return nil, ErrUnavailable
	}
	token, err := config.Exchange(oidc.ClientContext(ctx, client), c.Code, oauth2.VerifierOption(c.Verifier))
	var refused *oauth2.RetrieveError
	switch {
	case errors.As(err, &refused) && !temporary(refused):
		p.complain("the identity provider refuses a login", fmt.Errorf("%s %s", refused.ErrorCode, refused.ErrorDescription))
		return nil, auth.ErrCredentials
	case err != nil:
		p.complain("the identity provider does not answer a login", err)
		return nil, ErrUnavailable
	}
	jwt, _ := token.Extra("id_token").(string)
	// The code is used up, so a new signing key has to be fetched now.
	return p.verify(ctx, jwt, []string{p.o.ClientID}, true)
}

// temporary reports whether the token endpoint failed without judging the code.
func temporary(err *oauth2.RetrieveError) bool {
	status := err.Response.StatusCode
	return status >= http.StatusInternalServerError || status == http.StatusTooManyRequests || status == http.StatusRequestTimeout ||
		err.ErrorCode == "temporarily_unavailable" || err.ErrorCode == "server_error"
}
