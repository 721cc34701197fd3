package kafka

import (
	"context"
	"sync"
)

// Around has f called when a request begins, and what f returns when it was answered.
// The listener must not serve yet.
func (k *Listener) Around(f func(context.Context) (context.Context, func())) {
	type begun struct {
		ctx context.Context
		end func()
	}
	var early sync.Map // what the connection's reader has begun, by call
	for i := range k.apis {
		a := &k.apis[i]
		begin, answer := a.begin, a.handle
		if begin != nil {
			a.begin = func(c *conn, call *call, body []byte) error {
				ctx, end := f(c.ctx)
				early.Store(call, begun{ctx, end})
				err := begin(c, call, body)
				if err != nil { // nobody answers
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

// Connections is how many connections are being served.
func (k *Listener) Connections() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.conns)
}
