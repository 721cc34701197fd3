package security

import (
	"crypto/tls"
	"fmt"
	"net/netip"

	"github.com/chroniklog/chronik/server/auth"
)

// Connected returns the identity of a client before a login: its certificate's, or
// anonymous, or nil if a login is required. state is nil without TLS.
func (s *Service) Connected(from netip.Addr, state *tls.ConnectionState) *auth.Identity {
	if who := s.certified(from, state); who != nil {
		return who
	}
	return s.Anonymous(from)
}

// certified returns the identity in a client certificate, or nil.
func (s *Service) certified(from netip.Addr, state *tls.ConnectionState) *auth.Identity {
	if s.o.Certificate == nil || state == nil || len(state.PeerCertificates) == 0 {
		return nil
	}
	version, now := s.Version(), s.o.Now() // a change meanwhile has to be seen
	by := headerKey{cert: state.PeerCertificates[0], from: from}
	if who := s.known.find(by, version, now); who != nil {
		return who
	}
	name, err := s.o.Certificate(state)
	if err != nil {
		return nil
	}
	s.noteEnd(state.PeerCertificates[0].NotAfter.UnixMilli())
	who := &auth.Identity{
		Principal: "User:" + name, External: true, Host: from, ExpiresMs: state.PeerCertificates[0].NotAfter.UnixMilli(),
		Trusted: func() bool {
			_, err := s.o.Certificate(state)
			return err == nil
		},
	}
	s.known.keep(by, version, who, now)
	return who
}

// unauthenticated is ErrUnauthenticated, with the reason if the client has shown a
// certificate that identifies no user.
func (s *Service) unauthenticated(state *tls.ConnectionState) error {
	if s.o.Certificate != nil && state != nil && len(state.PeerCertificates) > 0 {
		if _, err := s.o.Certificate(state); err != nil {
			return fmt.Errorf("%w: the client certificate identifies no user (%s); use a valid one with a subject, "+
				"such as CN=billing, or send a password or token", ErrUnauthenticated, err.Error())
		}
	}
	return ErrUnauthenticated
}

// noteEnd makes Expire notify the watchers at a certificate's expiry.
func (s *Service) noteEnd(ms int64) {
	for {
		first := s.ends.Load()
		if first != 0 && first <= ms || s.ends.CompareAndSwap(first, ms) {
			return
		}
	}
}
