package security

import (
	"context"
	"crypto/hmac"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/http1"
	"github.com/chroniklog/chronik/server/oidc"
)

// Issuer identifies the credential that issued a signed URL. The URL carries it, so the JSON form must stay readable.
// The zero value is an anonymous client.
type Issuer struct {
	Principal string `json:"p,omitempty"`
	Token     string `json:"t,omitempty"`
	Epoch     uint64 `json:"e,omitempty"` // see auth.Identity
	// Roles and Provider, the fingerprint of the provider's settings, are set for an identity provider's user.
	Roles    []string `json:"r,omitempty"`
	Provider string   `json:"i,omitempty"`
	// Certificates is the chain of a client certificate, in DER. Each use checks it against the current CAs and CRLs.
	Certificates [][]byte `json:"c,omitempty"`
	// Index is that of the security data which allowed the URL.
	Index uint64 `json:"n,omitempty"`
}

// SigningKeys returns the keys of users' signed URLs. The first one signs, and all verify.
func (s *Service) SigningKeys() [][]byte { return s.keys("signed-url") }

// IssuerOf describes an authenticated caller as the issuer of a signed URL, and limits the URL's expiry to that of the
// caller's credential. A session sets no limit, because it stands for a password. state is the caller's TLS state.
func (s *Service) IssuerOf(who *auth.Identity, state *tls.ConnectionState, expires time.Time) (Issuer, time.Time, error) {
	issuer, limitMs := Issuer{Principal: who.Principal, Token: who.Token, Index: s.Accounts().Index}, who.ExpiresMs
	switch {
	case who.User() == "":
		return issuer, expires, fmt.Errorf("%w: the secret file cannot sign URLs, because they could not be revoked; "+
			"authenticate as a user or with an API token", ErrForbidden)
	case who.Token != "":
	case !who.External:
		issuer.Epoch, limitMs = who.Epoch, 0
	case oidc.IsUser(who.User()):
		issuer.Roles, issuer.Provider = who.Roles, s.o.Provider.Fingerprint()
		issuer.Epoch = who.Epoch
		if who.Epoch == 0 { // a JWT
			issuer.Epoch = s.Accounts().SessionEpoch(who.Principal)
		}
		limitMs = earlierExpiry(limitMs, s.o.Now().Add(providerSessionTime).UnixMilli())
	default:
		for _, cert := range state.PeerCertificates {
			issuer.Certificates = append(issuer.Certificates, cert.Raw)
		}
	}
	return issuer, time.UnixMilli(earlierExpiry(limitMs, expires.UnixMilli())), nil
}

// HolderOf returns the identity of a request with a signed URL: the issuer as it was, at the holder's address. Current
// says whether it is still valid, and adds its roles and scope. key is the one of SigningKeys that verified the URL.
func (s *Service) HolderOf(issuer Issuer, key []byte, expires time.Time, from netip.Addr) *auth.Identity {
	who := &auth.Identity{
		Principal: issuer.Principal, Token: issuer.Token, Epoch: issuer.Epoch, Roles: issuer.Roles, Host: from,
		External: issuer.Provider != "" || issuer.Certificates != nil, ExpiresMs: expires.UnixMilli(), SignedUntilMs: expires.UnixMilli(),
	}
	who.Trusted = func() bool {
		switch {
		case !slices.ContainsFunc(s.SigningKeys(), func(k []byte) bool { return hmac.Equal(k, key) }):
			return false
		case issuer.Provider != "":
			return s.o.Provider != nil && s.o.Provider.Fingerprint() == issuer.Provider
		case issuer.Certificates != nil:
			return s.acceptsChain(issuer.Certificates)
		}
		return true
	}
	return who
}

// catchUpTimeout limits the wait of CatchUp.
const catchUpTimeout = 3 * time.Second

// CatchUp waits until this node knows the changes that the node of an issuer knew.
func (s *Service) CatchUp(ctx context.Context, issuer Issuer) error {
	if s.Accounts().Index >= issuer.Index {
		return nil
	}
	// A restart or a restore can lower the index, so the controller decides whether this node is behind.
	http1.Leave(ctx)
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	return s.Fresh(ctx)
}

func (s *Service) acceptsChain(chain [][]byte) bool {
	certs, err := x509.ParseCertificates(slices.Concat(chain...))
	if err != nil || s.o.Certificate == nil {
		return false
	}
	_, err = s.o.Certificate(&tls.ConnectionState{PeerCertificates: certs})
	return err == nil
}

// earlierExpiry compares two times in Unix milliseconds, of which 0 means never.
func earlierExpiry(a, b int64) int64 {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}
