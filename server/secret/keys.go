package secret

import (
	"crypto/ecdsa"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"io"
	"slices"
)

// Keys is what a secret file has. It is read-only.
type Keys struct {
	ca       *x509.Certificate // what key signs with
	key      *ecdsa.PrivateKey
	number   []byte              // of key
	accepted []*x509.Certificate // ca first
}

// Load reads a secret file.
func Load(name string) (*Keys, error) {
	text, err := read(name, true)
	if err != nil {
		return nil, fmt.Errorf("secret file: %w", err)
	}
	k, err := parse(text)
	if err != nil {
		return nil, fmt.Errorf("secret file: %s %w", name, err)
	}
	return k, nil
}

// parse reads the content of a secret file.
func parse(text []byte) (*Keys, error) {
	list, err := blocks(text)
	if err != nil {
		return nil, err
	}
	k := &Keys{}
	var certs []*x509.Certificate
	for _, b := range list {
		key, err := privateKey(b)
		switch {
		case err != nil:
			return nil, err
		case key != nil:
			ec, ok := key.(*ecdsa.PrivateKey)
			if !ok {
				return nil, fault("its private key is not an EC key")
			}
			if k.key != nil && !k.key.Equal(ec) {
				return nil, fault("it contains more than one private key; keep only one")
			}
			k.key = ec
		case b.Type == "CERTIFICATE":
			cert, err := authority(b)
			if err != nil {
				return nil, err
			}
			certs = append(certs, cert)
		case b.Type == "EC PARAMETERS": // openssl ecparam writes them before the key, which has them, too
		default:
			return nil, fault("it contains an unexpected PEM block %q", b.Type)
		}
	}
	if k.key == nil {
		return nil, fault("it has no private key: ca.crt is for clients, and nodes need the secret file that was created with it")
	}
	if k.number, err = k.key.Bytes(); err != nil {
		return nil, fault("its private key can't be read")
	}
	return k, k.choose(certs)
}

// choose finds the certificate of the key; all are accepted.
func (k *Keys) choose(certs []*x509.Certificate) error {
	for _, c := range certs {
		if fits(c, k.key) && (k.ca == nil || c.NotAfter.After(k.ca.NotAfter)) {
			k.ca = c
		}
	}
	if k.ca == nil {
		return fault("none of its %d certificates matches its private key", len(certs))
	}
	k.accepted = []*x509.Certificate{k.ca}
	for _, c := range certs {
		if !c.Equal(k.ca) {
			k.accepted = append(k.accepted, c)
		}
	}
	return nil
}

// Derive makes a key of 32 bytes for what the label names. It is the same as long
// as the private key is, however the file writes it.
func (k *Keys) Derive(label string) []byte {
	key, err := hkdf.Key(sha256.New, k.number, nil, label, sha256.Size)
	if err != nil {
		panic("secret: " + err.Error()) // the sizes are constant
	}
	return key
}

// BackupKey encrypts the secrets in one backup.
type BackupKey struct {
	Fingerprint string `json:"fingerprint"` // of the CA, so that operators can find the secret file
	Key         []byte `json:"key"`
}

// BackupKey derives the key of a backup. Ids are random, so a former administrator
// has no key for later backups. The label is part of the backup format.
func (k *Keys) BackupKey(backupID string) BackupKey {
	return BackupKey{Fingerprint: Fingerprint(k.ca), Key: k.Derive("backup " + backupID)}
}

// CA is the certificate that the private key signs with.
func (k *Keys) CA() *x509.Certificate { return k.ca }

// Accepted are all CA certificates of the file, CA first.
func (k *Keys) Accepted() []*x509.Certificate { return append([]*x509.Certificate(nil), k.accepted...) }

// accepts tells whether what a CA signed is accepted.
func (k *Keys) accepts(ca *x509.Certificate) bool {
	return slices.ContainsFunc(k.accepted, func(c *x509.Certificate) bool { return c.Equal(ca) })
}

// Format keeps the private key out of everything that is printed.
func (k *Keys) Format(w fmt.State, _ rune) {
	_, _ = io.WriteString(w, "[keys of "+Fingerprint(k.ca)+"]")
}

// Fingerprint is a short name of a certificate, for people to compare: the begin
// of the SHA-256 that openssl shows.
func Fingerprint(c *x509.Certificate) string {
	sum := sha256.Sum256(c.Raw)
	return hex.EncodeToString(sum[:8])
}

func pool(certs []*x509.Certificate) *x509.CertPool {
	p := x509.NewCertPool()
	for _, c := range certs {
		p.AddCert(c)
	}
	return p
}
