package kafka

import (
	"context"
	"sync"
)

// Around makes the listener call f when a request begins, and the function that f returns when
// the request has been handled. It must be called before the listener starts serving.
func (k *Listener) Around(f func(context.Context) (context.Context, func())) {
	type begun struct {
		ctx context.Context
		end func()
	}
	// early maps each *call to the result of f, if f has already run in the connection's reader goroutine.
	var early sync.Map
	for i := range k.apis {
		a := &k.apis[i]
		begin, answer := a.begin, a.handle
		if begin != nil {
			a.begin = func(c *conn, call *call, body []byte) error {
				ctx, end := f(c.ctx)
				early.Store(call, begun{ctx, end})
				err := begin(c, call, body)
				// If begin fails, a.handle never runs, so end the request here.
				if err != nil {
					early.Delete(call)
					end()
				}
				return err
			}
		}
		a.handle = func(ctx context.Context, call *call, out *output) error {
			var now begun
			if was, ok := early.LoadAndDelete(call); ok {
				now = was.(begun)
			} else {
				now.ctx, now.end = f(ctx)
			}
			defer now.end()
			return answer(now.ctx, call, out)
		}
	}
}

// Connections returns the number of open client connections.
func (k *Listener) Connections() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.conns)
}
