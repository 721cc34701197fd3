package security

import (
	"context"
	"crypto/subtle"
	"sync/atomic"
)

// Connection remembers the user-chosen password that an HTTP connection last authenticated with. Requests
// that repeat it are exempt from the throttle, so an attacker at the same address cannot delay the
// connection. The zero value is ready, and a nil Connection remembers nothing.
type Connection struct {
	header atomic.Pointer[[]byte]
}

type connectionKey struct{}

// WithConnection returns the context for the requests of an HTTP connection.
func WithConnection(ctx context.Context, c *Connection) context.Context {
	return context.WithValue(ctx, connectionKey{}, c)
}

func connectionOf(ctx context.Context) *Connection {
	c, _ := ctx.Value(connectionKey{}).(*Connection)
	return c
}

// repeats reports whether header is the last accepted one. Any other header ends the exemption from the
// throttle, because a proxy may send an attacker's requests over the same connection.
func (c *Connection) repeats(header string) bool {
	if c == nil {
		return false
	}
	last := c.header.Load()
	if last != nil && subtle.ConstantTimeCompare(*last, []byte(header)) == 1 {
		return true
	}
	c.forget()
	return false
}

func (c *Connection) accept(header string) {
	if c != nil && len(header) <= maxHeaderBytes {
		c.header.Store(new([]byte(header)))
	}
}

func (c *Connection) forget() {
	if c != nil {
		c.header.Store(nil)
	}
}
