package firstbyte

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/chroniklog/chronik/test/testcert"
	"github.com/chroniklog/chronik/test/wait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// bound is how long something may take that happens at once.
const bound = 20 * time.Second

func certificate(t *testing.T) *tls.Config {
	t.Helper()
	return &tls.Config{Certificates: []tls.Certificate{testcert.SelfSigned(t, &x509.Certificate{DNSNames: []string{"x"}})}}
}

// echo serves a listener: what comes goes back.
func echo(t *testing.T, o Options) *Listener {
	t.Helper()
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if o.TLS == nil {
		config := certificate(t)
		o.TLS = func() *tls.Config { return config }
	}
	l := New(tcp, o)
	var served sync.WaitGroup
	served.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			served.Go(func() {
				defer c.Close()
				_, _ = io.Copy(c, c)
			})
		}
	})
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
		l.mu.Lock()
		open := make([]*Conn, 0, len(l.conns))
		for c := range l.conns {
			open = append(open, c)
		}
		l.mu.Unlock()
		for _, c := range open {
			_ = c.Close()
		}
		served.Wait()
	})
	return l
}

func dial(t *testing.T, l net.Listener) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(bound))
	return c
}

// ended fails unless the other side closes without another byte.
func ended(t *testing.T, what string, c net.Conn) {
	t.Helper()
	n, err := c.Read(make([]byte, 1))
	var timeout net.Error
	if n > 0 || err == nil || errors.As(err, &timeout) && timeout.Timeout() {
		t.Errorf("%s: read %d bytes, %v", what, n, err)
	}
}

// Whatever plaintext begins with arrives whole, also one byte at a time.
func TestPlaintext(t *testing.T) {
	t.Parallel()
	l := echo(t, Options{})
	for _, text := range []string{
		"GET / HTTP/1.1\r\n", "POST /", "PUT /", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "PROXIMITY", "\x00\x00\x00\x1f\x00\x12",
		"CHKP\x01\x00", "\r\n\r\nGET", "x",
	} {
		for _, step := range []int{len(text), 1} {
			c := dial(t, l)
			for i := 0; i < len(text); i += step {
				if _, err := io.WriteString(c, text[i:i+step]); err != nil {
					t.Fatal(err)
				}
			}
			got := make([]byte, len(text))
			if _, err := io.ReadFull(c, got); err != nil || string(got) != text {
				t.Errorf("%q by %d: %q, %v", text, step, got, err)
			}
		}
	}
}

func TestTLS(t *testing.T) {
	t.Parallel()
	l := echo(t, Options{Protocols: []string{"h2"}})
	c := tls.Client(dial(t, l), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2", "http/1.1"}})
	if _, err := io.WriteString(c, "hello"); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 5)
	if _, err := io.ReadFull(c, got); err != nil || string(got) != "hello" || c.ConnectionState().NegotiatedProtocol != "h2" {
		t.Errorf("%q, %v, %+v", got, err, c.ConnectionState())
	}
}

type lines struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

// A PROXY header gets no answer, and a line in the log; who says nothing, none.
func TestProxyHeaderAndHealthCheck(t *testing.T) {
	t.Parallel()
	var log lines
	l := echo(t, Options{Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))})
	_ = dial(t, l).Close()
	silent := dial(t, l).(*net.TCPConn)
	if err := silent.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	ended(t, "a health check", silent)
	if log.String() != "" {
		t.Errorf("a health check is logged: %s", &log)
	}
	for _, header := range []string{"PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\nGET /", "\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0c"} {
		c := dial(t, l)
		if _, err := io.WriteString(c, header); err != nil {
			t.Fatal(err)
		}
		ended(t, header, c)
	}
	if n := strings.Count(log.String(), "level=WARN"); n != 1 || !strings.Contains(log.String(), "PROXY protocol") {
		t.Errorf("%d warnings: %s", n, &log)
	}
}

// Strangers who say nothing, or half of a handshake, take no place for long.
func TestSilence(t *testing.T) {
	t.Parallel()
	l := echo(t, Options{strangers: 3})
	var silent []net.Conn
	for range 10 {
		silent = append(silent, dial(t, l))
	}
	for i, c := range silent[:7] {
		ended(t, "the oldest of too many", c)
		_ = i
	}
	for _, c := range silent[7:] {
		if _, err := io.WriteString(c, "x"); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
			t.Errorf("one of the newest: %v", err)
		}
	}
	short := echo(t, Options{first: time.Millisecond, handshake: time.Millisecond})
	ended(t, "in time", dial(t, short))
	// Who has begun with TLS has no more time until his first message is whole.
	l = echo(t, Options{first: time.Millisecond})
	ended(t, "a byte of TLS", say(t, dial(t, l), "\x16"))
	l = echo(t, Options{handshake: time.Millisecond})
	stalled(t, "half a handshake", say(t, dial(t, l), hello(t)))
}

// Who must not use plaintext gets no byte; who uses it when that changes is cut off.
func TestPlaintextIsRefused(t *testing.T) {
	t.Parallel()
	var refuses atomic.Bool
	l := echo(t, Options{
		grace: time.Millisecond,
		Plain: func(from netip.Addr) bool { return from.IsLoopback() && !refuses.Load() },
	})
	plain, secured := dial(t, l), tls.Client(dial(t, l), &tls.Config{InsecureSkipVerify: true})
	for _, c := range []net.Conn{plain, secured} {
		if _, err := io.WriteString(c, "a"); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
	refuses.Store(true)
	l.Review()
	ended(t, "an open connection", plain)
	later := dial(t, l)
	if _, err := io.WriteString(later, "a"); err != nil {
		t.Fatal(err)
	}
	ended(t, "a new connection", later)
	if _, err := io.WriteString(secured, "b"); err != nil {
		t.Error(err)
	}
	if _, err := io.ReadFull(secured, make([]byte, 1)); err != nil {
		t.Errorf("TLS: %v", err)
	}
}

// A connection whose certificates are no longer good ends, after a while in which
// its user can say so.
func TestReview(t *testing.T) {
	t.Parallel()
	var bad atomic.Bool
	config := certificate(t)
	config.VerifyConnection = func(tls.ConnectionState) error {
		if bad.Load() {
			return errors.New("bad")
		}
		return nil
	}
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := New(tcp, Options{TLS: func() *tls.Config { return config }, grace: 100 * time.Millisecond})
	defer l.Close()
	client := tls.Client(dial(t, tcp), &tls.Config{InsecureSkipVerify: true})
	shaken := make(chan error, 1)
	go func() { shaken <- client.Handshake() }()
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := <-shaken; err != nil {
		t.Fatal(err)
	}
	l.Review()
	if Of(c) == nil || Of(c).Retired() {
		t.Fatal("a good connection is to end")
	}
	bad.Store(true)
	l.Review()
	if !Of(c).Retired() {
		t.Fatal("a bad connection stays")
	}
	if n, err := client.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("%d bytes, %v", n, err)
	}
}

// failing fails once before it accepts.
type failing struct {
	net.Listener
	err atomic.Pointer[error]
}

func (f *failing) Accept() (net.Conn, error) {
	if err := f.err.Swap(nil); err != nil {
		return nil, *err
	}
	return f.Listener.Accept()
}

// An error of the listener inside reaches who serves, and ends nothing.
func TestAcceptFails(t *testing.T) {
	t.Parallel()
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	full := errors.New("too many open files")
	inner := &failing{Listener: tcp}
	inner.err.Store(&full)
	l := New(inner, Options{})
	if _, err := l.Accept(); !errors.Is(err, full) {
		t.Errorf("%v", err)
	}
	if _, err := io.WriteString(dial(t, tcp), "x"); err != nil {
		t.Fatal(err)
	}
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	_ = c.Close()
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after the end: %v", err)
	}
}

// An operator reads why clients and nodes don't get through.
func TestCertificatesThatDoNotFitAreLogged(t *testing.T) {
	t.Parallel()
	var log lines
	config := certificate(t)
	config.ClientAuth = tls.RequestClientCert
	config.VerifyConnection = func(cs tls.ConnectionState) error {
		if len(cs.PeerCertificates) > 0 {
			return errors.New("a stranger's")
		}
		return nil
	}
	l := echo(t, Options{TLS: func() *tls.Config { return config }, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	for want, client := range map[string]*tls.Config{
		"ca.crt":       {ServerName: "x", RootCAs: x509.NewCertPool()},
		"a stranger's": {InsecureSkipVerify: true, Certificates: certificate(t).Certificates},
	} {
		c := tls.Client(dial(t, l), client)
		if _, err := c.Read(make([]byte, 1)); err == nil {
			t.Errorf("%s: it gets through", want)
		}
		wait.UntilState(t, want, func() (bool, any) { return strings.Contains(log.String(), want), &log })
	}
}
