package kafka

import (
	"context"
	"errors"

	"github.com/chroniklog/chronik/server/auth"
)

// record writes a denial to the audit log, if the Security has one. A nil d.Who means an anonymous client.
func (p *client) record(d auth.Denial) {
	if p == nil || p.audit == nil {
		return
	}
	if d.Who == nil {
		d.Who = &auth.Identity{Principal: auth.Anonymous, Host: p.addr}
	}
	d.Protocol = "kafka"
	p.audit.RecordDenial(d)
}

// record writes a denial to the audit log, marked as a repeat if this request already had one of the same kind.
func (c *call) record(d auth.Denial) {
	if c.tally == nil {
		c.tally = &auth.Tally{}
	}
	c.recorded, d.Repeat = true, c.tally.Repeats(&d)
	c.frame.c.client.record(d)
}

// recordFailedLogin records a failed SASL exchange. It ignores cancellations and temporary
// errors, which do not mean that the credentials are wrong.
func (p *client) recordFailedLogin(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, auth.ErrRetryLogin) {
		p.record(auth.Denial{Reason: auth.ReasonCredentials, Request: "SaslAuthenticate"})
	}
}

// previewing reports whether the node is in preview mode. In this mode, the node does not enforce authorization yet. It
// only writes to the audit log which requests it would deny once an operator runs "security enforce".
func (p *client) previewing() bool { return p != nil && p.audit != nil && p.audit.Previewing() }

// deny writes a denial to the audit log, and returns it as the error for the client. A request can get the same denial
// many times in a row, such as once for each partition of a topic. Only the first is recorded.
func (c *call) deny(r *permissionError) error {
	if last := c.denied; r.who == nil || last != nil && last.op == r.op && last.on == r.on {
		return r // If r.who is nil, the credentials were revoked, and recordEnd records that instead.
	}
	c.denied = r
	d := auth.Denial{Who: r.who, Reason: auth.ReasonACL, Operation: r.op, Resource: r.on, Request: c.api.name}
	if r.admin {
		d = auth.Denial{Who: r.who, Reason: auth.ReasonAdmin, Request: c.api.name}
	}
	c.record(d)
	return r
}

// changeResult writes err to the audit log if it is a denial, and returns err unchanged. Use it for operations on
// users, tokens, ACLs or quotas: the Security authorizes those itself, so the listener has not recorded the denial.
func (c *call) changeResult(err error) error {
	if errors.Is(err, ErrForbidden) || errors.Is(err, ErrTokenRequest) ||
		errors.Is(err, ErrTokenForbidden) || errors.Is(err, ErrTokenOwner) {
		c.denyOther(err.Error())
	}
	return err
}

// denyOther records a denial that is not caused by a missing permission, at most once per request.
func (c *call) denyOther(detail string) {
	if who := c.identity(); who != nil && !c.recorded {
		c.record(auth.Denial{Who: who, Reason: auth.ReasonOther, Request: c.api.name, Detail: detail})
	}
}

// granted reports whether the operation would be allowed if the cluster enforced authorization.
func (c *call) granted(op auth.Operation, on auth.Resource) bool {
	who := c.identity()
	return who != nil && who.Known() && c.frame.c.client.security.Granted(who, op, on)
}

// preview records an operation that is allowed only because authorization is not enforced yet.
// The caller must have checked that previewing is true and granted is false.
func (c *call) preview(reason auth.Reason, op auth.Operation, on auth.Resource) {
	if who := c.identity(); who != nil && (who.Known() || reason != auth.ReasonFiltered) {
		c.record(auth.Denial{Who: who, Reason: reason, Operation: op, Resource: on, Request: c.api.name, Served: true})
	}
}

// previewAnonymous records an anonymous client's request in preview mode, because the node will deny such requests once
// it enforces authorization. It does nothing if the request already has an entry in the audit log.
func (c *call) previewAnonymous() {
	if c.recorded || c.api.policy == beforeLogin || !c.frame.c.client.previewing() {
		return
	}
	if who := c.identity(); who != nil && !who.Known() {
		c.preview(auth.ReasonLogin, 0, auth.Resource{})
	}
}

// recordEnd records a denial if the connection is closing because the client has not authenticated,
// or its credentials were revoked or have expired. err is the reason why the reader stopped.
func (c *conn) recordEnd(err error) {
	p := c.client
	if p == nil {
		return
	}
	d := auth.Denial{Request: p.rejected, Reason: auth.ReasonLogin}
	if !errors.Is(err, errLoginFirst) {
		if _, now := p.current(); !errors.Is(err, errRevoked) && !errors.Is(now, errRevoked) {
			return
		}
		if last := p.state.Load(); last != nil && last.who.Known() {
			d.Who, d.Reason = last.who, auth.ReasonRevoked
		}
	}
	p.record(d)
}
