package authz

import (
	"errors"
	"net/http"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/security"
)

// Permission is an operation on a type of resource.
type Permission struct {
	Op auth.Operation
	On auth.ResourceType
}

// Access is what a route requires of its caller. The zero value requires authentication only.
type Access struct {
	// permission is on the cluster, or on the topic, group or queue in the path. Zero: none.
	Permission
	// Public routes require nothing: probes, the console and clients that log in have no credentials yet.
	Public bool
	// Admin routes require that role wherever authentication is required.
	Admin bool
	// Strict routes are about users and ACLs. They are enforced even in an open cluster, and do
	// not exist on a node without a secret.
	Strict bool
	// handlerCharges means that the handler admits the request to its quotas.
	handlerCharges bool
	// signed means that a signed URL may use the route although its path names no topic to read or write.
	signed bool
	// Note documents what the handler checks in addition, such as resources named in the body.
	Note string
}

// OnTopic requires an operation on the topic in the path.
func OnTopic(op auth.Operation) Access { return Access{Permission: Permission{op, auth.Topic}} }

// OnGroup requires an operation on the group or queue in the path.
func OnGroup(op auth.Operation) Access { return Access{Permission: Permission{op, auth.Group}} }

// OnCluster requires an operation on the cluster.
func OnCluster(op auth.Operation) Access { return Access{Permission: Permission{op, auth.Cluster}} }

// And sets Note.
func (a Access) And(note string) Access {
	a.Note = note
	return a
}

// Strictly sets Strict.
func (a Access) Strictly() Access {
	a.Strict = true
	return a
}

// AlsoSigned sets signed.
func (a Access) AlsoSigned() Access {
	a.signed = true
	return a
}

// ChargedByHandler sets handlerCharges.
func (a Access) ChargedByHandler() Access {
	a.handlerCharges = true
	return a
}

// resource returns the resource of a request that p applies to.
func (p Permission) resource(r *http.Request) (on auth.Resource, err error) {
	switch on.Type = p.On; p.On {
	case auth.Topic:
		on.Name, err = request.PathTopic(r)
	case auth.Group:
		if on.Name, err = request.PathParam(r, "group"); on.Name == "" && err == nil {
			on.Name, err = request.PathParam(r, "queue") // a queue is a share group
		}
	case auth.Cluster:
		on = auth.TheCluster()
	}
	return on, err
}

// Guard returns the check that runs before each request of a route, or nil if there is none.
// A request that passes is checked again whenever its handler has read from the body.
func (z *Authorizer) Guard(a Access) func(w http.ResponseWriter, r *http.Request) error {
	if z.security == nil && a.Strict {
		return func(http.ResponseWriter, *http.Request) error {
			return problem.Errorf(problem.CodeNotFound,
				`authentication is not enabled; create a secret file with "chronik secret new" and start every node with --secret-file`)
		}
	}
	if z.security == nil || a.Public {
		return nil
	}
	recheck := z.recheckOf(a)
	return func(w http.ResponseWriter, r *http.Request) error {
		middleware.SetRecheck(w, &recheck, z.security.Version()) // first, so that a change during Admit is noticed
		return z.Admit(w, r, &a)
	}
}

// recheckOf returns the middleware.Recheck of a route, which also updates the request's identity.
func (z *Authorizer) recheckOf(a Access) middleware.Recheck {
	return func(w http.ResponseWriter, r *http.Request, checked uint64) (uint64, error) {
		who := middleware.Identity(w)
		version, ok := z.unchanged(who, checked)
		if ok {
			return version, nil
		}
		current := z.current(who)
		if current == nil {
			if !who.Signed() {
				challenge(w, r)
			}
			return version, z.ended(who)
		}
		if z.security == nil { // the clock went back
			return version, nil
		}
		middleware.SetIdentity(w, current)
		_, err := z.authorize(r, current, &a)
		return version, err
	}
}

// Admit authenticates and authorizes a request, and charges it to its quotas.
func (z *Authorizer) Admit(w http.ResponseWriter, r *http.Request, a *Access) error {
	who, err := z.security.HTTP(r.Context(), Credentials(r), remoteAddr(r), r.TLS)
	if err == nil && a.Strict && !who.Known() {
		err = security.ErrUnauthenticated
	}
	if err != nil {
		if !errors.Is(err, auth.ErrRetryLogin) {
			challenge(w, r)
		}
		return err
	}
	return z.admitAs(w, r, who, a)
}

// admitAs is Admit for a request that is already authenticated.
func (z *Authorizer) admitAs(w http.ResponseWriter, r *http.Request, who *auth.Identity, a *Access) error {
	who = z.withTally(r, who)
	middleware.SetIdentity(w, who)
	on, err := z.authorize(r, who, a)
	if err != nil {
		return err
	}
	z.previewRoute(w, r, who, a, on)
	if a.handlerCharges {
		return nil
	}
	return quota.NewAccount(z.ledger, who, quota.ClientID(r)).AdmitRequest(byteQuota(r, a))
}

// authorize checks the role and permission that a route requires, and returns the permission's resource.
func (z *Authorizer) authorize(r *http.Request, who *auth.Identity, a *Access) (on auth.Resource, err error) {
	if a.Admin && !who.Admin() {
		if err := z.requireAdmin(r, who, a); err != nil {
			return on, err
		}
	}
	if on, err = a.resource(r); err != nil || a.Op == 0 {
		return on, err
	}
	if a.Strict && !z.security.Granted(who, a.Op, on) {
		return on, z.Forbid(who, a.Op, on)
	}
	return on, z.require(who, a.Op, on)
}

// RequireAdmin applies Access.Admin to a request that Admit has accepted without it.
func (z *Authorizer) RequireAdmin(w http.ResponseWriter, r *http.Request) error {
	who, a := middleware.Identity(w), &Access{Admin: true}
	if z.security == nil || who.Admin() {
		return nil
	}
	err := z.requireAdmin(r, who, a)
	if err == nil && who.Known() { // Admit has recorded an anonymous client
		z.previewRoute(w, r, who, a, auth.Resource{})
	}
	return err
}

// MayAdminister reports, without auditing, whether who may use the routes that need the admin role and are not Strict.
func (z *Authorizer) MayAdminister(who *auth.Identity) bool {
	return z.security == nil || who.Admin() || !z.LoginRequired() && len(who.Scope) == 0
}

// requireAdmin authorizes a caller without the admin role for a route that needs it. Only a
// node that serves anonymous clients waives the role, and not for security data, for a
// token with a scope, or for the audit log.
func (z *Authorizer) requireAdmin(r *http.Request, who *auth.Identity, a *Access) error {
	if a.Strict || !z.MayAdminister(who) {
		return forbidAdmin(who)
	}
	if name, _ := request.PathParam(r, "topic"); name == server.AuditTopic { // the handler reports a malformed name
		if r.Method == http.MethodGet || r.Method == http.MethodHead {
			return z.Require(who, auth.Read, Topic(name))
		}
		return z.Require(who, auth.Write, Topic(name))
	}
	return nil
}

// challenge tells the client how to authenticate. Browsers respond with a login dialog of their own, so the
// console's requests get no challenge. Over plain HTTP beyond loopback, browsers send no Sec-Fetch-Mode, so the
// console also sets X-Requested-With.
func challenge(w http.ResponseWriter, r *http.Request) {
	mode := r.Header.Get("Sec-Fetch-Mode")
	if mode != "cors" && mode != "same-origin" && r.Header.Get("X-Requested-With") == "" {
		w.Header().Set("WWW-Authenticate", `Basic realm="chronik", charset="UTF-8"`)
	}
}

// byteQuota is the byte quota of a route that reads or writes the topic in its path.
func byteQuota(r *http.Request, a *Access) string {
	switch {
	case a.On != auth.Topic:
	case a.Op == auth.Write:
		return auth.ProducerByteRate
	case a.Op == auth.Read && r.Method != http.MethodHead:
		return auth.ConsumerByteRate
	}
	return ""
}
