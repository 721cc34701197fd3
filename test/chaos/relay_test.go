package chaos

import (
	"bytes"
	"context"
	"net"
	"sync"
	"testing"
	"time"
)

// relay forwards TCP connections, with a delay in each direction.
type relay struct {
	address string
	delay   time.Duration

	mu         sync.Mutex
	target     string          // empty while the relay is cut
	connected  context.Context // ends the connections
	disconnect context.CancelFunc
}

// startRelay returns a relay that is cut.
func startRelay(t *testing.T, delay time.Duration) *relay {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &relay{address: listener.Addr().String(), delay: delay}
	r.connected, r.disconnect = context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { r.serve(conn) })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		r.cut()
		running.Wait()
	})
	return r
}

// route sets the target of new connections. Open ones stay, as after a change in DNS.
func (r *relay) route(target string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.target = target
}

// cut ends all connections, and accepts none until the next route.
func (r *relay) cut() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.target = ""
	r.disconnect()
	r.connected, r.disconnect = context.WithCancel(context.Background())
}

func (r *relay) serve(near net.Conn) {
	defer near.Close()
	r.mu.Lock()
	target, connected := r.target, r.connected
	r.mu.Unlock()
	if target == "" {
		return
	}
	far, err := net.Dial("tcp", target)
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
func (r *relay) forward(to, from net.Conn) {
	defer to.Close()
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 256)
	go func() {
		defer close(chunks)
		for buffer := make([]byte, 64<<10); ; {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			chunks <- chunk{bytes.Clone(buffer[:n]), time.Now().Add(r.delay)}
		}
	}()
	for c := range chunks {
		time.Sleep(time.Until(c.due))
		_, _ = to.Write(c.data) // After a failure, the other direction closes from.
	}
}
