package wire

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Frame types of calls.
const (
	frameRequest  uint8 = 1
	frameResponse uint8 = 2
	frameError    uint8 = 3
)

// Limits of calls.
const (
	// MaxCall limits the size of a request or response, in bytes.
	MaxCall = 8 << 20
	// maxServed limits the requests of one connection that are handled concurrently. At the limit, the server
	// stops reading from the connection.
	maxServed = 512
	// maxPending limits the calls that await a response on one connection.
	maxPending = 4096

	callWriteTimeout = 5 * time.Second
)

// ErrCall means that the remote handler returned an error. The error text includes the handler's.
var ErrCall = errors.New("call failed")

// ErrNoAnswer means that the connection broke before the response. The request may have been handled.
var ErrNoAnswer = errors.New("connection lost before the response")

// ServeCalls returns a Handler that calls handle for each request, concurrently. An error from handle is
// sent to the caller as text.
func ServeCalls(handle func(ctx context.Context, from Identity, request []byte) ([]byte, error)) Handler {
	return func(ctx context.Context, c *Conn) {
		ctx, cancel := context.WithCancel(ctx)
		var group sync.WaitGroup
		defer group.Wait()
		defer cancel()
		slots := make(chan struct{}, maxServed)
		for {
			f, err := c.Read(MaxCall)
			if err != nil || f.Type != frameRequest {
				return
			}
			slots <- struct{}{}
			group.Go(func() {
				defer func() { <-slots }()
				out := Frame{Type: frameResponse, Stream: f.Stream}
				out.Payload, err = handle(ctx, c.Remote(), f.Payload)
				if err != nil {
					out.Type, out.Payload = frameError, []byte(err.Error())
				}
				if c.SetWriteDeadline(time.Now().Add(callWriteTimeout)) != nil || c.Write(out) != nil {
					_ = c.Close() // also stops the read loop
				}
			})
		}
	}
}

// Caller sends the calls of one traffic class. It keeps one connection per address, which is dialed on demand
// and shared by concurrent calls.
type Caller struct {
	e     *Endpoint
	class Class

	mu    sync.Mutex
	conns map[string]*callConn
}

// NewCaller returns a Caller, which must be closed before the endpoint.
func (e *Endpoint) NewCaller(class Class) *Caller {
	return &Caller{e: e, class: class, conns: map[string]*callConn{}}
}

// callConn is a Caller's connection to one address.
type callConn struct {
	mu      sync.Mutex // held while dialing
	conn    *Conn
	pending *pendingCalls
}

// pendingCalls tracks the calls that await a response on one connection, by stream id.
type pendingCalls struct {
	mu     sync.Mutex
	next   uint32
	calls  map[uint32]chan Frame
	closed bool
}

// Call sends a request and waits for the response. ErrUnreachable means that the request was not sent, and
// ErrCall that the handler failed. After ErrNoAnswer or a context error, the request may have been handled.
func (c *Caller) Call(ctx context.Context, addr string, request []byte) ([]byte, error) {
	if len(request) > MaxCall {
		return nil, fmt.Errorf("%w: request of %d bytes", ErrUnreachable, len(request))
	}
	conn, p, err := c.connTo(addr).connect(ctx, c, addr)
	if err != nil {
		return nil, err
	}
	stream, response, err := p.add()
	if err != nil {
		return nil, err
	}
	defer p.remove(stream)
	err = conn.SetWriteDeadline(time.Now().Add(callWriteTimeout))
	if err == nil {
		err = conn.Write(Frame{Type: frameRequest, Stream: stream, Payload: request})
	}
	if err != nil {
		_ = conn.Close() // a partial frame may have been sent; the read loop fails the other calls
		return nil, fmt.Errorf("%w: %w", ErrNoAnswer, err)
	}
	select {
	case f, ok := <-response:
		switch {
		case !ok:
			return nil, ErrNoAnswer
		case f.Type == frameError:
			return nil, fmt.Errorf("%w: %s", ErrCall, f.Payload)
		}
		return f.Payload, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (c *Caller) connTo(addr string) *callConn {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.conns[addr]
	if l == nil {
		l = &callConn{}
		c.conns[addr] = l
	}
	return l
}

// connect returns the current connection, or dials a new one if that is closed or retired.
func (l *callConn) connect(ctx context.Context, c *Caller, addr string) (*Conn, *pendingCalls, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil && !l.pending.isClosed() && !l.conn.Retired() {
		return l.conn, l.pending, nil
	}
	conn, err := c.e.Dial(ctx, addr, c.class, Identity{})
	if err != nil {
		return nil, nil, err
	}
	p := &pendingCalls{calls: map[uint32]chan Frame{}}
	l.conn, l.pending = conn, p
	c.e.group.Go(func() {
		defer conn.Close()
		for {
			f, err := conn.Read(MaxCall)
			if err != nil {
				p.close()
				return
			}
			p.deliver(f)
		}
	})
	return conn, p, nil
}

// Close closes the connections. Pending calls fail with ErrNoAnswer.
func (c *Caller) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range c.conns {
		l.mu.Lock()
		if l.conn != nil {
			_ = l.conn.Close() // the read loop then exits and fails the pending calls
		}
		l.mu.Unlock()
	}
}

func (p *pendingCalls) add() (uint32, chan Frame, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || len(p.calls) >= maxPending {
		return 0, nil, fmt.Errorf("%w: %d calls are waiting", ErrUnreachable, len(p.calls))
	}
	for p.calls[p.next] != nil {
		p.next++
	}
	id := p.next
	p.next++
	ch := make(chan Frame, 1)
	p.calls[id] = ch
	return id, ch, nil
}

func (p *pendingCalls) remove(stream uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.calls, stream)
}

func (p *pendingCalls) deliver(f Frame) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if ch := p.calls[f.Stream]; ch != nil {
		delete(p.calls, f.Stream)
		ch <- f
	}
}

func (p *pendingCalls) isClosed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.closed
}

func (p *pendingCalls) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for id, ch := range p.calls {
		delete(p.calls, id)
		close(ch)
	}
}
