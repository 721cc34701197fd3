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
	// readBytes is what a connection reads at a time; it holds as many while it is idle.
	readBytes = 4 << 10
	// mostUnsent is what may wait for the answers of requests that came together.
	mostUnsent = 64 << 10
	// restTime is how long the rest of a request is waited for before net/http does so.
	restTime = time.Second
	// lingerTime is for the client to read the last answer before the connection is cut.
	lingerTime = 500 * time.Millisecond
	// leastRequest are the bytes behind a request that are worth an answer.
	leastRequest = 4
	// slack is by how much deadlines may be too early, so as to be set rarely.
	slack = 5 * time.Second
)

// conn is a connection while it is ours.
type conn struct {
	net.Conn
	l *Listener
	// socket is within TLS and other wrappers. Others than who serves the connection close
	// only that: to close TLS is to write.
	socket   net.Conn
	buf      []byte // read, and not served yet
	head     head
	answer   answer
	body     body
	remote   string
	tls      *tls.ConnectionState // nil: plaintext
	served   int                  // requests
	posted   bool                 // the last one was a POST
	returned time.Time            // from net/http; zero: it has not been there
	begun    bool                 // the rest of a request is waited for
	handling bool
	state    atomic.Int32

	ctx    context.Context // of the requests; it ends when the client is seen to have left
	cancel context.CancelFunc
	watch  watch
	loop   *loopConn // which serves it; nil: a goroutine of its own does
	moved  bool      // that is to be another one from now on
	recent int       // requests in this second
	often  int       // as many of them make it busy

	until time.Time // the deadline of reads
	date  time.Time // to the second
	text  []byte    // of it
}

// States of a connection: a shutdown closes the idle ones.
const (
	idle int32 = iota
	busy
	retired
)

// body is a request's, which has been read.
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

func newConn(l *Listener, of net.Conn) *conn {
	c := &conn{Conn: of, socket: socketOf(of), l: l, often: l.often, cancel: func() {}}
	if secured, ok := of.(*tls.Conn); ok {
		c.tls = new(secured.ConnectionState())
	}
	return c
}

// prepare makes what only requests need that are ours: many connections have none.
func (c *conn) prepare() {
	c.remote, c.answer.header = c.RemoteAddr().String(), make(http.Header)
	c.ctx, c.cancel = context.WithCancel(c.l.Context)
	if c.l.ConnContext != nil {
		c.ctx = c.l.ConnContext(c.ctx, c.Conn)
	}
	c.watch.done = make(chan struct{}, 1)
	c.watch.timer = time.AfterFunc(time.Hour, c.lookForEnd)
	c.watch.timer.Stop()
}

// watch looks whether the client of a slow request leaves.
type watch struct {
	timer *time.Timer // of the present request
	armed bool
	done  chan struct{}
	next  [1]byte // of the next request, instead
	came  bool
}

func (c *conn) startWatch() {
	c.watch.armed = true
	c.watch.timer.Reset(c.l.watchAfter)
}

func (c *conn) lookForEnd() {
	n, err := c.Read(c.watch.next[:])
	c.watch.came = n > 0
	var timeout net.Error
	if n == 0 && !(errors.As(err, &timeout) && timeout.Timeout()) {
		c.cancel()
	}
	c.watch.done <- struct{}{}
}

// endWatch is called behind a request.
func (c *conn) endWatch() {
	if !c.watch.armed {
		return
	}
	c.watch.armed = false
	if !c.watch.timer.Stop() {
		_ = c.SetReadDeadline(time.Unix(1, 0))
		<-c.watch.done
		_ = c.SetReadDeadline(c.until)
	}
}

// readWithin bounds all reads from now on.
func (c *conn) readWithin(d time.Duration) {
	c.until = time.Now().Add(d)
	_ = c.SetReadDeadline(c.until) // it fails on a closed connection, like the read after it
}

// talk serves requests until one comes that is not ours, the connection ends, or it is
// to go on elsewhere. It returns what is left for net/http, nil if nothing is.
func (c *conn) talk() (left net.Conn, moves bool) {
	for {
		text, size, v := c.head.read(c.buf, c.l.Mine)
		more := true
		switch {
		case v == foreign:
			return c.leave(), false
		case v == whole:
			more = c.serve(text)
			c.buf = append(c.buf[:0], c.buf[size:]...)
			if c.watch.came {
				c.buf, c.watch.came = append(c.buf, c.watch.next[0]), false
			}
		case c.send() != nil:
			more = false
		case len(c.buf) == 0 && (c.moved || c.loop == nil && c.recent >= c.often):
			c.moved = false
			return nil, true
		case len(c.buf) == 0:
			more = c.next()
		default:
			switch err := c.rest(size); {
			case err == io.EOF && (c.served > 0 || !c.returned.IsZero()) && len(c.buf) < leastRequest:
				more = false
			case err != nil:
				return c.leave(), false
			}
		}
		if !more {
			_ = c.Close()
			return nil, false
		}
	}
}

// stepOut leaves the loop: what follows may take time.
func (c *conn) stepOut() {
	if c.loop != nil {
		c.loop.leave()
	}
}

// alone is called when it has left the loop. It has to be busier to come back.
func (c *conn) alone() {
	c.loop, c.moved, c.recent = nil, true, 0
	c.often = min(4*c.often, mostOften)
	_ = c.SetReadDeadline(c.until)
	if c.handling {
		c.startWatch()
	}
}

// next waits for a request to begin.
func (c *conn) next() bool {
	if cap(c.buf) != readBytes {
		c.buf = c.l.buffers.Get().(*[readBytes]byte)[:0]
	}
	c.state.CompareAndSwap(busy, idle)
	if c.l.closing.Load() {
		return false
	}
	n, err := c.Read(c.buf[:cap(c.buf)])
	c.buf = c.buf[:n]
	return c.state.CompareAndSwap(idle, busy) && (err == nil || n > 0) // TLS tells of its end with the last bytes
}

// retire closes the connection if it is idle. Else it sees by itself that all do.
func (c *conn) retire() {
	if c.state.CompareAndSwap(idle, retired) {
		_ = c.socket.Close()
	}
}

// errLong: a request is net/http's, since there is no end of it in what may be read here.
var errLong = errors.New("the request is long")

// rest reads more of a request that has begun. After an error that is net/http's.
func (c *conn) rest(size int) error {
	if len(c.buf) >= most {
		return errLong
	}
	c.stepOut()
	if room := min(max(size, 2*len(c.buf)), most); cap(c.buf) < room {
		c.buf = append(make([]byte, 0, room), c.buf...)
	}
	if !c.begun { // once, or a byte now and then would keep it from net/http's timeouts
		c.begun = true
		c.readWithin(restTime)
	}
	n, err := c.Read(c.buf[len(c.buf):cap(c.buf)])
	c.buf = c.buf[:len(c.buf)+n]
	return err
}

// leave hands the connection on, with what was read and not served.
func (c *conn) leave() net.Conn {
	c.stepOut()
	if c.send() != nil || c.SetDeadline(time.Time{}) != nil {
		_ = c.Close()
		return nil
	}
	rest := c.buf
	if c.posted {
		first := rest[:min(len(rest), 4)] // line ends that old clients send behind a form; net/http would pass over them
		rest = rest[len(first)-len(bytes.TrimLeft(first, "\r\n")):]
	}
	h := &handed{Conn: c.Conn, l: c.l, rest: bytes.Clone(rest), once: time.Since(c.returned) >= seldom}
	if c.tls != nil {
		return handedTLS{h, c.tls}
	}
	return h
}

// giveBuffer is called once nothing more is read here.
func (c *conn) giveBuffer() {
	if cap(c.buf) == readBytes {
		c.l.buffers.Put((*[readBytes]byte)(c.buf[:readBytes]))
	}
	c.buf = nil
}

// serve answers a request; false: it was the last one.
func (c *conn) serve(text []byte) (more bool) {
	if c.served == 0 {
		c.prepare()
	}
	now := time.Now()
	if left := c.until.Sub(now); left < c.l.IdleTimeout-slack || left > c.l.IdleTimeout { // for the next request to come
		c.readWithin(c.l.IdleTimeout)
	}
	ctx := c.ctx
	if c.loop != nil {
		ctx = &c.loop.ctx
	}
	r := c.head.request.WithContext(ctx)
	r.RemoteAddr, r.TLS = c.remote, c.tls
	c.begun, c.posted = false, r.Method == http.MethodPost
	if len(text) > 0 {
		c.body.rest = text
		r.Body = &c.body
	}
	if !c.handle(r) {
		return false
	}
	if second := now.Truncate(time.Second); !second.Equal(c.date) {
		c.date, c.text = second, second.UTC().AppendFormat(c.text[:0], http.TimeFormat)
		c.recent = 0
	}
	c.recent++
	c.answer.finish(c.text, c.l.closing.Load())
	if c.answer.close {
		c.end()
		return false
	}
	return len(c.answer.out) < mostUnsent || c.send() == nil
}

// handle calls the handler; false: it has the connection cut.
func (c *conn) handle(r *http.Request) (ok bool) {
	defer func() {
		c.handling = false
		c.endWatch()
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
	c.l.Handler.ServeHTTP(&c.answer, r)
	return true
}

// send writes the answers that are ready, all at once.
func (c *conn) send() error {
	if len(c.answer.out) == 0 {
		return nil
	}
	if c.loop == nil {
		c.boundWrite()
	}
	_, err := c.Write(c.answer.out)
	c.answer.out = c.answer.out[:0]
	if c.tls != nil {
		_ = c.SetWriteDeadline(time.Time{}) // a read writes, too, when the client renews its keys
	}
	return err
}

func (c *conn) boundWrite() { _ = c.SetWriteDeadline(time.Now().Add(c.l.AnswerTimeout)) }

// end sends the last answer, and lets the client read it.
func (c *conn) end() {
	c.stepOut()
	if c.send() == nil {
		linger(c.Conn)
	}
}

// linger discards what the client still sends. Closing a socket with unread input
// resets it, which drops the part of the response that the client has not read yet.
func linger(c net.Conn) {
	half, ok := c.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return
	}
	_ = c.SetReadDeadline(time.Now().Add(lingerTime))
	_, _ = io.CopyN(io.Discard, c, 1<<20) // until it ends, one way or another
}
