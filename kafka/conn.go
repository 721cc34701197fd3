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

// conn is one client's connection. Its reader fills the queue, its writer
// empties it; both end before run returns. One that rests has no writer and no
// buffer.
type conn struct {
	k       *Listener
	nc      net.Conn
	number  uint64 // in the order of accepting
	source  source
	r       *bufio.Reader   // of source
	ctx     context.Context // ends with the connection
	cancel  context.CancelCauseFunc
	queue   chan *call
	bytes   *semaphore.Weighted // of requests in flight
	in, out transfer
	client  *client // nil: there is no Security

	last time.Time // when a request was read
	// busy: it came within Limits.Rest of the one before. Only then are the writer and
	// the buffer kept for the next one.
	busy    atomic.Bool
	writing atomic.Bool // there is a writer
	writers sync.WaitGroup
	failed  bool // an answer was not written

	redirects redirects // used only by the writer
	isolation isolation // likewise

	unanswered sync.WaitGroup // queued calls
	rested     bool           // a quota has delayed the request that is being read
	produced   bool           // a Produce request has been read
	clientID   string         // of the last request

	deadline sync.Mutex // of reads: none is set once draining is
	draining atomic.Bool
}

// readBuffer is enough for the requests of an idle consumer.
const readBuffer = 4 << 10

// Reasons why a connection ends.
var (
	errGone     = errors.New("the client closed the connection")
	errDrained  = errors.New("the node is shutting down")
	errAborted  = errors.New("the connection was aborted")
	errProtocol = errors.New("protocol violation")
)

func newConn(k *Listener, nc net.Conn, via server.Via) *conn {
	c := &conn{
		k: k, nc: nc, source: source{Conn: nc}, queue: make(chan *call, k.limits.ConnRequests),
		bytes: semaphore.NewWeighted(k.limits.ConnBytes),
	}
	c.takeBuffer()
	c.ctx, c.cancel = context.WithCancelCause(server.WithVia(context.Background(), via))
	if k.security != nil {
		c.client = newClient(k.security, nc)
		c.client.login.due = time.Now().Add(k.limits.Login)
	}
	return c
}

// run serves the connection to its end.
func (c *conn) run() {
	err := c.read()
	c.recordEnd(err)
	close(c.queue)
	finish := errors.Is(err, errDrained) || errors.Is(err, errLogin)
	if !finish {
		c.cancel(err) // nobody waits for what is queued
	}
	c.writers.Wait()
	c.k.shareSessions.disconnect(c)
	if finish {
		c.linger()
	}
	c.cancel(errGone)
	_ = c.nc.Close()
	c.giveBuffer()
	if errors.Is(err, errLogin) {
		c.k.metrics.refused.WithLabelValues("login").Inc()
	}
	if errors.Is(err, errProtocol) {
		c.k.metrics.refused.WithLabelValues("protocol").Inc()
		c.k.log.Debug("kafka connection closed", "client", c.nc.RemoteAddr().String(), "error", err)
	}
}

// drain has the reader stop and the queued requests answered.
func (c *conn) drain() {
	c.deadline.Lock()
	defer c.deadline.Unlock()
	if !c.draining.Swap(true) && c.client != nil {
		close(c.client.drained)
	}
	_ = c.nc.SetReadDeadline(time.Unix(1, 0))
}

// lingering is how long a client may take to notice the end, and quiet how
// long it sends nothing once it has.
const (
	lingering = time.Second
	quiet     = 100 * time.Millisecond
)

// linger ends the answers and drops what still comes: a socket that is closed
// before its input was read forgets the answers that it still has to send.
func (c *conn) linger() {
	half, ok := c.nc.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return
	}
	for end := time.Now().Add(lingering); time.Now().Before(end); {
		if c.nc.SetReadDeadline(time.Now().Add(quiet)) != nil {
			return
		}
		if _, err := c.r.Discard(max(c.r.Buffered(), 1)); err != nil {
			return
		}
	}
}

// abort ends the connection at once.
func (c *conn) abort() {
	c.cancel(errAborted)
	_ = c.nc.Close()
}

// read takes requests until the connection ends; the error tells why.
func (c *conn) read() error {
	if c.client != nil {
		_, _ = c.client.current() // who may stay without a login has time
	}
	for {
		call, err := c.next()
		if err != nil {
			return err
		}
		c.busy.Store(call.received.Sub(c.last) < c.k.limits.Rest)
		c.last, c.clientID = call.received, call.clientID
		c.unanswered.Add(1)
		select {
		case c.queue <- call:
			if c.writing.CompareAndSwap(false, true) {
				c.writers.Go(c.write)
			}
		case <-c.ctx.Done():
			c.unanswered.Done()
			call.frame.release()
			return context.Cause(c.ctx)
		}
		if call.login != nil && call.login.final {
			return errLogin
		}
	}
}

// source gives back the byte that was read without a buffer.
type source struct {
	net.Conn
	first [1]byte
	held  bool
}

func (s *source) Read(p []byte) (int, error) {
	if s.held && len(p) > 0 {
		s.held = false
		return copy(p, s.first[:]), nil
	}
	return s.Conn.Read(p)
}

func (c *conn) takeBuffer() {
	c.r = c.k.readers.Get().(*bufio.Reader)
	c.r.Reset(&c.source)
}

func (c *conn) giveBuffer() {
	c.r.Reset(nil)
	c.k.readers.Put(c.r)
	c.r = nil
}

// await waits until a request begins, and sets the time for it to go on.
func (c *conn) await() error {
	if c.r.Buffered() == 0 {
		if err := c.awaitByte(); err != nil {
			return c.gone(err)
		}
	}
	if c.r.Buffered() >= lengthBytes+peekBytes {
		return nil // it is here
	}
	return c.readWithin(c.k.limits.Idle)
}

// awaitByte waits for at most Idle, and for most of it without a buffer.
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
	c.giveBuffer()
	n, err := c.source.Conn.Read(c.source.first[:])
	c.source.held = n == 1
	c.takeBuffer()
	if n == 1 {
		return nil
	}
	return err
}

// next reads a request.
func (c *conn) next() (*call, error) {
	if c.client != nil && c.client.login.bare {
		return c.readBare()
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

// write answers the queued calls in order, until no other is to be expected.
func (c *conn) write() {
	rest := time.NewTimer(c.k.limits.Rest)
	defer rest.Stop()
	for {
		select {
		case call, ok := <-c.queue:
			if !ok {
				return
			}
			if c.reply(call); !c.busy.Load() && c.resign() {
				return
			}
		case <-rest.C:
			if c.resign() {
				return
			}
		}
		rest.Reset(c.k.limits.Rest)
	}
}

// resign tells whether the writer may end: the reader starts another one.
func (c *conn) resign() bool {
	c.writing.Store(false)
	return len(c.queue) == 0 || !c.writing.CompareAndSwap(false, true)
}

// reply answers a call. After a failure the rest is dropped.
func (c *conn) reply(call *call) {
	defer c.unanswered.Done()
	defer call.frame.release()
	if c.failed {
		return
	}
	if err := c.answer(call); err != nil {
		c.failed = true
		c.abort() // wakes the reader
		if errors.Is(err, errProtocol) {
			c.k.metrics.refused.WithLabelValues("protocol").Inc()
		}
	}
}

// answer executes one call and sends its answer, if it has one.
func (c *conn) answer(call *call) error {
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
	if err := c.account(out); err != nil {
		return err
	}
	return c.send(out, call.produce != nil && call.produce.probed)
}

// account counts an answer that was built beside the log. One that fits into
// a kept buffer is not worth it.
func (c *conn) account(out *output) error {
	size := min(int64(len(out.buf)), c.k.limits.InFlightBytes)
	if out.held > 0 || size <= maxKeptBuffer {
		return nil
	}
	if err := c.k.take(c.ctx, c.k.room.answers, size); err != nil {
		return err
	}
	out.held = size
	return nil
}

// send writes an answer. A client that does not take it in time is cut off.
func (c *conn) send(out *output, probed bool) error {
	size := out.finish()
	if probed {
		if err := out.skipProbe(); err != nil {
			return err
		}
	}
	c.out.begin()
	defer c.out.end()
	end := time.Now().Add(c.transferTime(size))
	if secured, ok := c.nc.(*tls.Conn); ok {
		return c.encrypt(secured, out, end)
	}
	if out.reads {
		return out.pieces(min(streamedPiece, size), func(piece []byte) error { return c.deliver(&net.Buffers{piece}, end) })
	}
	return c.deliver(out.whole(), end)
}

// deliver writes parts of an answer, until end at most.
func (c *conn) deliver(parts *net.Buffers, end time.Time) error {
	for {
		now := time.Now()
		step := now.Add(patience) // to see how it gets on
		if step.After(end) {
			step = end
		}
		if err := c.nc.SetWriteDeadline(step); err != nil {
			return err
		}
		n, err := writeParts(c.nc, parts)
		c.out.moved.Add(n)
		c.k.metrics.sent.Add(float64(n))
		switch {
		case !isTimeout(err):
			return err
		case step.Equal(end):
			c.k.metrics.refused.WithLabelValues("slow_reader").Inc()
			return err
		}
	}
}

// encrypt writes an answer to a TLS connection. A write that has timed out breaks
// it for good, so one deadline is set for the whole answer, and the pieces tell
// how it gets on.
func (c *conn) encrypt(secured *tls.Conn, out *output, end time.Time) error {
	if err := secured.SetWriteDeadline(end); err != nil {
		return err
	}
	err := out.pieces(securedPiece, func(piece []byte) error {
		n, err := secured.Write(piece)
		c.out.moved.Add(int64(n))
		c.k.metrics.sent.Add(float64(n))
		return err
	})
	if isTimeout(err) {
		c.k.metrics.refused.WithLabelValues("slow_reader").Inc()
	}
	if err != nil {
		return err
	}
	if inner, ok := secured.NetConn().(retiring); ok && inner.Retired() {
		c.drain() // rather than be cut between a request and its answer
	}
	return secured.SetWriteDeadline(time.Time{}) // the reader writes, too, when the client renews its keys
}

// retiring is a connection that may say that it will be closed soon.
type retiring interface{ Retired() bool }

// partsWriter is a connection that wraps another, and hands on writes of many
// parts in one.
type partsWriter interface {
	WriteParts(parts *net.Buffers) (int64, error)
}

// writeParts takes what it writes out of parts.
func writeParts(nc net.Conn, parts *net.Buffers) (int64, error) {
	if w, ok := nc.(partsWriter); ok {
		return w.WriteParts(parts)
	}
	return parts.WriteTo(nc)
}

// transferTime is how long n bytes may take.
func (c *conn) transferTime(n int) time.Duration {
	return c.k.limits.Transfer + time.Duration(n>>20)*time.Second
}

func isTimeout(err error) bool {
	var ne net.Error
	return errors.As(err, &ne) && ne.Timeout()
}

// gone names the end of a read.
func (c *conn) gone(err error) error {
	switch {
	case c.draining.Load():
		return errDrained
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, net.ErrClosed):
		return errGone
	case isTimeout(err):
		c.k.metrics.refused.WithLabelValues("idle").Inc()
		return errGone
	}
	return err
}
