package push

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"io"
	"math"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/queue"
)

const (
	maxResponseBody    = 4 << 10
	maxResponseHeaders = 64 << 10 // including those of 1xx responses
	// lastWriteTimeout limits the rest of a request that already has its response, and the last write of a TLS connection.
	lastWriteTimeout = 50 * time.Millisecond
)

// exchange is a request and its result.
type exchange struct {
	req      *http.Request
	origin   origin
	deadline time.Time
	assigned chan *conn  // see transport.waiting; nil after a failed dial
	unwatch  func() bool // set by begin; false means that the request was canceled
	// unsent means that a connection from an earlier exchange failed before it took a byte of the request.
	unsent bool

	received sync.WaitGroup // waits for the following fields
	resp     *http.Response
	body     *responseBody
	err      error
}

// conn carries one exchange at a time. Its goroutine reads also while it is idle, so that it
// notices a close, and never takes earlier bytes for the response to a later request.
type conn struct {
	net.Conn
	raw     net.Conn // below TLS
	origin  origin
	limit   io.LimitedReader // below r
	r       *bufio.Reader
	w       *bufio.Writer
	out     countingWriter // below w
	written chan error     // the result of each request's write

	mu      sync.Mutex
	pending *exchange // its response has not begun
	ended   bool
}

func newConn(o origin, stream, raw net.Conn) *conn {
	c := &conn{Conn: stream, raw: raw, origin: o, written: make(chan error, 1)}
	c.out.w, c.w = stream, bufio.NewWriter(&c.out)
	c.limit.R, c.r = stream, bufio.NewReader(&c.limit)
	return c
}

// begin makes the next response that of x, unless the connection has ended. A second call has no effect.
func (c *conn) begin(x *exchange) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if x.unwatch == nil && !c.ended {
		_ = c.SetDeadline(x.deadline)
		c.pending, x.unwatch = x, context.AfterFunc(x.req.Context(), c.interrupt)
		x.received.Add(1)
	}
	return x.unwatch != nil
}

// send writes the request after begin, and waits for the result. A response counts even if the write fails.
func (c *conn) send(x *exchange) {
	before := c.out.n
	err := cmp.Or(x.req.Write(c.w), c.w.Flush())
	x.unsent = err != nil && before > 0 && c.out.n == before
	c.written <- err
	x.received.Wait()
}

type countingWriter struct {
	w io.Writer
	n int64
}

// Write implements io.Writer.
func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}

// ReadFrom lets a large body bypass the small buffer above c.
func (c *countingWriter) ReadFrom(r io.Reader) (int64, error) {
	return io.Copy(struct{ io.Writer }{c}, r)
}

// receive completes the next exchange. If the connection can carry another, it returns the result of reuse.
func (c *conn) receive(reuse func(*conn) bool) bool {
	c.limit.N = maxResponseHeaders
	_, _ = c.r.Peek(1) // the next read repeats an error, unless begin has just replaced the idle timeout
	c.mu.Lock()
	x := c.pending
	c.pending, c.ended = nil, x == nil
	c.mu.Unlock()
	if x == nil {
		return false
	}
	defer x.received.Done()
	x.resp, x.err = http.ReadResponse(c.r, nil)
	for x.err == nil && x.resp.StatusCode/100 == 1 && x.resp.StatusCode != http.StatusSwitchingProtocols {
		x.resp, x.err = http.ReadResponse(c.r, nil)
	}
	if x.err == nil {
		c.limit.N = math.MaxInt64
		x.body.read(x.resp.Body) // closing the body would read all of it
	}
	if len(c.written) == 0 && time.Until(x.deadline) > lastWriteTimeout {
		_ = c.SetWriteDeadline(time.Now().Add(lastWriteTimeout))
	}
	written, canceled := <-c.written == nil, !x.unwatch()
	complete := x.err == nil && x.resp.StatusCode >= http.StatusOK && !x.body.incomplete
	return written && !canceled && complete && !x.resp.Close && c.r.Buffered() == 0 && reuse(c)
}

// interrupt makes reads and writes fail, which ends the connection.
func (c *conn) interrupt() { _ = c.SetDeadline(time.Unix(1, 0)) }

// close returns promptly. A tls.Conn waits five seconds for a peer that does not read.
func (c *conn) close() {
	defer time.AfterFunc(lastWriteTimeout, func() { _ = c.raw.Close() }).Stop()
	_ = c.Close()
}

// responseBody is the start of a response's body.
type responseBody struct {
	buf        [maxResponseBody]byte
	n          int
	incomplete bool // its end was not reached
	layers     layers
	// If wanted is set, whole has the body up to one byte beyond the limit of a result.
	wanted bool
	whole  []byte
}

func (b *responseBody) read(r io.Reader) {
	var err error
	for b.n = 0; err == nil && b.n < len(b.buf); {
		var n int
		n, err = r.Read(b.buf[b.n:])
		b.n += n
	}
	b.incomplete = err != io.EOF
	if b.wanted && b.incomplete && err == nil {
		b.whole, err = io.ReadAll(io.LimitReader(io.MultiReader(bytes.NewReader(b.buf[:]), r), queue.MaxResultBytes+1))
		b.incomplete = err != nil || len(b.whole) > queue.MaxResultBytes
	} else if b.wanted {
		b.whole = b.buf[:b.n]
	}
}
