package http1

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/long"
)

// Concurrent clients with random behavior get the right responses, and no descriptor leaks.
func TestBusyClients(t *testing.T) {
	t.Run("plaintext", func(t *testing.T) { busyClients(t, nil, nil) })
	t.Run("overlapping commits", func(t *testing.T) { busyClients(t, nil, func() bool { return rand.IntN(8) > 0 }) })
	t.Run("TLS", func(t *testing.T) {
		s := httptest.NewTLSServer(nil) // started only to obtain a test certificate
		s.Close()
		config := &tls.Config{Certificates: s.TLS.Certificates, RootCAs: x509.NewCertPool(), ServerName: "example.com"}
		config.RootCAs.AddCert(s.Certificate())
		busyClients(t, config, nil)
	})
}

// shaken is a listener that completes the TLS handshake of each accepted connection, if config is set.
type shaken struct {
	net.Listener
	config *tls.Config
}

func (s shaken) Accept() (net.Conn, error) {
	c, err := s.Listener.Accept()
	if err != nil || s.config == nil {
		return c, err
	}
	secured := tls.Server(c, s.config)
	_ = secured.Handshake() // if the handshake fails, net/http sees the same error later
	return secured, nil
}

func busyClients(t *testing.T, config *tls.Config, overlaps func() bool) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	// Count after Listen, because the first socket also opens the descriptors of Go's network poller.
	// Subtract the listener's own descriptor.
	before := max(descriptors(t)-1, 0)
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, err := io.ReadAll(r.Body)
		if err != nil || (r.TLS != nil) != (config != nil) {
			t.Errorf("TLS %v: %v", r.TLS != nil, err)
		}
		switch r.URL.Path {
		case "/mine/awaits", "/mine/awaits/long":
			done := make(chan struct{})
			time.AfterFunc(time.Duration(len(r.URL.Path)-12)*10*time.Millisecond, func() { close(done) })
			Await(r.Context(), done)
			<-done
		case "/mine/works":
			time.Sleep(12 * time.Millisecond)
		}
		_, _ = fmt.Fprintf(w, "%s %s", r.URL.Path, text)
	})
	lane := New(shaken{held{inner}, config}, Options{
		Handler: handler, Mine: func(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/mine") }, Context: t.Context(),
		Staging: new(sync.Mutex), Overlaps: overlaps, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
		FirstTimeout: time.Minute, IdleTimeout: time.Minute, AnswerTimeout: time.Minute,
	})
	lane.busyRate = 1
	server := &http.Server{Handler: handler}
	Configure(server, refuse)
	// Server.Shutdown does not wait for an idle connection that its own goroutine is already closing.
	var handedOff sync.WaitGroup
	onState := server.ConnState
	server.ConnState = func(c net.Conn, state http.ConnState) {
		onState(c, state)
		switch state {
		case http.StateNew:
			handedOff.Add(1)
		case http.StateClosed:
			handedOff.Done()
		}
	}
	served := make(chan error)
	go func() { served <- server.Serve(lane) }()

	var clients sync.WaitGroup
	for seed := range uint64(long.Size(10, 40)) {
		clients.Go(func() {
			random := rand.New(rand.NewPCG(seed, 0))
			for range long.Size(2, 10) {
				if err := visit(lane.Addr().String(), config, random); err != nil {
					t.Errorf("client %d: %v", seed, err)
				}
			}
		})
	}
	clients.Wait()
	if err := server.Shutdown(context.Background()); err != nil {
		t.Error(err)
	}
	if err := lane.Shutdown(context.Background()); err != nil {
		t.Error(err)
	}
	<-served
	handedOff.Wait()
	if after := descriptors(t); after > before {
		t.Errorf("%d descriptors, %d before", after, before)
	}
}

// visit sends random requests on one connection and checks the responses.
func visit(address string, config *tls.Config, random *rand.Rand) error {
	c, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	if config != nil {
		c = tls.Client(c, config)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	answers := bufio.NewReader(c)
	paths := []string{
		"/mine", "/mine", "/mine", "/mine", "/mine/awaits", "/mine/awaits", "/mine/awaits/long", "/mine/works", "/other",
	}
	for range random.IntN(30) {
		var requests strings.Builder
		var want []string
		for range 1 + random.IntN(3) { // pipeline up to three requests
			path, body := paths[random.IntN(len(paths))], strings.Repeat("x", random.IntN(6000))
			fmt.Fprintf(&requests, "POST %s HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", path, len(body), body)
			want = append(want, path+" "+body)
		}
		text := requests.String()
		at := len(text)
		if random.IntN(4) == 0 {
			at = random.IntN(at)
		} else if second := strings.LastIndex(text, "POST"); random.IntN(2) == 0 {
			at = second
		}
		for _, part := range []string{text[:at], text[at:]} {
			if _, err := io.WriteString(c, part); err != nil {
				return err
			}
		}
		for _, w := range want {
			answer, err := http.ReadResponse(answers, nil)
			if err != nil {
				return err
			}
			got, err := io.ReadAll(answer.Body)
			if err != nil || string(got) != w {
				return fmt.Errorf("%.100q and %d more, %w, for %.100q", got, max(0, len(got)-100), err, w)
			}
		}
	}
	return nil
}

// descriptors returns the number of open file descriptors, or 0 without /proc.
func descriptors(t *testing.T) int {
	t.Helper()
	list, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return 0
	}
	return len(list)
}
