package push

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/chroniklog/chronik/server/queue/push/internal/breaker"
)

const (
	// connectTimeout limits the TCP connection, and then the TLS handshake.
	connectTimeout = 10 * time.Second
	idleTimeout    = 30 * time.Second
)

var errInvalidHeader = errors.New("a header value has a control character")

// transport makes HTTP/1.1 requests, and connects only through the policy. It uses no proxy, which would hide the
// destination's address, and follows no redirects. Unlike with http.Transport, the caller writes its own request.
type transport struct {
	policy *Policy
	tls    *tls.Config
	conns  sync.WaitGroup

	mu      sync.Mutex
	idle    []*conn     // at most maxRequests, the oldest first
	waiting []*exchange // each has a dial in progress, but takes the first connection that is free
	closed  bool
}

// origin is what the requests of a connection have in common.
type origin struct{ scheme, host string }

func newTransport(policy *Policy) *transport { return &transport{policy: policy, tls: new(tls.Config)} }

// roundTrip returns a response, the start of whose body is in body, or why there is none. It ends within the timeout.
func (t *transport) roundTrip(req *http.Request, timeout time.Duration, body *responseBody) (*http.Response, breaker.Failure) {
	for _, values := range req.Header {
		if slices.ContainsFunc(values, func(v string) bool { return !httpguts.ValidHeaderFieldValue(v) }) {
			return nil, transportFailure(errInvalidHeader, false, timeout)
		}
	}
	deadline := time.Now().Add(timeout)
	x, connected := t.exchange(req, deadline, body)
	for x.unsent && req.GetBody != nil && time.Now().Before(deadline) { // the endpoint has reset a connection that was idle
		req.Body, _ = req.GetBody() // cannot fail for a body in memory
		x, connected = t.exchange(req, deadline, body)
	}
	if x.err == nil {
		return x.resp, breaker.Failure{}
	}
	if !time.Now().Before(x.deadline) {
		x.err = context.DeadlineExceeded
	}
	return nil, transportFailure(cmp.Or(req.Context().Err(), x.err), connected, timeout)
}

// exchange sends a request on one connection.
func (t *transport) exchange(req *http.Request, deadline time.Time, body *responseBody) (x *exchange, connected bool) {
	x = &exchange{req: req, origin: origin{req.URL.Scheme, req.URL.Host}, deadline: deadline, body: body}
	c := t.take(x)
	for c != nil && !c.begin(x) { // the endpoint has just closed a connection that was idle
		c = t.take(x)
	}
	if c != nil {
		c.send(x)
	}
	return x, c != nil
}

// take returns an idle connection or a new connection. Otherwise it sets x.err.
func (t *transport) take(x *exchange) *conn {
	t.mu.Lock()
	if t.closed || x.req.Context().Err() != nil {
		t.mu.Unlock()
		x.err = context.Canceled
		return nil
	}
	for i, c := range slices.Backward(t.idle) {
		if c.origin == x.origin {
			t.idle = slices.Delete(t.idle, i, i+1)
			t.mu.Unlock()
			return c
		}
	}
	x.assigned, t.waiting = make(chan *conn, 1), append(t.waiting, x)
	t.conns.Go(func() { t.runConn(x) })
	t.mu.Unlock()
	return <-x.assigned
}

// runConn connects for x, and reads the responses of that connection until it ends.
func (t *transport) runConn(x *exchange) {
	c, err := t.dial(x)
	t.mu.Lock()
	waits := remove(&t.waiting, x)
	t.mu.Unlock()
	if waits {
		x.err = err
		if err == nil {
			c.begin(x) // before the first read, so that x does not dial again and again if the endpoint closes at once
		}
		x.assigned <- c
	}
	if err != nil {
		return
	}
	defer c.close()
	for open := waits || t.put(c); open; {
		open = c.receive(t.put)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	remove(&t.idle, c)
}

func remove[T comparable](list *[]T, item T) (found bool) {
	before := len(*list)
	*list = slices.DeleteFunc(*list, func(other T) bool { return other == item })
	return len(*list) < before
}

func (t *transport) dial(x *exchange) (*conn, error) {
	ctx, cancel := context.WithDeadline(x.req.Context(), x.deadline)
	defer cancel()
	connecting, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	raw, err := t.policy.dialer.Dial(connecting, net.JoinHostPort(x.req.URL.Hostname(), portOf(x.req.URL)))
	if err != nil {
		return nil, err
	}
	if x.origin.scheme == "http" {
		return newConn(x.origin, raw, raw), nil
	}
	config := t.tls.Clone()
	config.ServerName = x.req.URL.Hostname()
	secured := tls.Client(raw, config)
	ctx, cancel = context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, err
	}
	return newConn(x.origin, secured, raw), nil
}

// put offers a connection to the next request. It returns false if the transport is closed.
func (t *transport) put(c *conn) bool {
	_ = c.SetDeadline(time.Now().Add(idleTimeout))
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.IndexFunc(t.waiting, func(x *exchange) bool { return x.origin == c.origin }); i >= 0 {
		t.waiting[i].assigned <- c
		t.waiting = slices.Delete(t.waiting, i, i+1)
		return true
	}
	if len(t.idle) == maxRequests {
		t.idle[0].interrupt()
		t.idle = slices.Delete(t.idle, 0, 1)
	}
	t.idle = append(t.idle, c)
	return !t.closed
}

// close closes all connections. The contexts of all requests must have been canceled.
func (t *transport) close() {
	t.mu.Lock()
	t.closed = true
	for _, c := range t.idle {
		c.interrupt()
	}
	t.mu.Unlock()
	t.conns.Wait()
}
