package http1

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"math"
	"net"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// Options configures a Listener. All fields except Waits and ConnContext are required.
type Options struct {
	// Handler serves the requests that Mine selects for the fast path. It must not flush, hijack the
	// connection, or retain any part of a request. Its response is buffered until it returns, unless
	// it is large. Only POST requests run on an event loop, so others may block freely.
	Handler http.Handler
	// Mine selects the requests for the fast path. It must accept a request both without and with its headers.
	Mine func(*http.Request) bool
	// Waits selects those POST requests of Mine that may block freely, too, because they never run on an event loop.
	Waits   func(*http.Request) bool
	Context context.Context // the parent of all request contexts
	// ConnContext works like http.Server.ConnContext.
	ConnContext func(context.Context, net.Conn) context.Context
	// Staging is held while an event loop runs the handlers of all ready connections. The log store waits for
	// this lock before it starts a commit, so that the writes of all these handlers share one fsync.
	Staging sync.Locker
	// Overlaps, unless nil, reports whether the log store begins a commit without waiting for the previous one.
	Overlaps func() bool
	Logger   *slog.Logger
	// FirstTimeout limits the wait for a connection's first request, and IdleTimeout the wait for each later
	// one. AnswerTimeout limits the time for writing responses to the client.
	FirstTimeout, IdleTimeout, AnswerTimeout time.Duration
}

// Holder is a connection wrapper whose inner connection can be replaced. An event loop uses it to take over
// the socket. Any wrapper around a Holder must expose it through a NetConn method. If the Holder is already
// closed, Hold must close the connection that it is given.
type Holder interface {
	net.Conn
	Held() net.Conn
	Hold(c net.Conn)
}

// A connection moves to an event loop at initialBusyRate requests per second. Each time it leaves a loop, its
// threshold rises, up to maxBusyRate.
const (
	initialBusyRate = 32
	maxBusyRate     = 1 << 16
)

// Listener serves fast-path requests in front of an http.Server; see Configure. Accept returns only the
// connections that have a request for net/http.
type Listener struct {
	net.Listener
	Options

	startOnce sync.Once
	accepted  chan accepted
	closed    chan struct{}
	close     func() error

	cancel  context.CancelFunc // cancels all requests
	closing atomic.Bool
	mu      sync.Mutex // guards conns, and prevents new work from starting once closing is set
	conns   map[*conn]struct{}
	work    sync.WaitGroup
	buffers sync.Pool // of *[readBytes]byte

	loops      []*loop // event loops for busy connections
	nextLoop   atomic.Uint32
	busyRate   int
	watchAfter time.Duration // how long a request runs before it is watched for a client disconnect
}

type accepted struct {
	conn net.Conn
	err  error
}

// New wraps l. Serving starts with the first call to Accept.
func New(l net.Listener, o Options) *Listener {
	ctx, cancel := context.WithCancel(o.Context)
	o.Context = ctx
	closed := make(chan struct{})
	fast := &Listener{
		Listener: l, Options: o, cancel: cancel, accepted: make(chan accepted), closed: closed, conns: make(map[*conn]struct{}),
		busyRate: initialBusyRate, watchAfter: 50 * time.Millisecond,
		close: sync.OnceValue(func() error {
			close(closed)
			return l.Close()
		}),
	}
	fast.buffers.New = func() any { return new([readBytes]byte) }
	for range max(1, runtime.GOMAXPROCS(0)/2) { // leave half of the CPUs for the work that handlers trigger
		fast.loops = append(fast.loops, newLoop(fast))
	}
	return fast
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	l.startOnce.Do(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if !l.closing.Load() {
			l.work.Go(l.accept)
		}
	})
	select {
	case a := <-l.accepted:
		return a.conn, a.err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. Open connections are not affected.
func (l *Listener) Close() error { return l.close() }

func (l *Listener) accept() {
	for {
		c, err := l.Listener.Accept()
		if err != nil || !mayBeHTTP1(c) {
			if !l.deliver(accepted{c, err}) || errors.Is(err, net.ErrClosed) {
				return
			}
			continue
		}
		l.start(newConn(l, c), l.FirstTimeout)
	}
}

// mayBeHTTP1 returns false for a TLS connection that negotiated HTTP/2 or has not finished its handshake.
func mayBeHTTP1(c net.Conn) bool {
	secured, ok := c.(*tls.Conn)
	if !ok {
		return true
	}
	state := secured.ConnectionState()
	return state.HandshakeComplete && state.NegotiatedProtocol != "h2"
}

// deliver passes a to Accept. If the listener is closed, it closes a's connection and returns false.
func (l *Listener) deliver(a accepted) bool {
	select {
	case l.accepted <- a:
		return true
	case <-l.closed:
		if a.conn != nil {
			_ = a.conn.Close()
		}
		return false
	}
}

// start serves c on a new goroutine. Its next request must begin within timeout.
func (l *Listener) start(c *conn, timeout time.Duration) {
	l.mu.Lock()
	if l.closing.Load() {
		l.mu.Unlock()
		_ = c.Close()
		return
	}
	defer l.mu.Unlock()
	l.conns[c] = struct{}{}
	l.work.Go(func() {
		c.setReadTimeout(timeout)
		handoff, moves := c.serveRequests()
		l.dispatch(c, handoff, moves)
	})
}

// dispatch acts on the results of conn.serveRequests. If moves is set, a busy connection joins an event loop, and any
// other is served on this goroutine. When serving ends, c is unregistered, and handoff, if set, goes to net/http.
func (l *Listener) dispatch(c *conn, handoff net.Conn, moves bool) {
	for moves {
		if c.recent >= c.busyRate {
			if l.loops[int(l.nextLoop.Add(1))%len(l.loops)].adopt(c) {
				return
			}
			c.busyRate = math.MaxInt
		}
		handoff, moves = c.serveRequests()
	}
	c.cancel()
	c.releaseBuffer()
	l.mu.Lock()
	delete(l.conns, c)
	l.mu.Unlock()
	if handoff != nil {
		l.deliver(accepted{conn: handoff})
	}
}

// Shutdown closes the listener and all idle connections, and waits for the requests in progress. If ctx is
// done first, it cancels those requests and closes their connections.
func (l *Listener) Shutdown(ctx context.Context) error {
	err := l.Close()
	l.mu.Lock()
	l.closing.Store(true)
	for c := range l.conns {
		c.retire()
	}
	l.mu.Unlock()
	stop := context.AfterFunc(ctx, l.closeAll)
	l.work.Wait()
	if !stop() {
		err = errors.Join(err, context.Cause(ctx))
	}
	l.cancel()
	return err
}

// Cut closes the listener and all connections immediately, and waits for their goroutines to exit.
func (l *Listener) Cut() error {
	err := l.Close()
	l.mu.Lock()
	l.closing.Store(true)
	l.mu.Unlock()
	l.closeAll()
	l.work.Wait()
	return err
}

// closeAll cancels all requests and closes all connections.
func (l *Listener) closeAll() {
	l.cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.conns {
		_ = c.socket.Close()
	}
}
