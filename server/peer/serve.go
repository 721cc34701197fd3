package peer

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Reply answers a call, once; refused tells that payload describes an error.
type Reply func(payload []byte, refused bool)

// mostTurn is how long a Handler stays locked.
const mostTurn = 5 * time.Millisecond

// Handler carries out calls. One that is a sync.Locker, too, is locked while the calls
// of one message begin, if they don't take long.
type Handler interface {
	// Begin starts a call; it is invoked in the order in which the peer
	// asked, from the connection's goroutine, so it must not wait. What has
	// to wait is returned and runs on a goroutine of its own; nil if reply
	// was called already. payload is valid until Begin returns. ctx ends when
	// the caller gives up or its time is over.
	Begin(ctx context.Context, m Method, payload []byte, reply Reply) (wait func())
}

// Grouper is a Handler with calls that callers never cancel and that often end together, such as appends to one batch.
// Those in one message share a context, and a goroutine if they share done. Both cost more than such a call itself.
type Grouper interface {
	// BeginGrouped is Begin for such a call; ok is false for any other. wait returns promptly once done is closed.
	BeginGrouped(ctx context.Context, m Method, payload []byte, reply Reply) (done <-chan struct{}, wait func(), ok bool)
}

// Serve carries out the calls of one connection until it fails or ctx ends.
// It returns when every call has ended.
func Serve(ctx context.Context, conn Conn, h Handler) error {
	ctx, cancel := context.WithCancel(ctx)
	s := &served{handler: h, turn: turnOf(h), out: newOutbox(new(sync.Mutex)), calls: map[uint64]context.CancelFunc{}}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	var writer sync.WaitGroup
	writer.Go(func() {
		_ = s.out.write(ctx, conn)
		_ = conn.Close()
	})
	err := s.receive(ctx, conn)
	cancel()
	_ = conn.Close()
	s.wg.Wait()
	writer.Wait()
	return err
}

// served is the called side of a connection.
type served struct {
	handler Handler
	turn    sync.Locker
	out     *outbox
	wg      sync.WaitGroup
	grouped atomic.Int64 // calls of a Grouper without a response; they are not in calls

	mu    sync.Mutex
	calls map[uint64]context.CancelFunc
}

func turnOf(h Handler) sync.Locker {
	if l, ok := h.(sync.Locker); ok {
		return l
	}
	return new(sync.Mutex)
}

func (s *served) receive(ctx context.Context, conn Conn) error {
	for {
		msg, err := conn.Receive()
		if err == nil {
			err = s.take(ctx, msg)
		}
		if err != nil {
			return err
		}
	}
}

// take begins the calls of a message.
func (s *served) take(ctx context.Context, msg []byte) (err error) {
	s.turn.Lock()
	end := sync.OnceFunc(s.turn.Unlock)
	defer end()
	defer time.AfterFunc(mostTurn, end).Stop()
	var f frame
	var group callGroup
	defer s.await(&group)
	for len(msg) > 0 {
		if msg, err = f.decode(msg); err != nil {
			return err
		}
		switch f.kind {
		case kindCall:
			if !s.beginGrouped(ctx, &f, &group) {
				s.begin(ctx, &f)
			}
		case kindCancel:
			s.finish(f.id)
		default:
			return fmt.Errorf("%w: unexpected response from the client side", ErrFrame)
		}
	}
	return nil
}

// begin starts a call. A peer that holds to maxCalls is never left without an
// answer.
func (s *served) begin(ctx context.Context, f *frame) {
	id, left := f.id, cmp.Or(f.left, maxTime)
	s.mu.Lock()
	if len(s.calls) >= 2*maxCalls {
		s.mu.Unlock()
		return
	}
	ctx, cancel := context.WithTimeout(ctx, left)
	s.calls[id] = cancel
	s.mu.Unlock()
	reply := func(payload []byte, refused bool) {
		s.finish(id)
		s.respond(id, payload, refused)
	}
	if wait := s.handler.Begin(ctx, f.method, f.payload, reply); wait != nil {
		s.wg.Go(wait)
	}
}

func (s *served) respond(id uint64, payload []byte, refused bool) {
	k := kindAnswer
	if refused {
		k = kindRefusal
	}
	s.out.put(&frame{kind: k, id: id, payload: payload})
}

// callGroup holds the calls of one message that a Grouper has begun.
type callGroup struct {
	ctx    context.Context // nil until the first call
	cancel context.CancelFunc
	waits  map[<-chan struct{}][]func() // by the channel that ends them
}

// beginGrouped starts a call as part of g, if it has no deadline of its own and the handler accepts it.
func (s *served) beginGrouped(ctx context.Context, f *frame, g *callGroup) bool {
	h, ok := s.handler.(Grouper)
	if !ok || f.left != 0 || s.grouped.Load() >= maxCalls {
		return false
	}
	if g.ctx == nil {
		g.ctx, g.cancel = context.WithTimeout(ctx, maxTime)
		g.waits = map[<-chan struct{}][]func(){}
	}
	id := f.id
	done, wait, ok := h.BeginGrouped(g.ctx, f.method, f.payload, func(payload []byte, refused bool) { s.respond(id, payload, refused) })
	if wait != nil {
		s.grouped.Add(1)
		g.waits[done] = append(g.waits[done], wait)
	}
	return ok
}

// await completes the calls of g, with one goroutine for all that end together.
func (s *served) await(g *callGroup) {
	if len(g.waits) == 0 && g.cancel != nil {
		g.cancel()
	}
	cancel, running := g.cancel, new(atomic.Int64)
	running.Store(int64(len(g.waits)))
	for _, waits := range g.waits {
		s.wg.Go(func() {
			for _, wait := range waits {
				wait()
			}
			s.grouped.Add(-int64(len(waits)))
			if running.Add(-1) == 0 {
				cancel()
			}
		})
	}
}

func (s *served) finish(id uint64) {
	s.mu.Lock()
	cancel := s.calls[id]
	delete(s.calls, id)
	s.mu.Unlock()
	if cancel != nil {
		cancel()
	}
}
