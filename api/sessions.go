package api

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/security"
)

// providerSecurity logs in users of an OpenID Connect provider.
type providerSecurity interface {
	LoginPage(ctx context.Context) (security.Page, error)
	ExchangeCode(ctx context.Context, c security.Code) (token string, expires time.Time, err error)
}

// DescribeOIDCLogin implements GET /v1/login/oidc.
func (s *Server) DescribeOIDCLogin(
	ctx context.Context, _ gen.DescribeOIDCLoginRequestObject,
) (gen.DescribeOIDCLoginResponseObject, error) {
	p, err := s.security.LoginPage(ctx)
	return gen.DescribeOIDCLogin200JSONResponse{
		AuthorizationEndpoint: p.AuthorizationEndpoint, ClientId: p.ClientID, Scope: strings.Join(p.Scopes, " "),
	}, err
}

// ExchangeOIDCCode implements POST /v1/login/oidc.
func (s *Server) ExchangeOIDCCode(
	ctx context.Context, req gen.ExchangeOIDCCodeRequestObject,
) (gen.ExchangeOIDCCodeResponseObject, error) {
	token, expires, err := s.security.ExchangeCode(ctx, security.Code{
		Code: req.Body.Code, Verifier: req.Body.CodeVerifier, RedirectURI: req.Body.RedirectUri,
	})
	return gen.ExchangeOIDCCode201JSONResponse{Token: token, ExpiresAt: expires.UTC()}, err
}

// deleteLogins implements DELETE /v1/logins/{user}.
func (s *Server) deleteLogins(w http.ResponseWriter, r *http.Request) error {
	if s.ext.sessions == nil {
		return problem.Errorf(problem.CodeNotFound, "this node does not support revoking other users' sessions")
	}
	name, err := request.PathParam(r, "user")
	if err != nil {
		return err
	}
	if err := s.ext.sessions.EndSessionsOf(r.Context(), identityOf(r.Context()), name); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// WhoAmI implements GET /v1/login.
func (s *Server) WhoAmI(ctx context.Context, _ gen.WhoAmIRequestObject) (gen.WhoAmIResponseObject, error) {
	if s.security == nil { // authentication is not enabled
		return gen.WhoAmI200JSONResponse{Principal: auth.Anonymous, Roles: []string{}}, nil
	}
	who, a := identityOf(ctx), s.security.Accounts()
	return gen.WhoAmI200JSONResponse{
		Principal: who.Principal, Roles: nonNil(who.Roles), Token: optional(who.Token), ExpiresAt: unixTime(who.ExpiresMs),
		Enforced: s.authz.LoginRequired(), Accounts: a.Populated(),
	}, nil
}

// LogIn implements POST /v1/login.
func (s *Server) LogIn(ctx context.Context, _ gen.LogInRequestObject) (gen.LogInResponseObject, error) {
	token, expires, err := s.security.Session(identityOf(ctx))
	return gen.LogIn201JSONResponse{Token: token, ExpiresAt: expires.UTC()}, err
}

// LogOutEverywhere implements DELETE /v1/login.
func (s *Server) LogOutEverywhere(
	ctx context.Context, _ gen.LogOutEverywhereRequestObject,
) (gen.LogOutEverywhereResponseObject, error) {
	return gen.LogOutEverywhere204Response{}, s.security.EndSessions(ctx, identityOf(ctx))
}
