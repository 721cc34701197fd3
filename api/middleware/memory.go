package middleware

import (
	"net/http"
	"time"

	"github.com/chroniklog/chronik/api/internal/budget"
	"github.com/chroniklog/chronik/server/http1"
)

const (
	// Responses may hold responseFactor times Config.MaxInFlightBytes, and at least minResponseBytes.
	responseFactor   = 2
	minResponseBytes = 16 << 20
	// maxWriteBytes splits a large write, so that a client that keeps reading does not look paused.
	maxWriteBytes = 512 << 10
	// These are the approximate sizes of the encoders.
	gzipEncoderBytes = 1 << 20
	zstdEncoderBytes = 2 << 20
)

// Memory returns the response's share of the node's budget, for a handler that declares what it
// holds. For other handlers, the chain counts what they write.
func Memory(w http.ResponseWriter) *budget.Share {
	resp := of(w)
	if resp == nil || resp.chain == nil {
		return nil
	}
	resp.declares = true
	return &resp.memory
}

// awaitMemory waits for room if the route has had large responses that its handler does not declare.
func (rt *Route) awaitMemory(resp *Response, r *http.Request) error {
	if n := rt.largeBytes.Load(); n > 0 && r.Method == http.MethodGet && !rt.spec.Untraced {
		return resp.memory.Wait(r.Context(), int(n))
	}
	return nil
}

// send writes p to the client, through the encoder if there is one.
func (w *Response) send(p []byte) (n int, err error) {
	if len(p) > budget.Small && !w.declares && w.route != nil {
		w.route.largeBytes.Store(int64(len(p)))
	}
	for {
		err = w.blocking(len(p), func() (err error) {
			part, sent := p[n:min(n+maxWriteBytes, len(p))], 0
			if w.enc != nil {
				sent, err = w.enc.Write(part)
			} else {
				sent, err = w.ResponseWriter.Write(part)
			}
			n += sent
			return err
		})
		if err != nil || n == len(p) {
			return n, err
		}
	}
}

// blocking runs a write that holds n bytes. The results of an upload are exempt: they count as
// its body does, and many clients read them only after they have sent everything.
func (w *Response) blocking(n int, write func() error) error {
	if w.chain == nil || w.duplex {
		return write()
	}
	return w.memory.Write(n, write)
}

// reserveEncoder reports whether there is memory to compress the response.
func (w *Response) reserveEncoder() bool {
	if w.accept == zstdCoding {
		return w.memory.TryOptional(zstdEncoderBytes)
	}
	return w.memory.TryOptional(gzipEncoderBytes)
}

// responseClient is the budget.Client of a Response.
type responseClient Response

// Abort spares the other streams of an HTTP/2 connection, unless it is too congested to reset this one.
func (w *responseClient) Abort(again bool) {
	if (w.request.ProtoMajor == 1 || again) && http1.Reset(w.request.Context()) || again {
		return
	}
	_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Unix(1, 0)) // fails on the recorders of tests
}
