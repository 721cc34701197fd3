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
	// backAfter requests in a row that are Mine, a connection comes back from net/http. If
	// they prove too large, the way there and back costs little beside so many.
	backAfter = 64
	// seldom: a connection that has not needed net/http for so long comes back after one
	// request. It is one that mostly writes records, or rests, which takes less memory here.
	seldom = time.Second
)

// Configure prepares the server that Listeners stand before, once it has its Handler and
// ConnContext; ConnState is taken. It gives connections back from then on, and refuse
// answers the requests whose end is in doubt, as the last of their connection.
func Configure(s *http.Server, refuse func(w http.ResponseWriter, r *http.Request, why error)) {
	handler, connContext := s.Handler, s.ConnContext
	s.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if h := handedOf(c); h != nil {
			ctx, c = context.WithValue(ctx, handedKey{}, h), h.Conn
		}
		if connContext != nil {
			ctx = connContext(ctx, c)
		}
		return ctx
	}
	s.ConnState = func(c net.Conn, state http.ConnState) {
		if h := handedOf(c); h != nil && state == http.StateIdle {
			h.answered()
		}
	}
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var why error
		h, ok := r.Context().Value(handedKey{}).(*handed)
		if ok && r.ProtoMajor == 1 {
			why = h.judge(r)
		}
		if why == nil {
			h.serve(handler, w, r)
			return
		}
		w.Header().Set("Connection", "close")
		if errors.Is(why, errLenient) {
			h.serve(handler, w, r)
		} else {
			_ = h.SetReadDeadline(time.Now().Add(lingerTime)) // its end may never come
			refuse(w, r, why)
		}
		h.last.Store(true)
	})
}

type handedKey struct{}

// handed is a connection while it is net/http's.
type handed struct {
	net.Conn
	l    *Listener
	once bool // it is there for one request

	// Of whoever reads: net/http has one at a time.
	rest    []byte // read before it was handed on
	framing framing

	doubt  atomic.Pointer[framing] // once that has one, and so changes no more
	served atomic.Int64
	mine   atomic.Int64 // of the last requests
	posted atomic.Bool  // the last one was a POST
	back   atomic.Bool  // it is to go back instead of the next read
	last   atomic.Bool  // the last request was handled, and the client may have sent more
	ended  atomic.Bool  // for net/http: it was closed, or went back

	delimited atomic.Int32 // state of a response that ends with the connection, see reset.go
}

// handedTLS has net/http set Request.TLS.
type handedTLS struct {
	*handed
	state *tls.ConnectionState
}

func (h handedTLS) ConnectionState() tls.ConnectionState { return *h.state }

func handedOf(c net.Conn) *handed {
	if secured, ok := c.(handedTLS); ok {
		return secured.handed
	}
	h, _ := c.(*handed)
	return h
}

// judge notes the present request, and tells why its end is in doubt.
func (h *handed) judge(r *http.Request) error {
	h.posted.Store(r.Method == http.MethodPost)
	if h.l.Mine(r) {
		h.mine.Add(1)
	} else {
		h.mine.Store(0)
	}
	switch f, before := h.doubt.Load(), h.served.Load(); {
	case f == nil || before < f.heads:
		return nil
	case before == f.heads:
		return f.doubt
	}
	return errLost // net/http had buffered it before the connection was closed
}

func (h *handed) answered() {
	served := h.served.Add(1)
	if f := h.doubt.Load(); f != nil && served > f.heads && !errors.Is(f.doubt, errHTTP2) {
		// The response had no "Connection: close": net/http wrote it itself (OPTIONS *), or
		// the cause was in a trailer.
		h.last.Store(true)
		_ = h.Close()
		return
	}
	h.back.Store(served == 1 && h.once || h.mine.Load() >= backAfter)
}

// Read gives the connection back by telling net/http that it has ended. That is done only
// when all that net/http has read is answered, so that its buffer is empty.
func (h *handed) Read(p []byte) (n int, err error) {
	if h.back.Swap(false) && len(h.rest) == 0 && h.framing.behind(h.served.Load()) && !h.ended.Swap(true) {
		c := newConn(h.l, h.Conn)
		c.returned, c.posted = time.Now(), h.posted.Load()
		h.l.start(c, h.l.IdleTimeout)
	}
	switch {
	case h.ended.Load():
		return 0, io.EOF
	case len(h.rest) > 0:
		n = copy(p, h.rest)
		h.rest = h.rest[n:]
	default:
		h.rest = nil
		n, err = h.Conn.Read(p)
	}
	if h.framing.follow(p[:n]); h.framing.doubt != nil {
		h.doubt.Store(&h.framing)
	}
	return n, err
}

func (h *handed) Close() error {
	if h.ended.Swap(true) {
		return nil
	}
	if h.delimited.Load() == resetting {
		_ = socketOf(h.Conn).Close() // first, because TLS would announce a normal end
	} else if h.last.Load() {
		_ = h.SetWriteDeadline(time.Now()) // Server.Close may come while the response is flushed
		linger(h.Conn)
	}
	return h.Conn.Close()
}

// CloseWrite tells the client that nothing more comes.
func (h *handed) CloseWrite() error {
	if half, ok := h.Conn.(interface{ CloseWrite() error }); ok && h.delimited.Load() != resetting {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
