package security

import (
	"crypto/tls"
	"fmt"
	"net/netip"

	"github.com/chroniklog/chronik/server/auth"
)

// Connected returns the identity of a client that has not logged in. That is the user in its certificate if
// there is one, otherwise anonymous, or nil if a login is required. state is nil without TLS.
func (s *Service) Connected(from netip.Addr, state *tls.ConnectionState) *auth.Identity {
	if who := s.certificateIdentity(from, state); who != nil {
		return who
	}
	return s.Anonymous(from)
}

// certificateIdentity returns the identity in a client certificate, or nil.
func (s *Service) certificateIdentity(from netip.Addr, state *tls.ConnectionState) *auth.Identity {
	if s.o.Certificate == nil || state == nil || len(state.PeerCertificates) == 0 {
		return nil
	}
	version, now := s.Version(), s.o.Now() // read the version first, so a concurrent change invalidates the cache entry
	key := identityKey{cert: state.PeerCertificates[0], from: from}
	if who := s.identities.get(key, version, now); who != nil {
		return who
	}
	name, err := s.o.Certificate(state)
	if err != nil {
		return nil
	}
	s.trackCertExpiry(state.PeerCertificates[0].NotAfter.UnixMilli())
	who := &auth.Identity{
		Principal: "User:" + name, External: true, Host: from, ExpiresMs: state.PeerCertificates[0].NotAfter.UnixMilli(),
		Trusted: func() bool {
			_, err := s.o.Certificate(state)
			return err == nil
		},
	}
	s.identities.put(key, version, who, now)
	return who
}

// unauthenticated returns ErrUnauthenticated. If the client's certificate identifies no user, the error says why.
func (s *Service) unauthenticated(state *tls.ConnectionState) error {
	if s.o.Certificate != nil && state != nil && len(state.PeerCertificates) > 0 {
		if _, err := s.o.Certificate(state); err != nil {
			return fmt.Errorf("%w: the client certificate identifies no user (%s); use a valid one with a subject, "+
				"such as CN=billing, or send a password or token", ErrUnauthenticated, err.Error())
		}
	}
	return ErrUnauthenticated
}

// trackCertExpiry records that a client certificate expires at ms (Unix milliseconds), so that Expire acts on it.
func (s *Service) trackCertExpiry(ms int64) {
	for {
		first := s.certExpiryMs.Load()
		if first != 0 && first <= ms || s.certExpiryMs.CompareAndSwap(first, ms) {
			return
		}
	}
}
