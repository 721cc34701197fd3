package security

import (
	"context"
	"crypto/subtle"
	"sync/atomic"
)

// Connection keeps an attacker's failed logins from delaying an authenticated HTTP connection at the same address.
// It remembers the last Authorization header that had a correct user-chosen password. Requests that repeat this
// header are not delayed. The zero value is ready to use, and a nil Connection remembers nothing.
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

// repeats reports whether header is the last Authorization header accepted on this connection. If not, it forgets
// the accepted header. A proxy may send an attacker's guesses over this connection, and those must all be delayed.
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
