package authz

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

const protocolHTTP = "http"

// denial is the Cause of a *problem.Error that denies a request. Creating one has no side effect:
// it is recorded only if it reaches the client, by RecordDenial.
type denial struct {
	reason auth.Reason
	op     auth.Operation
	on     auth.Resource
}

// Error implements error.
func (d *denial) Error() string { return "denied: " + string(d.reason) }

// forbidden returns a 403 that RecordDenial records with its reason.
func forbidden(detail string, reason auth.Reason, op auth.Operation, on auth.Resource) *problem.Error {
	return &problem.Error{Code: problem.CodeForbidden, Detail: detail, Cause: &denial{reason: reason, op: op, on: on}}
}

// RecordDenial is called with every error that is sent to a client, as a response or
// within one. It records the error if it is a denial, and reports whether it was.
func (z *Authorizer) RecordDenial(w http.ResponseWriter, r *http.Request, err error) bool {
	if z.denials == nil {
		return false
	}
	d := auth.Denial{Who: middleware.Identity(w), Protocol: protocolHTTP, Request: middleware.RouteName(w)}
	var cause *denial
	switch p, _ := problem.From(err); {
	case errors.As(err, &cause):
		d.Reason, d.Operation, d.Resource = cause.reason, cause.op, cause.on
		if d.Reason == auth.ReasonSignedURL {
			d.Detail = p.Detail
		}
	case p.Code == problem.CodeInvalidSignature:
		d.Reason, d.Detail = auth.ReasonCredentials, "invalid signed URL"
	case p.Code == problem.CodeForbidden:
		d.Reason, d.Detail = auth.ReasonOther, p.Detail
	case p.Code == problem.CodeCredentialsExpired && d.Who != nil:
		d.Reason = auth.ReasonRevoked
	case p.Status != http.StatusUnauthorized, p.Code == problem.CodeInvalidCredentials && d.Who != nil:
		return false // a wrong old password is recorded as a failed login
	default:
		d.Reason = anonymousReason(r)
	}
	if d.Who == nil {
		d.Who = &auth.Identity{Principal: auth.Anonymous, Host: remoteAddr(r)}
	}
	z.denials.RecordDenial(d)
	return true
}

// RecordChange audits a change that ended with err, unless it has certainly not been applied.
// detail must contain no secret.
func (z *Authorizer) RecordChange(ctx context.Context, who *auth.Identity, detail string, err error) {
	if z.changes != nil && who != nil && (err == nil || problem.OutcomeOf(err) == problem.Unknown || server.MayHaveWritten(ctx)) {
		z.changes.RecordChange(who, detail, err != nil)
	}
}

// anonymousReason is why a client that is not authenticated is denied.
func anonymousReason(r *http.Request) auth.Reason {
	if Credentials(r) != "" {
		return auth.ReasonCredentials
	}
	return auth.ReasonLogin
}

// previewer returns the auditor if this node serves requests that "security enforce" would
// deny, else nil.
func (z *Authorizer) previewer() auth.Auditor {
	if z.denials != nil && z.denials.Previewing() {
		return z.denials
	}
	return nil
}

// withTally returns a copy of who with a Tally for this request, if it may need one.
func (z *Authorizer) withTally(r *http.Request, who *auth.Identity) *auth.Identity {
	if z.previewer() == nil || who.Admin() || !who.Known() && Credentials(r) == "" {
		return who
	}
	own := *who
	own.Tally = &auth.Tally{WrongCredentials: !who.Known()}
	return &own
}

// previewRoute records a request that passed its route's checks only because the node is
// open. on is the resource of the route's permission.
func (z *Authorizer) previewRoute(w http.ResponseWriter, r *http.Request, who *auth.Identity, a *Access, on auth.Resource) {
	if who.Known() && (!a.Admin || who.Admin()) {
		return
	}
	audit := z.previewer()
	if audit == nil {
		return
	}
	d := auth.Denial{Who: who, Reason: auth.ReasonAdmin, Protocol: protocolHTTP, Request: middleware.RouteName(w), Served: true}
	if !who.Known() {
		d.Reason, d.Operation, d.Resource = anonymousReason(r), a.Op, on
	}
	audit.RecordDenial(d)
}

// preview records a permission that a user has only because the node is open. Anonymous
// clients are recorded once for each request, by previewRoute.
func (z *Authorizer) preview(reason auth.Reason, who *auth.Identity, op auth.Operation, on auth.Resource) {
	audit := z.previewer()
	if audit == nil || !who.Known() || z.security.Granted(who, op, on) ||
		op == auth.Create && z.security.Granted(who, op, auth.TheCluster()) {
		return
	}
	d := auth.Denial{Who: who, Reason: reason, Operation: op, Resource: on, Protocol: protocolHTTP, Served: true}
	d.Repeat = who.Tally.Repeats(&d)
	audit.RecordDenial(d)
}

// previewInterval is how often a running request updates its time in the security status.
const previewInterval = time.Second

// previewStream records that a request which enforcing would end is still running. It may
// have begun before there were users, when nothing was recorded.
func (z *Authorizer) previewStream(l *Lease) {
	audit := z.previewer()
	if audit == nil {
		return
	}
	now := z.now()
	if age := now.Sub(l.previewed); age >= 0 && age < previewInterval {
		return
	}
	l.previewed = now
	d := auth.Denial{Who: l.Who, Reason: auth.ReasonLogin, Operation: l.Op, Resource: l.On, Protocol: protocolHTTP, Served: true, Repeat: true}
	switch {
	case l.Who.Known() && z.security.Granted(l.Who, l.Op, l.On):
		return
	case l.Who.Known():
		d.Reason = auth.ReasonACL
	case l.Who.Tally != nil && l.Who.Tally.WrongCredentials:
		d.Reason = auth.ReasonCredentials
	}
	audit.RecordDenial(d)
}

// PreviewConflict records an explicit request to create a topic that exists, which
// RequireCreate leaves out. A client that tolerates today's 409 will get 403.
func (z *Authorizer) PreviewConflict(who *auth.Identity, topic string) {
	if z.previewer() != nil && z.topicExists(topic) {
		z.preview(auth.ReasonACL, who, auth.Create, Topic(topic))
	}
}

// PreviewConfigCheck records a comparison of a topic's configs that would need DescribeConfigs if ACLs
// were enforced, because who could not create the topic then.
func (z *Authorizer) PreviewConfigCheck(who *auth.Identity, topic string) {
	if z.previewer() != nil && !z.security.Accounts().Rules.Permits(who, auth.Create, Topic(topic)) {
		z.preview(auth.ReasonACL, who, auth.DescribeConfigs, Topic(topic))
	}
}
