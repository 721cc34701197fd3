// Package relay forwards TCP connections with a delay, as a link to another zone or region would.
package relay

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Link is the setting and the counter of a relay. It has no pointers, so processes can share it in a mapped file.
type Link struct {
	RoundTrip atomic.Int64 // nanoseconds
	Bytes     atomic.Int64 // in both directions
}

// Timer returns the sleep function for one direction of a connection, which lasts until ctx ends.
type Timer func(ctx context.Context) (sleep func(time.Duration), err error)

// GoTimer is the Timer of the Go runtime, which rounds up to a millisecond in an idle process.
func GoTimer(context.Context) (func(time.Duration), error) { return time.Sleep, nil }

// Relay forwards the connections to one address.
type Relay struct {
	listener net.Listener
	link     *Link
	timer    Timer
	running  sync.WaitGroup

	mu         sync.Mutex
	target     string          // empty while the relay is cut
	connected  context.Context // ends the connections
	disconnect context.CancelFunc
}

// Listen starts a relay from address to target. Without a target, it is cut.
func Listen(address, target string, link *Link, timer Timer) (*Relay, error) {
	listener, err := net.Listen("tcp4", address)
	if err != nil {
		return nil, err
	}
	r := &Relay{listener: listener, link: link, timer: timer, target: target}
	r.connected, r.disconnect = context.WithCancel(context.Background())
	r.running.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			r.running.Go(func() { r.serve(conn) })
		}
	})
	return r, nil
}

// Address is where the relay listens.
func (r *Relay) Address() string { return r.listener.Addr().String() }

// Route sets the target of new connections. Open ones stay, as after a change in DNS.
func (r *Relay) Route(target string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.target = target
}

// Cut ends all connections, and accepts none until the next Route.
func (r *Relay) Cut() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.target = ""
	r.disconnect()
	r.connected, r.disconnect = context.WithCancel(context.Background())
}

// Close ends the relay and its connections, and waits for them.
func (r *Relay) Close() {
	r.listener.Close()
	r.Cut()
	r.running.Wait()
}

func (r *Relay) serve(near net.Conn) {
	defer near.Close()
	r.mu.Lock()
	target, connected := r.target, r.connected
	r.mu.Unlock()
	if target == "" {
		return
	}
	far, err := net.Dial("tcp4", target)
	if err != nil {
		return
	}
	defer context.AfterFunc(connected, func() {
		near.Close()
		far.Close()
	})()
	var directions sync.WaitGroup
	directions.Go(func() { r.forward(far, near) })
	directions.Go(func() { r.forward(near, far) })
	directions.Wait()
}

// forward reads ahead, so that the delay does not limit the throughput.
func (r *Relay) forward(to, from net.Conn) {
	defer to.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	sleep, err := r.timer(ctx)
	if err != nil {
		return
	}
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 1024)
	go func() {
		defer close(chunks)
		for buffer := make([]byte, 256<<10); ; {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			r.link.Bytes.Add(int64(n))
			due := time.Now().Add(time.Duration(r.link.RoundTrip.Load() / 2))
			chunks <- chunk{bytes.Clone(buffer[:n]), due}
		}
	}()
	for c := range chunks {
		if wait := time.Until(c.due); wait > 0 {
			sleep(wait)
		}
		_, _ = to.Write(c.data) // After a failure, the other direction closes from.
	}
}
