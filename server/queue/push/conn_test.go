package push

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/chroniklog/chronik/server/queue/push/internal/breaker"
)

const noContent = "HTTP/1.1 204 No Content\r\n\r\n"

// serveRequests calls respond after each request, until the connection ends.
func serveRequests(conn net.Conn, respond func()) {
	defer conn.Close()
	for r := bufio.NewReader(conn); ; respond() {
		req, err := http.ReadRequest(r)
		if err != nil {
			return
		}
		_, _ = io.Copy(io.Discard, req.Body)
	}
}

func newPost(ctx context.Context, url string) *http.Request {
	req, _ := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(bytes.Repeat([]byte("x"), 10_000)))
	req.Header.Set("Webhook-Id", "msg_1")
	return req
}

// post returns status 0 if there is no response.
func (t *transport) post(ctx context.Context, url string) (status int, failure breaker.Failure) {
	resp, failure := t.roundTrip(newPost(ctx, url), time.Minute, new(responseBody))
	if resp == nil {
		return 0, failure
	}
	return resp.StatusCode, failure
}

// Each endpoint gets two requests from each transport. The statuses, bodies, connections and sent bytes must be equal.
func TestTransportEqualsNetHTTP(t *testing.T) {
	const ok = "HTTP/1.1 200 OK\r\n"
	for name, tc := range map[string]struct {
		response, later string // later follows while the connection is idle
		early, closes   bool   // early responds without reading the request
		pause           time.Duration
		status, conns   int
	}{
		"no body":            {response: noContent, status: 204, conns: 1},
		"length":             {response: ok + "Content-Length: 2\r\n\r\nok", status: 200, conns: 1},
		"chunks and trailer": {response: ok + "Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\nA: b\r\n\r\n", status: 200, conns: 1},
		"largest body":       {response: ok + "Content-Length: 4096\r\n\r\n" + strings.Repeat("x", 4096), status: 200, conns: 1},
		"larger body":        {response: ok + "Content-Length: 99999\r\n\r\n" + strings.Repeat("x", 5000), status: 200, conns: 2},
		"body until close":   {response: ok + "\r\nok", closes: true, status: 200, conns: 2},
		"1xx":                {response: "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\n\r\n" + noContent, status: 204, conns: 1},
		"bare 101":           {response: "HTTP/1.1 101 Switching Protocols\r\n\r\n", status: 101, conns: 2},
		"redirect":           {response: "HTTP/1.1 307 Moved\r\nLocation: /b\r\nContent-Length: 0\r\n\r\n", status: 307, conns: 1},
		"announced close":    {response: ok + "Connection: close\r\nContent-Length: 0\r\n\r\n", status: 200, conns: 2},
		"HTTP/1.0":           {response: "HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n", status: 200, conns: 2},
		"silent close":       {response: noContent, closes: true, status: 204, conns: 2},
		"second response":    {response: "HTTP/1.1 500 Error\r\nContent-Length: 0\r\n\r\n" + noContent, status: 500, conns: 2},
		"408 while idle":     {response: noContent, later: "HTTP/1.1 408 Timeout\r\nContent-Length: 0\r\n\r\n", status: 204, conns: 2},
		"short pause":        {response: noContent, pause: idleTimeout - 2*time.Second, status: 204, conns: 1},
		"long pause":         {response: noContent, pause: idleTimeout, status: 204, conns: 2},
		"early response":     {response: "HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\n\r\n", early: true, status: 413, conns: 2},
		"large headers":      {response: ok + "A: " + strings.Repeat("x", 60<<10) + "\r\nContent-Length: 0\r\n\r\n", status: 200, conns: 1},
		"too large headers":  {response: ok + "A: " + strings.Repeat("x", 64<<10) + "\r\nContent-Length: 0\r\n\r\n", conns: 2},
		"too many 1xx":       {response: strings.Repeat("HTTP/1.1 100 Continue\r\n\r\n", 3000) + noContent, conns: 2},
		"not HTTP":           {response: "hello\r\n", conns: 2},
		"no response":        {closes: true, conns: 2},
	} {
		run := func(t *testing.T, library bool) string {
			var conns atomic.Int32
			var received, results bytes.Buffer
			ours := pipeTransport(t, func(conn net.Conn) {
				conns.Add(1)
				if tc.early {
					_, _ = conn.Read(make([]byte, 1))
					_, _ = io.WriteString(conn, tc.response)
					return
				}
				serveRequests(recordedConn{conn, &received}, func() {
					_, _ = io.WriteString(conn, tc.response)
					if tc.later != "" {
						time.Sleep(time.Millisecond)
						_, _ = io.WriteString(conn, tc.later)
					}
					if tc.closes {
						conn.Close()
					}
				})
			})
			defer ours.close()
			theirs := &http.Transport{
				DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
					return ours.policy.dialer.Dial(ctx, address)
				},
				IdleConnTimeout: idleTimeout, MaxResponseHeaderBytes: maxResponseHeaders, DisableCompression: true,
			}
			defer theirs.CloseIdleConnections()
			for range 2 {
				req, body, began, status := newPost(t.Context(), "http://example.com/a?b"), new(responseBody), time.Now(), 0
				var resp *http.Response
				if !library {
					resp, _ = ours.roundTrip(req, time.Minute, body)
				} else if resp, _ = theirs.RoundTrip(req); resp != nil {
					body.read(resp.Body)
					resp.Body.Close()
				}
				if resp != nil {
					status = resp.StatusCode
				}
				if status != tc.status || time.Since(began) > lastWriteTimeout {
					t.Errorf("library %v: status %d after %s", library, status, time.Since(began))
				}
				fmt.Fprintf(&results, "%q %v\n", body.buf[:body.n], body.incomplete)
				time.Sleep(time.Second + tc.pause)
				synctest.Wait()
			}
			if int(conns.Load()) != tc.conns {
				t.Errorf("library %v: %d connections", library, conns.Load())
			}
			return results.String() + received.String()
		}
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if got, want := run(t, false), run(t, true); got != want {
					t.Errorf("got %.300q, want %.300q", got, want)
				}
			})
		})
	}
}

type recordedConn struct {
	net.Conn
	received *bytes.Buffer
}

func (c recordedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.received.Write(p[:n])
	}
	return n, err
}

func TestRequestSkipsAConnectionThatHasJustEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		transport := pipeTransport(t, func(conn net.Conn) { serveRequests(conn, func() { _, _ = io.WriteString(conn, noContent) }) })
		defer transport.close()
		transport.idle = []*conn{{origin: origin{"http", "example.com"}, ended: true}}
		if status, failure := transport.post(t.Context(), "http://example.com"); status != 204 {
			t.Errorf("%d, %+v", status, failure)
		}
	})
}

// A waiting request would take the surplus response for its own.
func TestConnectionWithSurplusBytesIsNotReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		go serveRequests(server, func() { _, _ = io.WriteString(server, noContent+noContent) })
		c := newConn(origin{}, client, client)
		defer c.close()
		x := &exchange{req: newPost(t.Context(), "http://example.com"), deadline: time.Now().Add(time.Minute), body: new(responseBody)}
		c.begin(x)
		go c.send(x)
		if reused := c.receive(func(*conn) bool { return true }); reused || x.err != nil {
			t.Errorf("reused: %v, error: %v", reused, x.err)
		}
	})
}

func TestEndpointThatClosesAtOnceGetsOneConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var conns atomic.Int32
		transport := pipeTransport(t, func(conn net.Conn) {
			conns.Add(1)
			conn.Close()
		})
		defer transport.close()
		if _, failure := transport.post(t.Context(), "http://example.com"); failure.Kind != breaker.Unavailable || conns.Load() != 1 {
			t.Errorf("%+v after %d connections", failure, conns.Load())
		}
	})
}

// The endpoint serves one connection at a time, so the other handshakes stall.
func TestWaitingRequestsTakeAFreeConnection(t *testing.T) {
	serverTLS, clientTLS := testCertificate(t)
	synctest.Test(t, func(t *testing.T) {
		var busy atomic.Bool
		transport := pipeTransport(t, func(conn net.Conn) {
			if !busy.Swap(true) {
				secured := tls.Server(conn, serverTLS)
				time.Sleep(time.Second)
				serveRequests(secured, func() { _, _ = io.WriteString(secured, noContent) })
			}
		})
		transport.tls = clientTLS
		clientTLS.Time = func() time.Time { return serverTLS.Certificates[0].Leaf.NotBefore }
		var requests sync.WaitGroup
		for range 4 {
			requests.Go(func() {
				if status, failure := transport.post(t.Context(), "https://example.com"); status != 204 {
					t.Errorf("%d, %+v", status, failure)
				}
			})
		}
		requests.Wait()
		transport.close()
	})
}

func TestCancelEndsOnlyItsOwnRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var conns atomic.Int32
		transport := pipeTransport(t, func(conn net.Conn) {
			conns.Add(1)
			serveRequests(conn, func() {
				time.Sleep(2 * time.Second)
				_, _ = io.WriteString(conn, noContent)
			})
		})
		first, cancelFirst := context.WithCancel(t.Context())
		second, cancelSecond := context.WithCancel(t.Context())
		time.AfterFunc(3*time.Second, cancelFirst)
		time.AfterFunc(5*time.Second, cancelSecond)
		for i, want := range []struct {
			ctx     context.Context
			status  int
			failure breaker.Failure
		}{{ctx: first, status: 204}, {ctx: second, status: 204}, {ctx: second, failure: breaker.Failure{Kind: breaker.Unprocessed}}} {
			if status, failure := transport.post(want.ctx, "http://example.com"); status != want.status || failure != want.failure {
				t.Errorf("request %d: %d, %+v", i, status, failure)
			}
		}
		if transport.close(); conns.Load() != 1 {
			t.Errorf("%d connections", conns.Load())
		}
		time.Sleep(time.Second) // for the endpoint's last write
	})
}

func TestIdleConnectionsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var open atomic.Int32
		transport := pipeTransport(t, func(conn net.Conn) {
			open.Add(1)
			defer open.Add(-1)
			serveRequests(conn, func() {
				time.Sleep(time.Second)
				_, _ = io.WriteString(conn, noContent)
			})
		})
		var requests sync.WaitGroup
		for range maxRequests + 5 {
			requests.Go(func() { transport.post(t.Context(), "http://example.com") })
		}
		requests.Wait()
		if synctest.Wait(); open.Load() != maxRequests {
			t.Errorf("%d idle connections", open.Load())
		}
		began := time.Now()
		transport.close()
		if synctest.Wait(); open.Load() != 0 || time.Since(began) > 0 {
			t.Errorf("%d connections after a close of %s", open.Load(), time.Since(began))
		}
	})
}

func TestConnectionsServeOneOriginAndKeepNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var conns atomic.Int32
		transport := pipeTransport(t, func(conn net.Conn) {
			conns.Add(1)
			serveRequests(conn, func() { _, _ = io.WriteString(conn, noContent) })
		})
		defer transport.close()
		req := newPost(t.Context(), "http://example.com")
		sent := weak.Make(req)
		transport.roundTrip(req, time.Minute, new(responseBody))
		synctest.Wait()
		if runtime.GC(); sent.Value() != nil {
			t.Error("an idle connection keeps its request in memory")
		}
		if _, failure := transport.post(t.Context(), "http://unlisted.test"); !strings.Contains(failure.Reason, "--push-allow") {
			t.Errorf("a host that is not allowed: %+v", failure)
		}
		invalid := newPost(t.Context(), "http://example.com")
		invalid.Header.Set("A", "b\x00")
		if resp, _ := transport.roundTrip(invalid, time.Minute, new(responseBody)); resp != nil || conns.Load() != 1 {
			t.Errorf("a control character: %v, %d connections", resp, conns.Load())
		}
	})
}
