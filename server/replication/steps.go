package replication

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/peer"
)

// This file lets simulators run both sides of a connection step by step, without goroutines. It calls the
// same code as Serve and Fetcher.Run.

// RefusedRetry is how long a simulator should wait before it calls Fetcher.Again to resend rejected positions.
const RefusedRetry = refusedRetry

// Feeder is the leader's side of one connection.
type Feeder struct {
	s    *session
	out  sink
	buf  []byte
	list []*sessionPartition
}

// NewFeeder returns the leader's side of a new connection. Simulators use it instead of Serve.
func NewFeeder(follower int32, leaders Leaders) *Feeder {
	f := &Feeder{}
	f.s = newSession(&f.out, follower, leaders)
	f.s.background = func(read func()) { read() }
	f.s.now = func() time.Time { return time.Time{} } // a real clock would make runs differ
	return f
}

// SetTimer replaces time.AfterFunc for the waits of throttled and lagging partitions. after
// must not call fn before it returns. A call of fn after Close has no effect.
func (f *Feeder) SetTimer(after func(d time.Duration, fn func())) {
	f.s.after = func(d time.Duration, fn func()) (stop func()) {
		after(d, fn)
		return func() {}
	}
}

// Take handles a follower's message. After an error, the caller must close the connection.
func (f *Feeder) Take(msg []byte) error {
	var m Fetch
	return f.s.handleFetch(msg, &m)
}

// Ready reports whether Next may have messages to return.
func (f *Feeder) Ready() bool {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	c := &f.s.catchUp
	return len(f.s.ready)+len(f.s.delayed) > 0 || c.canRead() || c.canStart() || c.canSend()
}

// Next returns the messages to send now.
func (f *Feeder) Next() [][]byte {
	f.out.sent = nil
	for f.Ready() {
		f.s.releaseWatermarks()                         // without a clock, delayed high watermarks are due immediately
		f.buf, f.list, _ = f.s.sendReady(f.buf, f.list) // sending to a sink cannot fail
		f.buf, _, _ = f.s.advanceCatchUp(f.buf)
	}
	return f.out.sent
}

// Close ends the connection.
func (f *Feeder) Close() { f.s.close() }

// sink is a connection that collects the messages sent on it.
type sink struct{ sent [][]byte }

var _ peer.Conn = (*sink)(nil)

func (s *sink) Send(msg []byte) error {
	s.sent = append(s.sent, append([]byte(nil), msg...))
	return nil
}

func (s *sink) Receive() ([]byte, error) { return nil, io.EOF }

func (s *sink) Close() error { return nil }

// Begin resets the Fetcher for a new connection. Simulators call it instead of Run, and then call Next and Take.
func (f *Fetcher) Begin() {
	f.sleep = func(context.Context, time.Duration) bool { return true }
	f.broken = false
	f.disconnect = func() { f.broken = true }
	f.restart()
	slices.SortFunc(f.changed, func(a, b *fetchedPartition) int {
		return cmp.Or(bytes.Compare(a.id.Topic[:], b.id.Topic[:]), cmp.Compare(a.id.Partition, b.id.Partition))
	})
}

// Ready reports whether Next may have messages to return.
func (f *Fetcher) Ready() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.changed)+len(f.dropped)+f.received > 0
}

// Next returns the messages to send now.
func (f *Fetcher) Next() (list [][]byte) {
	var m Fetch
	for f.Ready() {
		if msg := f.next(nil, &m); len(msg) > 0 {
			list = append(list, msg)
		}
	}
	return list
}

// Refused reports whether Again has work: positions that the leader rejected, or partitions paused by a full disk.
func (f *Fetcher) Refused() bool { return f.needsRetry() }

// Again queues the rejected positions for sending.
func (f *Fetcher) Again() { f.retry() }

// Take handles a leader's message, which it retains. After an error, the caller must close the connection.
// Truncations and resets are passed to repair, which may run them in any order.
func (f *Fetcher) Take(ctx context.Context, msg []byte, repair Repairs) error {
	if f.broken {
		return errDisconnected
	}
	return f.handleMessage(ctx, msg, repair)
}

// errDisconnected means that the follower closed the connection because it did not install the leader's snapshot.
var errDisconnected = errors.New("the follower closed the connection")

// Repairs is a function that schedules a follower's log truncation, log reset or snapshot install.
type Repairs func(func())

// Go implements runner.
func (r Repairs) Go(fn func()) { r(fn) }
