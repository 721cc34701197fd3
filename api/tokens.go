package api

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/security"
)

func grantsJSON(scope []auth.Grant) *[]gen.Grant {
	if len(scope) == 0 {
		return nil
	}
	out := make([]gen.Grant, len(scope))
	for i, g := range scope {
		out[i] = gen.Grant{Type: g.Pattern.Type.String(), Name: g.Pattern.Name, Pattern: patternJSON(g.Pattern.Kind)}
		for _, op := range g.Operations {
			out[i].Operations = append(out[i].Operations, op.String())
		}
	}
	return &out
}

// ListTokens implements GET /v1/tokens.
func (s *Server) ListTokens(ctx context.Context, _ gen.ListTokensRequestObject) (gen.ListTokensResponseObject, error) {
	who := identityOf(ctx)
	out := gen.ListTokens200JSONResponse{Tokens: []gen.Token{}}
	for _, t := range s.security.Accounts().Tokens() {
		// The scopes and notes of other tokens name resources that a scoped token may not describe.
		if who.Admin() || t.Owner == who.User() && (len(who.Scope) == 0 || t.ID == who.Token) {
			out.Tokens = append(out.Tokens, gen.Token{
				Id: t.ID, Owner: t.Owner, Note: optional(t.Note), Scope: grantsJSON(t.Scope),
				CreatedAt: time.UnixMilli(t.CreatedMs).UTC(), ExpiresAt: unixTime(t.ExpiresMs),
			})
		}
	}
	return out, nil
}

// CreateToken implements POST /v1/tokens.
func (s *Server) CreateToken(ctx context.Context, req gen.CreateTokenRequestObject) (gen.CreateTokenResponseObject, error) {
	body := deref(req.Body)
	spec := security.TokenSpec{Owner: deref(body.Owner), Note: deref(body.Note)}
	for _, g := range deref(body.Scope) {
		p, err := parsePattern(g.Type, g.Name, g.Pattern)
		if err != nil {
			return nil, err
		}
		grant := auth.Grant{Pattern: p}
		for _, name := range g.Operations {
			op, err := auth.ParseOperation(name)
			if err != nil {
				return nil, problem.InvalidField("scope.operations", "%s", err)
			}
			grant.Operations = append(grant.Operations, op)
		}
		spec.Scope = append(spec.Scope, grant)
	}
	switch seconds := body.ExpiresInSeconds; {
	case seconds == nil:
	case *seconds == 0:
		spec.Expires = security.Never
	case *seconds > maxTokenSeconds:
		return nil, problem.InvalidField("expires_in_seconds", "expected at most %d, or 0 for a token that never expires", maxTokenSeconds)
	default:
		spec.Expires = time.Duration(*seconds) * time.Second
	}
	token, t, err := s.security.CreateToken(ctx, identityOf(ctx), spec)
	if err != nil {
		return nil, err
	}
	return gen.CreateToken201JSONResponse{Id: t.ID, Token: token, ExpiresAt: unixTime(t.ExpiresMs)}, nil
}

// maxTokenSeconds is a hundred years.
const maxTokenSeconds = 100 * 366 * 24 * 3600

// DeleteToken implements DELETE /v1/tokens/{token}.
func (s *Server) DeleteToken(ctx context.Context, req gen.DeleteTokenRequestObject) (gen.DeleteTokenResponseObject, error) {
	return gen.DeleteToken204Response{}, s.security.DeleteToken(ctx, identityOf(ctx), req.Token)
}
