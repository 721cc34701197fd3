package servertest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/test/testcert"
)

// clientCA signs client certificates.
type clientCA struct {
	*testcert.CA
	t    *testing.T
	file string // the CA certificate and the revocation list
}

func newClientCA(t *testing.T) *clientCA {
	c := &clientCA{testcert.NewCA(t), t, filepath.Join(TempDir(t), "company.crt")}
	c.revoke()
	return c
}

// revoke rewrites the file so that exactly these certificates are revoked.
func (c *clientCA) revoke(list ...tls.Certificate) {
	c.t.Helper()
	var leaves []*x509.Certificate
	for _, r := range list {
		leaves = append(leaves, r.Leaf)
	}
	if err := os.WriteFile(c.file, c.PEM(leaves...), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// Who shows a certificate of the company's CA is whom its subject names, over both
// protocols, until it is revoked. Who logs in is who he says.
func TestCertificatesLogIn(t *testing.T) {
	parallel(t)
	c := newClientCA(t)
	n := Start(t, WithSecret(t), WithEnforced(), WithConfig(func(cfg *config.Config) { cfg.TLSClientCA = c.file }))
	root := &auth.Identity{Principal: auth.RootPrincipal}
	password, err := n.Node().Security().CreateUser(t.Context(), root, security.UserSpec{Name: "alice"})
	if err != nil {
		t.Fatal(err)
	}
	const principal = "User:CN=billing,O=Example"
	for _, on := range []auth.Operation{auth.Create, auth.Write} {
		rule := auth.ACL{
			Pattern: auth.Pattern{Type: auth.Topic, Name: "orders", Kind: auth.Literal}, Principal: principal, Host: "*", Operation: on,
		}
		if err := n.Node().Security().AddACL(t.Context(), root, rule); err != nil {
			t.Fatal(err)
		}
	}
	billing := c.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: "billing", Organization: []string{"Example"}}})
	nameless := c.Sign(&x509.Certificate{DNSNames: []string{"billing"}})
	with := func(shown ...tls.Certificate) *tls.Config {
		config := caOf(t, n)
		config.Certificates = shown
		return config
	}

	client := func(shown ...tls.Certificate) func(login func(*http.Request)) (int, string) {
		transport := &http.Transport{TLSClientConfig: with(shown...)}
		t.Cleanup(transport.CloseIdleConnections)
		return func(login func(*http.Request)) (int, string) {
			t.Helper()
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, strings.Replace(n.URL, "http:", "https:", 1)+"/v1/login", nil)
			if err != nil {
				t.Fatal(err)
			}
			login(r)
			resp, err := (&http.Client{Transport: transport}).Do(r)
			if err != nil {
				return 0, err.Error()
			}
			defer resp.Body.Close()
			body, err := io.ReadAll(resp.Body)
			if err != nil {
				t.Fatal(err)
			}
			return resp.StatusCode, string(body)
		}
	}
	none := func(*http.Request) {}
	shows := client(billing)
	for name, tc := range map[string]struct {
		ask    func(login func(*http.Request)) (int, string)
		login  func(*http.Request)
		status int
		want   string
	}{
		"a certificate":      {shows, none, 200, `"` + principal + `"`},
		"and a password":     {shows, func(r *http.Request) { r.SetBasicAuth("alice", password) }, 200, `"User:alice"`},
		"and a wrong one":    {shows, func(r *http.Request) { r.SetBasicAuth("alice", password+"x") }, 401, "invalid_credentials"},
		"without a subject":  {client(nameless), none, 401, "its subject is empty"},
		"without any at all": {client(), none, 401, "unauthenticated"},
	} {
		if status, body := tc.ask(tc.login); status != tc.status || !strings.Contains(body, tc.want) {
			t.Errorf("%s: %d %s", name, status, body)
		}
	}

	ctx, cancel := context.WithTimeout(t.Context(), endTimeout)
	defer cancel()
	produce := func(opts ...kgo.Opt) error {
		t.Helper()
		cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(n.Kafka), kgo.DefaultProduceTopic("orders"),
			kgo.AllowAutoTopicCreation(), kgo.UnknownTopicRetries(1), kgo.RequestRetries(0))...)
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		if err := cl.Ping(ctx); err != nil {
			return err // to produce, it would try again and again
		}
		return cl.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr()
	}
	if err := produce(kgo.DialTLSConfig(with(billing))); err != nil {
		t.Errorf("Kafka, by a certificate: %v", err)
	}
	login := kgo.SASL(scram.Auth{User: "alice", Pass: password}.AsSha256Mechanism())
	if err := produce(kgo.DialTLSConfig(with(billing)), login); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("Kafka, as a user with a certificate that may do more: %v", err)
	}
	if err := produce(kgo.DialTLSConfig(with(nameless))); err == nil {
		t.Error("Kafka, by a certificate without a subject")
	}

	// On the connection that is open, too.
	c.revoke(billing)
	if err := n.Node().ReloadSecret(); err != nil {
		t.Fatal(err)
	}
	if status, body := shows(none); status == http.StatusOK {
		t.Errorf("after it was revoked: %s", body)
	}
	if err := produce(kgo.DialTLSConfig(with(billing))); err == nil {
		t.Error("Kafka, by a certificate that was revoked")
	}
}

// A Kafka connection ends with the certificate that let it in, although nobody changes
// anything, and nothing is sent on it.
func TestConnectionsEndWithTheirCertificate(t *testing.T) {
	parallel(t)
	var ahead atomic.Int64
	c := newClientCA(t)
	n := Start(t, WithSecret(t), WithEnforced(), WithConfig(func(cfg *config.Config) { cfg.TLSClientCA = c.file }),
		WithClock(func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }))
	trusting := caOf(t, n)
	trusting.Certificates = []tls.Certificate{c.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: "billing"}})}
	dialer := tls.Dialer{Config: trusting}
	conn, err := dialer.DialContext(t.Context(), "tcp", n.Kafka)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(endTimeout)); err != nil {
		t.Fatal(err)
	}
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{}
	request.Version = 1
	if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, request, 7)); err != nil {
		t.Fatal(err)
	}
	size := make([]byte, 4)
	if _, err := io.ReadFull(conn, size); err != nil {
		t.Fatalf("while the certificate holds: %v", err)
	}
	if _, err := io.CopyN(io.Discard, conn, int64(binary.BigEndian.Uint32(size))); err != nil {
		t.Fatal(err)
	}
	ahead.Store(int64(25 * time.Hour))
	if rest, err := io.ReadAll(conn); len(rest) > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("after its end: %d bytes, %v", len(rest), err)
	}
}
