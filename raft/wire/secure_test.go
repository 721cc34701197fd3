package wire

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/testcert"
)

// both is a listener that detects TLS or plaintext, one connection at a time.
type both struct {
	net.Listener
	config *tls.Config
}

type begun struct {
	net.Conn
	r io.Reader
}

func (b begun) Read(p []byte) (int, error) { return b.r.Read(p) }

func (b both) Accept() (net.Conn, error) {
	for {
		c, err := b.Listener.Accept()
		if err != nil {
			return nil, err
		}
		first := make([]byte, 1)
		if _, err := io.ReadFull(c, first); err != nil {
			_ = c.Close()
			continue
		}
		again := begun{c, io.MultiReader(strings.NewReader(string(first)), c)}
		if first[0] != 0x16 {
			return again, nil
		}
		if secured := tls.Server(again, b.config); secured.Handshake() == nil {
			return secured, nil
		}
		_ = c.Close()
	}
}

// guarded is a node that accepts TLS and plaintext until the test makes it require TLS.
type guarded struct {
	*Endpoint
	demands, distrusts atomic.Bool
}

func guard(t *testing.T, id int32) *guarded {
	t.Helper()
	g := &guarded{}
	config := &tls.Config{
		Certificates:       []tls.Certificate{testcert.SelfSigned(t, &x509.Certificate{})},
		InsecureSkipVerify: true, ClientAuth: tls.RequireAnyClientCert,
		VerifyConnection: func(tls.ConnectionState) error {
			if g.distrusts.Load() {
				return errors.New("not any more")
			}
			return nil
		},
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	g.Endpoint = New(Options{
		Listener: both{l, config}, Secured: g.demands.Load, DialTLS: func() *tls.Config { return config },
	})
	g.SetIdentity(Identity{Cluster: "c", Node: id, Raft: uint64(id)})
	g.Handle(ClassBulk, echo)
	g.Serve()
	t.Cleanup(func() {
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	})
	return g
}

// works reports whether a connection still carries frames.
func works(c *Conn) bool {
	_ = c.SetDeadline(time.Now().Add(20 * time.Second))
	if c.Write(Frame{Type: 3}) != nil {
		return false
	}
	f, err := c.Read(10)
	return err == nil && f.Type == 3
}

// A running cluster of three switches to TLS. Node 2 knows of the switch, and node 3 does not yet.
func TestPlaintextEnds(t *testing.T) {
	one, two, three := guard(t, 1), guard(t, 2), guard(t, 3)
	dial := func(from *guarded) *Conn {
		t.Helper()
		c, err := from.Dial(t.Context(), one.Addr().String(), ClassBulk, Identity{Node: 1})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		if !works(c) {
			t.Fatal("a new connection does not work")
		}
		return c
	}
	plain, dialed := dial(two), dial(three)
	if len(one.Peers()) != 0 {
		t.Fatal("nodes use TLS before they are told to")
	}
	two.demands.Store(true)
	early := dial(two) // over TLS, which node 1 already accepts
	one.demands.Store(true)
	one.Review()
	if works(dialed) || works(plain) {
		t.Error("an open connection in plaintext stays")
	}
	last := dial(three)
	if !works(early) || !works(dial(two)) {
		t.Error("TLS does not work")
	}
	if len(one.Peers()) != 3 || len(three.Peers()) != 1 {
		t.Errorf("%d and %d connections are secured", len(one.Peers()), len(three.Peers()))
	}
	// The dialer closes a connection that it would no longer open.
	three.distrusts.Store(true)
	three.Review()
	if !last.Retired() || early.Retired() || !works(last) {
		t.Error("a connection to a node that is no longer trusted stays, has ended at once, or another one has")
	}
}

// A node of the previous release, or without the secret file, gets only a readable rejection for every class.
func TestPlaintextIsRefused(t *testing.T) {
	g := guard(t, 1)
	g.demands.Store(true)
	old := endpoint(t, Identity{Cluster: "c", Node: 2}, 0, 0)
	_, err := old.Dial(t.Context(), g.Addr().String(), ClassBulk, Identity{})
	if !errors.Is(err, ErrUnreachable) || !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "--secret-file") {
		t.Errorf("%v", err)
	}
	for class := range ClassForward + 2 {
		for _, cluster := range []string{"", "c", "other"} {
			c, err := net.Dial("tcp", g.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			_ = c.SetDeadline(time.Now().Add(20 * time.Second))
			if _, err := c.Write(hello{version: Version, oldest: 1, class: class, self: Identity{Cluster: cluster}}.encode()); err != nil {
				t.Fatal(err)
			}
			answer, err := readHello(c)
			if err != nil || answer.status == statusOK || answer.self != (Identity{}) {
				t.Errorf("class %d: %+v, %v", class, answer, err)
			}
			if n, err := c.Read(make([]byte, 1)); n != 0 || isTimeout(err) {
				t.Errorf("class %d: the connection stays open", class)
			}
			_ = c.Close()
		}
	}
}

// A node without certificates cannot switch to TLS, and reports that.
func TestSecuredWithoutCertificates(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	e := New(Options{Listener: l, Secured: func() bool { return true }})
	defer e.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if _, err := e.Dial(ctx, guard(t, 1).Addr().String(), ClassBulk, Identity{}); !errors.Is(err, errNoTLS) {
		t.Errorf("%v", err)
	}
}
