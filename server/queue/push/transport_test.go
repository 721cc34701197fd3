package push

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// pipeTransport returns a transport whose connections are pipes to serve.
func pipeTransport(t *testing.T, serve func(net.Conn)) *transport {
	policy, err := NewPolicy([]string{"example.com"}, func() []string { return nil }, Network{
		Resolve: func(context.Context, string) ([]netip.Addr, error) {
			return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
		},
		Dial: func(context.Context, netip.AddrPort) (net.Conn, error) {
			client, server := net.Pipe()
			go serve(server)
			return client, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return newTransport(policy)
}

// testCertificate returns the TLS settings of a server for example.com that prefers HTTP/2, and of its client.
func testCertificate(t *testing.T) (server, client *tls.Config) {
	s := httptest.NewTLSServer(nil)
	t.Cleanup(s.Close)
	return &tls.Config{Certificates: s.TLS.Certificates, NextProtos: []string{"h2", "http/1.1"}, SessionTicketsDisabled: true},
		&tls.Config{RootCAs: s.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs}
}

func TestRequestsEndWithinTheTimeout(t *testing.T) {
	const timeout, ok = time.Second, "HTTP/1.1 200 OK\r\n"
	serverTLS, clientTLS := testCertificate(t)
	for name, tc := range map[string]struct {
		noHandshake, noRead bool
		first, repeated     string
		status              int
	}{
		"silence":           {},
		"stalled handshake": {noHandshake: true, noRead: true},
		"unread request":    {noRead: true},
		"101":               {first: "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n", status: 101},
		"bare 101":          {first: "HTTP/1.1 101 Switching Protocols\r\n\r\n", status: 101},
		"endless 1xx":       {repeated: "HTTP/1.1 102 Processing\r\n\r\n"},
		"trickled headers":  {first: ok, repeated: "A: b\r\n"},
		"trickled body":     {first: ok + "Content-Length: 4000\r\n\r\n", repeated: "x", status: 200},
		"endless body":      {first: ok + "\r\n", repeated: strings.Repeat("x", 8000), status: 200},
		"endless trailer":   {first: ok + "Transfer-Encoding: chunked\r\n\r\n0\r\n", repeated: "A: b\r\n", status: 200},
		"stalled gzip":      {first: ok + "Content-Encoding: gzip\r\n\r\n\x1f\x8b", status: 200},
		"HTTP/2 frames":     {repeated: "\x00\x00\x00\x04\x00\x00\x00\x00\x00"},
	} {
		for _, scheme := range []string{"http", "https"} {
			t.Run(name+" "+scheme, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var raw net.Conn
					transport := pipeTransport(t, func(conn net.Conn) {
						if raw = conn; scheme == "https" && !tc.noHandshake {
							secured := tls.Server(conn, serverTLS)
							if err := secured.Handshake(); err != nil || secured.ConnectionState().NegotiatedProtocol == "h2" {
								t.Errorf("handshake: %v, %q", err, secured.ConnectionState().NegotiatedProtocol)
							}
							conn = secured
						}
						if tc.noRead {
							return
						}
						if req, err := http.ReadRequest(bufio.NewReader(conn)); err == nil {
							_, _ = io.Copy(io.Discard, req.Body)
						}
						_, err := io.WriteString(conn, tc.first)
						for ; err == nil && tc.repeated != ""; _, err = io.WriteString(conn, tc.repeated) {
							time.Sleep(timeout / 10)
						}
					})
					transport.tls = clientTLS.Clone()
					transport.tls.Time = func() time.Time { return serverTLS.Certificates[0].Leaf.NotBefore }
					req, _ := http.NewRequest(http.MethodPost, scheme+"://example.com", bytes.NewReader(make([]byte, 64<<10)))
					began, status := time.Now(), 0
					resp, failure := transport.roundTrip(req, timeout, new(responseBody))
					if resp != nil {
						status = resp.StatusCode
					}
					limit := timeout + lastWriteTimeout
					if took := time.Since(began); took > limit || status != tc.status || (resp == nil) != (failure.Reason != "") {
						t.Errorf("status %d and %+v after %s", status, failure, took)
					}
					time.Sleep(time.Until(began.Add(limit)))
					synctest.Wait()
					if raw.SetDeadline(time.Time{}) == nil {
						t.Error("the connection is still open")
					}
					raw.Close()
					time.Sleep(timeout) // for the endpoint's last write
				})
			})
		}
	}
}

func TestCertificatesAreVerified(t *testing.T) {
	s := httptest.NewUnstartedServer(nil)
	s.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	s.StartTLS()
	defer s.Close()
	policy, err := NewPolicy([]string{s.Listener.Addr().String()}, func() []string { return nil }, Network{})
	if err != nil {
		t.Fatal(err)
	}
	transport := newTransport(policy)
	req, _ := http.NewRequest(http.MethodPost, s.URL, nil)
	if _, failure := transport.roundTrip(req, time.Minute, new(responseBody)); !strings.Contains(failure.Reason, "certificate is not trusted") {
		t.Errorf("%+v", failure)
	}
}

func TestCloseDoesNotWaitForAStuckDispatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, stuck := time.Now(), make(chan struct{})
		defer close(stuck)
		var aborted time.Duration
		s := &Service{
			o: Options{Logger: slog.New(slog.DiscardHandler)}, transport: new(transport),
			stop: func() {}, abort: func() { aborted = time.Since(began) },
		}
		s.wg.Go(func() { <-stuck })
		s.stopDelivery(t.Context())
		if took := time.Since(began); aborted != shutdownGrace || took != shutdownGrace+abortGrace {
			t.Errorf("requests were canceled after %s, and Close took %s", aborted, took)
		}
	})
}
