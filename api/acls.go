package api

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/auth"
)

func patternJSON(k auth.PatternType) *gen.PatternType {
	kind := gen.Literal
	if k == auth.Prefixed {
		kind = gen.Prefixed
	}
	return &kind
}

// parsePattern parses the resource pattern of an ACL or a token's scope.
func parsePattern(kind, name string, p *gen.PatternType) (out auth.Pattern, err error) {
	out = auth.Pattern{Name: name, Kind: auth.Literal}
	if out.Type, err = auth.ParseResourceType(kind); err != nil {
		return out, problem.InvalidField("type", "%s", err)
	}
	if p != nil && *p == gen.Prefixed {
		out.Kind = auth.Prefixed
	}
	return out, nil
}

func aclJSON(a auth.ACL) gen.ACL {
	out := gen.ACL{
		Principal: a.Principal, Operation: a.Operation.String(), Type: a.Type.String(), Name: a.Name, Pattern: patternJSON(a.Kind),
		Deny: optional(a.Deny),
	}
	if a.Host != "*" {
		out.Host = &a.Host
	}
	return out
}

func aclsJSON(list []auth.ACL) gen.ACLList {
	out := gen.ACLList{Acls: make([]gen.ACL, len(list))}
	for i, a := range list {
		out.Acls[i] = aclJSON(a)
	}
	return out
}

// aclFilter builds a filter from the query. named reports whether it has a principal, operation, type or name.
func aclFilter(p gen.ListACLsParams) (match func(auth.ACL) bool, named bool, err error) {
	var op auth.Operation
	var on auth.ResourceType
	if p.Operation != nil {
		if op, err = auth.ParseOperation(*p.Operation); err != nil {
			return nil, false, problem.InvalidParameter("operation", "%s", err)
		}
	}
	if p.Type != nil {
		if on, err = auth.ParseResourceType(*p.Type); err != nil {
			return nil, false, problem.InvalidParameter("type", "%s", err)
		}
	}
	if p.Pattern != nil && !p.Pattern.Valid() {
		return nil, false, problem.InvalidParameter("pattern", "expected literal or prefixed, got %s", problem.Quote(string(*p.Pattern)))
	}
	return func(a auth.ACL) bool {
		return matches(p.Principal, a.Principal) && (op == 0 || a.Operation == op) && (on == 0 || a.Type == on) &&
			matches(p.Name, a.Name) && matches(p.Pattern, *patternJSON(a.Kind)) && matches(p.Host, a.Host) && matches(p.Deny, a.Deny)
	}, p.Principal != nil || op != 0 || on != 0 || p.Name != nil, nil
}

// matches reports whether a property has the wanted value. Nil matches any value.
func matches[T comparable](wanted *T, have T) bool { return wanted == nil || *wanted == have }

// ListACLs implements GET /v1/acls.
func (s *Server) ListACLs(_ context.Context, req gen.ListACLsRequestObject) (gen.ListACLsResponseObject, error) {
	match, _, err := aclFilter(req.Params)
	if err != nil {
		return nil, err
	}
	list := slices.DeleteFunc(s.security.Accounts().ACLs(), func(a auth.ACL) bool { return !match(a) })
	return gen.ListACLs200JSONResponse(aclsJSON(list)), nil
}

// CreateACL implements POST /v1/acls.
func (s *Server) CreateACL(ctx context.Context, req gen.CreateACLRequestObject) (gen.CreateACLResponseObject, error) {
	b := req.Body
	p, err := parsePattern(b.Type, b.Name, b.Pattern)
	if err != nil {
		return nil, err
	}
	op, err := auth.ParseOperation(b.Operation)
	if err != nil {
		return nil, problem.InvalidField("operation", "%s", err)
	}
	rule := auth.ACL{Pattern: p, Principal: b.Principal, Host: "*", Operation: op, Deny: deref(b.Deny)}
	if b.Host != nil {
		rule.Host = *b.Host
	}
	return gen.CreateACL201JSONResponse(aclJSON(rule)), s.security.AddACL(ctx, identityOf(ctx), rule)
}

// DeleteACLs implements DELETE /v1/acls.
func (s *Server) DeleteACLs(ctx context.Context, req gen.DeleteACLsRequestObject) (gen.DeleteACLsResponseObject, error) {
	match, named, err := aclFilter(gen.ListACLsParams(req.Params))
	if err == nil && !named {
		err = problem.Errorf(problem.CodeBadRequest, "select the ACLs with at least one of principal, operation, type and name")
	}
	if err != nil {
		return nil, err
	}
	deleted, err := s.security.DeleteACLs(ctx, identityOf(ctx), match)
	return gen.DeleteACLs200JSONResponse(aclsJSON(deleted)), err
}

// CheckACL implements POST /v1/acls/check.
func (s *Server) CheckACL(ctx context.Context, req gen.CheckACLRequestObject) (gen.CheckACLResponseObject, error) {
	b, who, a := *req.Body, identityOf(ctx), s.security.Accounts()
	if !strings.Contains(b.Principal, ":") {
		b.Principal = "User:" + b.Principal
	}
	own := b.Principal == who.Principal && b.Host == nil && b.Roles == nil
	if !own && !s.security.Granted(who, auth.Describe, auth.TheCluster()) {
		return nil, s.authz.Forbid(who, auth.Describe, auth.TheCluster())
	}
	p, err := parsePattern(b.Type, b.Name, nil)
	if err != nil {
		return nil, err
	}
	op, err := auth.ParseOperation(b.Operation)
	if err != nil {
		return nil, problem.InvalidField("operation", "%s", err)
	}
	subject := who // within the scope of the token, from the caller's address
	if !own {
		if subject, err = hypotheticalIdentity(a, &b); err != nil {
			return nil, err
		}
	}
	on := auth.Resource{Type: p.Type, Name: p.Name}
	if on.Type == auth.Cluster {
		on = auth.TheCluster()
	}
	reason := auth.ReasonLogin
	if subject.Known() {
		if a.Rules.Permits(subject, op, on) {
			return gen.CheckACL200JSONResponse{Allowed: true}, nil
		}
		reason, _ = a.Rules.Explain(subject, op, on)
	}
	return gen.CheckACL200JSONResponse{Reason: optional(string(reason))}, nil
}

// hypotheticalIdentity returns the client that q describes. A role stands for a user who has that role and no ACLs
// of their own.
func hypotheticalIdentity(a *auth.Accounts, q *gen.ACLQuestion) (*auth.Identity, error) {
	who := &auth.Identity{Principal: q.Principal}
	if role, ok := strings.CutPrefix(q.Principal, "Role:"); ok {
		who.Roles = []string{role}
	} else if u := a.User(who.User()); u != nil {
		who.Roles = slices.Clone(u.Roles)
	}
	for _, role := range deref(q.Roles) {
		who.Roles = append(who.Roles, strings.TrimPrefix(role, "Role:"))
	}
	if q.Host != nil {
		host, err := netip.ParseAddr(strings.TrimSpace(*q.Host))
		if err != nil {
			return nil, problem.InvalidField("host", "%s is not an IP address", problem.Quote(*q.Host))
		}
		who.Host = host.Unmap()
	}
	return who, nil
}
