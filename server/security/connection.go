package security

import (
	"context"
	"crypto/subtle"
	"sync/atomic"
)

// Connection remembers the Authorization header with which an HTTP connection last sent a correct user-chosen
// password. Requests that repeat the header skip the delay after failed logins, so an attacker at the same address
// cannot slow the connection down. The zero value is ready to use, and a nil Connection remembers nothing.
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

// repeats reports whether header is the last Authorization header accepted on this connection. Any other header
// makes the connection forget that one, because a proxy may send an attacker's guesses over the same connection.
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
