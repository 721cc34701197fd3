package http1

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"runtime/debug"
	"sync/atomic"
	"time"
)

const (
	// readBytes is the size of the read buffer, which a connection also holds while it is idle.
	readBytes = 4 << 10
	// maxUnsent is the size at which buffered responses to pipelined POST requests are flushed.
	maxUnsent = 64 << 10
	// partialTimeout is how long the fast path waits for the rest of a request before handing it off.
	partialTimeout = time.Second
	// lingerTime is how long the client has to read the last response before the connection is closed.
	lingerTime = 500 * time.Millisecond
	// As in net/http, fewer than minRequestBytes between a request and EOF are ignored rather than parsed as a request.
	minRequestBytes = 4
	// An idle connection may time out up to deadlineSlack early. That saves setting a new deadline on each request.
	deadlineSlack = 5 * time.Second
)

// conn is a connection on the fast path.
type conn struct {
	net.Conn
	l *Listener
	// socket is the connection beneath TLS and other wrappers. Other goroutines close socket instead of Conn,
	// because closing a TLS connection writes to it and may block.
	socket      net.Conn
	buf         []byte // input that was read but not yet served
	head        head
	response    response
	body        body
	remote      string
	tls         *tls.ConnectionState // nil without TLS
	served      int                  // number of requests served
	lastWasPost bool
	returnedAt  time.Time // when net/http gave the connection back to the fast path; zero if it never did
	midRequest  bool      // a request is partly read, and partialTimeout is running
	handling    bool
	state       atomic.Int32

	ctx      context.Context // the requests' context; canceled when a client disconnect is detected
	cancel   context.CancelFunc
	watch    watch
	loop     *loopConn // the connection's state on an event loop; nil while it has its own goroutine
	leftLoop bool      // the connection just left its event loop; serveRequests returns after this request
	recent   int       // consecutive POST requests in the current second
	busyRate int       // requests per second at which the connection moves to an event loop

	readDeadline time.Time // the current read deadline, to restore after a disconnect watch or an event loop
	second       int64     // Unix time of the last request
}

// Connection states. Shutdown closes idle connections and marks them retired.
const (
	idle int32 = iota
	busy
	retired
)

// body is a request body that is already in memory.
type body struct{ rest []byte }

func (b *body) Read(p []byte) (int, error) {
	if len(b.rest) == 0 {
		return 0, io.EOF
	}
	n := copy(p, b.rest)
	b.rest = b.rest[n:]
	return n, nil
}

func (b *body) Close() error {
	b.rest = nil
	return nil
}

func newConn(l *Listener, nc net.Conn) *conn {
	c := &conn{Conn: nc, socket: socketOf(nc), l: l, busyRate: l.busyRate, cancel: func() {}}
	if secured, ok := nc.(*tls.Conn); ok {
		c.tls = new(secured.ConnectionState())
	}
	return c
}

// prepare allocates request state on the first fast-path request, which many connections never send.
func (c *conn) prepare() {
	c.remote, c.response.header = c.RemoteAddr().String(), make(http.Header)
	c.response.send, c.response.closing = c.send, &c.l.closing
	c.ctx, c.cancel = context.WithCancel(context.WithValue(withSocket(c.l.Context, c.socket), connKey{}, c))
	if c.l.ConnContext != nil {
		c.ctx = c.l.ConnContext(c.ctx, c.Conn)
	}
	c.watch.done = make(chan struct{}, 1)
	c.watch.timer = time.AfterFunc(time.Hour, c.watchForDisconnect)
	c.watch.timer.Stop()
}

// watch detects a client disconnect during a slow request, by reading the connection in the background.
type watch struct {
	timer   *time.Timer   // starts the read
	after   time.Duration // how long the request runs before that
	armed   bool
	done    chan struct{}
	next    [1]byte // receives the first byte of a pipelined request, if one arrives
	gotByte bool
}

func (c *conn) startWatch() {
	c.watch.armed = true
	c.watch.timer.Reset(c.watch.after)
}

func (c *conn) watchForDisconnect() {
	n, err := c.Read(c.watch.next[:])
	c.watch.gotByte = n > 0
	var timeout net.Error
	if n == 0 && !(errors.As(err, &timeout) && timeout.Timeout()) {
		c.cancel()
	}
	c.watch.done <- struct{}{}
}

// stopWatch cancels the background read after a request, and waits for it if it has started.
func (c *conn) stopWatch() {
	if !c.watch.armed {
		return
	}
	c.watch.armed = false
	if !c.watch.timer.Stop() {
		_ = c.SetReadDeadline(time.Unix(1, 0))
		<-c.watch.done
		c.setReadTimeout(c.l.IdleTimeout) // the time of a slow request is not idle time
	}
}

// setReadTimeout sets the deadline for all further reads to d from now.
func (c *conn) setReadTimeout(d time.Duration) {
	c.readDeadline = time.Now().Add(d)
	_ = c.SetReadDeadline(c.readDeadline) // fails only on a closed connection, and then the next read fails too
}

// serveRequests serves requests until the connection closes, needs net/http, or must change goroutines. If
// it needs net/http, handoff is the connection to pass on. moves is true if it must change goroutines:
// either it is busy enough to join an event loop, or it has just left one.
func (c *conn) serveRequests() (handoff net.Conn, moves bool) {
	for {
		payload, size, v := c.head.read(c.buf, c.l.Mine)
		more := true
		switch {
		case v == unsupported:
			return c.handOff(), false
		case v == complete:
			more = c.serve(payload)
			c.buf = append(c.buf[:0], c.buf[size:]...)
			if c.watch.gotByte {
				c.buf, c.watch.gotByte = append(c.buf, c.watch.next[0]), false
			}
		case c.flush() != nil:
			more = false
		case len(c.buf) == 0 && (c.leftLoop || c.loop == nil && c.recent >= c.busyRate):
			c.leftLoop = false
			return nil, true
		case len(c.buf) == 0:
			more = c.awaitRequest()
		default:
			switch err := c.readMore(size); {
			case err == io.EOF && (c.served > 0 || !c.returnedAt.IsZero()) && len(c.buf) < minRequestBytes:
				more = false
			case err != nil:
				return c.handOff(), false
			}
		}
		if !more {
			_ = c.Close()
			return nil, false
		}
	}
}

// leaveLoop detaches the connection from its event loop, if it has one, before an operation that may block.
func (c *conn) leaveLoop() {
	if c.loop != nil {
		c.loop.leave()
	}
}

// onDetached runs when the connection has left its event loop. It raises the request rate needed to rejoin one.
func (c *conn) onDetached() {
	c.loop, c.leftLoop, c.recent = nil, true, 0
	c.busyRate = min(4*c.busyRate, maxBusyRate)
	_ = c.SetReadDeadline(c.readDeadline)
	if c.handling {
		c.startWatch()
	}
}

// awaitRequest waits for the first bytes of a request. It returns false if the connection should close.
func (c *conn) awaitRequest() bool {
	if cap(c.buf) != readBytes {
		c.buf = c.l.buffers.Get().(*[readBytes]byte)[:0]
	}
	c.state.CompareAndSwap(busy, idle)
	if c.l.closing.Load() {
		return false
	}
	n, err := c.Read(c.buf[:cap(c.buf)])
	c.buf = c.buf[:n]
	return c.state.CompareAndSwap(idle, busy) && (err == nil || n > 0) // TLS may return EOF together with data
}

// retire closes the connection if it is idle. A busy connection notices the shutdown after its request.
func (c *conn) retire() {
	if c.state.CompareAndSwap(idle, retired) {
		_ = c.socket.Close()
	}
}

// errTooLong means that a request exceeds maxRequestBytes, so net/http has to serve it.
var errTooLong = errors.New("the request is long")

// readMore reads more of a partial request. After an error, the caller hands the request off to net/http.
func (c *conn) readMore(size int) error {
	if len(c.buf) >= maxRequestBytes {
		return errTooLong
	}
	c.leaveLoop()
	if room := min(max(size, 2*len(c.buf)), maxRequestBytes); cap(c.buf) < room {
		c.buf = append(make([]byte, 0, room), c.buf...)
	}
	if !c.midRequest { // one deadline per request, so that a slow client cannot postpone the handoff to net/http
		c.midRequest = true
		c.setReadTimeout(partialTimeout)
	}
	n, err := c.Read(c.buf[len(c.buf):cap(c.buf)])
	c.buf = c.buf[:len(c.buf)+n]
	return err
}

// handOff flushes pending responses and wraps the connection and its unserved input for net/http. It closes
// the connection and returns nil on error.
func (c *conn) handOff() net.Conn {
	c.leaveLoop()
	if c.flush() != nil || c.SetDeadline(time.Time{}) != nil {
		_ = c.Close()
		return nil
	}
	rest := c.buf
	if c.lastWasPost {
		first := rest[:min(len(rest), 4)] // like net/http, skip the CRLF that old clients send after a POST body
		rest = rest[len(first)-len(bytes.TrimLeft(first, "\r\n")):]
	}
	h := &handoffConn{Conn: c.Conn, l: c.l, buffered: bytes.Clone(rest), returnEarly: time.Since(c.returnedAt) >= rareHandoffInterval}
	if c.tls != nil {
		return handoffTLSConn{h, c.tls}
	}
	return h
}

// releaseBuffer returns the read buffer to the pool once the fast path is done with the connection.
func (c *conn) releaseBuffer() {
	if cap(c.buf) == readBytes {
		c.l.buffers.Put((*[readBytes]byte)(c.buf[:readBytes]))
	}
	c.buf = nil
}

// serve handles one request and buffers the end of its response. It returns false if the connection must close.
func (c *conn) serve(payload []byte) (more bool) {
	if c.served == 0 {
		c.prepare()
	}
	now := time.Now()
	if left := c.readDeadline.Sub(now); left < c.l.IdleTimeout-deadlineSlack || left > c.l.IdleTimeout { // renew the idle timeout
		c.setReadTimeout(c.l.IdleTimeout)
	}
	post := c.head.request.Method == http.MethodPost
	waits := !post || c.l.Waits != nil && c.l.Waits(&c.head.request)
	if waits { // neither other connections nor earlier responses may wait with it for a disk, a node or a record
		if c.leaveLoop(); c.flush() != nil {
			return false
		}
	}
	c.response.deadline = time.Time{}
	ctx := c.ctx
	if c.loop != nil {
		ctx = &c.loop.ctx
	}
	r := c.head.request.WithContext(ctx)
	r.RemoteAddr, r.TLS = c.remote, c.tls
	c.midRequest, c.lastWasPost = false, post
	if len(payload) > 0 {
		c.body.rest = payload
		r.Body = &c.body
	}
	if second := now.Unix(); second != c.second {
		c.second, c.recent = second, 0
	}
	c.watch.after = c.l.watchAfter
	if post && waits && !detectsHangup {
		c.watch.after = 0
	}
	if !c.handle(r) || c.response.err != nil {
		return false
	}
	if c.recent++; waits {
		c.recent = 0
	}
	c.response.finish()
	if c.response.close {
		c.flushLast()
		return false
	}
	return !waits && len(c.response.out) < maxUnsent || c.flush() == nil
}

// handle calls the handler. It returns false if the handler panicked, which aborts the connection.
func (c *conn) handle(r *http.Request) (ok bool) {
	defer func() {
		c.handling = false
		c.stopWatch()
		if ok {
			return
		}
		if p := recover(); p != http.ErrAbortHandler {
			c.l.Logger.Error("handler panicked", "error", p, "stack", string(debug.Stack()))
		}
	}()
	c.served++
	c.handling = true
	if c.loop == nil {
		c.startWatch()
	}
	c.l.Handler.ServeHTTP(&c.response, r)
	return true
}

// flush sends all buffered responses in one write.
func (c *conn) flush() error {
	if len(c.response.out) == 0 {
		return nil
	}
	if c.loop == nil {
		c.setWriteTimeout()
	}
	_, err := c.Write(c.response.out)
	c.response.out = emptied(c.response.out)
	if c.tls != nil {
		_ = c.SetWriteDeadline(time.Time{}) // a TLS read also writes when the client updates its keys
	}
	return err
}

// send flushes the buffered output and then writes p, from within a handler.
func (c *conn) send(p []byte) error {
	c.leaveLoop()
	c.setWriteTimeout()
	_, err := (&net.Buffers{c.response.out, p}).WriteTo(c.Conn)
	c.response.out = emptied(c.response.out)
	_ = c.SetWriteDeadline(time.Time{})
	return err
}

// setWriteTimeout applies the last handler's write deadline, or AnswerTimeout if it has set none.
func (c *conn) setWriteTimeout() {
	deadline := c.response.deadline
	if deadline.IsZero() {
		deadline = time.Now().Add(c.l.AnswerTimeout)
	}
	_ = c.SetWriteDeadline(deadline)
}

// flushLast sends the final response and gives the client time to read it.
func (c *conn) flushLast() {
	c.leaveLoop()
	if c.flush() == nil {
		linger(c.Conn)
	}
}

// linger half-closes c and briefly discards its input, so that the client can read the last response. Closing
// a socket with unread input would reset the connection, and the client could lose part of that response.
func linger(c net.Conn) {
	half, ok := c.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return
	}
	_ = c.SetReadDeadline(time.Now().Add(lingerTime))
	_, _ = io.CopyN(io.Discard, c, 1<<20) // stops at EOF, the deadline or the size limit
}
