package node

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/secret"
)

// listenSecured serves HTTP with a secret file.
func listenSecured(t *testing.T, plain func(netip.Addr) bool, h http.HandlerFunc) (w *webServer, s *secured, file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "chronik.secret")
	if err := secret.New(file, time.Now()); err != nil {
		t.Fatal(err)
	}
	keeper, err := secret.Open(secret.Options{File: file})
	if err != nil {
		t.Fatal(err)
	}
	s = &secured{keeper: keeper, stop: make(chan struct{})}
	w, err = bindWeb("test", "127.0.0.1:0", newConnCounter(10, prometheus.NewRegistry()), s, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	w.plain = plain
	w.serve(func() error { return errOpening })
	w.starting.Ready(h)
	t.Cleanup(func() {
		if err := errors.Join(w.close(), s.close()); err != nil {
			t.Error(err)
		}
	})
	return w, s, file
}

func httpsClient(t *testing.T, s *secured, protocol string) *http.Client {
	t.Helper()
	protocols := new(http.Protocols)
	protocols.SetHTTP1(protocol == "HTTP/1.1")
	protocols.SetHTTP2(protocol == "HTTP/2.0")
	transport := &http.Transport{Protocols: protocols, TLSClientConfig: &tls.Config{RootCAs: s.keeper.CAPool()}}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

func answerOf(t *testing.T, c *http.Client, r *http.Request) (*http.Response, string) {
	t.Helper()
	resp, err := c.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, string(body)
}

func get(t *testing.T, url string) *http.Request {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// One port speaks HTTP/1.1 and HTTP/2, with TLS and without, and tells which.
func TestHTTPSOnTheSamePort(t *testing.T) {
	t.Parallel()
	w, s, _ := listenSecured(t, nil, func(out http.ResponseWriter, r *http.Request) {
		fmt.Fprint(out, r.Proto, r.TLS != nil && r.TLS.HandshakeComplete)
	})
	for _, protocol := range []string{"HTTP/1.1", "HTTP/2.0"} {
		if _, got := answerOf(t, httpsClient(t, s, protocol), get(t, "https://"+w.addr())); got != protocol+"true" {
			t.Errorf("%s over TLS: %s", protocol, got)
		}
		protocols := new(http.Protocols)
		protocols.SetHTTP1(protocol == "HTTP/1.1")
		protocols.SetUnencryptedHTTP2(protocol == "HTTP/2.0")
		transport := &http.Transport{Protocols: protocols}
		if _, got := answerOf(t, &http.Client{Transport: transport}, get(t, "http://"+w.addr())); got != protocol+"false" {
			t.Errorf("%s in plaintext: %s", protocol, got)
		}
		transport.CloseIdleConnections()
	}
}

// Where TLS is needed, plaintext gets an explanation, pages the way, and probes
// their answer.
func TestPlaintextIsTurnedAway(t *testing.T) {
	t.Parallel()
	w, s, _ := listenSecured(t, func(from netip.Addr) bool { return !from.IsLoopback() }, func(out http.ResponseWriter, r *http.Request) {
		fmt.Fprint(out, "served")
	})
	client := httpsClient(t, s, "HTTP/1.1")
	for _, tc := range []struct {
		path, accept, authorization string
		status                      int
		want                        string
	}{
		{"/v1/topics", "*/*", "", 403, `"code":"tls_required"`},
		{"/v1/topics", "*/*", "Basic YTpi", 403, "change them"},
		{"/topics?a=b", "text/html,*/*", "", 307, "https://" + w.addr() + "/topics?a=b"},
		{"/livez", "", "", 200, "served"},
		{"/readyz", "", "", 200, "served"},
		{"/readyz?verbose", "", "", 403, "tls_required"},
	} {
		r := get(t, "http://"+w.addr()+tc.path)
		r.Header.Set("Accept", tc.accept)
		if tc.authorization != "" {
			r.Header.Set("Authorization", tc.authorization)
		}
		resp, body := answerOf(t, client, r)
		if resp.StatusCode != tc.status || !strings.Contains(body+resp.Header.Get("Location"), tc.want) || strings.Contains(body, "YTpi") {
			t.Errorf("%s: %s %s", tc.path, resp.Status, body)
		}
	}
	proxied := get(t, "http://"+w.addr()+"/")
	proxied.Header = http.Header{"Accept": {"text/html"}, "X-Forwarded-Proto": {"https"}}
	if resp, body := answerOf(t, client, proxied); resp.StatusCode != http.StatusForbidden {
		t.Errorf("a redirect would loop behind a proxy that terminates TLS: %s %s", resp.Status, body)
	}
	if _, got := answerOf(t, client, get(t, "https://"+w.addr()+"/v1/topics")); got != "served" {
		t.Errorf("over TLS: %s", got)
	}
}

// After the last step of a rotation who is connected by the old CA is told to come
// again, so that no request gets lost.
func TestRotationEndsConnectionsPolitely(t *testing.T) {
	t.Parallel()
	w, s, file := listenSecured(t, nil, func(http.ResponseWriter, *http.Request) {})
	raw, err := tls.Dial("tcp", w.addr(), &tls.Config{RootCAs: s.keeper.CAPool()})
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	_ = raw.SetDeadline(time.Now().Add(20 * time.Second))
	r := bufio.NewReader(raw)
	for _, ends := range []bool{false, true} {
		if ends {
			other := filepath.Join(t.TempDir(), "s")
			if err := secret.New(other, time.Now()); err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(os.Rename(other, file), s.keeper.Reload()); err != nil {
				t.Fatal(err)
			}
			s.fronts[0].Review()
		}
		if _, err := io.WriteString(raw, "GET / HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		resp, err := http.ReadResponse(r, nil)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != 200 || resp.Close != ends {
			t.Errorf("status %d, the connection ends: %v, want %v", resp.StatusCode, resp.Close, ends)
		}
	}
}

func nodeConfig(t *testing.T) config.Config {
	c := config.Default()
	c.DataDir = filepath.Join(t.TempDir(), "data")
	c.HTTP, c.Kafka, c.Peer, c.JournalBytes = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", 1<<20
	return c
}

// The secret file is made where a cluster begins, also within the new data
// directory, and nowhere else: a typo must not make a second cluster.
func TestSecretFileIsMadeOnce(t *testing.T) {
	t.Parallel()
	start := func(c config.Config) error {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		n, err := Start(ctx, c, Options{})
		if err != nil {
			return err
		}
		defer func() { _ = n.Shutdown(ctx) }()
		pool := n.secured.keeper.CAPool()
		for _, addr := range []string{n.web.addr(), n.KafkaAddr()} {
			conn, err := tls.Dial("tcp", addr, &tls.Config{RootCAs: pool})
			if err != nil {
				return err
			}
			_ = conn.Close()
		}
		// Beside it there is plaintext, and between nodes no client is let in.
		conn, err := net.Dial("tcp", n.KafkaAddr())
		if err != nil {
			return err
		}
		_ = conn.Close()
		families, err := n.registry.Gather()
		if err != nil {
			return err
		}
		for _, f := range families {
			if f.GetName() == "chronik_tls_expiry_seconds" && f.GetMetric()[0].GetGauge().GetValue() > 1e8 {
				return nil
			}
		}
		return errors.New("chronik_tls_expiry_seconds is missing")
	}
	c := nodeConfig(t)
	c.SecretFile = filepath.Join(c.DataDir, "chronik.secret")
	for range 2 {
		if err := start(c); err != nil {
			t.Fatal(err)
		}
	}
	c.SecretFile += "typo"
	if err := start(c); !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), "copy it from another node") {
		t.Errorf("where data is: %v", err)
	}
	c = nodeConfig(t)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	open, err := Start(ctx, c, Options{})
	if err != nil || open.Shutdown(ctx) != nil {
		t.Fatal(err)
	}
	c.SecretFile = filepath.Join(c.DataDir, "chronik.secret") // as the image's command has it
	if err := start(c); !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), "replace the flag with --insecure") {
		t.Errorf("where an open cluster's data are: %v", err)
	}
	for name, change := range map[string]func(*config.Config){
		"--peers": func(c *config.Config) { c.Peers = []string{"1@127.0.0.1:1"} },
		"--join":  func(c *config.Config) { c.Join = "127.0.0.1:1" },
	} {
		c := nodeConfig(t)
		c.SecretFile = filepath.Join(t.TempDir(), "chronik.secret")
		change(&c)
		if err := start(c); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("beside %s: %v", name, err)
		}
	}
	// Made before the first start, it may lie in the data directory.
	c = nodeConfig(t)
	c.SecretFile = filepath.Join(c.DataDir, "chronik.secret")
	if err := errors.Join(os.Mkdir(c.DataDir, 0o700), secret.New(c.SecretFile, time.Now()), start(c)); err != nil {
		t.Error(err)
	}
}

// A signal has the files read at once, and a file that can't be used changes nothing.
func TestReloadBySignal(t *testing.T) {
	t.Parallel()
	c := nodeConfig(t)
	c.SecretFile = filepath.Join(t.TempDir(), "chronik.secret")
	reload := make(chan os.Signal)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	n, err := Start(ctx, c, Options{Reload: reload})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = n.Shutdown(ctx) }()
	signs := func() string { return secret.Fingerprint(n.secured.keeper.Keys()[0].CA()) }
	before := signs()
	other := filepath.Join(t.TempDir(), "s")
	if err := errors.Join(secret.New(other, time.Now()), os.Chmod(other, 0o644), os.Rename(other, c.SecretFile)); err != nil {
		t.Fatal(err)
	}
	reload <- syscall.SIGHUP
	reload <- syscall.SIGHUP // taken once the first is done
	if signs() != before {
		t.Error("a file that everybody can read is taken")
	}
	if err := os.Chmod(c.SecretFile, 0o600); err != nil {
		t.Fatal(err)
	}
	reload <- syscall.SIGHUP
	reload <- syscall.SIGHUP
	if signs() == before {
		t.Error("the new file is not taken")
	}
}

// Java asks for no name without a dot: those of containers are there all the same.
func TestNamesThatNobodyAsksFor(t *testing.T) {
	t.Parallel()
	c := nodeConfig(t)
	c.SecretFile = filepath.Join(t.TempDir(), "chronik.secret")
	c.KafkaAdvertise, c.HTTPAdvertise, c.AllowedHosts = "kafka1:9092", "web1:80", []string{"balancer", "*"}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	n, err := Start(ctx, c, Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = n.Shutdown(ctx) }()
	conn, err := tls.Dial("tcp", n.KafkaAddr(), &tls.Config{InsecureSkipVerify: true, ServerName: "127.0.0.1"}) // an address is not asked for
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, name := range []string{"kafka1", "web1", "balancer", "localhost", "127.0.0.1"} {
		if err := conn.ConnectionState().PeerCertificates[0].VerifyHostname(name); err != nil {
			t.Error(err)
		}
	}
}
