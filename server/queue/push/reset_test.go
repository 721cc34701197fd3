package push

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// resetConn was reset after its first request. Only a write notices that, and takes the given number of bytes first.
type resetConn struct {
	net.Conn
	writes, takes int
}

func (c *resetConn) Write(p []byte) (int, error) {
	c.writes++
	if c.writes == 1 {
		return c.Conn.Write(p)
	}
	_ = c.Close()
	return c.takes, syscall.ECONNRESET
}

func TestOnlyAnUnsentRequestIsRepeatedAtOnce(t *testing.T) {
	for takes, wantRequests := range []int32{2, 1} {
		var requests atomic.Int32
		policy, err := NewPolicy([]string{"127.0.0.1/32"}, func() []string { return nil }, Network{
			Dial: func(context.Context, netip.AddrPort) (net.Conn, error) {
				client, server := net.Pipe()
				go serveRequests(server, func() {
					requests.Add(1)
					_, _ = io.WriteString(server, noContent)
				})
				return &resetConn{Conn: client, takes: takes}, nil
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		pool, responses := newTransport(policy), int32(0)
		for range 2 {
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://127.0.0.1:1/", strings.NewReader("job"))
			if resp, _ := pool.roundTrip(req, time.Minute, new(responseBody)); resp != nil {
				responses++
			}
		}
		pool.close()
		if requests.Load() != wantRequests || responses != wantRequests {
			t.Errorf("after %d bytes: %d requests and %d responses, want %d", takes, requests.Load(), responses, wantRequests)
		}
	}
}
