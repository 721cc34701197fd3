package kafka

import (
	"context"
	"errors"

	"github.com/chroniklog/chronik/server/auth"
)

// record passes a denial to the Security, if that is an auth.Auditor. A nil Who is an
// anonymous client.
func (p *client) record(d auth.Denial) {
	if p == nil || p.audit == nil {
		return
	}
	if d.Who == nil {
		d.Who = &auth.Identity{Principal: auth.Anonymous, Host: p.from}
	}
	d.Protocol = "kafka"
	p.audit.RecordDenial(d)
}

// record is client.record, which counts the request once for each kind of denial.
func (c *call) record(d auth.Denial) {
	if c.tally == nil {
		c.tally = &auth.Tally{}
	}
	c.recorded, d.Repeat = true, c.tally.Repeats(&d)
	c.frame.c.client.record(d)
}

// recordFailedLogin records an error of a SASL exchange, unless the credentials may be valid.
func (p *client) recordFailedLogin(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, auth.ErrRetryLogin) {
		p.record(auth.Denial{Reason: auth.ReasonCredentials, Request: "SaslAuthenticate"})
	}
}

// previewing reports whether the node serves requests that "security enforce" would deny.
func (p *client) previewing() bool { return p != nil && p.audit != nil && p.audit.Previewing() }

// deny records a denial that the client is about to receive, and returns it. A request
// that repeats a resource, once for each partition, is recorded once.
func (c *call) deny(r *permissionError) error {
	if last := c.denied; r.who == nil || last != nil && last.op == r.op && last.on == r.on {
		return r // without an identity, recordEnd reports the revocation
	}
	c.denied = r
	d := auth.Denial{Who: r.who, Reason: auth.ReasonACL, Operation: r.op, Resource: r.on, Request: c.api.name}
	if r.admin {
		d = auth.Denial{Who: r.who, Reason: auth.ReasonAdmin, Request: c.api.name}
	}
	c.record(d)
	return r
}

// changeResult records the error of an operation on security data if it is a denial, and
// returns it. The Security authorizes these operations itself.
func (c *call) changeResult(err error) error {
	if errors.Is(err, ErrForbidden) || errors.Is(err, ErrTokenRequest) ||
		errors.Is(err, ErrTokenForbidden) || errors.Is(err, ErrTokenOwner) {
		c.denyOther(err.Error())
	}
	return err
}

// denyOther records a denial that no permission would prevent, once for each request.
func (c *call) denyOther(detail string) {
	if who := c.who(); who != nil && !c.recorded {
		c.record(auth.Denial{Who: who, Reason: auth.ReasonOther, Request: c.api.name, Detail: detail})
	}
}

// granted is allowed as an enforced cluster would decide it.
func (c *call) granted(op auth.Operation, on auth.Resource) bool {
	who := c.who()
	return who != nil && who.Known() && c.frame.c.client.security.Granted(who, op, on)
}

// preview records a permission that the client has only because the node is open. The
// caller has checked previewing, and that the permission is not granted.
func (c *call) preview(reason auth.Reason, op auth.Operation, on auth.Resource) {
	if who := c.who(); who != nil && (who.Known() || reason != auth.ReasonFiltered) {
		c.record(auth.Denial{Who: who, Reason: reason, Operation: op, Resource: on, Request: c.api.name, Served: true})
	}
}

// previewAnonymous records a request of an anonymous client that named no resource: an
// enforced cluster denies every request but those that lead to a login.
func (c *call) previewAnonymous() {
	if c.recorded || c.api.policy == beforeLogin || !c.frame.c.client.previewing() {
		return
	}
	if who := c.who(); who != nil && !who.Known() {
		c.preview(auth.ReasonLogin, 0, auth.Resource{})
	}
}

// recordEnd records a connection that is closed because its client has not logged in, or
// its credentials have ended. err is why the reader stopped.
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
		if last := p.now.Load(); last != nil && last.who.Known() {
			d.Who, d.Reason = last.who, auth.ReasonRevoked
		}
	}
	p.record(d)
}
