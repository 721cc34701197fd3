package secret

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"time"
)

// validAt is an error if a certificate has expired or is not valid yet.
func validAt(c *x509.Certificate, now time.Time) error {
	switch {
	case now.After(c.NotAfter):
		return fault("the certificate %q expired at %s", c.Subject, c.NotAfter.Format(time.RFC3339))
	case now.Before(c.NotBefore):
		return fault("the certificate %q is not valid before %s", c.Subject, c.NotBefore.Format(time.RFC3339))
	}
	return nil
}

// anyValidAt is an error if a list has certificates and none is valid.
func anyValidAt(list []*x509.Certificate, now time.Time) (err error) {
	for _, c := range list {
		if err = validAt(c, now); err == nil {
			break
		}
	}
	return err
}

// chainOf parses what pair has read, leaf first.
func chainOf(c *tls.Certificate) (chain []*x509.Certificate) {
	for _, der := range c.Certificate {
		if cert, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, cert)
		}
	}
	return chain
}

// chainValidAt checks the leaf, and its issuer if that is in the file. Further up,
// bundles often have expired cross-signatures that clients don't need.
func chainValidAt(c *tls.Certificate, now time.Time) error {
	if err := validAt(c.Leaf, now); err != nil {
		return err
	}
	var issuers []*x509.Certificate
	for _, cert := range chainOf(c)[1:] {
		if bytes.Equal(cert.RawSubject, c.Leaf.RawIssuer) {
			issuers = append(issuers, cert)
		}
	}
	return anyValidAt(issuers, now)
}

// keepValid undoes each change in f that would replace a valid certificate by one
// that is not. The file is read again at the next reload, so a certificate that is
// not valid yet is taken when its time comes. A new file that replaces nothing valid is
// taken, and still reported.
func (k *Keeper) keepValid(f *files, old files) []error {
	now := k.o.Now()
	own := func(c *tls.Certificate) error { return chainValidAt(c, now) }
	cas := func(a *authorities) error { return anyValidAt(a.certs, now) }
	errs := []error{
		keep(k, &f.keys, old.keys, "secret file", k.o.File, func(keys *Keys) error { return validAt(keys.ca, now) }),
		keep(k, &f.own, old.own, "--tls-cert", k.o.Cert, own),
		keep(k, &f.clientCA, old.clientCA, "--tls-client-ca", k.o.ClientCA, cas),
		keep(k, &f.peerCA, old.peerCA, "--peer-tls-ca", k.o.PeerCA, cas),
	}
	return append(errs, keep(k, &f.ownPeer, old.ownPeer, "--peer-tls-cert", k.o.PeerCert, func(c *tls.Certificate) error {
		if err := own(c); err != nil {
			return err
		}
		if err := k.judgePeer(*f, tls.ConnectionState{PeerCertificates: chainOf(c)}); err != nil {
			return fault("other nodes would reject it: %w", err)
		}
		return nil
	}))
}

// keep puts old back, and returns why, if it passes check and the changed piece does not.
func keep[T any](k *Keeper, changed *piece[T], old piece[T], what, name string, check func(*T) error) error {
	if changed.value == old.value {
		return nil
	}
	err := check(changed.value)
	if err == nil {
		return nil
	}
	err = fmt.Errorf("%s: %s %w", what, name, err)
	if old.value == nil || check(old.value) != nil {
		k.o.Logger.Error("using an invalid certificate because there is no valid one", "error", err)
		return nil
	}
	*changed = old
	return err
}
