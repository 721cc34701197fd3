package compat

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// fetchCounter watches the Fetch requests of each client id, through proxies in
// front of the brokers. It works alike for every library and for Apache Kafka.
type fetchCounter struct {
	mu      sync.Mutex
	clients map[string]fetchActivity
}

type fetchActivity struct {
	count   int
	pending time.Time // when the request without a response arrived; zero if there is none
}

func newFetchCounter() *fetchCounter { return &fetchCounter{clients: map[string]fetchActivity{}} }

func (f *fetchCounter) of(client string) fetchActivity {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.clients[client]
}

func (f *fetchCounter) requested(client string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.clients[client] = fetchActivity{count: f.clients[client].count + 1, pending: time.Now()}
}

func (f *fetchCounter) responded(client string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.clients[client] = fetchActivity{count: f.clients[client].count}
}

// proxy listens on the address that a broker must advertise. Connections wait until
// forwardTo is called with the broker's own address, and are closed when the test ends.
func (f *fetchCounter) proxy(t *testing.T) (advertise string, forwardTo func(broker string)) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(func() { cancel(); _ = listener.Close(); running.Wait() })
	return listener.Addr().String(), func(broker string) {
		running.Go(func() {
			for {
				client, err := listener.Accept()
				if err != nil {
					return
				}
				running.Go(func() { f.forward(ctx, client, broker) })
			}
		})
	}
}

func (f *fetchCounter) forward(ctx context.Context, client net.Conn, addr string) {
	broker, err := net.Dial("tcp", addr)
	if err != nil {
		_ = client.Close() // the broker is restarting
		return
	}
	disconnect := func() { _, _ = client.Close(), broker.Close() }
	defer context.AfterFunc(ctx, disconnect)()

	var fetches sync.Map // correlation id to client id
	var responses sync.WaitGroup
	responses.Go(func() {
		defer disconnect()
		relayFrames(client, broker, func(response []byte) {
			if id, ok := fetches.LoadAndDelete(binary.BigEndian.Uint32(response)); ok {
				f.responded(id.(string))
			}
		})
	})
	relayFrames(broker, client, func(request []byte) {
		// The header is API key, version, correlation id and client id.
		if kmsg.Key(binary.BigEndian.Uint16(request)) == kmsg.Fetch {
			id := string(request[10:][:max(0, int16(binary.BigEndian.Uint16(request[8:])))])
			fetches.Store(binary.BigEndian.Uint32(request[4:]), id)
			f.requested(id)
		}
	})
	disconnect()
	responses.Wait()
}

// relayFrames copies size-prefixed frames until either side fails.
func relayFrames(to io.Writer, from io.Reader, inspect func(frame []byte)) {
	for frame := new(bytes.Buffer); ; {
		if _, err := io.CopyN(frame, from, 4); err != nil {
			return
		}
		if _, err := io.CopyN(frame, from, int64(binary.BigEndian.Uint32(frame.Bytes()))); err != nil {
			return
		}
		inspect(frame.Bytes()[4:])
		if _, err := frame.WriteTo(to); err != nil {
			return
		}
	}
}
