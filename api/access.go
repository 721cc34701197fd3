package api

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"net/netip"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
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

// right is one that a route needs.
type right struct {
	op auth.Operation
	on auth.ResourceType
	// in is the parameter of the path that names the resource; empty: it is the
	// cluster.
	in string
}

// access is what a route needs of who calls it.
type access struct {
	// anybody: nothing, since probes, browsers that load the console and those who
	// want to log in have nothing yet.
	anybody bool
	// admin: the role, wherever a login is required.
	admin bool
	// known: a login even in an open cluster, and the rights, too: it is about
	// users and rights themselves.
	known  bool
	rights []right // all of them; none: a login
	// more says what else the handler asks for, by what the body names.
	more string
}

func aTopic(name string) auth.Resource { return auth.Resource{Type: auth.Topic, Name: name} }

func topicRight(op auth.Operation) access { return access{rights: []right{{op, auth.Topic, "topic"}}} }
func groupRight(op auth.Operation) access { return access{rights: []right{{op, auth.Group, "group"}}} }
func clusterRight(op auth.Operation) access {
	return access{rights: []right{{op, auth.Cluster, ""}}}
}

func (a access) and(more string) access {
	a.more = more
	return a
}

// accessOf is the table of what routes need, by method and pattern. A route
// without a row can't be registered.
func accessOf(route string) (access, bool) {
	const (
		topic     = "/v1/topics/{topic}"
		partition = topic + "/partitions/{partition}"
		groups    = "/v1/groups/{group}"
		filtered  = "lists only the resources that the user may describe"
		creates   = "Create on the topic or the cluster if the request creates the topic"
	)
	switch route {
	case "GET /livez", "GET /openapi.json":
		return access{anybody: true}, true
	case "GET /readyz":
		return access{anybody: true, more: "Describe on the cluster for `?verbose`"}, true
	case "GET /metrics":
		return clusterRight(auth.Describe), true

	case "GET /v1/topics", "GET /v1/groups", "GET /v1/transactions":
		return access{more: filtered}, true
	case "GET /v1/cluster":
		return access{}, true
	case "POST /v1/topics":
		return access{more: "Create on the topic or the cluster"}, true
	case "PUT " + topic:
		// Describe in any case: else who lacks it would learn whether the topic exists.
		return topicRight(auth.Describe).and("Create on the topic or the cluster if the topic does not exist"), true
	case "GET " + topic, "GET " + topic + "/partitions", "GET " + partition, "GET " + partition + "/offsets":
		return topicRight(auth.Describe), true
	case "PATCH " + topic:
		return topicRight(auth.AlterConfigs), true
	case "DELETE " + topic, "DELETE " + partition + "/records":
		return topicRight(auth.Delete), true
	case "POST " + topic + "/partitions":
		return topicRight(auth.Alter), true
	case "GET " + topic + "/records", "GET " + partition + "/records", "GET " + partition + "/records/{offset}",
		"GET " + topic + "/keys", "GET " + topic + "/keys/{key}":
		return topicRight(auth.Read), true
	case "GET /v1/records":
		return access{more: "Read on each topic"}, true
	case "POST " + topic + "/records", "POST " + topic + "/batches", "POST " + partition + "/records", "PUT " + topic + "/keys/{key}":
		return topicRight(auth.Write).and(creates), true
	case "DELETE " + topic + "/keys/{key}", "PUT " + partition + "/fence":
		return topicRight(auth.Write), true
	case "PUT " + partition + "/replicas", "DELETE " + partition + "/replicas",
		"DELETE /v1/cluster/nodes/{node}", "POST /v1/cluster/nodes/{node}/drain", "DELETE /v1/cluster/nodes/{node}/drain",
		"POST /v1/cluster/controller", "POST /v1/cluster/elections":
		return clusterRight(auth.Alter), true
	case "GET /v1/cluster/load", "GET /v1/cluster/load/history", "GET /v1/cluster/nodes/{node}":
		return clusterRight(auth.Describe), true

	case "GET " + groups, "GET " + groups + "/lag", "GET " + groups + "/offsets":
		return groupRight(auth.Describe).and("shows only the topics that the user may describe"), true
	case "POST " + groups + "/poll", "PUT " + groups + "/offsets":
		return groupRight(auth.Read).and("Read on the topics"), true
	case "DELETE " + groups + "/members/{member}":
		return groupRight(auth.Read), true
	case "DELETE " + groups:
		return groupRight(auth.Delete), true

	case "POST /v1/transactions":
		return access{more: "Write on the topics, Read on the group and its topics"}, true
	case "GET /v1/transactions/{id}":
		return access{more: "Describe on the transactional id, unless the user owns the transaction"}, true
	case "DELETE /v1/transactions/{id}":
		return access{more: "Write on the transactional id, unless the user owns the transaction"}, true

	case "GET /v1/login/oidc", "POST /v1/login/oidc":
		return access{anybody: true, known: true}, true // there must be users at all
	case "GET /v1/login":
		return access{}, true
	case "POST /v1/login", "DELETE /v1/login", "PUT /v1/users/{user}/password", "GET /v1/tokens", "POST /v1/tokens",
		"DELETE /v1/tokens/{token}", "POST /v1/acls/check":
		return access{known: true, more: "the `admin` role to act for another user"}, true
	case "GET /v1/users", "GET /v1/users/{user}", "GET /v1/acls", "GET /v1/security":
		return access{known: true, rights: []right{{auth.Describe, auth.Cluster, ""}}}, true
	case "GET /v1/quotas":
		return access{known: true, rights: []right{{auth.DescribeConfigs, auth.Cluster, ""}}}, true
	case "PATCH /v1/quotas":
		return access{known: true, rights: []right{{auth.AlterConfigs, auth.Cluster, ""}}}, true
	case "PUT /v1/users/{user}", "PATCH /v1/users/{user}", "DELETE /v1/users/{user}", "POST /v1/acls", "DELETE /v1/acls",
		"PUT /v1/security", "DELETE /v1/logins/{user}":
		return access{known: true, admin: true}, true

	case "GET /v1/cluster/backup", "GET /v1/cluster/backup/known", "POST /v1/cluster/restore", "DELETE /v1/cluster/restore",
		"POST /v1/cluster/restore/topics", "GET " + partition + "/backup", "GET " + partition + "/copy",
		"PUT " + partition + "/restore", "POST " + partition + "/restore", "DELETE " + partition + "/restore":
		return access{admin: true}, true
	}
	return access{}, false
}

// guard makes what judges each request of a route; nil: nobody does.
func (s *Server) guard(method, pattern string) func(w http.ResponseWriter, r *http.Request) error {
	if method == http.MethodHead {
		method = http.MethodGet
	}
	a, ok := accessOf(method + " " + pattern)
	if !ok {
		panic("api: nothing says who may " + method + " " + pattern)
	}
	if s.security == nil && a.known {
		return func(http.ResponseWriter, *http.Request) error {
			return problem.New(problem.CodeNotFound,
				`authentication is not enabled; create a secret file with "chronik secret new" and start every node with --secret-file`)
		}
	}
	if s.security == nil || a.anybody {
		return nil
	}
	return s.judge(a)
}

// judge proves who sends a request, and asks whether he has what it needs.
func (s *Server) judge(a access) func(w http.ResponseWriter, r *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		who, err := s.security.HTTP(r.Context(), authorization(r), remote(r), r.TLS)
		if err == nil && a.known && !who.Known() {
			err = security.ErrUnauthenticated
		}
		if err != nil {
			if !errors.Is(err, auth.ErrRetryLogin) {
				challenge(w, r)
			}
			return err
		}
		who = s.tallied(r, who)
		middleware.SetIdentity(w, who)
		if a.admin && !who.Admin() {
			if err := s.needAdmin(r, who, &a); err != nil {
				return err
			}
		}
		var first auth.Resource
		for i := range a.rights {
			on := auth.TheCluster()
			if a.rights[i].in != "" {
				name, err := request.PathParam(r, a.rights[i].in)
				if err != nil {
					return err
				}
				on = auth.Resource{Type: a.rights[i].on, Name: name}
			}
			if i == 0 {
				first = on
			}
			if a.known && !s.security.Granted(who, a.rights[i].op, on) {
				return s.forbid(who, a.rights[i].op, on)
			}
			if err := s.need(who, a.rights[i].op, on); err != nil {
				return err
			}
		}
		s.previewRoute(w, r, who, &a, first)
		return s.charge(r, who, &a)
	}
}

// needAdmin authorizes a caller without the admin role for a route that needs it. Only a
// node that serves anonymous clients waives the role, and not for security data, for a
// token with a scope, or for the audit log.
func (s *Server) needAdmin(r *http.Request, who *auth.Identity, a *access) error {
	if a.known || s.loginRequired() || len(who.Scope) > 0 {
		return forbidAdmin(who)
	}
	if name, _ := request.PathParam(r, "topic"); name == server.AuditTopic { // the handler reports a malformed name
		if r.Method == http.MethodGet || r.Method == http.MethodHead {
			return s.need(who, auth.Read, aTopic(name))
		}
		return s.need(who, auth.Write, aTopic(name))
	}
	return nil
}

// loginPolicy is implemented by a Security that may require a login in an open cluster.
type loginPolicy interface{ LoginRequired() bool }

// loginRequired reports whether this node denies anonymous access.
func (s *Server) loginRequired() bool {
	if p, ok := s.security.(loginPolicy); ok {
		return p.LoginRequired()
	}
	return s.security != nil && s.security.Accounts().Policy.Enforced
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
func (s *Server) need(who *auth.Identity, op auth.Operation, on auth.Resource) error {
	if s.security == nil {
		return nil
	}
	if who != nil && s.security.Allowed(who, op, on) {
		s.preview(auth.ReasonACL, who, op, on)
		return nil
	}
	if who == nil {
		who = &auth.Identity{Principal: auth.Anonymous}
	}
	return s.forbid(who, op, on)
}

// needCreate returns an error unless who may create a topic. Callers also use it to decide
// whether a missing topic may be created on the way.
func (s *Server) needCreate(who *auth.Identity, topic string) error {
	if s.security == nil {
		return nil
	}
	if who == nil || !s.security.Allowed(who, auth.Create, auth.TheCluster()) && !s.security.Allowed(who, auth.Create, aTopic(topic)) {
		return s.need(who, auth.Create, aTopic(topic))
	}
	if s.previewer() != nil {
		if _, err := s.broker.Topic(topic); err != nil {
			s.preview(auth.ReasonACL, who, auth.Create, aTopic(topic))
		}
	}
	return nil
}

// sees reports whether who may describe a topic or group.
func (s *Server) sees(who *auth.Identity, kind auth.ResourceType, name string) bool {
	if s.security == nil {
		return true
	}
	on := auth.Resource{Type: kind, Name: name}
	if who == nil || !s.security.AllowedQuietly(who, auth.Describe, on) {
		return false
	}
	s.preview(auth.ReasonFiltered, who, auth.Describe, on)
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
