package wire

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"
)

// Handler serves a connection of one class, which is closed when the handler returns. Closing the endpoint
// cancels ctx and closes the connection.
type Handler func(ctx context.Context, c *Conn)

// Options configures an Endpoint. Listener is required.
type Options struct {
	// Listener yields plain TCP connections, or *tls.Conn values that have completed their
	// handshake. The endpoint closes it.
	Listener net.Listener
	// TLS, if set, is used for both accepted and dialed connections.
	TLS *tls.Config
	// Secured reports whether this node requires TLS for all peer connections. Nil means false. It may change
	// from false to true, but never back. Call Review after the change.
	Secured func() bool
	// Prefers reports whether to dial with TLS while plaintext is still accepted. If nil, TLS is dialed only
	// once Secured is true. No call is lost in the switch to TLS if Prefers is true on all nodes for
	// ReviewGrace before Secured becomes true.
	Prefers func() bool
	// DialTLS returns the configuration for dialing with TLS. It is also used when a peer requires TLS before
	// this node prefers it. Nil means that the node has no certificate. Review calls the configuration's
	// VerifyConnection again on established connections, at any time.
	DialTLS func() *tls.Config
	Logger  *slog.Logger
	// Dial opens a connection. Nil means plain TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// version and oldest override the range of supported protocol versions in tests.
	version, oldest uint16
	// peerTimeout overrides defaultPeerTimeout in tests.
	peerTimeout time.Duration
}

// Endpoint accepts and dials the peer connections of one node.
type Endpoint struct {
	opts Options

	mu       sync.Mutex
	self     Identity
	handlers map[Class]Handler
	conns    map[net.Conn]*connSecurity
	// lastWarning is when a rejected connection was last logged as a warning.
	lastWarning time.Time

	handshakes handshakeLimiter

	ctx   context.Context
	stop  context.CancelFunc
	group sync.WaitGroup
}

// New returns an endpoint, which accepts no connections until Serve is called.
func New(o Options) *Endpoint {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Dial == nil {
		o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
		}
	}
	if o.version == 0 {
		o.version, o.oldest = Version, max(Version-1, 1)
	}
	o.peerTimeout = cmp.Or(o.peerTimeout, defaultPeerTimeout)
	e := &Endpoint{opts: o, handlers: map[Class]Handler{}, conns: map[net.Conn]*connSecurity{}}
	e.ctx, e.stop = context.WithCancel(context.Background())
	return e
}

// Addr is the listener's address.
func (e *Endpoint) Addr() net.Addr { return e.opts.Listener.Addr() }

// SetIdentity sets the identity that this node sends in future handshakes.
func (e *Endpoint) SetIdentity(id Identity) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.self = id
}

// SetCluster changes only the cluster id of the identity.
func (e *Endpoint) SetCluster(cluster string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.self.Cluster = cluster
}

// Accepted returns the number of open peer connections, including dialed ones.
func (e *Endpoint) Accepted() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.conns)
}

// Identity returns the identity set by SetIdentity and SetCluster.
func (e *Endpoint) Identity() Identity {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.self
}

// Handle sets the handler of a class. With a nil handler, connections of that class are rejected.
func (e *Endpoint) Handle(class Class, h Handler) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.handlers[class] = h
}

func (e *Endpoint) handler(class Class) Handler {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.handlers[class]
}

// Serve starts accepting connections in the background.
func (e *Endpoint) Serve() { e.group.Go(e.accept) }

func (e *Endpoint) accept() {
	for {
		c, err := e.opts.Listener.Accept()
		if err != nil {
			if e.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			// The error may be temporary, such as running out of file descriptors, so retry.
			e.opts.Logger.Warn("accept peer", "error", err)
			select {
			case <-time.After(100 * time.Millisecond):
			case <-e.ctx.Done():
			}
			continue
		}
		if e.track(c, acceptedSecurity(c)) {
			e.group.Go(func() { e.serve(c) })
		}
	}
}

// track registers a connection so that Close closes it. If the endpoint is closed or at maxConns, track
// closes the connection and returns false.
func (e *Endpoint) track(c net.Conn, s *connSecurity) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.ctx.Err() != nil || len(e.conns) >= maxConns {
		_ = c.Close() // nothing was exchanged
		return false
	}
	e.conns[c] = s
	return true
}

func (e *Endpoint) untrack(c net.Conn) {
	_ = c.Close() // the connection's user has already seen any error
	e.mu.Lock()
	defer e.mu.Unlock()
	if s := e.conns[c]; s != nil && s.closeTimer != nil {
		s.closeTimer.Stop()
	}
	delete(e.conns, c)
}

func (e *Endpoint) serve(raw net.Conn) {
	defer e.untrack(raw)
	release, ok := e.handshakes.acquire(raw)
	if !ok {
		return
	}
	c, h, err := e.serverHandshake(raw)
	release()
	if err != nil {
		e.logHandshakeFailure(raw.RemoteAddr().String(), err)
		return
	}
	h(e.ctx, c)
}

// warnInterval is the minimum time between warnings about rejected connections. They are warnings because
// this node may be the misconfigured one, and rate-limited because a rejected peer keeps retrying.
const warnInterval = 10 * time.Second

// errNotServed means that the requested class has no handler, which is normal during startup and shutdown.
var errNotServed = errors.New("class is not served")

// logHandshakeFailure logs a failed handshake at debug level, or as a rate-limited warning.
func (e *Endpoint) logHandshakeFailure(addr string, err error) {
	level := slog.LevelDebug
	if (errors.Is(err, ErrRefused) || errors.Is(err, ErrFrame)) && !errors.Is(err, errNotServed) {
		e.mu.Lock()
		if now := time.Now(); now.Sub(e.lastWarning) >= warnInterval {
			e.lastWarning, level = now, slog.LevelWarn
		}
		e.mu.Unlock()
	}
	e.opts.Logger.Log(e.ctx, level, "refused a connection to the peer port", "addr", addr, "error", err)
}

// serverHandshake performs the handshake on an accepted connection, and returns the handler of its class.
func (e *Endpoint) serverHandshake(raw net.Conn) (*Conn, Handler, error) {
	if err := errors.Join(setPeerTimeout(raw, e.opts.peerTimeout), raw.SetDeadline(time.Now().Add(handshakeTimeout))); err != nil {
		return nil, nil, err
	}
	if e.opts.TLS != nil {
		raw = tls.Server(raw, e.opts.TLS)
	}
	r := bufio.NewReaderSize(raw, 32<<10)
	in, err := readHello(r)
	if err != nil {
		return nil, nil, err
	}
	own := e.Identity()
	h := e.handler(in.class)
	verdict, text := checkHello(own, in, e.opts.version, e.opts.oldest, h != nil)
	if _, encrypted := raw.(*tls.Conn); !encrypted && e.secured() {
		verdict, text = statusTLS, fmt.Sprintf("node %d speaks TLS only: start node %d with the cluster's --secret-file",
			own.Node, in.self.Node)
		own = Identity{} // do not reveal the identity to an unauthenticated peer
	}
	version := commonVersion(e.opts.version, e.opts.oldest, in.version, in.oldest)
	out := hello{version: e.opts.version, oldest: e.opts.oldest, class: in.class, status: verdict, self: own, text: text}
	if verdict == statusOK {
		out.version = version
	}
	if _, err := raw.Write(out.encode()); err != nil {
		return nil, nil, err
	}
	if verdict == statusClass {
		return nil, nil, fmt.Errorf("%w: %w: %s", ErrRefused, errNotServed, text)
	}
	if verdict != statusOK {
		return nil, nil, fmt.Errorf("%w: %s", ErrRefused, text)
	}
	return newConn(raw, r, in.self, version), h, raw.SetDeadline(time.Time{})
}

// Dial connects to the node at addr, whose identity must match the non-zero Node and Raft fields of to.
// ctx also limits the handshake. Errors wrap ErrUnreachable, and ErrRefused, ErrCluster or ErrVersion if
// the peer rejected the handshake.
func (e *Endpoint) Dial(ctx context.Context, addr string, class Class, to Identity) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	secured := e.prefersTLS()
	c, err := e.dial(ctx, addr, class, to, secured)
	if errors.Is(err, errTLSRequired) && !secured && e.opts.DialTLS != nil {
		// This node was down when the cluster switched to TLS. The peer's response is not authenticated, but
		// a forged one is harmless: it only makes this node use TLS.
		return e.dial(ctx, addr, class, to, true)
	}
	return c, err
}

func (e *Endpoint) dial(ctx context.Context, addr string, class Class, to Identity, secured bool) (*Conn, error) {
	raw, err := e.opts.Dial(ctx, addr)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	s := &connSecurity{dialed: true, encrypted: secured}
	if !e.track(raw, s) {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, ErrClosed)
	}
	if !secured && e.prefersTLS() { // TLS was just enabled, and Review may have missed this connection
		e.untrack(raw)
		return nil, fmt.Errorf("dial %s: %w: %w", addr, ErrUnreachable, errTLSRequired)
	}
	c, err := e.clientHandshake(ctx, raw, class, to, s)
	if err != nil {
		e.untrack(raw)
		return nil, fmt.Errorf("dial %s: %w", addr, err)
	}
	return c, nil
}

// clientHandshake performs the handshake on a dialed connection.
func (e *Endpoint) clientHandshake(ctx context.Context, raw net.Conn, class Class, to Identity, s *connSecurity) (*Conn, error) {
	// Abort the handshake by closing the connection when ctx is done.
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
	defer stop()
	if err := setPeerTimeout(raw, e.opts.peerTimeout); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	wire := raw
	switch {
	case s.encrypted:
		var err error
		if s, err = e.encrypt(ctx, raw); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
		}
		wire = s.tls
	case e.opts.TLS != nil:
		wire = tls.Client(raw, e.opts.TLS)
	}
	out := hello{version: e.opts.version, oldest: e.opts.oldest, class: class, self: e.Identity(), expected: to}
	if _, err := wire.Write(out.encode()); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	r := bufio.NewReaderSize(wire, 32<<10)
	in, err := readHello(r)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	switch {
	case in.status == statusVersion:
		return nil, fmt.Errorf("%w: %w: %s", ErrUnreachable, ErrVersion, in.text)
	case in.status == statusTLS:
		return nil, fmt.Errorf("%w: %w: %s", ErrUnreachable, errTLSRequired, in.text)
	case in.status == statusCluster:
		return nil, fmt.Errorf("%w: %w: %s", ErrUnreachable, ErrCluster, in.text)
	case in.status != statusOK:
		return nil, fmt.Errorf("%w: %w: %s", ErrUnreachable, ErrRefused, in.text)
	case in.version > e.opts.version || in.version < e.opts.oldest:
		return nil, fmt.Errorf("%w: %w: node %d responded with version %d, this node supports %d to %d",
			ErrUnreachable, ErrVersion, in.self.Node, in.version, e.opts.oldest, e.opts.version)
	case to.Raft != 0 && in.self.Raft != to.Raft || to.Node != 0 && in.self.Node != to.Node:
		return nil, fmt.Errorf("%w: %w: the peer is node %d", ErrUnreachable, ErrRefused, in.self.Node)
	}
	return &Conn{
		c: trackedConn{Conn: wire, e: e, raw: raw}, r: r, w: bufio.NewWriterSize(wire, 32<<10),
		remote: in.self, version: in.version, security: s,
	}, nil
}

// trackedConn is a dialed connection whose Close also unregisters it from the endpoint.
type trackedConn struct {
	net.Conn
	e   *Endpoint
	raw net.Conn
}

// Close implements net.Conn.
func (t trackedConn) Close() error {
	t.e.untrack(t.raw)
	return nil
}

// Close closes the listener and all connections, and waits for the handlers.
func (e *Endpoint) Close() error {
	e.stop()
	err := e.opts.Listener.Close()
	e.mu.Lock()
	for c := range e.conns {
		_ = c.Close() // the connection's user gets an error from its next read or write
	}
	e.mu.Unlock()
	e.group.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}
