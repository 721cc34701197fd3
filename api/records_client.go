package api

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/storage/record"
)

// readClient is the client of a read. It implements read.Authorizer and read.Quota.
type readClient struct {
	s       *Server
	who     *auth.Identity
	account quota.Account
	leases  []authz.Lease  // one for each resource, in the order of their first checks
	inline  [2]authz.Lease // room for a topic and a group, without an allocation
}

// attach makes a read check the client's permissions and charge its quota.
func (c *readClient) attach(opts *read.Options) {
	if c.s.security != nil || c.who.Signed() {
		opts.Authorizer, opts.Quota, c.leases = c, c, c.inline[:0]
	}
}

// authFor returns the authorization to read a resource. It is valid until the next call.
func (c *readClient) authFor(on auth.Resource) *authz.Lease {
	for i := range c.leases {
		if c.leases[i].On == on {
			return &c.leases[i]
		}
	}
	c.leases = append(c.leases, authz.Lease{Who: c.who, Op: auth.Read, On: on})
	return &c.leases[len(c.leases)-1]
}

func (c *readClient) Authorize(on auth.Resource) error { return c.authFor(on).Check(c.s.authz) }
func (c *readClient) Watch(changed func()) func() {
	if c.s.security == nil {
		return func() {}
	}
	return c.s.security.Watch(changed)
}
func (c *readClient) Cost(rec *record.Record) int {
	return quota.RecordBytes(rec.Key, rec.Value, rec.Headers)
}
func (c *readClient) Charge(bytes int) time.Duration {
	return c.account.Charge(auth.ConsumerByteRate, bytes)
}

// throttle sends what is buffered, and pauses a stream that has exceeded its quota by delay.
// heartbeat, which may be nil, is called at intervals during a long pause.
func (c *readClient) throttle(ctx context.Context, out *response.Writer, delay time.Duration, heartbeat func()) error {
	for wait := delay + quota.StreamYield; ; {
		out.Drain()
		out.Flush()
		out.ClearDeadline()
		if out.Err != nil || c.s.reads.Draining() {
			return nil
		}
		step := min(wait, c.s.limits.Heartbeat/2)
		err := c.s.pause(ctx, &c.leases[0], step, nil) // the fetch that was charged has added it
		if wait -= step; err != nil || wait <= 0 {
			return err
		}
		if heartbeat != nil {
			heartbeat()
		}
	}
}
