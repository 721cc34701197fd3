package api

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/security"
)

// securityAdmin changes users, tokens, ACLs and quotas. Its methods authorize the caller.
type securityAdmin interface {
	Session(who *auth.Identity) (token string, expires time.Time, err error)
	EndSessions(ctx context.Context, who *auth.Identity) error
	CreateUser(ctx context.Context, who *auth.Identity, spec security.UserSpec) (generated string, err error)
	SetRoles(ctx context.Context, who *auth.Identity, name string, roles []string) error
	SetPassword(ctx context.Context, who *auth.Identity, name string, p security.PasswordSpec) (generated string, err error)
	DeleteUser(ctx context.Context, who *auth.Identity, name string) error
	CreateToken(ctx context.Context, who *auth.Identity, spec security.TokenSpec) (token string, t *auth.Token, err error)
	DeleteToken(ctx context.Context, who *auth.Identity, id string) error
	AddACL(ctx context.Context, who *auth.Identity, rule auth.ACL) error
	DeleteACLs(ctx context.Context, who *auth.Identity, match func(auth.ACL) bool) ([]auth.ACL, error)
	Enforce(ctx context.Context, who *auth.Identity, enforced bool) error
	SetQuota(ctx context.Context, who *auth.Identity, q auth.Quota, validateOnly bool) error
	Refusals() []security.Refusal
	// AsAdmin lets an administrator change security entries with do. It retries do if the entries
	// that authorized the caller have changed in between (meta.ErrOvertaken).
	AsAdmin(ctx context.Context, who *auth.Identity, what string, do func(while []meta.EntryAt) error) error
}

// DescribeSecurity implements GET /v1/security.
func (s *Server) DescribeSecurity(
	context.Context, gen.DescribeSecurityRequestObject,
) (gen.DescribeSecurityResponseObject, error) {
	return gen.DescribeSecurity200JSONResponse(s.securityState()), nil
}

// ChangeSecurity implements PUT /v1/security.
func (s *Server) ChangeSecurity(
	ctx context.Context, req gen.ChangeSecurityRequestObject,
) (gen.ChangeSecurityResponseObject, error) {
	if err := s.security.Enforce(ctx, identityOf(ctx), req.Body.Enforced); err != nil {
		return nil, err
	}
	return gen.ChangeSecurity200JSONResponse(s.securityState()), nil
}

// securityState is the cluster's state and this node's denials.
func (s *Server) securityState() gen.SecurityState {
	a := s.security.Accounts()
	out := gen.SecurityState{
		Enforced: a.Policy.Enforced, Users: int32(len(a.Users())), Administrators: nonNil(a.Admins()), Refusals: []gen.Refusal{},
		NodeId: new(int32(s.broker.Cluster().NodeID)),
	}
	if s.ext.denials != nil {
		out.RefusalsDropped = new(int64(s.ext.denials.RefusalsDropped()))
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

const logUnconfirmedNodes = "Log-Unconfirmed-Nodes"

// reportUnconfirmed has the response name the nodes that have not confirmed a security
// change. The status stays a success: the change is stored, and the body may have the
// only copy of a new password.
func reportUnconfirmed(ctx context.Context, w http.ResponseWriter) context.Context {
	return security.OnUnconfirmed(ctx, func(nodes []int32) {
		ids := make([]string, len(nodes))
		for i, node := range nodes {
			ids[i] = strconv.Itoa(int(node))
		}
		w.Header().Set(logUnconfirmedNodes, strings.Join(ids, ", "))
	})
}
