package http1

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

const (
	// A connection returns from net/http to the fast path after returnAfter consecutive requests that Options.Mine
	// selects. Those may still be too large for the fast path, so a high number keeps the connection from bouncing.
	returnAfter = 64
	// A connection that rarely needs net/http returns to the fast path after just one request, because it uses less
	// memory there when idle. "Rarely" means that it had stayed on the fast path for at least rareHandoffInterval.
	rareHandoffInterval = time.Second
)

// Configure prepares s to serve Listeners and to return connections to their fast path. Call it after setting
// s.Handler and s.ConnContext. It overwrites s.ConnState. refuse writes the response to a request with
// ambiguous framing, after which the connection is closed.
func Configure(s *http.Server, refuse func(w http.ResponseWriter, r *http.Request, why error)) {
	handler, connContext := s.Handler, s.ConnContext
	s.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if h := asHandoff(c); h != nil {
			ctx, c = context.WithValue(ctx, handoffKey{}, h), h.Conn
		}
		ctx = withSocket(ctx, c)
		if connContext != nil {
			ctx = connContext(ctx, c)
		}
		return ctx
	}
	s.ConnState = func(c net.Conn, state http.ConnState) {
		if h := asHandoff(c); h != nil && state == http.StateIdle {
			h.onIdle()
		}
	}
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var why error
		h, ok := r.Context().Value(handoffKey{}).(*handoffConn)
		if ok && r.ProtoMajor == 1 {
			why = h.checkRequest(r)
			h.responded.Store(false)
			defer h.responded.Store(true)
		}
		if why == nil {
			h.serve(handler, w, r)
			return
		}
		w.Header().Set("Connection", "close")
		if errors.Is(why, errLenient) {
			h.serve(handler, w, r)
		} else {
			_ = h.SetReadDeadline(time.Now().Add(lingerTime)) // the rest of the body may never arrive
			refuse(w, r, why)
		}
		h.lastServed.Store(true)
	})
}

type handoffKey struct{}

// handoffConn is a connection that the fast path has handed off to net/http.
type handoffConn struct {
	net.Conn
	l           *Listener
	returnEarly bool // return to the fast path after the first request

	// Only Read uses these two fields, and net/http never calls it concurrently.
	buffered []byte // input that the fast path read before the handoff
	framing  framing

	faulty       atomic.Pointer[framing] // nil until a framing error; then &framing, which no longer changes
	served       atomic.Int64
	fastStreak   atomic.Int64 // number of consecutive requests that qualified for the fast path (Options.Mine)
	lastWasPost  atomic.Bool
	shouldReturn atomic.Bool // the next Read should return the connection to the fast path
	lastServed   atomic.Bool // no more requests will be served, so Close must drain unread input
	inBody       atomic.Bool // the input so far ends inside a request body
	responded    atomic.Bool // the handler has returned, and the rest of its body is not discarded yet
	ended        atomic.Bool // closed or returned to the fast path; net/http reads EOF

	resetState atomic.Int32 // whether Close must reset the connection to abort an HTTP/1.0 response; see reset.go
}

// handoffTLSConn exposes the TLS state, so that net/http sets Request.TLS.
type handoffTLSConn struct {
	*handoffConn
	state *tls.ConnectionState
}

func (h handoffTLSConn) ConnectionState() tls.ConnectionState { return *h.state }

func asHandoff(c net.Conn) *handoffConn {
	if secured, ok := c.(handoffTLSConn); ok {
		return secured.handoffConn
	}
	h, _ := c.(*handoffConn)
	return h
}

// checkRequest records the request that net/http is about to serve, and returns its framing error, if any.
func (h *handoffConn) checkRequest(r *http.Request) error {
	h.lastWasPost.Store(r.Method == http.MethodPost)
	if h.l.Mine(r) {
		h.fastStreak.Add(1)
	} else {
		h.fastStreak.Store(0)
	}
	switch f, before := h.faulty.Load(), h.served.Load(); {
	case f == nil || before < f.heads:
		return nil
	case before == f.heads:
		return f.err
	}
	return errFramingLost // this request was pipelined after the one with the framing error
}

func (h *handoffConn) onIdle() {
	served := h.served.Add(1)
	if f := h.faulty.Load(); f != nil && served > f.heads && !errors.Is(f.err, errHTTP2) {
		// The request just served had a framing error, so close the connection. Normally the handler in Configure
		// arranges that. But net/http skips the handler for "OPTIONS *", and an error in a trailer is found too late.
		h.lastServed.Store(true)
		_ = h.Close()
		return
	}
	h.shouldReturn.Store(served == 1 && h.returnEarly || h.fastStreak.Load() >= returnAfter)
}

// Read passes input to net/http and tracks its framing. Read is also where a connection returns to the fast path,
// and net/http then sees EOF. That happens only when net/http has served all that it has read, so no input is lost.
func (h *handoffConn) Read(p []byte) (n int, err error) {
	if h.shouldReturn.Swap(false) && len(h.buffered) == 0 && h.framing.atBoundary(h.served.Load()) && !h.ended.Swap(true) {
		c := newConn(h.l, h.Conn)
		c.returnedAt, c.lastWasPost = time.Now(), h.lastWasPost.Load()
		h.l.start(c, h.l.IdleTimeout)
	}
	switch {
	case h.ended.Load():
		return 0, io.EOF
	case len(h.buffered) > 0:
		n = copy(p, h.buffered)
		h.buffered = h.buffered[n:]
	default:
		h.buffered = nil
		n, err = h.Conn.Read(p)
	}
	if h.framing.feed(p[:n]); h.framing.err != nil {
		h.faulty.Store(&h.framing)
	}
	h.inBody.Store(h.framing.inBody())
	return n, err
}

func (h *handoffConn) Close() error {
	if h.ended.Swap(true) {
		return nil
	}
	if h.resetState.Load() == resetting {
		_ = socketOf(h.Conn).Close() // close the socket first, because TLS would signal a clean end
	} else if h.inBody.Load() && h.responded.Load() && !h.l.closing.Load() { // Server.Close must not wait
		_ = h.CloseWrite()
	} else if h.lastServed.Load() {
		_ = h.SetWriteDeadline(time.Now()) // Server.Close may run while the response is being flushed
		linger(h.Conn)
	}
	return h.Conn.Close()
}

// CloseWrite half-closes the connection, unless an incomplete response requires a reset.
// It then discards the rest of a body that the handler has not read.
func (h *handoffConn) CloseWrite() error {
	if half, ok := h.Conn.(interface{ CloseWrite() error }); ok && h.resetState.Load() != resetting {
		err := half.CloseWrite()
		if err == nil && h.inBody.Load() && h.responded.Swap(false) {
			h.discardInput()
		}
		return err
	}
	return errors.ErrUnsupported
}
