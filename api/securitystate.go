package api

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

// securityState is the cluster's state and this node's denials.
func (s *Server) securityState() gen.SecurityState {
	a := s.security.Accounts()
	out := gen.SecurityState{
		Enforced: a.Policy.Enforced, Users: int32(len(a.Users())), Administrators: nonNil(a.Admins()), Refusals: []gen.Refusal{},
		NodeId: new(int32(s.broker.Cluster().NodeID)),
	}
	if table, ok := s.security.(interface{ RefusalsDropped() int }); ok {
		out.RefusalsDropped = new(int64(table.RefusalsDropped()))
	}
	if t, err := s.broker.Topic(server.AuditTopic); err == nil && !t.Internal {
		out.Warnings = &[]string{
			"audit events are only in the nodes' logs, because a client created the topic __audit; " +
				"copy its records if you need them, then run: chronik topic delete __audit",
		}
	}
	for _, r := range s.security.Refusals() {
		row := gen.Refusal{
			Principal: r.Principal, Host: r.Host.String(), LastAt: r.Last.UTC(), Count: int64(r.Count), Served: new(r.Served),
			Reason: optional(string(r.Reason)), Token: optional(r.Token), Protocol: optional(r.Protocol), Request: optional(r.Request),
			Advice: optional(r.Advice),
		}
		if r.Operation != 0 {
			row.Operation, row.Type, row.Name = r.Operation.String(), r.Resource.Type.String(), r.Resource.Name
		}
		out.Refusals = append(out.Refusals, row)
	}
	return out
}

// CheckACL implements POST /v1/acls/check.
func (s *Server) CheckACL(ctx context.Context, req gen.CheckACLRequestObject) (gen.CheckACLResponseObject, error) {
	b, who, a := *req.Body, identityOf(ctx), s.security.Accounts()
	if !strings.Contains(b.Principal, ":") {
		b.Principal = "User:" + b.Principal
	}
	own := b.Principal == who.Principal && b.Host == nil && b.Roles == nil
	if !own && !s.security.Granted(who, auth.Describe, auth.TheCluster()) {
		return nil, s.forbid(who, auth.Describe, auth.TheCluster())
	}
	p, err := pattern(b.Type, b.Name, nil)
	if err != nil {
		return nil, err
	}
	op, err := auth.ParseOperation(b.Operation)
	if err != nil {
		return nil, problem.InvalidField("operation", "%s", err)
	}
	asked := who // within the scope of the token, from the caller's address
	if !own {
		if asked, err = askedIdentity(a, &b); err != nil {
			return nil, err
		}
	}
	on := auth.Resource{Type: p.Type, Name: p.Name}
	if on.Type == auth.Cluster {
		on = auth.TheCluster()
	}
	reason := auth.ReasonLogin
	if asked.Known() {
		if a.Rules.Permits(asked, op, on) {
			return gen.CheckACL200JSONResponse{Allowed: true}, nil
		}
		reason, _ = a.Rules.Explain(asked, op, on)
	}
	return gen.CheckACL200JSONResponse{Reason: optional(string(reason))}, nil
}

// askedIdentity is the client that a question describes. A role stands for a user who has
// that role and no rules of their own.
func askedIdentity(a *auth.Accounts, q *gen.ACLQuestion) (*auth.Identity, error) {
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
