package wire

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"sync/atomic"
	"time"
)

// errTLSRequired means that the peer accepts only TLS.
var errTLSRequired = fmt.Errorf("%w: TLS is required", ErrRefused)

var errNoTLS = errors.New("this node has no peer certificate")

// ReviewGrace is how long a connection stays open after Review retires it, so that its calls can finish.
const ReviewGrace = 10 * time.Second

// connSecurity is the TLS state of a connection.
type connSecurity struct {
	dialed    bool
	encrypted bool      // also true while the TLS handshake is in progress
	tls       *tls.Conn // nil for plaintext, during the handshake, and with Options.TLS
	// verify checks a dialed connection against the current certificates. It is nil for accepted connections,
	// which the listener is responsible for.
	verify     func(tls.ConnectionState) error
	retired    atomic.Bool
	closeTimer *time.Timer // closes a retired connection; guarded by Endpoint.mu
}

// acceptedSecurity returns the TLS state of an accepted connection.
func acceptedSecurity(c net.Conn) *connSecurity {
	secured, ok := c.(*tls.Conn)
	return &connSecurity{encrypted: ok, tls: secured}
}

func (e *Endpoint) secured() bool { return e.opts.Secured != nil && e.opts.Secured() }

func (e *Endpoint) prefersTLS() bool { return e.opts.Prefers != nil && e.opts.Prefers() || e.secured() }

// ProbeTLS checks that a node is reachable over TLS, regardless of Options.Prefers.
func (e *Endpoint) ProbeTLS(ctx context.Context, addr string, to Identity) error {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	c, err := e.dial(ctx, addr, ClassCall, to, true)
	if err != nil {
		return err
	}
	return c.Close()
}

// encrypt performs the TLS handshake on a dialed connection.
func (e *Endpoint) encrypt(ctx context.Context, raw net.Conn) (*connSecurity, error) {
	if e.opts.DialTLS == nil {
		return nil, errNoTLS
	}
	config := e.opts.DialTLS()
	c := tls.Client(raw, config)
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	s := &connSecurity{dialed: true, encrypted: true, tls: c, verify: config.VerifyConnection}
	e.mu.Lock()
	if e.conns[raw] != nil {
		e.conns[raw] = s
	}
	e.mu.Unlock()
	// Verify again, because Review skips this connection if the certificates change during the handshake.
	return s, s.reverify()
}

func (s *connSecurity) reverify() error {
	if s.verify == nil {
		return nil
	}
	return s.verify(s.tls.ConnectionState())
}

// Review closes the connections that violate the current TLS settings. If Secured is true, plaintext
// connections close immediately. Other dialed connections that use plaintext although TLS is preferred, or
// whose certificates are no longer trusted, are retired: they get no new calls and close after ReviewGrace.
func (e *Endpoint) Review() {
	secured, prefers := e.secured(), e.prefersTLS()
	for c, s := range e.copyConns() {
		switch {
		case !s.encrypted && secured:
			_ = c.Close() // the connection's user gets an error and reconnects
		case s.dialed && (!s.encrypted && prefers || s.reverify() != nil) && !s.retired.Swap(true):
			e.mu.Lock()
			if e.conns[c] == s {
				s.closeTimer = time.AfterFunc(ReviewGrace, func() { _ = c.Close() })
			}
			e.mu.Unlock()
		}
	}
}

// Peers returns the TLS state of the open peer connections that use certificates.
func (e *Endpoint) Peers() (list []tls.ConnectionState) {
	for _, s := range e.copyConns() {
		if s.tls != nil {
			list = append(list, s.tls.ConnectionState())
		}
	}
	return list
}

// copyConns returns a copy of the map of open connections.
func (e *Endpoint) copyConns() map[net.Conn]*connSecurity {
	e.mu.Lock()
	defer e.mu.Unlock()
	return maps.Clone(e.conns)
}
