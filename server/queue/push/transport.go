package push

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/queue/push/internal/breaker"
)

const (
	maxResponseBody    = 4 << 10
	maxResponseHeaders = 64 << 10
	// connectTimeout limits the TCP connection, and then the TLS handshake.
	connectTimeout = 10 * time.Second
	idleTimeout    = 30 * time.Second
	// closeNotifyTimeout limits the last write of a TLS connection.
	closeNotifyTimeout = 50 * time.Millisecond
)

// deadlineKey is the context key of a request's deadline. A transport dials with the values of the
// request's context, but without its deadline.
type deadlineKey struct{}

// newTransport returns an HTTP/1.1 transport that connects only through the policy. It uses no proxy, which
// would hide the destination's address, and a transport alone follows no redirects.
func newTransport(policy *Policy) *http.Transport {
	t := &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			ctx, cancel := connectContext(ctx)
			defer cancel()
			return policy.dialer.Dial(ctx, address)
		},
		TLSClientConfig: new(tls.Config), IdleConnTimeout: idleTimeout, MaxIdleConns: maxRequests, MaxIdleConnsPerHost: maxRequests,
		MaxResponseHeaderBytes: maxResponseHeaders, DisableCompression: true,
	}
	t.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		raw, err := t.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		config := t.TLSClientConfig.Clone()
		config.ServerName, _, _ = net.SplitHostPort(address) // the dial has validated it
		conn := tls.Client(raw, config)
		ctx, cancel := connectContext(ctx)
		defer cancel()
		if err := conn.HandshakeContext(ctx); err != nil {
			_ = raw.Close()
			return nil, err
		}
		return tlsConn{conn}, nil
	}
	return t
}

// connectContext ends after connectTimeout, or at the deadline of the request that needs the connection.
func connectContext(ctx context.Context) (context.Context, context.CancelFunc) {
	limit := connectTimeout
	if deadline, ok := ctx.Value(deadlineKey{}).(time.Time); ok {
		limit = min(limit, time.Until(deadline))
	}
	return context.WithTimeout(ctx, limit)
}

// tlsConn closes promptly. A tls.Conn waits five seconds for a peer that does not read.
type tlsConn struct{ *tls.Conn }

// Close implements net.Conn.
func (c tlsConn) Close() error {
	defer time.AfterFunc(closeNotifyTimeout, func() { _ = c.NetConn().Close() }).Stop()
	return c.Conn.Close()
}

// responseBody is the start of a response's body.
type responseBody struct {
	buf        [maxResponseBody]byte
	n          int
	incomplete bool // its end was not reached
	layers     layers
}

func (b *responseBody) read(r io.Reader) {
	var err error
	for b.n = 0; err == nil && b.n < len(b.buf); {
		var n int
		n, err = r.Read(b.buf[b.n:])
		b.n += n
	}
	b.incomplete = err != io.EOF
}

// roundTrip returns a response whose body is closed, and whose start is in body, or why there is none.
// It ends within the timeout.
func roundTrip(t *http.Transport, req *http.Request, timeout time.Duration, body *responseBody) (*http.Response, breaker.Failure) {
	deadline := time.Now().Add(timeout)
	ctx, cancel := context.WithDeadline(context.WithValue(req.Context(), deadlineKey{}, deadline), deadline)
	defer cancel()
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	resp, err := t.RoundTrip(req.WithContext(ctx))
	if err != nil {
		return nil, transportFailure(err, connected.Load(), timeout)
	}
	// Reading a short body lets the connection be reused. The body of a 101 is the connection itself,
	// which ignores the context.
	if resp.StatusCode == http.StatusSwitchingProtocols {
		body.read(http.NoBody)
	} else {
		body.read(resp.Body)
	}
	_ = resp.Body.Close()
	return resp, breaker.Failure{}
}
