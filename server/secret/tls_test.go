package secret

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"math/big"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/testcert"
)

func keeper(t *testing.T, o Options) *Keeper {
	t.Helper()
	if o.File == "" {
		o.File, _ = made(t)
	}
	k, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = k.Close() })
	return k
}

// shake connects the two sides and sends a byte each way: in TLS 1.3 a client
// hears only then that its certificate was refused.
func shake(t *testing.T, server, client *tls.Config) (accepted, dialed tls.ConnectionState, err error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	refused := make(chan error, 1)
	go func() {
		raw, err := l.Accept()
		if err != nil {
			refused <- err
			return
		}
		defer raw.Close()
		_ = raw.SetDeadline(time.Now().Add(20 * time.Second))
		c := tls.Server(raw, server)
		if err = c.Handshake(); err == nil {
			accepted = c.ConnectionState()
			_, err = io.Copy(c, io.LimitReader(c, 1))
		}
		refused <- err
	}()
	raw, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	_ = raw.SetDeadline(time.Now().Add(20 * time.Second))
	c := tls.Client(raw, client)
	if err = c.Handshake(); err == nil {
		dialed = c.ConnectionState()
		_, err = c.Write([]byte{1})
		if _, e := io.ReadFull(c, make([]byte, 1)); err == nil {
			err = e
		}
	}
	_ = raw.Close()
	return accepted, dialed, errors.Join(err, <-refused)
}

// Whatever name a client uses for a node is right, but for the nodes' own.
func TestNamesTowardsClients(t *testing.T) {
	t.Parallel()
	k := keeper(t, Options{Hosts: []string{"0.0.0.0", "node1.example", "10.1.2.3", PeerName}})
	for name, fine := range map[string]bool{
		"localhost": true, "127.0.0.1": true, "::1": true, "10.1.2.3": true, "node1.example": true, NodeName: true,
		"chronik-0.chronik.default.svc.cluster.local": true, "Some_Service": true, "a.b.": true,
		PeerName: false, "Chronik-PEER.": false, "0.0.0.0": false, "10.9.9.9": false, "*": false, "a..b": false,
	} {
		_, cs, err := shake(t, k.ClientTLS(), &tls.Config{RootCAs: k.CAPool(), ServerName: name, MaxVersion: tls.VersionTLS12})
		if (err == nil) != fine {
			t.Errorf("%s: %v", name, err)
		}
		if err == nil && (len(cs.PeerCertificates) != 1 || slices.Contains(cs.PeerCertificates[0].DNSNames, PeerName)) {
			t.Errorf("%s: shown %v", name, cs.PeerCertificates[0].DNSNames)
		}
	}
	if _, _, err := shake(t, k.ClientTLS(), &tls.Config{RootCAs: k.CAPool(), ServerName: "x", MaxVersion: tls.VersionTLS11}); err == nil {
		t.Error("TLS 1.1 is spoken")
	}
	if n := len(k.state.Load().issuer.made); n > 20 {
		t.Errorf("%d certificates are kept", n)
	}
}

func TestCertificatesThatAreKept(t *testing.T) {
	t.Parallel()
	_, keys := made(t)
	now := time.Now()
	i, err := newIssuer(keys, nil, func() time.Time { return now })
	if err != nil {
		t.Fatal(err)
	}
	get := func(name string) *tls.Certificate {
		c, err := i.client(name, nil)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	first := get("a")
	if get("A.") != first {
		t.Error("one name has two certificates")
	}
	for n := range maxNames + 10 {
		get("n" + big.NewInt(int64(n)).String())
	}
	if len(i.made) > maxNames {
		t.Errorf("%d certificates are kept", len(i.made))
	}
	for _, step := range []time.Duration{life / 2, -30 * day, 60 * day} { // half is over; the clock is set back, and forth
		old := get("a")
		now = now.Add(step)
		if c := get("a"); c == old || !fresh(c.Leaf, now) {
			t.Errorf("after %v the certificate is valid from %v to %v", step, c.Leaf.NotBefore, c.Leaf.NotAfter)
		}
	}
}

// certificateFiles writes a new certificate of ca and its key.
func certificateFiles(t *testing.T, ca *testcert.CA, template *x509.Certificate) (cert, key string, leaf *x509.Certificate) {
	t.Helper()
	c := ca.Sign(template)
	der, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	// The CA comes first, as some tools save it.
	return save(t, "tls.crt", certificates([]*x509.Certificate{ca.Leaf, c.Leaf}), 0o644),
		save(t, "tls.key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600), c.Leaf
}

func node(name string) *x509.Certificate { return &x509.Certificate{DNSNames: []string{name}} }

// Only nodes get through the peer port, whichever side asks.
func TestOnlyNodesArePeers(t *testing.T) {
	t.Parallel()
	file, keys := made(t)
	k := keeper(t, Options{File: file})
	accept, dial := k.PeerTLS()
	accepted, _, err := shake(t, accept, dial)
	if err != nil || accepted.Version != tls.VersionTLS13 {
		t.Fatalf("a node: %v, version %x", err, accepted.Version)
	}
	signed := func(keys *Keys, names ...string) *tls.Config {
		i, err := newIssuer(keys, nil, time.Now)
		if err != nil {
			t.Fatal(err)
		}
		c, err := i.issue(time.Now(), names, nil)
		if err != nil {
			t.Fatal(err)
		}
		return &tls.Config{Certificates: []tls.Certificate{*c}, InsecureSkipVerify: true, ClientAuth: tls.RequestClientCert}
	}
	_, other := made(t)
	for name, c := range map[string]*tls.Config{
		"no certificate":            {InsecureSkipVerify: true},
		"of the CA, for clients":    signed(keys, "node1", NodeName),
		"of the CA, for every name": signed(keys, "*"),
		"of another secret file":    signed(other, PeerName),
		"the certificate towards clients": {InsecureSkipVerify: true, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return k.state.Load().issuer.client("", nil)
		}},
	} {
		if _, _, err := shake(t, accept, c); err == nil {
			t.Errorf("%s: accepted", name)
		}
		if len(c.Certificates) > 0 {
			if _, _, err := shake(t, c, dial); err == nil {
				t.Errorf("%s: dialed", name)
			}
		}
	}
}

func TestCompanyBetweenNodes(t *testing.T) {
	t.Parallel()
	c := testcert.NewCA(t)
	file, _ := made(t)
	ca := save(t, "ca", c.PEM(), 0o644)
	accepts := keeper(t, Options{File: file, PeerCA: ca, PeerName: "node.company"})
	shows := func(template *x509.Certificate) (*Keeper, *x509.Certificate) {
		cert, key, leaf := certificateFiles(t, c, template)
		return keeper(t, Options{File: file, PeerCert: cert, PeerKey: key, PeerCA: ca, PeerName: "node.company"}), leaf
	}
	peers := func(a, b *Keeper) error {
		accept, _ := a.PeerTLS()
		_, dial := b.PeerTLS()
		_, _, err := shake(t, accept, dial)
		return err
	}
	second, leaf := shows(node("node.company"))
	// While it is rolled out there are nodes of both kinds.
	for name, err := range map[string]error{
		"old to new": peers(second, accepts), "new to old": peers(accepts, second), "new": peers(second, second),
	} {
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, name := range []string{"laptop.company", "*.company", PeerName} {
		laptop, _ := shows(node(name))
		if peers(accepts, laptop) == nil || peers(laptop, accepts) == nil {
			t.Errorf("%s is a node", name)
		}
	}
	save(t, ca, c.PEM(leaf), 0o644)
	if err := accepts.Reload(); err != nil {
		t.Fatal(err)
	}
	if err := peers(accepts, second); err == nil {
		t.Error("a revoked certificate is a node's")
	}
}

func TestCompanyTowardsClients(t *testing.T) {
	t.Parallel()
	c := testcert.NewCA(t)
	cert, key, leaf := certificateFiles(t, c, node("log.company"))
	ca := save(t, "ca", c.PEM(), 0o644)
	k := keeper(t, Options{Cert: cert, Key: key, ClientCA: ca})
	trust := pool([]*x509.Certificate{c.Leaf})
	if _, cs, err := shake(t, k.ClientTLS(), &tls.Config{RootCAs: trust, ServerName: "log.company"}); err != nil ||
		!cs.PeerCertificates[0].Equal(leaf) {
		t.Errorf("the company's certificate: %v", err)
	}
	// Who has the secret file needs nothing else.
	if _, _, err := shake(t, k.ClientTLS(), &tls.Config{RootCAs: k.CAPool(), ServerName: NodeName}); err != nil {
		t.Errorf("by the file: %v", err)
	}
	client := func(of *testcert.CA) (*tls.Config, *x509.Certificate) {
		shown := of.Sign(&x509.Certificate{
			Subject: pkix.Name{CommonName: "alice"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		})
		return &tls.Config{
			RootCAs: trust, ServerName: "log.company", // shown whatever the node asks for
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &shown, nil },
		}, shown.Leaf
	}
	alice, certificate := client(c)
	accepted, _, err := shake(t, k.ClientTLS(), alice)
	if err != nil || len(accepted.PeerCertificates) != 1 {
		t.Fatalf("alice: %v", err)
	}
	if name, err := Principal(accepted.PeerCertificates[0]); err != nil || name != "CN=alice" {
		t.Errorf("%s, %v", name, err)
	}
	mallory, _ := client(testcert.NewCA(t))
	if _, _, err := shake(t, k.ClientTLS(), mallory); err == nil {
		t.Error("the certificate of another company is accepted")
	}
	before := k.ClientTLS()
	save(t, ca, c.PEM(certificate), 0o644)
	if err := k.Reload(); err != nil {
		t.Fatal(err)
	}
	if _, _, err := shake(t, k.ClientTLS(), alice); err == nil {
		t.Error("a revoked certificate is accepted")
	}
	if err := before.VerifyConnection(accepted); !errors.Is(err, errRevoked) {
		t.Errorf("a connection that is open stays: %v", err)
	}
}

// Certificates are renewed file by file: for a moment they don't fit.
func TestPairThatDoesNotFit(t *testing.T) {
	t.Parallel()
	c := testcert.NewCA(t)
	cert, key, first := certificateFiles(t, c, node("a"))
	cert2, key2, second := certificateFiles(t, c, node("a"))
	var log strings.Builder
	k := keeper(t, Options{Cert: cert, Key: key, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	shown := func() *x509.Certificate {
		_, cs, err := shake(t, k.ClientTLS(), &tls.Config{RootCAs: pool([]*x509.Certificate{c.Leaf}), ServerName: "a"})
		if err != nil {
			t.Fatal(err)
		}
		return cs.PeerCertificates[0]
	}
	copyFile(t, cert2, cert)
	for range 2 {
		if err := k.Reload(); !errors.Is(err, ErrFile) || !shown().Equal(first) {
			t.Errorf("with the old key: %v", err)
		}
	}
	if n := strings.Count(log.String(), "not taken"); n != 1 {
		t.Errorf("logged %d times: %s", n, &log)
	}
	copyFile(t, key2, key)
	if err := k.Reload(); err != nil || !shown().Equal(second) {
		t.Errorf("with both: %v", err)
	}
	if ends := k.Ends(); !ends["client"].Equal(second.NotAfter) || len(ends) != 2 {
		t.Errorf("%v", ends)
	}
	if _, err := Open(Options{File: k.o.File, Cert: cert, Key: filepath.Join(t.TempDir(), "none")}); err == nil {
		t.Error("a node starts without its key")
	}
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	text, err := read(from, false)
	if err != nil {
		t.Fatal(err)
	}
	save(t, to, text, 0o600)
}

// Three nodes take the steps one after the other: each pair of nodes always gets
// through, and at the end the old file opens nothing.
func TestRotation(t *testing.T) {
	t.Parallel()
	source, old := made(t)
	if err := Rotate(source, time.Now()); err != nil {
		t.Fatal(err)
	}
	var nodes []*Keeper
	for range 3 {
		file := filepath.Join(t.TempDir(), "chronik.secret")
		copyFile(t, source, file)
		nodes = append(nodes, keeper(t, Options{File: file}))
	}
	thief := keeper(t, Options{File: source})
	client := &tls.Config{RootCAs: pool(load(t, source+".1").accepted), ServerName: "localhost"} // has the new ca.crt
	first := nodes[0].ClientTLS()
	open, _, err := shake(t, first, client)
	if err != nil {
		t.Fatal(err)
	}
	stolen := func() error {
		accept, _ := nodes[0].PeerTLS()
		_, dial := thief.PeerTLS()
		dial = dial.Clone()
		dial.VerifyConnection = nil // he takes what he gets
		_, _, err := shake(t, accept, dial)
		return err
	}
	for _, step := range []string{".1", ".2", ".3"} {
		if stolen() != nil {
			t.Errorf("before %s the old file is refused", step)
		}
		for i, n := range nodes {
			copyFile(t, source+step, n.o.File)
			if err := n.Reload(); err != nil {
				t.Fatal(err)
			}
			for j, other := range nodes {
				accept, _ := n.PeerTLS()
				_, dial := other.PeerTLS()
				if _, _, err := shake(t, accept, dial); err != nil {
					t.Errorf("step %s: node %d accepts not %d: %v", step, i, j, err)
				}
			}
			if _, _, err := shake(t, n.ClientTLS(), client); err != nil {
				t.Errorf("step %s: a client: %v", step, err)
			}
		}
		known := len(nodes[0].Keys())
		if want := map[string]int{".1": 1, ".2": 2, ".3": 1}[step]; known != want {
			t.Errorf("step %s: %d keys are known, want %d", step, known, want)
		}
		if err := first.VerifyConnection(open); (err != nil) != (step == ".3") {
			t.Errorf("step %s: an open connection: %v", step, err)
		}
	}
	if stolen() == nil {
		t.Error("the old file still makes a node")
	}
	if nodes[0].Keys()[0].ca.Equal(old.ca) {
		t.Error("it still signs with the old key")
	}
}

// A file with which the node would be alone is not taken, until the others have it.
func TestFileThatWouldCutTheCluster(t *testing.T) {
	t.Parallel()
	file, keys := made(t)
	another, _ := made(t)
	k, other := keeper(t, Options{File: file}), keeper(t, Options{File: file})
	accept, _ := k.PeerTLS()
	_, dial := other.PeerTLS()
	peer, _, err := shake(t, accept, dial)
	if err != nil {
		t.Fatal(err)
	}
	peers := []tls.ConnectionState{peer}
	var told atomic.Int32
	k.Start(Watch{Peers: func() []tls.ConnectionState { return peers }, Changed: func() { told.Add(1) }})
	copyFile(t, another, file)
	if err := k.Reload(); !errors.Is(err, ErrFile) || !k.Keys()[0].ca.Equal(keys.ca) || told.Load() != 0 {
		t.Errorf("it is taken: %v", err)
	}
	peers = nil
	if err := k.Reload(); err != nil || k.Keys()[0].ca.Equal(keys.ca) || told.Load() != 1 {
		t.Errorf("alone it is not taken: %v", err)
	}
}

// One node's clock is an hour ahead, another's begins in 1970 and is set later.
func TestClocks(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "s")
	boot := time.Unix(60, 0)
	if err := New(file, boot); err != nil {
		t.Fatal(err)
	}
	clock := boot
	ahead := keeper(t, Options{File: file, Now: func() time.Time { return time.Now().Add(time.Hour) }})
	late := keeper(t, Options{File: file, Now: func() time.Time { return clock }})
	right := keeper(t, Options{File: file})
	all := func() (err error) {
		for _, a := range []*Keeper{ahead, late, right} {
			for _, b := range []*Keeper{ahead, late, right} {
				accept, _ := a.PeerTLS()
				_, dial := b.PeerTLS()
				_, _, e := shake(t, accept, dial)
				err = errors.Join(err, e)
			}
			_, _, e := shake(t, a.ClientTLS(), &tls.Config{RootCAs: a.CAPool(), ServerName: "localhost"})
			err = errors.Join(err, e)
		}
		return err
	}
	if all() == nil {
		t.Error("certificates of 1970 are accepted")
	}
	clock = time.Now()
	if err := all(); err != nil {
		t.Error(err)
	}
}
