package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Refusal is an answer that says no: its payload is the peer's, and the
// method's to decode.
type Refusal struct{ Payload []byte }

func (*Refusal) Error() string { return "refused by peer" }

// Done takes a call's answer, which it may keep. It is called once, from the
// connection's goroutine: it must not block.
type Done func(answer []byte, err error)

// Caller makes calls to one broker. It connects when there is something to
// ask, and again after a connection failed; it owns two goroutines while it is
// connected.
type Caller struct {
	dial func(ctx context.Context) (Conn, error)
	ctx  context.Context // ends with Close
	stop context.CancelFunc
	wg   sync.WaitGroup
	turn sync.Locker

	received atomic.Uint64

	mu   sync.Mutex
	link *link
	// links is the context of link and of the retired links before it. disconnect ends it.
	links      context.Context
	disconnect context.CancelCauseFunc
}

var (
	errDisconnected = errors.New("the peer is considered down")
	errStalled      = fmt.Errorf("%w: this node is shutting down and has stopped waiting for the response", ErrLost)
)

// NewCaller makes a caller; it dials on demand.
func NewCaller(dial func(ctx context.Context) (Conn, error)) *Caller {
	ctx, stop := context.WithCancel(context.Background())
	c := &Caller{dial: dial, ctx: ctx, stop: stop, turn: new(sync.Mutex)}
	c.links, c.disconnect = context.WithCancelCause(ctx)
	return c
}

// InTurns has the calls go out in one message that are made while others than the
// caller hold turn. It is called before the first one.
func (c *Caller) InTurns(turn sync.Locker) *Caller {
	c.turn = turn
	return c
}

// Close ends every call with ErrLost and waits for the goroutines.
func (c *Caller) Close() {
	c.mu.Lock() // no link begins from here on
	c.stop()
	c.mu.Unlock()
	c.wg.Wait()
}

// Disconnect closes the connections without waiting. Calls in flight fail with ErrLost, or with
// ErrUnreachable if they were waiting for a dial. The next call connects again.
func (c *Caller) Disconnect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.disconnect(errDisconnected)
	c.link = nil
	c.links, c.disconnect = context.WithCancelCause(c.ctx)
}

// EndStalled fails, with ErrLost, the calls on the current connection that were already in flight
// at its previous call. Later calls continue.
func (c *Caller) EndStalled() {
	c.mu.Lock()
	l := c.link
	c.mu.Unlock()
	if l == nil {
		return
	}
	var stalled []Done
	l.mu.Lock()
	for id, done := range l.calls {
		if id <= l.seen {
			stalled = append(stalled, done)
			delete(l.calls, id)
		}
	}
	l.seen = l.next
	l.mu.Unlock()
	for _, done := range stalled {
		done(nil, errStalled)
	}
}

// Received counts the messages from the peer, on all connections so far.
func (c *Caller) Received() uint64 { return c.received.Load() }

// Idle tells whether no call waits for an answer.
func (c *Caller) Idle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.link == nil {
		return true
	}
	c.link.mu.Lock()
	defer c.link.mu.Unlock()
	return len(c.link.calls) == 0
}

// Call asks and waits. The error is a *Refusal if the peer refused, ctx's
// cause, or one of this package's.
func (c *Caller) Call(ctx context.Context, m Method, payload []byte) ([]byte, error) {
	type result struct {
		answer []byte
		err    error
	}
	got := make(chan result, 1)
	cancel := c.Go(ctx, m, payload, func(answer []byte, err error) { got <- result{answer, err} })
	select {
	case r := <-got:
		return r.answer, r.err
	case <-ctx.Done():
		cancel()
		return nil, context.Cause(ctx)
	}
}

// Go asks without waiting. ctx gives the time that the peer may take; its end
// is not watched: call cancel, which tells the peer that nobody waits.
func (c *Caller) Go(ctx context.Context, m Method, payload []byte, done Done) (cancel func()) {
	l := c.connected()
	f := frame{kind: kindCall, method: m, payload: payload}
	if end, ok := ctx.Deadline(); ok {
		f.left = max(time.Until(end), time.Millisecond)
	}
	if len(payload) > maxPayload {
		done(nil, fmt.Errorf("%w: %d bytes", ErrBusy, len(payload)))
		return func() {}
	}
	if err := l.ask(&f, done); err != nil {
		done(nil, err)
		return func() {}
	}
	return func() { l.cancel(f.id) }
}

// connected is the present link; a new one dials in the background, and calls
// queue on it meanwhile.
func (c *Caller) connected() *link {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.link != nil && c.link.usable() {
		return c.link
	}
	l := &link{out: newOutbox(c.turn), received: &c.received, calls: map[uint64]Done{}}
	c.link = l
	if c.ctx.Err() != nil {
		l.end(ErrUnreachable)
		return l
	}
	ctx := c.links
	c.wg.Go(func() { l.run(ctx, c.dial) })
	return l
}

// link is one connection and the calls on it.
type link struct {
	out      *outbox
	received *atomic.Uint64 // the caller's

	mu    sync.Mutex
	calls map[uint64]Done // nil once the link has ended
	next  uint64
	seen  uint64 // next at the last EndStalled
	why   error  // of the end
	aged  ager   // nil: not connected yet, or a connection that does not age
}

// ager is a connection that may say that it will be closed soon: calls on it are
// answered, new ones go elsewhere.
type ager interface{ Retired() bool }

// usable tells whether new calls may be made.
func (l *link) usable() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.calls != nil && (l.aged == nil || !l.aged.Retired())
}

func (l *link) ask(f *frame, done Done) error {
	l.mu.Lock()
	switch {
	case l.calls == nil:
		l.mu.Unlock()
		return l.why
	case len(l.calls) >= maxCalls:
		l.mu.Unlock()
		return ErrBusy
	}
	l.next++
	f.id = l.next
	l.calls[f.id] = done
	l.mu.Unlock()
	if !l.out.put(f) {
		if l.take(f.id) != nil {
			return ErrBusy
		}
	}
	return nil
}

// take removes a call; nil if it was answered.
func (l *link) take(id uint64) Done {
	l.mu.Lock()
	defer l.mu.Unlock()
	done := l.calls[id]
	delete(l.calls, id)
	return done
}

func (l *link) cancel(id uint64) {
	if l.take(id) != nil {
		l.out.put(&frame{kind: kindCancel, id: id})
	}
}

// end fails every call.
func (l *link) end(why error) {
	l.mu.Lock()
	calls := l.calls
	l.calls, l.why = nil, why
	l.mu.Unlock()
	for _, done := range calls {
		done(nil, why)
	}
}

// run connects and carries calls until the connection or ctx ends.
func (l *link) run(ctx context.Context, dial func(context.Context) (Conn, error)) {
	conn, err := dial(ctx)
	if err != nil {
		l.end(fmt.Errorf("%w: %w", ErrUnreachable, linkError(ctx, err)))
		return
	}
	if aged, ok := conn.(ager); ok {
		l.mu.Lock()
		l.aged = aged
		l.mu.Unlock()
	}
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	var wg sync.WaitGroup
	wg.Go(func() {
		_ = l.out.write(ctx, conn)
		_ = conn.Close()
	})
	err = linkError(ctx, l.receive(conn))
	cancel()
	_ = conn.Close()
	wg.Wait()
	l.end(fmt.Errorf("%w: %w", ErrLost, err))
}

// linkError replaces an error that Disconnect has caused. It may match context.Canceled, which
// a caller would take for the end of its own context.
func linkError(ctx context.Context, err error) error {
	if errors.Is(context.Cause(ctx), errDisconnected) {
		return errDisconnected
	}
	return err
}

func (l *link) receive(conn Conn) error {
	var f frame
	for {
		msg, err := conn.Receive()
		if err != nil {
			return err
		}
		l.received.Add(1)
		for len(msg) > 0 {
			if msg, err = f.decode(msg); err != nil {
				return err
			}
			done := l.take(f.id)
			switch {
			case f.kind != kindAnswer && f.kind != kindRefusal:
				return fmt.Errorf("%w: unexpected request from the server side", ErrFrame)
			case done == nil: // cancelled
			case f.kind == kindAnswer:
				done(bytes.Clone(f.payload), nil)
			default:
				done(nil, &Refusal{Payload: bytes.Clone(f.payload)})
			}
		}
	}
}

// Unsent tells whether err means that the call was certainly not carried out.
func Unsent(err error) bool { return errors.Is(err, ErrUnreachable) || errors.Is(err, ErrBusy) }
