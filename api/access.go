package api

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"net/netip"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/security"
)

// Security tells who sends a request and what he may do; *security.Service does.
// Without one everybody may do everything.
type Security interface {
	securityAdmin
	providerSecurity
	// HTTP proves an Authorization header, empty if there is none.
	HTTP(ctx context.Context, header string, from netip.Addr, state *tls.ConnectionState) (*auth.Identity, error)
	// Current is who somebody is by now; nil: nobody any more.
	Current(who *auth.Identity) *auth.Identity
	Allowed(who *auth.Identity, op auth.Operation, on auth.Resource) bool
	// AllowedQuietly is Allowed for a list, which leaves out what one may not see.
	AllowedQuietly(who *auth.Identity, op auth.Operation, on auth.Resource) bool
	// Granted is Allowed, but never because the cluster is open.
	Granted(who *auth.Identity, op auth.Operation, on auth.Resource) bool
	// Version is raised by each change of the security data; Watch calls f, which
	// must not block, after each.
	Version() uint64
	Watch(f func()) (cancel func())
	// Throttle counts n of a kind of quota, and tells how long to wait now.
	Throttle(who *auth.Identity, clientID, kind string, n int) time.Duration
	// Allowance is how much of a kind of quota there is in a second; 0: no limit.
	Allowance(who *auth.Identity, clientID, kind string) int
	// Accounts tells whether the cluster is enforced.
	Accounts() *auth.Accounts
}

// policy authenticates clients and evaluates ACLs; *security.Service implements it. It may also implement
// auth.Auditor and loginPolicy.
type policy interface {
	quota.Limiter
	HTTP(ctx context.Context, header string, from netip.Addr, state *tls.ConnectionState) (*auth.Identity, error)
	Current(who *auth.Identity) *auth.Identity
	Allowed(who *auth.Identity, op auth.Operation, on auth.Resource) bool
	AllowedQuietly(who *auth.Identity, op auth.Operation, on auth.Resource) bool
	Granted(who *auth.Identity, op auth.Operation, on auth.Resource) bool
	Version() uint64
	Accounts() *auth.Accounts
}

// authorizer checks the permissions of HTTP requests and audits denials.
type authorizer struct {
	security    policy // nil: everything is allowed
	topicExists func(name string) bool
	now         func() time.Time
}

// newAuthorizer returns an Authorizer. With a nil Security it allows everything.
func newAuthorizer(security policy, topicExists func(name string) bool, now func() time.Time) *authorizer {
	return &authorizer{security: security, topicExists: topicExists, now: now}
}

// permission is an operation on a type of resource.
type permission struct {
	op auth.Operation
	on auth.ResourceType
}

// access is what a route requires of its caller. The zero value requires authentication only.
type access struct {
	// permission is on the cluster, or on the topic or group in the path. Zero: none.
	permission
	// public routes require nothing: probes, the console and clients that log in have no credentials yet.
	public bool
	// admin routes require that role wherever authentication is required.
	admin bool
	// strict routes are about users and ACLs. They are enforced even in an open cluster, and do
	// not exist on a node without a secret.
	strict bool
	// handlerCharges means that the handler admits the request to its quotas.
	handlerCharges bool
	// note documents what the handler checks in addition, such as resources named in the body.
	note string
}

func onTopic(op auth.Operation) access   { return access{permission: permission{op, auth.Topic}} }
func onGroup(op auth.Operation) access   { return access{permission: permission{op, auth.Group}} }
func onCluster(op auth.Operation) access { return access{permission: permission{op, auth.Cluster}} }

func (a access) and(note string) access {
	a.note = note
	return a
}

func (a access) strictly() access {
	a.strict = true
	return a
}

func (a access) chargedByHandler() access {
	a.handlerCharges = true
	return a
}

// resource returns the resource of a request that p applies to.
func (p permission) resource(r *http.Request) (on auth.Resource, err error) {
	switch on.Type = p.on; p.on {
	case auth.Topic:
		on.Name, err = request.PathTopic(r)
	case auth.Group:
		on.Name, err = request.PathParam(r, "group")
	case auth.Cluster:
		on = auth.TheCluster()
	}
	return on, err
}

func aTopic(name string) auth.Resource { return auth.Resource{Type: auth.Topic, Name: name} }

// guard returns the check that runs before each request of a route, or nil if there is none.
func (z *authorizer) guard(a access) func(w http.ResponseWriter, r *http.Request) error {
	if z.security == nil && a.strict {
		return func(http.ResponseWriter, *http.Request) error {
			return problem.New(problem.CodeNotFound,
				`authentication is not enabled; create a secret file with "chronik secret new" and start every node with --secret-file`)
		}
	}
	if z.security == nil || a.public {
		return nil
	}
	return func(w http.ResponseWriter, r *http.Request) error { return z.admit(w, r, &a) }
}

// admit authenticates and authorizes a request, and charges it to its quotas.
func (z *authorizer) admit(w http.ResponseWriter, r *http.Request, a *access) error {
	who, err := z.security.HTTP(r.Context(), authorization(r), remote(r), r.TLS)
	if err == nil && a.strict && !who.Known() {
		err = security.ErrUnauthenticated
	}
	if err != nil {
		if !errors.Is(err, auth.ErrRetryLogin) {
			challenge(w, r)
		}
		return err
	}
	who = z.tallied(r, who)
	middleware.SetIdentity(w, who)
	if a.admin && !who.Admin() {
		if err := z.needAdmin(r, who, a); err != nil {
			return err
		}
	}
	on, err := a.resource(r)
	if err != nil {
		return err
	}
	if a.op != 0 {
		if a.strict && !z.security.Granted(who, a.op, on) {
			return z.forbid(who, a.op, on)
		}
		if err := z.need(who, a.op, on); err != nil {
			return err
		}
	}
	z.previewRoute(w, r, who, a, on)
	if a.handlerCharges {
		return nil
	}
	return quota.NewAccount(z.security, who, quota.ClientID(r)).AdmitRequest(byteQuota(r, a))
}

// needAdmin authorizes a caller without the admin role for a route that needs it. Only a
// node that serves anonymous clients waives the role, and not for security data, for a
// token with a scope, or for the audit log.
func (z *authorizer) needAdmin(r *http.Request, who *auth.Identity, a *access) error {
	if a.strict || z.loginRequired() || len(who.Scope) > 0 {
		return forbidAdmin(who)
	}
	if name, _ := request.PathParam(r, "topic"); name == server.AuditTopic { // the handler reports a malformed name
		if r.Method == http.MethodGet || r.Method == http.MethodHead {
			return z.need(who, auth.Read, aTopic(name))
		}
		return z.need(who, auth.Write, aTopic(name))
	}
	return nil
}

// loginPolicy is implemented by a Security that may require a login in an open cluster.
type loginPolicy interface{ LoginRequired() bool }

// loginRequired reports whether this node denies anonymous access.
func (z *authorizer) loginRequired() bool {
	if p, ok := z.security.(loginPolicy); ok {
		return p.LoginRequired()
	}
	return z.security != nil && z.security.Accounts().Policy.Enforced
}

// RefuseFraming answers a request whose end is in doubt.
func RefuseFraming(w http.ResponseWriter, r *http.Request, why error) {
	problem.Write(w, r, problem.New(problem.CodeBadRequest, "the request's framing is ambiguous: %v", why))
}

// RefusePlaintext answers a request that came without TLS where that is needed.
func RefusePlaintext(w http.ResponseWriter, r *http.Request) {
	detail := "this node requires TLS: use https:// and trust the cluster's ca.crt, which is next to the secret file"
	if authorization(r) != "" {
		detail += ". The credentials in this request were sent unencrypted: change them"
	}
	problem.Write(w, r, problem.New(problem.CodeTLSRequired, "%s", detail))
}

func authorization(r *http.Request) string {
	if v := r.Header["Authorization"]; len(v) > 0 {
		return v[0]
	}
	return ""
}

// remote is the address that a request comes from.
func remote(r *http.Request) netip.Addr {
	at, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return netip.Addr{} // no rule with an address is about it, but for denials of all
	}
	return at.Addr().Unmap()
}

// need is an error unless somebody may do something.
func (z *authorizer) need(who *auth.Identity, op auth.Operation, on auth.Resource) error {
	if z.security == nil {
		return nil
	}
	if who != nil && z.security.Allowed(who, op, on) {
		z.preview(auth.ReasonACL, who, op, on)
		return nil
	}
	if who == nil {
		who = &auth.Identity{Principal: auth.Anonymous}
	}
	return z.forbid(who, op, on)
}

// needCreate returns an error unless who may create a topic. Callers also use it to decide
// whether a missing topic may be created on the way.
func (z *authorizer) needCreate(who *auth.Identity, topic string) error {
	if z.security == nil {
		return nil
	}
	if who == nil || !z.security.Allowed(who, auth.Create, auth.TheCluster()) && !z.security.Allowed(who, auth.Create, aTopic(topic)) {
		return z.need(who, auth.Create, aTopic(topic))
	}
	if z.previewer() != nil && !z.topicExists(topic) {
		z.preview(auth.ReasonACL, who, auth.Create, aTopic(topic))
	}
	return nil
}

// sees reports whether who may describe a topic or group.
func (z *authorizer) sees(who *auth.Identity, kind auth.ResourceType, name string) bool {
	if z.security == nil {
		return true
	}
	on := auth.Resource{Type: kind, Name: name}
	if who == nil || !z.security.AllowedQuietly(who, auth.Describe, on) {
		return false
	}
	z.preview(auth.ReasonFiltered, who, auth.Describe, on)
	return true
}

type identityKey struct{}

// withIdentity carries who asks to handlers that get no ResponseWriter.
func withIdentity(ctx context.Context, who *auth.Identity, client string) context.Context {
	if who == nil {
		return ctx
	}
	return context.WithValue(ctx, identityKey{}, &caller{who, client})
}

// caller is who asks, and the name of the client that a quota may be for.
type caller struct {
	who    *auth.Identity
	client string
}

func identityOf(ctx context.Context) *auth.Identity {
	if c, ok := ctx.Value(identityKey{}).(*caller); ok {
		return c.who
	}
	return nil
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

// may reports whether an operation is allowed, for decisions that only shape a response.
// A negative result is not a denial.
func (z *authorizer) may(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	return z.security == nil || who != nil && z.security.AllowedQuietly(who, op, on)
}
