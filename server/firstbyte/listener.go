// Package firstbyte serves plaintext and TLS on one port. A connection whose first
// byte is 0x16 starts a TLS handshake; no plaintext frame or request of Chronik's
// protocols starts with that byte.
//
//	l := firstbyte.New(tcp, firstbyte.Options{TLS: keeper.ClientTLS})
//	http.Serve(l, handler) // gets *tls.Conn, so that r.TLS is set, and plain connections
//
// A connection that sends nothing is treated as a health check and closed without a
// log line. One that starts with a PROXY header is rejected, because that header
// would let the client choose its address.
//
// The number of silent connections and unfinished handshakes is limited. At the
// limit, the addresses with the most such connections lose their oldest.
//
// After certificates or rules change, Review checks the open connections again.
package firstbyte

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"
)

// Limits of what a stranger can hold.
const (
	// firstTime is how long it may take until a client has said what it wants: the
	// first byte, and for TLS the whole first message.
	firstTime = 10 * time.Second
	// handshakeTime is how long the handshake may take then, which after a restart
	// waits for those of all other clients.
	handshakeTime = 20 * time.Second
	// maxStrangers bounds the connections that have said nothing, or not ended their
	// handshake. After a restart all clients come at once, perhaps from one address.
	maxStrangers = 6000
	// grace is how long a connection that is to end goes on, for its requests.
	grace = 10 * time.Second
	// complainEvery is how often a refusal is logged.
	complainEvery = 10 * time.Second
)

// Options of a Listener. TLS is required.
type Options struct {
	// TLS is asked for the configuration of each connection. Its VerifyConnection,
	// if it has one, must be able to judge the connection again at any time.
	TLS func() *tls.Config
	// Protocols are offered for ALPN.
	Protocols []string
	// Plain tells whether plaintext is accepted from an address; nil: always.
	// Who is refused gets no byte: some clients take an alert for a length.
	Plain func(from netip.Addr) bool
	// Places is how many connections the listener inside has at once. Strangers get
	// less than half of them. 0: more than enough.
	Places int
	Logger *slog.Logger // nil: discards

	// For tests; 0: the constants.
	first, handshake, grace time.Duration
	strangers               int
}

// most is the limit of strangers that fits to the places.
func (o *Options) most() int {
	most := cmp.Or(o.strangers, maxStrangers)
	if o.Places > 0 {
		most = min(most, max(o.Places*3/8, 1))
	}
	return most
}

// Listener accepts both kinds of connections: *tls.Conn, after its handshake, and
// plain ones.
type Listener struct {
	net.Listener // what it accepts from; it is closed with this one

	o       Options
	ready   chan net.Conn
	failed  chan error
	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup

	mu         sync.Mutex
	begun      bool
	strangers  *crowd // who has said nothing, or not ended his handshake
	conns      map[*Conn]struct{}
	complained map[error]time.Time // when a kind of refusal was last logged
}

// New makes a listener over another one, from which nothing is accepted before
// the first Accept.
func New(l net.Listener, o Options) *Listener {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.first = cmp.Or(o.first, firstTime)
	o.handshake = cmp.Or(o.handshake, handshakeTime)
	o.grace = cmp.Or(o.grace, grace)
	f := &Listener{Listener: l, o: o, ready: make(chan net.Conn), failed: make(chan error), conns: map[*Conn]struct{}{}, complained: map[error]time.Time{}}
	f.strangers = newCrowd(o.most())
	f.ctx, f.stop = context.WithCancel(context.Background())
	return f
}

// Accept returns the next connection whose kind is known.
func (l *Listener) Accept() (net.Conn, error) {
	l.mu.Lock()
	if !l.begun && l.ctx.Err() == nil {
		l.begun = true
		l.running.Go(l.accept)
	}
	l.mu.Unlock()
	select {
	case c := <-l.ready:
		return c, nil
	case err := <-l.failed:
		return nil, err
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close ends accepting, and the connections that were not handed out.
func (l *Listener) Close() error {
	l.mu.Lock()
	l.stop()
	l.mu.Unlock()
	err := l.Listener.Close()
	l.running.Wait()
	return err
}

func (l *Listener) accept() {
	for {
		nc, err := l.Listener.Accept()
		if err != nil {
			// Whoever serves knows how long to wait before the next attempt.
			select {
			case l.failed <- err:
			case <-l.ctx.Done():
				return
			}
			if errors.Is(err, net.ErrClosed) {
				l.stop()
				return
			}
			continue
		}
		c := l.admit(nc)
		l.running.Go(func() { l.decide(c) })
	}
}

// admit registers a connection that has said nothing yet.
func (l *Listener) admit(nc net.Conn) *Conn {
	c := &Conn{Conn: nc, l: l}
	if a, ok := nc.RemoteAddr().(*net.TCPAddr); ok {
		c.from = a.AddrPort().Addr().Unmap()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns[c] = struct{}{}
	if gone := l.strangers.enter(c); gone != nil {
		gone.crowded = true
		_ = gone.Conn.Close() // its goroutine sees it
	}
	return c
}

// decided takes a connection out of the crowd that it waits in.
func (l *Listener) decided(c *Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.strangers.leave(c)
}

// decide finds out what a connection is, and hands it out.
func (l *Listener) decide(c *Conn) {
	ended := context.AfterFunc(l.ctx, func() { _ = c.Conn.Close() })
	out, err := l.open(c)
	l.decided(c)
	if !ended() || err != nil {
		l.complain(c, err)
		_ = c.Close()
		return
	}
	select {
	case l.ready <- out:
	case <-l.ctx.Done():
		_ = c.Close()
	}
}

var (
	errSilent   = errors.New("the client sent no data")
	errDistrust = errors.New("the remote side rejected this node's certificate: check that it trusts this cluster's CA certificate " +
		"(ca.crt)")
	errShown   = errors.New("the remote certificate was rejected")
	errPlain   = errors.New("plaintext connection, but TLS is required: enable TLS in the client's security protocol")
	errCrowded = errors.New("too many connections have sent no data or not finished their TLS handshake; closing the oldest")
	errProxy   = errors.New("the connection starts with a PROXY header: disable the PROXY protocol in the proxy or load balancer")
)

func (l *Listener) open(c *Conn) (net.Conn, error) {
	if err := c.SetDeadline(time.Now().Add(l.o.first)); err != nil {
		return nil, err
	}
	kind, err := c.look()
	switch {
	case err != nil:
		return nil, err
	case kind == proxied:
		return nil, errProxy
	case kind == encrypted:
		return l.shake(c)
	}
	l.settle(c, func() bool { return l.o.Plain == nil || l.o.Plain(c.from) })
	if c.Retired() {
		return nil, errPlain
	}
	return c, c.SetDeadline(time.Time{})
}

// shake does the handshake here, so that who stalls it takes nobody's time.
func (l *Listener) shake(c *Conn) (net.Conn, error) {
	config := l.o.TLS().Clone()
	config.NextProtos = l.o.Protocols
	verify := config.VerifyConnection
	var judged error
	if verify != nil {
		config.VerifyConnection = func(state tls.ConnectionState) error {
			judged = verify(state)
			return judged
		}
	}
	choose := config.GetConfigForClient
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) { // his first message is whole
		if err := c.SetDeadline(time.Now().Add(l.o.handshake)); err != nil || choose == nil {
			return nil, err
		}
		return choose(hello)
	}
	secured := tls.Server(c, config)
	if err := secured.HandshakeContext(l.ctx); err != nil {
		var remote *net.OpError
		var chain *tls.CertificateVerificationError
		switch {
		case judged != nil, errors.As(err, &chain):
			return nil, fmt.Errorf("%w: %w", errShown, err)
		case errors.As(err, &remote) && remote.Op == "remote error":
			return nil, fmt.Errorf("%w (%w)", errDistrust, err)
		}
		return nil, err
	}
	state := secured.ConnectionState()
	l.settle(c, func() bool { return verify == nil || verify(state) == nil })
	return secured, c.SetDeadline(time.Time{})
}

// settle says how a connection is judged, and judges it: what it was let in by may
// have changed meanwhile.
func (l *Listener) settle(c *Conn, fine func() bool) {
	l.mu.Lock()
	c.fine = fine
	l.mu.Unlock()
	l.review(c)
}

// Review judges all open connections anew. One that would not be accepted any
// more is closed soon: see Conn.Retired.
func (l *Listener) Review() {
	l.mu.Lock()
	all := make([]*Conn, 0, len(l.conns))
	for c := range l.conns {
		if c.fine != nil {
			all = append(all, c)
		}
	}
	l.mu.Unlock()
	for _, c := range all {
		l.review(c)
	}
}

func (l *Listener) review(c *Conn) {
	if c.fine() || c.retired.Swap(true) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, open := l.conns[c]; open {
		c.end = time.AfterFunc(l.o.grace, func() { _ = c.Close() }) // not its TLS: only who serves it may write
	}
}

// complain logs why a connection was closed. What somebody has to set otherwise is
// a warning, once in a while: he will try again and again.
func (l *Listener) complain(c *Conn, err error) {
	l.mu.Lock()
	if c.crowded {
		err = errCrowded
	}
	l.mu.Unlock()
	if err == nil || errors.Is(err, errSilent) {
		return
	}
	level := slog.LevelDebug
	for _, kind := range []error{errCrowded, errProxy, errPlain, errShown, errDistrust} {
		if !errors.Is(err, kind) {
			continue
		}
		l.mu.Lock()
		if now := time.Now(); now.Sub(l.complained[kind]) >= complainEvery {
			l.complained[kind], level = now, slog.LevelWarn
		}
		l.mu.Unlock()
	}
	l.o.Logger.Log(l.ctx, level, "refused a connection", "client", c.from.String(), "addr", l.Addr().String(), "error", err)
}
