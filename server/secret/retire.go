package secret

import (
	"crypto/x509"
	"path/filepath"
	"slices"
)

// caFile is the name of the ca.crt that belongs to a secret file.
func caFile(secretFile string) string { return filepath.Join(filepath.Dir(secretFile), CAName) }

// trusted are the certificates in a secret file's ca.crt; none if it is missing or
// has anything else in it.
func trusted(secretFile string) []*x509.Certificate {
	text, err := read(caFile(secretFile), false)
	if err != nil {
		return nil
	}
	list, _ := blocks(text)
	var certs []*x509.Certificate
	for _, b := range list {
		cert, err := certificate(b)
		if err != nil {
			return nil
		}
		certs = append(certs, cert)
	}
	return certs
}

// Retired are the CAs that the ca.crt beside a secret file still trusts after a
// rotation has replaced them. With their keys, anyone can impersonate a node to clients.
func Retired(secretFile string, keys *Keys) []*x509.Certificate {
	// Rotate writes the newer CA last: one after the signing CA is about to be used.
	certs := trusted(secretFile)
	older := certs[:max(slices.IndexFunc(certs, keys.ca.Equal), 0)]
	return slices.DeleteFunc(older, func(c *x509.Certificate) bool { return keys.accepts(c) || !isOurs(c) })
}

// retire removes from ca.crt the CAs that the secret file accepted until now. All nodes
// sign with the new CA before the first one takes the last step, so clients need no other.
func (k *Keeper) retire(old, keys *Keys) {
	gone := slices.DeleteFunc(Retired(k.o.File, keys), func(c *x509.Certificate) bool { return !old.accepts(c) })
	if len(gone) == 0 {
		return
	}
	rest := slices.DeleteFunc(trusted(k.o.File), func(c *x509.Certificate) bool { return slices.ContainsFunc(gone, c.Equal) })
	if len(rest) == 0 { // it has changed meanwhile
		return
	}
	if err := replace(caFile(k.o.File), certificates(rest), 0o644); err != nil {
		k.o.Logger.Warn(stillTrusted, "ca", caFile(k.o.File), "error", err)
		return
	}
	k.o.Logger.Info("removed the old CA from ca.crt; give this file to all clients", "ca", caFile(k.o.File))
}

const stillTrusted = "ca.crt still trusts a replaced CA; chronik secret check shows how to remove it"
