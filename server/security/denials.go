package security

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

var _ auth.Auditor = (*Service)(nil)

// Refusal summarizes similar requests that this node denied, or would deny if authentication were enforced.
type Refusal struct {
	Principal string
	// Operation and Resource are the missing permission. They are zero if the denial has another cause.
	Operation auth.Operation
	Resource  auth.Resource
	Host      netip.Addr
	Last      time.Time
	Count     int // number of requests

	Reason   auth.Reason
	Token    string // the ID of the client's token
	Protocol string
	Request  string // the route or Kafka API of the latest request
	Served   bool   // the request was served, but only because authentication is not enforced
	Advice   string // how to make the request succeed; may end with a command to run
}

// Previewing implements auth.Auditor. It reports whether this node serves requests that it would deny if
// authentication were enforced. It is false until the first user exists, because enforcement requires a user.
func (s *Service) Previewing() bool {
	a := s.accounts.Load()
	return !s.loginRequired(a) && a.Populated()
}

// maxDeniedName is the length in bytes to which a denial's resource name is truncated. A truncated name never
// appears in a suggested command, because auth.ShellWord replaces a name this long with a placeholder.
const maxDeniedName = 320

// RecordDenial implements auth.Auditor. It adds the denial to the list that Refusals returns. Unless the
// request was served anyway (d.Served), it also writes the denial to the audit log.
func (s *Service) RecordDenial(d auth.Denial) {
	d.Resource.Name = d.Resource.Name[:min(len(d.Resource.Name), maxDeniedName)]
	d.Detail = d.Detail[:min(len(d.Detail), maxDeniedName)]
	switch {
	case d.Reason == auth.ReasonFiltered && (!d.Who.Known() || d.Resource.IsInternalTopic()):
		return // an anonymous client gets a ReasonLogin denial anyway, and hiding internal topics is harmless
	case !d.Who.Known() && d.Reason != auth.ReasonCredentials && (d.Served || !d.Who.Signed()):
		d.Reason = auth.ReasonLogin // the client must log in; granting a permission would not help
	}
	s.denials.add(&d, s.o.Now())
	if d.Served {
		return
	}
	e := Event{
		Event: "refused", Principal: d.Who.Principal, Host: d.Who.Host, Detail: strings.Clone(d.Detail),
		Reason: d.Reason, Token: d.Who.Token, Protocol: d.Protocol, Request: d.Request, SignedURL: d.Who.Signed(),
	}
	if d.Operation != 0 {
		e.Detail = fmt.Sprintf("%s %s %.250s", d.Operation, d.Resource.Type, d.Resource.Name)
	}
	if d.Reason == auth.ReasonACL {
		e.Reason, _ = s.accounts.Load().Rules.Explain(d.Who, d.Operation, d.Resource)
	}
	s.auditLimited(e)
}

// Refusals returns the requests that this node denied or would deny, newest first. It omits requests whose
// permission has been granted since.
func (s *Service) Refusals() []Refusal {
	a, rows := s.accounts.Load(), s.denials.snapshot()
	out := make([]Refusal, 0, len(rows))
	for i := range rows {
		if r, stillDenied := explain(a, &rows[i]); stillDenied {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b Refusal) int { return b.Last.Compare(a.Last) })
	return out
}

// RefusalsDropped returns how many entries of Refusals were dropped for lack of room.
func (s *Service) RefusalsDropped() int { return s.denials.droppedRows() }

// explain evaluates a recorded denial against the current accounts. stillDenied is false if the request would
// now be allowed.
func explain(a *auth.Accounts, row *denialRow) (r Refusal, stillDenied bool) {
	who := row.who
	if u := a.User(who.User()); u != nil && !who.External {
		who.Roles = u.Roles
	}
	r = Refusal{
		Principal: who.Principal, Operation: row.Operation, Resource: row.Resource, Host: who.Host, Last: row.last, Count: row.count,
		Reason: row.Reason, Token: who.Token, Protocol: row.Protocol, Request: row.Request, Served: row.Served,
	}
	switch row.Reason {
	case auth.ReasonLogin:
		r.Advice = "it has to log in"
	case auth.ReasonCredentials:
		r.Advice = "its credentials are wrong or have expired"
	case auth.ReasonRevoked:
		r.Advice = "its credentials were revoked or expired while in use"
	case auth.ReasonAdmin:
		r.Advice = adminAdvice(&who, row.Request)
		return r, !who.Admin()
	case auth.ReasonACL:
		return r, r.explainPermission(a.Rules, &who)
	case auth.ReasonFiltered:
		return r, r.explainOmissions(a.Rules, &who, &row.omitted)
	default:
		r.Advice = row.Detail
	}
	return r, true
}

func adminAdvice(who *auth.Identity, request string) string {
	text := request + " requires the admin role"
	if who.Token != "" {
		return text + ", which API tokens never have"
	}
	if command := auth.AdminCommand(who); command != "" {
		return text + ": " + command
	}
	return text
}

// explainPermission reports whether who still lacks the permission that r names. If so, it sets r.Reason
// and r.Advice from the current ACLs.
func (r *Refusal) explainPermission(rules *auth.Rules, who *auth.Identity) bool {
	if rules.Permits(who, r.Operation, r.Resource) {
		return false
	}
	reason, rule := rules.Explain(who, r.Operation, r.Resource)
	switch reason {
	case auth.ReasonScope:
		r.Advice = fmt.Sprintf("token %s does not cover %s on %s %q", who.Token, r.Operation, r.Resource.Type, r.Resource.Name)
	case auth.ReasonDenyACL:
		r.Advice = fmt.Sprintf("%s on %s %q is denied by the ACL %q", r.Operation, r.Resource.Type, r.Resource.Name, rule)
	default:
		r.Advice = auth.AllowCommand(who.Principal, r.Operation, r.Resource)
	}
	r.Reason = reason
	return true
}

// explainOmissions reports whether list responses may still hide a resource from who because no ACL allows it.
// If so, it sets r.Advice and, if it knows such a resource, r.Resource.Name. It ignores resources that a deny
// ACL or a token's scope hides.
func (r *Refusal) explainOmissions(rules *auth.Rules, who *auth.Identity, omitted *omittedNames) bool {
	if r.Protocol == "kafka" && r.Resource.Type == auth.Group && rules.Allowed(who, auth.Describe, auth.TheCluster()) {
		return false // with Describe on the cluster, ListGroups returns every group
	}
	lacks := func(who *auth.Identity, name string) bool {
		on := auth.Resource{Type: r.Resource.Type, Name: name}
		if rules.Permits(who, r.Operation, on) {
			return false
		}
		reason, _ := rules.Explain(who, r.Operation, on)
		return reason == auth.ReasonACL
	}
	// Also check the most recently hidden resource, whose name may not have fit into omitted.names.
	for _, name := range append(omitted.names, r.Resource.Name) {
		if lacks(who, name) {
			r.Resource.Name = name
			r.Advice = "its listings omit resources that it may not describe; " +
				"for example: " + auth.AllowCommand(who.Principal, r.Operation, r.Resource)
			return true
		}
	}
	r.Resource.Name = ""
	r.Advice = "its listings may omit more resources than can be tracked; " +
		"allow a prefix: " + auth.AllowCommand(who.Principal, r.Operation, r.Resource)
	unscoped := *who // ignore the token's scope, whose patterns may be narrower than omitted.prefix
	unscoped.Scope = nil
	return omitted.overflow && lacks(&unscoped, omitted.prefix+"\x00")
}
