package api

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/security"
)

// securityAdmin changes users and rights. Its methods judge whoever asks.
type securityAdmin interface {
	Session(who *auth.Identity) (token string, expires time.Time, err error)
	EndSessions(ctx context.Context, who *auth.Identity) error
	CreateUser(ctx context.Context, who *auth.Identity, spec security.UserSpec) (made string, err error)
	SetRoles(ctx context.Context, who *auth.Identity, name string, roles []string) error
	SetPassword(ctx context.Context, who *auth.Identity, name string, p security.PasswordSpec) (made string, err error)
	DeleteUser(ctx context.Context, who *auth.Identity, name string) error
	CreateToken(ctx context.Context, who *auth.Identity, spec security.TokenSpec) (token string, t *auth.Token, err error)
	DeleteToken(ctx context.Context, who *auth.Identity, id string) error
	AddACL(ctx context.Context, who *auth.Identity, rule auth.ACL) error
	DeleteACLs(ctx context.Context, who *auth.Identity, match func(auth.ACL) bool) ([]auth.ACL, error)
	Enforce(ctx context.Context, who *auth.Identity, enforced bool) error
	SetQuota(ctx context.Context, who *auth.Identity, q auth.Quota, validateOnly bool) error
	Refusals() []security.Refusal
	// AsAdmin has an administrator change entries of the security data by do, which is
	// repeated when others have changed by what he was judged: meta.ErrOvertaken.
	AsAdmin(ctx context.Context, who *auth.Identity, what string, do func(while []meta.EntryAt) error) error
}

func unixTime(ms int64) *time.Time {
	if ms == 0 {
		return nil
	}
	t := time.UnixMilli(ms).UTC()
	return &t
}

// WhoAmI implements GET /v1/login.
func (s *Server) WhoAmI(ctx context.Context, _ gen.WhoAmIRequestObject) (gen.WhoAmIResponseObject, error) {
	if s.security == nil { // a node without users knows nobody, and refuses nobody
		return gen.WhoAmI200JSONResponse{Principal: auth.Anonymous, Roles: []string{}}, nil
	}
	who, a := identityOf(ctx), s.security.Accounts()
	return gen.WhoAmI200JSONResponse{
		Principal: who.Principal, Roles: nonNil(who.Roles), Token: optional(who.Token), ExpiresAt: unixTime(who.ExpiresMs),
		Enforced: s.loginRequired(), Accounts: a.Populated(),
	}, nil
}

// LogIn implements POST /v1/login.
func (s *Server) LogIn(ctx context.Context, _ gen.LogInRequestObject) (gen.LogInResponseObject, error) {
	token, expires, err := s.security.Session(identityOf(ctx))
	if err != nil {
		return nil, err
	}
	return gen.LogIn201JSONResponse{Token: token, ExpiresAt: expires.UTC()}, nil
}

// LogOutEverywhere implements DELETE /v1/login.
func (s *Server) LogOutEverywhere(
	ctx context.Context, _ gen.LogOutEverywhereRequestObject,
) (gen.LogOutEverywhereResponseObject, error) {
	return gen.LogOutEverywhere204Response{}, s.security.EndSessions(ctx, identityOf(ctx))
}

func userJSON(u *auth.User) gen.User {
	out := gen.User{
		Name: u.Name, Roles: nonNil(u.Roles), Password: gen.None, CreatedAt: time.UnixMilli(u.CreatedMs).UTC(),
		PasswordChangedAt: unixTime(u.ChangedMs),
	}
	switch {
	case u.Credentials == nil:
	case u.Credentials.Digest != nil:
		out.Password = gen.Made
	default:
		out.Password = gen.Chosen
	}
	return out
}

// ListUsers implements GET /v1/users.
func (s *Server) ListUsers(context.Context, gen.ListUsersRequestObject) (gen.ListUsersResponseObject, error) {
	out := gen.ListUsers200JSONResponse{Users: []gen.User{}}
	for _, u := range s.security.Accounts().Users() {
		out.Users = append(out.Users, userJSON(u))
	}
	return out, nil
}

func (s *Server) user(name string) (gen.User, error) {
	u := s.security.Accounts().User(name)
	if u == nil {
		return gen.User{}, problem.New(problem.CodeUnknownUser, "user %s does not exist", problem.Quote(name))
	}
	return userJSON(u), nil
}

// DescribeUser implements GET /v1/users/{user}.
func (s *Server) DescribeUser(_ context.Context, req gen.DescribeUserRequestObject) (gen.DescribeUserResponseObject, error) {
	u, err := s.user(req.User)
	return gen.DescribeUser200JSONResponse(u), err
}

// CreateUser implements PUT /v1/users/{user}.
func (s *Server) CreateUser(ctx context.Context, req gen.CreateUserRequestObject) (gen.CreateUserResponseObject, error) {
	var body gen.UserSpec
	if req.Body != nil {
		body = *req.Body
	}
	made, err := s.security.CreateUser(ctx, identityOf(ctx), security.UserSpec{
		Name: req.User, Roles: deref(body.Roles), Password: deref(body.Password), NoPassword: deref(body.NoPassword),
	})
	if err != nil {
		return nil, err
	}
	return gen.CreateUser201JSONResponse{Name: req.User, Roles: nonNil(deref(body.Roles)), Password: optional(made)}, nil
}

// AlterUser implements PATCH /v1/users/{user}.
func (s *Server) AlterUser(ctx context.Context, req gen.AlterUserRequestObject) (gen.AlterUserResponseObject, error) {
	if err := s.security.SetRoles(ctx, identityOf(ctx), req.User, req.Body.Roles); err != nil {
		return nil, err
	}
	u, err := s.user(req.User)
	return gen.AlterUser200JSONResponse(u), err
}

// DeleteUser implements DELETE /v1/users/{user}.
func (s *Server) DeleteUser(ctx context.Context, req gen.DeleteUserRequestObject) (gen.DeleteUserResponseObject, error) {
	return gen.DeleteUser204Response{}, s.security.DeleteUser(ctx, identityOf(ctx), req.User)
}

// SetPassword implements PUT /v1/users/{user}/password.
func (s *Server) SetPassword(ctx context.Context, req gen.SetPasswordRequestObject) (gen.SetPasswordResponseObject, error) {
	var body gen.PasswordChange
	if req.Body != nil {
		body = *req.Body
	}
	made, err := s.security.SetPassword(ctx, identityOf(ctx), req.User, security.PasswordSpec{
		Old: deref(body.OldPassword), New: deref(body.Password),
	})
	return gen.SetPassword200JSONResponse{Password: optional(made)}, err
}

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

func patternJSON(k auth.PatternType) *gen.PatternType {
	kind := gen.Literal
	if k == auth.Prefixed {
		kind = gen.Prefixed
	}
	return &kind
}

// pattern reads what a rule or a grant is about.
func pattern(kind, name string, p *gen.PatternType) (out auth.Pattern, err error) {
	out = auth.Pattern{Name: name, Kind: auth.Literal}
	if out.Type, err = auth.ParseResourceType(kind); err != nil {
		return out, problem.InvalidField("type", "%s", err)
	}
	if p != nil && *p == gen.Prefixed {
		out.Kind = auth.Prefixed
	}
	return out, nil
}

// ListTokens implements GET /v1/tokens.
func (s *Server) ListTokens(ctx context.Context, _ gen.ListTokensRequestObject) (gen.ListTokensResponseObject, error) {
	who := identityOf(ctx)
	out := gen.ListTokens200JSONResponse{Tokens: []gen.Token{}}
	for _, t := range s.security.Accounts().Tokens() {
		if who.Admin() || t.Owner == who.User() {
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
	var body gen.TokenSpec
	if req.Body != nil {
		body = *req.Body
	}
	spec := security.TokenSpec{Owner: deref(body.Owner), Note: deref(body.Note)}
	for _, g := range deref(body.Scope) {
		p, err := pattern(g.Type, g.Name, g.Pattern)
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

func aclJSON(a auth.ACL) gen.ACL {
	out := gen.ACL{
		Principal: a.Principal, Operation: a.Operation.String(), Type: a.Type.String(), Name: a.Name, Pattern: patternJSON(a.Kind),
	}
	if a.Host != "*" {
		out.Host = &a.Host
	}
	if a.Deny {
		out.Deny = &a.Deny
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

// aclFilter makes a filter of the query; named tells whether it names anything.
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
		return is(p.Principal, a.Principal) && (op == 0 || a.Operation == op) && (on == 0 || a.Type == on) &&
			is(p.Name, a.Name) && is(p.Pattern, *patternJSON(a.Kind)) && is(p.Host, a.Host) && is(p.Deny, a.Deny)
	}, p.Principal != nil || op != 0 || on != 0 || p.Name != nil, nil
}

// is tells whether a property is the wanted one; nil: any is.
func is[T comparable](wanted *T, have T) bool { return wanted == nil || *wanted == have }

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
	p, err := pattern(b.Type, b.Name, b.Pattern)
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
	if err := s.security.AddACL(ctx, identityOf(ctx), rule); err != nil {
		return nil, err
	}
	return gen.CreateACL201JSONResponse(aclJSON(rule)), nil
}

// DeleteACLs implements DELETE /v1/acls.
func (s *Server) DeleteACLs(ctx context.Context, req gen.DeleteACLsRequestObject) (gen.DeleteACLsResponseObject, error) {
	match, named, err := aclFilter(gen.ListACLsParams(req.Params))
	if err == nil && !named {
		err = problem.New(problem.CodeBadRequest, "select the ACLs with at least one of principal, operation, type and name")
	}
	if err != nil {
		return nil, err
	}
	gone, err := s.security.DeleteACLs(ctx, identityOf(ctx), match)
	return gen.DeleteACLs200JSONResponse(aclsJSON(gone)), err
}

func (s *Server) quotas() gen.QuotaList {
	out := gen.QuotaList{Quotas: []gen.Quota{}}
	for _, q := range s.security.Accounts().Quotas() {
		out.Quotas = append(out.Quotas, gen.Quota{User: optional(q.User), ClientId: optional(q.ClientID), Limits: q.Limits})
	}
	return out
}

// ListQuotas implements GET /v1/quotas.
func (s *Server) ListQuotas(context.Context, gen.ListQuotasRequestObject) (gen.ListQuotasResponseObject, error) {
	return gen.ListQuotas200JSONResponse(s.quotas()), nil
}

// AlterQuota implements PATCH /v1/quotas.
func (s *Server) AlterQuota(ctx context.Context, req gen.AlterQuotaRequestObject) (gen.AlterQuotaResponseObject, error) {
	q := auth.Quota{User: deref(req.Body.User), ClientID: deref(req.Body.ClientId), Limits: map[string]float64{}}
	for name, limit := range req.Body.Limits {
		if limit != nil && *limit <= 0 {
			return nil, problem.InvalidField("limits."+problem.Clip(name), "expected a number above 0, or null for no limit, got %v", *limit)
		}
		q.Limits[name] = deref(limit)
	}
	if err := s.security.SetQuota(ctx, identityOf(ctx), q, false); err != nil {
		return nil, err
	}
	return gen.AlterQuota200JSONResponse(s.quotas()), nil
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

// challenge tells clients how to log in; browsers open a dialog of their own for
// it, which the console's calls do without. On plain HTTP beyond loopback browsers
// send no Sec-Fetch-Mode, so that the console marks its calls itself.
func challenge(w http.ResponseWriter, r *http.Request) {
	mode := r.Header.Get("Sec-Fetch-Mode")
	if mode != "cors" && mode != "same-origin" && r.Header.Get("X-Requested-With") == "" {
		w.Header().Set("WWW-Authenticate", `Basic realm="chronik", charset="UTF-8"`)
	}
}
