package peer

import (
	"context"
	"runtime"
	"sync"

	"github.com/chroniklog/chronik/server/internal/base/wake"
)

// outbox gathers frames while a message is being written.
type outbox struct {
	mu   sync.Mutex
	buf  []byte
	wake chan struct{}
	turn sync.Locker // held while frames are queued in a row, which go in one message
}

func newOutbox(turn sync.Locker) *outbox {
	return &outbox{wake: make(chan struct{}, 1), turn: turn}
}

// put queues a frame; false if too much is queued. Answers and cancels are
// always queued: their number is bounded by the calls'.
func (o *outbox) put(f *frame) bool {
	o.mu.Lock()
	if f.kind == kindCall && len(o.buf)+len(f.payload) > maxQueued {
		o.mu.Unlock()
		return false
	}
	o.buf = f.append(o.buf)
	o.mu.Unlock()
	wake.Signal(o.wake)
	return true
}

// write sends what is queued until ctx or the connection ends.
func (o *outbox) write(ctx context.Context, conn Conn) error {
	var spare []byte
	for {
		if !wake.Wait(ctx, o.wake) {
			return context.Cause(ctx)
		}
		// What has woken whoever queued a frame has mostly woken others, too, and a
		// message costs more than the frames in it.
		runtime.Gosched()
		o.turn.Lock()
		o.mu.Lock()
		msg := o.buf
		o.buf = spare[:0]
		o.mu.Unlock()
		o.turn.Unlock()
		if len(msg) > 0 {
			if err := conn.Send(msg); err != nil {
				return err
			}
		}
		if spare = msg; cap(spare) > 1<<20 {
			spare = nil
		}
	}
}
