package http1

import "context"

// Await lets the request's event loop serve other connections while the handler waits for done to be
// closed. Await may return early, so the handler must still wait for done afterwards. Call it on the
// handler's goroutine, with the request's context or one derived from it.
func Await(ctx context.Context, done <-chan struct{}) {
	if c, ok := ctx.Value(loopKey{}).(*loopConn); ok {
		c.await(done)
	}
}

// Leave moves the request's connection off the event loop to its own goroutine, where a client disconnect is detected.
// Call it before slow work, on the handler's goroutine and with the request's context or one derived from it.
func Leave(ctx context.Context) {
	if c, ok := ctx.Value(loopKey{}).(*loopConn); ok {
		c.leave()
	}
}

// CheckClient cancels the request's context now if its client has disconnected. Otherwise the fast path notices that
// only once the request has run for a while. A handler of Options.Waits calls it, on its own goroutine, before it
// responds with something that would be lost.
func CheckClient(ctx context.Context) {
	if c, ok := ctx.Value(connKey{}).(*conn); ok && hungUp(c.socket) {
		c.cancel()
	}
}

type connKey struct{}

type loopKey struct{}

// loopContext is the request context on an event loop. Await and Leave get the connection from it with loopKey.
type loopContext struct {
	context.Context
	conn *loopConn
}

func (c *loopContext) Value(key any) any {
	if key == any(loopKey{}) {
		return c.conn
	}
	return c.Context.Value(key)
}
