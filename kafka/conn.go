package kafka

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/chroniklog/chronik/server"
)

// conn is a client connection. A reader goroutine adds requests to queue, and a writer goroutine responds to them. Both
// exit before run returns. To save memory, an idle connection has no writer goroutine and no read buffer.
type conn struct {
	k       *Listener
	nc      net.Conn
	number  uint64 // sequence number, in the order in which connections were accepted
	source  prefetchConn
	r       *bufio.Reader   // reads from source
	ctx     context.Context // canceled when the connection closes
	cancel  context.CancelCauseFunc
	queue   chan *call
	bytes   *semaphore.Weighted // limits the total size of the requests in flight
	in, out transfer
	client  *client // authentication and quota state; nil if the listener has no Security

	lastRequest time.Time // when the last request was read
	// busy is set if the last two requests arrived within Limits.Rest of each other. Only a busy
	// connection keeps its writer goroutine and read buffer between requests.
	busy    atomic.Bool
	writing atomic.Bool // a writer goroutine is running
	writers sync.WaitGroup
	failed  bool // a response failed, so later ones are dropped

	redirects   redirects // partitions redirected to a follower; used only by the writer goroutine
	isolation   isolation // how long this node has been cut off from the cluster; used only by the writer goroutine
	firstLookup time.Time // see limitLookups; used only by the writer goroutine

	pending   sync.WaitGroup // counts the calls that still need a response
	throttled bool           // a quota has delayed the current request
	produced  bool           // a Produce request has been read
	clientID  string         // the client id of the last request

	deadlineMu sync.Mutex // ensures that no read deadline is set once draining is true
	draining   atomic.Bool
}

// readBuffer is the size of a connection's read buffer. The requests of an idle consumer fit in it.
const readBuffer = 4 << 10

// Reasons for closing a connection.
var (
	errClientClosed = errors.New("the client closed the connection")
	errDrained      = errors.New("the node is shutting down")
	errAborted      = errors.New("the connection was aborted")
	errProtocol     = errors.New("protocol violation")
)

func newConn(k *Listener, nc net.Conn, via server.Via) *conn {
	c := &conn{
		k: k, nc: nc, source: prefetchConn{Conn: nc}, queue: make(chan *call, k.limits.ConnRequests),
		bytes: semaphore.NewWeighted(k.limits.ConnBytes),
	}
	c.acquireBuffer()
	c.ctx, c.cancel = context.WithCancelCause(server.WithVia(context.Background(), via))
	if k.security != nil {
		c.client = newClient(k.security, k.ext.denials, nc)
		c.client.login.deadline = time.Now().Add(k.limits.Login)
	}
	return c
}

// run serves the connection until it closes.
func (c *conn) run() {
	defer c.k.ext.exclusion.AfterExcluded(c.beginExclusion)()
	err := c.read()
	c.recordEnd(err)
	close(c.queue)
	finish := errors.Is(err, errDrained) || errors.Is(err, errLogin)
	if !finish {
		c.cancel(err) // abandon the queued requests
	}
	c.writers.Wait()
	c.k.shareSessions.disconnect(c)
	if finish {
		c.linger()
	}
	c.cancel(errClientClosed)
	_ = c.nc.Close()
	c.releaseBuffer()
	if errors.Is(err, errLogin) {
		c.k.metrics.closed.WithLabelValues("login").Inc()
	}
	if errors.Is(err, errProtocol) {
		c.k.metrics.closed.WithLabelValues("protocol").Inc()
		c.k.log.Debug("kafka connection closed", "client", c.nc.RemoteAddr().String(), "error", err)
	}
}

// drain stops the reader. Requests that are already queued still get their responses.
func (c *conn) drain() {
	c.deadlineMu.Lock()
	defer c.deadlineMu.Unlock()
	if !c.draining.Swap(true) && c.client != nil {
		close(c.client.drained)
	}
	_ = c.nc.SetReadDeadline(time.Unix(1, 0))
}

// A closing connection discards input for at most lingerTimeout, and stops earlier if the
// client sends nothing for lingerIdle.
const (
	lingerTimeout = time.Second
	lingerIdle    = 100 * time.Millisecond
)

// linger closes the sending side of the connection and discards further input. Closing a socket that
// has unread input would reset the connection and lose the responses that have not been delivered yet.
func (c *conn) linger() {
	half, ok := c.nc.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return
	}
	for end := time.Now().Add(lingerTimeout); time.Now().Before(end); {
		if c.nc.SetReadDeadline(time.Now().Add(lingerIdle)) != nil {
			return
		}
		if _, err := c.r.Discard(max(c.r.Buffered(), 1)); err != nil {
			return
		}
	}
}

// abort closes the connection immediately.
func (c *conn) abort() {
	c.cancel(errAborted)
	_ = c.nc.Close()
}

// read queues requests until the connection must close, and returns the reason.
func (c *conn) read() error {
	if c.client != nil {
		_, _ = c.client.current() // identify a client that needs no SASL, which lifts its login deadline
	}
	for {
		call, err := c.next()
		if err != nil {
			return err
		}
		c.busy.Store(call.received.Sub(c.lastRequest) < c.k.limits.Rest)
		c.lastRequest, c.clientID = call.received, call.clientID
		c.pending.Add(1)
		select {
		case c.queue <- call:
			if c.writing.CompareAndSwap(false, true) {
				c.writers.Go(c.write)
			}
		case <-c.ctx.Done():
			c.pending.Done()
			call.frame.release()
			return context.Cause(c.ctx)
		}
		if call.login != nil && call.login.final {
			return errLogin
		}
	}
}

// prefetchConn is a connection whose next Read first returns the byte that awaitByte has read.
type prefetchConn struct {
	net.Conn
	first    [1]byte
	hasFirst bool
}

func (s *prefetchConn) Read(p []byte) (int, error) {
	if s.hasFirst && len(p) > 0 {
		s.hasFirst = false
		return copy(p, s.first[:]), nil
	}
	return s.Conn.Read(p)
}

func (c *conn) acquireBuffer() {
	c.r = c.k.readers.Get().(*bufio.Reader)
	c.r.Reset(&c.source)
}

func (c *conn) releaseBuffer() {
	c.r.Reset(nil)
	c.k.readers.Put(c.r)
	c.r = nil
}

// awaitRequest waits for the first byte of a request, and sets the deadline for reading its header.
func (c *conn) awaitRequest() error {
	if c.r.Buffered() == 0 {
		if err := c.awaitByte(); err != nil {
			return c.readError(err)
		}
	}
	if c.r.Buffered() >= lengthBytes+peekBytes {
		return nil // the length, key and version are already buffered
	}
	return c.readWithin(c.k.limits.Idle)
}

// awaitByte waits up to Limits.Idle for input. To save memory, it returns the read buffer to the pool while it waits. A
// busy connection first waits for Limits.Rest with its buffer, since another request is likely to follow.
func (c *conn) awaitByte() error {
	left := c.k.limits.Idle
	if c.busy.Load() {
		if err := c.readWithin(min(c.k.limits.Rest, left)); err != nil {
			return err
		}
		if _, err := c.r.Peek(1); !isTimeout(err) {
			return err
		}
		left -= c.k.limits.Rest
	}
	if err := c.readWithin(left); err != nil {
		return err
	}
	c.releaseBuffer()
	n, err := c.source.Conn.Read(c.source.first[:])
	c.source.hasFirst = n == 1
	c.acquireBuffer()
	if n == 1 {
		return nil
	}
	return err
}

func (c *conn) next() (*call, error) {
	if c.client != nil && c.client.login.raw {
		return c.readRawSASL()
	}
	f, err := c.readFrame()
	if err != nil {
		return nil, err
	}
	call, err := c.receive(f)
	if err != nil {
		f.release()
		return nil, err
	}
	return call, nil
}

// write responds to the queued calls in order. It returns when the connection becomes idle or closes.
func (c *conn) write() {
	rest := time.NewTimer(c.k.limits.Rest)
	defer rest.Stop()
	for {
		select {
		case call, ok := <-c.queue:
			if !ok {
				return
			}
			if c.reply(call); !c.busy.Load() && c.stopWriting() {
				return
			}
		case <-rest.C:
			if c.stopWriting() {
				return
			}
		}
		rest.Reset(c.k.limits.Rest)
	}
}

// stopWriting reports whether the writer goroutine may exit. The reader starts a new writer for the next request.
func (c *conn) stopWriting() bool {
	c.writing.Store(false)
	return len(c.queue) == 0 || !c.writing.CompareAndSwap(false, true)
}

// reply responds to a call. After one response has failed, it drops all later calls.
func (c *conn) reply(call *call) {
	defer c.pending.Done()
	defer call.frame.release()
	if c.failed {
		return
	}
	if err := c.execute(call); err != nil {
		c.failed = true
		c.abort() // closing the socket also stops the reader goroutine
		if errors.Is(err, errProtocol) {
			c.k.metrics.closed.WithLabelValues("protocol").Inc()
		}
	}
}

// execute runs the call's handler and sends the response, if there is one.
func (c *conn) execute(call *call) error {
	if err := context.Cause(c.ctx); err != nil {
		return err
	}
	if c.client != nil && call.api.policy != beforeLogin {
		if _, err := c.client.current(); err != nil {
			return err
		}
	}
	out := c.k.buffers.Get().(*output)
	defer func() {
		out.reset()
		c.k.buffers.Put(out)
	}()
	out.begin(call)
	err := call.api.handle(c.ctx, call, out)
	defer out.release(c.k)
	call.previewAnonymous()
	if err != nil || out.silent {
		return err
	}
	c.k.metrics.observe(call)
	if err := c.reserveResponse(out); err != nil {
		return err
	}
	return c.send(out, call.produce != nil && call.produce.probed)
}

// reserveResponse reserves memory for a response, unless the handler has already done that. Responses of up to
// maxKeptBuffer bytes are too small to be worth counting.
func (c *conn) reserveResponse(out *output) error {
	size := min(int64(len(out.buf)), c.k.limits.InFlightBytes)
	if out.reserved > 0 || size <= maxKeptBuffer {
		return nil
	}
	if err := c.k.acquireMemory(c.ctx, c.k.memory.responses, size); err != nil {
		return err
	}
	out.reserved = size
	return nil
}

// send writes a response. It fails if the client has not read it within transferTime, and has stopped making progress.
func (c *conn) send(out *output, probed bool) error {
	size := out.finish()
	if probed {
		if err := out.skipProbe(); err != nil {
			return err
		}
	}
	c.out.begin()
	defer c.out.end()
	end := sendDeadline{at: time.Now().Add(c.transferTime(size)), extension: c.k.limits.Transfer}
	if tlsConn, ok := c.nc.(*tls.Conn); ok {
		return c.writeTLS(tlsConn, out, &end)
	}
	if out.hasStreams {
		return out.pieces(min(streamPieceSize, size), func(piece []byte) error { return c.writePlain(&net.Buffers{piece}, &end) })
	}
	return c.writePlain(out.buffers(), &end)
}

// sendProgress is how much a client must read to extend a sendDeadline.
const sendProgress = 64 << 10

// sendDeadline moves while the client keeps reading, because a batch cannot be split to fit a slow link.
// closeSlowConns still ends such a transfer when memory is scarce.
type sendDeadline struct {
	at        time.Time
	extension time.Duration
	sent      int64 // since the last progress
}

func (d *sendDeadline) advance(n int64) (moved bool) {
	d.sent += n
	if d.sent < sendProgress {
		return false
	}
	d.sent = 0
	at := time.Now().Add(d.extension)
	if !at.After(d.at) {
		return false
	}
	d.at = at
	return true
}

// writePlain writes parts of a response to a plaintext connection. It fails if it has not finished by the time end.
func (c *conn) writePlain(parts *net.Buffers, end *sendDeadline) error {
	for {
		now := time.Now()
		step := now.Add(transferGrace) // write in short steps, so that closeSlowConns sees the progress
		if step.After(end.at) {
			step = end.at
		}
		if err := c.nc.SetWriteDeadline(step); err != nil {
			return err
		}
		n, err := writeParts(c.nc, parts)
		c.out.moved.Add(n)
		end.advance(n)
		c.k.metrics.sent.Add(float64(n))
		switch {
		case !isTimeout(err):
			return err
		case step.Equal(end.at):
			c.k.metrics.closed.WithLabelValues("slow_reader").Inc()
			return err
		}
	}
}

// writeTLS writes a response to a TLS connection. Unlike writePlain, it does not write in short steps,
// because a TLS connection is unusable after a write has timed out. It records its progress after each piece.
func (c *conn) writeTLS(tlsConn *tls.Conn, out *output, end *sendDeadline) error {
	if err := tlsConn.SetWriteDeadline(end.at); err != nil {
		return err
	}
	err := out.pieces(tlsPieceSize, func(piece []byte) error {
		n, err := tlsConn.Write(piece)
		c.out.moved.Add(int64(n))
		c.k.metrics.sent.Add(float64(n))
		if err == nil && end.advance(int64(n)) {
			return tlsConn.SetWriteDeadline(end.at)
		}
		return err
	})
	if isTimeout(err) {
		c.k.metrics.closed.WithLabelValues("slow_reader").Inc()
	}
	if err != nil {
		return err
	}
	if inner, ok := tlsConn.NetConn().(retirableConn); ok && inner.Retired() {
		c.drain() // The node will soon close this connection. Do it now, not in the middle of a later request.
	}
	return tlsConn.SetWriteDeadline(time.Time{}) // An old deadline would fail a Read that replies to a TLS key update.
}

// retirableConn is a connection that can report that the node will close it soon.
type retirableConn interface{ Retired() bool }

// partsWriter is a connection wrapper that passes vectored writes on to the underlying socket.
type partsWriter interface {
	WriteParts(parts *net.Buffers) (int64, error)
}

// writeParts writes parts to nc and removes the written bytes from parts.
func writeParts(nc net.Conn, parts *net.Buffers) (int64, error) {
	if w, ok := nc.(partsWriter); ok {
		return w.WriteParts(parts)
	}
	return parts.WriteTo(nc)
}

// transferTime returns the time allowed for reading or writing n bytes.
func (c *conn) transferTime(n int) time.Duration {
	return c.k.limits.Transfer + time.Duration(n>>20)*time.Second
}

func isTimeout(err error) bool {
	var ne net.Error
	return errors.As(err, &ne) && ne.Timeout()
}

// readError converts the error of a failed read to the reason for closing the connection.
func (c *conn) readError(err error) error {
	switch {
	case c.draining.Load():
		return errDrained
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, net.ErrClosed):
		return errClientClosed
	case isTimeout(err):
		c.k.metrics.closed.WithLabelValues("idle").Inc()
		return errClientClosed
	}
	return err
}
