package client

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"net/url"
	"syscall"
	"time"
)

var (
	// ErrPlaintext means that credentials would have gone over plaintext to another
	// machine: nothing was sent.
	ErrPlaintext = errors.New("credentials are sent to other machines only over TLS")
	// ErrRedirect means that a node, or something before it, sends requests
	// elsewhere, where credentials don't follow.
	ErrRedirect = errors.New("requests with credentials are not redirected")
	// ErrUntrusted means that a node shows a certificate that is not accepted:
	// nothing was sent.
	ErrUntrusted = errors.New("its certificate is not trusted")
	// ErrNoTLS means that there is no TLS at an https address.
	ErrNoTLS = errors.New("the address does not accept TLS")
)

// Options configure TLS and authentication. The zero value is anonymous and trusts the system's CAs.
type Options struct {
	// TLS verifies the nodes at https addresses; nil uses the system's CAs.
	TLS *tls.Config
	// Credentials are never sent to another machine in plaintext, or to the target of a redirect.
	Credentials Credentials
	// Renewal, if set, lets a request be repeated with changed Credentials after a 401.
	Renewal Renewal
}

// Credentials make the Authorization header of what is sent on a connection, whose
// state is nil without TLS: a proof may hold on that connection alone.
type Credentials func(state *tls.ConnectionState) (header string, err error)

// Basic authenticates with a user name and password.
func Basic(user, password string) Credentials {
	header := "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
	return func(*tls.ConnectionState) (string, error) { return header, nil }
}

// Bearer authenticates with an API token, a session token or a JWT.
func Bearer(token string) Credentials {
	return func(*tls.ConnectionState) (string, error) { return "Bearer " + token, nil }
}

// Connect is [New] with TLS and credentials. The addresses must be all http or all https, so that an attacker cannot
// force a fallback to plaintext.
func Connect(server string, o Options) (*Client, error) {
	c, err := New(server)
	if err != nil {
		return nil, err
	}
	for _, u := range c.nodes.given {
		if u.Scheme != c.nodes.given[0].Scheme {
			return nil, fmt.Errorf("%w %s: use the same scheme, http:// or https://, for all nodes", ErrServer, u.Redacted())
		}
	}
	c.options, c.http = &o, &http.Client{Transport: newTransport(o, responseTimeout), CheckRedirect: keepTLS}
	if o.Credentials != nil {
		c.http.CheckRedirect = func(to *http.Request, _ []*http.Request) error {
			return fmt.Errorf("%w: use %s://%s as the server address if you trust it", ErrRedirect, to.URL.Scheme, to.URL.Host)
		}
	}
	return c, nil
}

// responseTimeout limits the wait for a response to begin.
const responseTimeout = 2 * time.Minute

// newTransport speaks HTTP/1.1 only: with its own dialer, Go offers nothing else.
func newTransport(o Options, timeout time.Duration) http.RoundTripper {
	dialer := &net.Dialer{Timeout: 10 * time.Second}
	t := &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           dialer.DialContext,
		TLSClientConfig:       o.TLS,
		MaxIdleConnsPerHost:   512,
		IdleConnTimeout:       90 * time.Second,
		TLSHandshakeTimeout:   10 * time.Second,
		ResponseHeaderTimeout: timeout,
		DisableCompression:    true,
		WriteBufferSize:       64 << 10,
		ReadBufferSize:        64 << 10,
	}
	if o.Credentials == nil {
		return t
	}
	dialer.ControlContext = stayHere
	t.Proxy = func(req *http.Request) (*url.URL, error) {
		if req.URL.Scheme == "http" { // the proxy would read them
			return nil, nil
		}
		return http.ProxyFromEnvironment(req)
	}
	a := &authorized{next: t, credentials: o.Credentials}
	if o.Renewal != nil {
		return &renewing{authorized: a, renewed: o.Renewal}
	}
	return a
}

// plaintextKey is the context's key that marks connections without TLS.
type plaintextKey struct{}

// stayHere keeps connections without TLS on this machine.
func stayHere(ctx context.Context, _, address string, _ syscall.RawConn) error {
	if ctx.Value(plaintextKey{}) == nil {
		return nil
	}
	if at, err := netip.ParseAddrPort(address); err == nil && at.Addr().Unmap().IsLoopback() {
		return nil
	}
	return ErrPlaintext
}

// authorized adds credentials once it is known which connection a request takes.
type authorized struct {
	next        *http.Transport
	credentials Credentials
}

// RoundTrip implements http.RoundTripper.
func (a *authorized) RoundTrip(req *http.Request) (*http.Response, error) {
	var failed error
	ctx := req.Context()
	if req.URL.Scheme != "https" {
		ctx = context.WithValue(ctx, plaintextKey{}, true)
	}
	var sent *http.Request
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		var state *tls.ConnectionState
		if c, ok := info.Conn.(*tls.Conn); ok {
			state = new(c.ConnectionState())
		}
		// The transport calls this before it writes the request, and again if it has to
		// take another connection.
		var header string
		if header, failed = a.credentials(state); failed == nil {
			sent.Header.Set("Authorization", header)
		}
	}})
	sent = req.Clone(ctx)
	resp, err := a.next.RoundTrip(sent)
	if failed != nil {
		if err == nil {
			_ = resp.Body.Close() // it is an answer to nobody in particular
		}
		return nil, failed
	}
	return resp, err
}

// CloseIdleConnections is called by http.Client.
func (a *authorized) CloseIdleConnections() { a.next.CloseIdleConnections() }
