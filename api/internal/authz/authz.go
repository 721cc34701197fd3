// Package authz authenticates HTTP requests, checks their permissions and audits denials.
//
// A route declares its Access, and Guard enforces it before the body is read and again after each read. Handlers
// call Require for resources that the query or body names, May and MayDescribe to filter responses, and keep a
// Lease while a request runs for long or streams its body. In an open cluster, which serves everything, the
// Authorizer records what enforcing would deny; the code calls this a preview.
package authz

import (
	"cmp"
	"context"
	"crypto/tls"
	"net/http"
	"net/netip"
	"time"

	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/security"
)

// Security authenticates clients and evaluates ACLs; *security.Service implements it.
type Security interface {
	quota.Limiter
	HTTP(ctx context.Context, header string, from netip.Addr, state *tls.ConnectionState) (*auth.Identity, error)
	Current(who *auth.Identity) *auth.Identity
	Allowed(who *auth.Identity, op auth.Operation, on auth.Resource) bool
	AllowedQuietly(who *auth.Identity, op auth.Operation, on auth.Resource) bool
	Granted(who *auth.Identity, op auth.Operation, on auth.Resource) bool
	Version() uint64
	Accounts() *auth.Accounts
}

type loginPolicy interface{ LoginRequired() bool }

type changeAuditor interface {
	RecordChange(who *auth.Identity, detail string, outcomeUnknown bool)
}

var (
	_ loginPolicy   = (*security.Service)(nil)
	_ auth.Auditor  = (*security.Service)(nil)
	_ changeAuditor = (*security.Service)(nil)
)

// Authorizer checks the permissions of HTTP requests and audits denials.
type Authorizer struct {
	security    Security // nil: everything is allowed
	topicExists func(name string) bool
	now         func() time.Time
	// anonymousKey signs the URLs of anonymous clients, which need no secret file. It may return nil.
	anonymousKey func() []byte
	ledger       *quota.Ledger // nil: there are no quotas

	// The optional methods of security. A field is nil if its methods are missing.
	login   loginPolicy   // if nil, only an enforced cluster requires a login
	denials auth.Auditor  // if nil, denials are not recorded
	changes changeAuditor // if nil, changes of queues are not recorded
	issuers urlIssuers    // if nil, users cannot sign URLs
}

// New returns an Authorizer. With a nil Security it allows everything.
func New(s Security, topicExists func(name string) bool, anonymousKey func() []byte, now func() time.Time) *Authorizer {
	z := &Authorizer{security: s, topicExists: topicExists, anonymousKey: anonymousKey, now: now, ledger: quota.NewLedger(s)}
	z.login, _ = s.(loginPolicy)
	z.denials, _ = s.(auth.Auditor)
	z.changes, _ = s.(changeAuditor)
	z.issuers, _ = s.(urlIssuers)
	return z
}

// Topic returns the resource of a topic.
func Topic(name string) auth.Resource { return auth.Resource{Type: auth.Topic, Name: name} }

// LoginRequired reports whether this node denies anonymous access.
func (z *Authorizer) LoginRequired() bool {
	if z.login != nil {
		return z.login.LoginRequired()
	}
	return z.security != nil && z.security.Accounts().Policy.Enforced
}

// Credentials returns the request's Authorization header, or "".
func Credentials(r *http.Request) string {
	if v := r.Header["Authorization"]; len(v) > 0 {
		return v[0]
	}
	return ""
}

// remoteAddr returns the client's IP address.
func remoteAddr(r *http.Request) netip.Addr {
	at, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return netip.Addr{} // matches only the ACLs that apply to every host
	}
	return at.Addr().Unmap()
}

// Require returns a 403 unless who may perform an operation.
func (z *Authorizer) Require(who *auth.Identity, op auth.Operation, on auth.Resource) error {
	if z.security == nil {
		return nil
	}
	return z.require(z.withCurrentRoles(who), op, on)
}

// withCurrentRoles updates an identity that a handler may have taken before it waited for the body.
// Revoked credentials are left to Guard and Lease, which report them as such.
func (z *Authorizer) withCurrentRoles(who *auth.Identity) *auth.Identity {
	if who == nil {
		return nil
	}
	return cmp.Or(z.security.Accounts().Current(who, 0), who)
}

// require is Require for an identity that is known to be current.
func (z *Authorizer) require(who *auth.Identity, op auth.Operation, on auth.Resource) error {
	if who != nil && z.security.Allowed(who, op, on) {
		z.preview(auth.ReasonACL, who, op, on)
		return nil
	}
	if who == nil {
		who = &auth.Identity{Principal: auth.Anonymous}
	}
	return z.Forbid(who, op, on)
}

// RequireCreate returns a 403 unless who may create a topic. Callers also use it to decide whether a missing topic
// may be created implicitly.
func (z *Authorizer) RequireCreate(who *auth.Identity, topic string) error {
	if z.security == nil {
		return nil
	}
	who = z.withCurrentRoles(who)
	if who == nil || !z.security.Allowed(who, auth.Create, auth.TheCluster()) && !z.security.Allowed(who, auth.Create, Topic(topic)) {
		return z.require(who, auth.Create, Topic(topic))
	}
	if z.previewer() != nil && !z.topicExists(topic) {
		z.preview(auth.ReasonACL, who, auth.Create, Topic(topic))
	}
	return nil
}

// MayDescribe reports whether who may describe a topic or group.
func (z *Authorizer) MayDescribe(who *auth.Identity, kind auth.ResourceType, name string) bool {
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

// May reports whether an operation is allowed, for decisions that only shape a response.
// A negative result is not a denial.
func (z *Authorizer) May(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	return z.security == nil || who != nil && z.security.AllowedQuietly(who, op, on)
}
