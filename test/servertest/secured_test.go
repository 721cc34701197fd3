package servertest

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/secret"
	"github.com/chroniklog/chronik/test/wait"
)

// secretFile makes one for a test.
func secretFile(t *testing.T) string {
	t.Helper()
	file := filepath.Join(TempDir(t), "chronik.secret")
	if err := secret.New(file, time.Now()); err != nil {
		t.Fatal(err)
	}
	return file
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	text, err := os.ReadFile(from)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.WriteFile(to+".tmp", text, 0o600), os.Rename(to+".tmp", to)); err != nil {
		t.Fatal(err)
	}
}

// securedLoad writes through every node, over HTTP and Kafka, until it is ended. No
// request may fail.
type securedLoad struct {
	t    *testing.T
	stop chan struct{}
	wg   sync.WaitGroup
	done []*atomic.Int64 // requests, by writer
}

func (l *securedLoad) write(name string, one func() error) {
	done := new(atomic.Int64)
	l.done = append(l.done, done)
	l.wg.Go(func() {
		for {
			select {
			case <-l.stop:
				return
			case <-time.After(5 * time.Millisecond): // the load needs no speed
			}
			if err := one(); err != nil {
				l.t.Errorf("%s: %v", name, err)
				return
			}
			done.Add(1)
		}
	})
}

// settle returns when every writer has begun and finished a request.
func (l *securedLoad) settle(when string) {
	l.t.Helper()
	for i, done := range l.done {
		from := done.Load()
		wait.Until(l.t, fmt.Sprintf("%s: writer %d goes on", when, i), func() bool { return done.Load() >= from+2 || l.t.Failed() })
	}
}

// A cluster comes to speak TLS between its nodes, and gets another secret file,
// while clients write by TLS. No request fails, and what was valid before opens
// nothing afterwards.
//
//test:race
func TestSecuredAndRotatedUnderLoad(t *testing.T) {
	parallel(t)
	source := secretFile(t)
	if err := secret.Rotate(source, time.Now()); err != nil {
		t.Fatal(err)
	}
	ca, err := os.ReadFile(filepath.Join(filepath.Dir(source), secret.CAName))
	if err != nil {
		t.Fatal(err)
	}
	trust := x509.NewCertPool()
	if !trust.AppendCertsFromPEM(ca) {
		t.Fatal("ca.crt has no certificates")
	}
	var prefer, demand atomic.Bool
	var files []string
	c := StartCluster(t, 3, Unchecked(), WithConfig(func(c *config.Config) {
		c.SecretFile = filepath.Join(TempDir(t), "chronik.secret")
		copyFile(t, source, c.SecretFile)
		files = append(files, c.SecretFile)
	}), WithPeerTLS(func() (bool, bool) { return prefer.Load(), demand.Load() }))
	create(t, c.Nodes[0], `{"name":"t","partitions":3,"replication_factor":3}`)

	load := &securedLoad{t: t, stop: make(chan struct{})}
	end := sync.OnceFunc(func() { close(load.stop); load.wg.Wait() })
	defer end()
	for i, n := range c.Nodes {
		transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trust}, ForceAttemptHTTP2: i == 0}
		defer transport.CloseIdleConnections()
		client := &http.Client{Transport: transport, Timeout: 30 * time.Second}
		url := strings.Replace(n.URL, "http:", "https:", 1) + "/v1/topics/t/partitions/"
		part := 0
		load.write(fmt.Sprintf("HTTP to node %d", i+1), func() error {
			part = (part + 1) % 3 // two of three are forwarded
			resp, err := client.Post(fmt.Sprintf("%s%d/records", url, part), "text/plain", strings.NewReader("x"))
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if body, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != http.StatusCreated {
				return fmt.Errorf("%s %s %w", resp.Status, body, err)
			}
			return nil
		})
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.Nodes[0].Kafka), kgo.DefaultProduceTopic("t"), kgo.DialTLSConfig(&tls.Config{RootCAs: trust}))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	load.write("Kafka", func() error { return cl.ProduceSync(t.Context(), kgo.StringRecord("y")).FirstErr() })

	review := func(when string, flag *atomic.Bool) {
		flag.Store(true)
		for _, n := range c.Nodes {
			n.Node().ReviewConnections()
		}
		load.settle(when)
	}
	load.settle("at the beginning")
	review("nodes dial by TLS", &prefer)
	review("nodes accept TLS only", &demand)
	for _, step := range []string{".1", ".2", ".3"} {
		for i, n := range c.Nodes {
			copyFile(t, source+step, files[i])
			if err := n.Node().ReloadSecret(); err != nil {
				t.Errorf("step %s: node %d: %v", step, i+1, err)
			}
			load.settle("step " + step)
		}
	}
	end()

	peer := c.peers[0][2:]
	old, err := secret.Open(secret.Options{File: source})
	if err != nil {
		t.Fatal(err)
	}
	fresh, err := secret.Open(secret.Options{File: source + ".3"})
	if err != nil {
		t.Fatal(err)
	}
	for name, k := range map[string]*secret.Keeper{"old": old, "new": fresh} {
		_, dial := k.PeerTLS()
		dial = dial.Clone()
		dial.VerifyConnection = nil // he takes what he gets
		conn, err := tls.Dial("tcp", peer, dial)
		if err == nil {
			_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
			_, _ = conn.Write(hello(1, 1))
			_, err = io.ReadFull(conn, make([]byte, 4))
			_ = conn.Close()
		}
		if (err == nil) != (name == "new") {
			t.Errorf("the peer port, by the %s file: %v", name, err)
		}
	}
	conn, err := net.Dial("tcp", peer)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
	_, _ = conn.Write(hello(1, 1))
	answer, err := io.ReadAll(conn)
	if err != nil || len(answer) < 16 || answer[15] == 0 {
		t.Errorf("plaintext at the peer port: %x, %v", answer, err)
	}
}

// Nodes that speak nothing but TLS found a cluster although their clocks are an hour
// apart.
func TestSecuredClocksApart(t *testing.T) {
	parallel(t)
	file := secretFile(t)
	ahead := -time.Hour
	c := StartCluster(t, 3, WithConfig(func(c *config.Config) { c.SecretFile = file }),
		WithPeerTLS(func() (bool, bool) { return true, true }),
		func(o *options) {
			by := ahead
			ahead += time.Hour
			o.now = func() time.Time { return time.Now().Add(by) }
		})
	create(t, c.Nodes[0], `{"name":"t","partitions":3,"replication_factor":3}`)
	for _, n := range c.Nodes {
		produce(t, n, "t", "x")
	}
}
