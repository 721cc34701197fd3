package security

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/testcert"
)

// pipe returns both ends of a TLS connection before its handshake.
func pipe(t *testing.T) (client, server *tls.Conn) {
	t.Helper()
	cert := testcert.SelfSigned(t, &x509.Certificate{
		DNSNames: []string{"node"}, NotBefore: time.Unix(0, 0), NotAfter: time.Unix(1<<33, 0), IsCA: true, BasicConstraintsValid: true,
	})
	pool := x509.NewCertPool()
	pool.AddCert(cert.Leaf)
	a, b := net.Pipe()
	t.Cleanup(func() {
		_ = a.Close() // closing a net.Pipe never fails
		_ = b.Close()
	})
	client = tls.Client(a, &tls.Config{RootCAs: pool, ServerName: "node", MinVersion: tls.VersionTLS13})
	server = tls.Server(b, &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS13})
	return client, server
}
