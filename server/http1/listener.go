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

// Options make a Listener. All but ConnContext are required.
type Options struct {
	// Handler answers the requests that are Mine. It answers at once, without flushing or
	// taking the connection over, and keeps nothing of a request.
	Handler http.Handler
	Mine    func(*http.Request) bool // by method and URL: it has no headers yet
	Context context.Context          // of the requests
	// ConnContext is as that of an http.Server.
	ConnContext func(context.Context, net.Conn) context.Context
	// Staging is held while the requests of several connections are handled as far as
	// they get: what they write is worth one sync.
	Staging sync.Locker
	Logger  *slog.Logger
	// FirstTimeout is for the first request of a connection to begin, IdleTimeout for the
	// others, AnswerTimeout for a client to read its answers.
	FirstTimeout, IdleTimeout, AnswerTimeout time.Duration
}

// Holder is a connection that stands before the one that it holds. It is found within
// wrappers by their NetConn. Once it is closed, it closes what it is given to hold.
type Holder interface {
	net.Conn
	Held() net.Conn
	Hold(c net.Conn)
}

// Requests in a second that make a connection busy: at first, and after it has left loops
// again and again.
const (
	busyOften = 32
	mostOften = 1 << 16
)

// Listener stands before an http.Server; see Configure. The connections that it accepts
// are those with a request that isn't served here.
type Listener struct {
	net.Listener
	Options

	begin    sync.Once
	accepted chan accepted
	closed   chan struct{}
	close    func() error

	cancel  context.CancelFunc // ends all requests
	closing atomic.Bool
	mu      sync.Mutex // guards conns, and that nobody is added once all are waited for
	conns   map[*conn]struct{}
	work    sync.WaitGroup
	buffers sync.Pool // of *[readBytes]byte

	loops      []*loop // for busy connections
	turn       atomic.Uint32
	often      int
	watchAfter time.Duration // how long a request may take before it is watched
}

type accepted struct {
	conn net.Conn
	err  error
}

// New stands before l. It begins with the first Accept.
func New(l net.Listener, o Options) *Listener {
	ctx, cancel := context.WithCancel(o.Context)
	o.Context = ctx
	closed := make(chan struct{})
	lane := &Listener{
		Listener: l, Options: o, cancel: cancel, accepted: make(chan accepted), closed: closed, conns: make(map[*conn]struct{}),
		often: busyOften, watchAfter: 50 * time.Millisecond,
		close: sync.OnceValue(func() error {
			close(closed)
			return l.Close()
		}),
	}
	lane.buffers.New = func() any { return new([readBytes]byte) }
	for range max(1, runtime.GOMAXPROCS(0)/2) { // what the handlers cause takes as much
		lane.loops = append(lane.loops, newLoop(lane))
	}
	return lane
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	l.begin.Do(func() {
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

// Close implements net.Listener: connections go on.
func (l *Listener) Close() error { return l.close() }

func (l *Listener) accept() {
	for {
		c, err := l.Listener.Accept()
		if err != nil || !mayBeHTTP1(c) {
			if !l.pass(accepted{c, err}) || errors.Is(err, net.ErrClosed) {
				return
			}
			continue
		}
		l.start(newConn(l, c), l.FirstTimeout)
	}
}

// mayBeHTTP1 is false for TLS that has agreed on HTTP/2, or on nothing yet.
func mayBeHTTP1(c net.Conn) bool {
	secured, ok := c.(*tls.Conn)
	if !ok {
		return true
	}
	state := secured.ConnectionState()
	return state.HandshakeComplete && state.NegotiatedProtocol != "h2"
}

// pass gives a connection, or what went wrong, to who accepts.
func (l *Listener) pass(a accepted) bool {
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

// start serves a connection whose next request has to begin within some time.
func (l *Listener) start(c *conn, within time.Duration) {
	l.mu.Lock()
	if l.closing.Load() {
		l.mu.Unlock()
		_ = c.Close()
		return
	}
	defer l.mu.Unlock()
	l.conns[c] = struct{}{}
	l.work.Go(func() {
		c.readWithin(within)
		left, moves := c.talk()
		l.attend(c, left, moves)
	})
}

// attend goes on behind a talk: with another one, or with a loop while the connection is
// busy.
func (l *Listener) attend(c *conn, left net.Conn, moves bool) {
	for moves {
		if c.recent >= c.often {
			if l.loops[int(l.turn.Add(1))%len(l.loops)].adopt(c) {
				return
			}
			c.often = math.MaxInt
		}
		left, moves = c.talk()
	}
	c.cancel()
	c.giveBuffer()
	l.mu.Lock()
	delete(l.conns, c)
	l.mu.Unlock()
	if left != nil {
		l.pass(accepted{conn: left})
	}
}

// Shutdown closes the listener and what is idle, and waits for the requests that are
// being served. When ctx ends, they do.
func (l *Listener) Shutdown(ctx context.Context) error {
	err := l.Close()
	l.mu.Lock()
	l.closing.Store(true)
	for c := range l.conns {
		c.retire()
	}
	l.mu.Unlock()
	stop := context.AfterFunc(ctx, l.cut)
	l.work.Wait()
	if !stop() {
		err = errors.Join(err, context.Cause(ctx))
	}
	l.cancel()
	return err
}

// Cut ends everything at once, and waits until it has.
func (l *Listener) Cut() error {
	err := l.Close()
	l.mu.Lock()
	l.closing.Store(true)
	l.mu.Unlock()
	l.cut()
	l.work.Wait()
	return err
}

// cut ends all connections.
func (l *Listener) cut() {
	l.cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.conns {
		_ = c.socket.Close()
	}
}
