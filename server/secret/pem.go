package secret

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// maxFile bounds a file in bytes; revocation lists are the largest.
const maxFile = 16 << 20

// ErrFile: a file can't be used; the text says which and why.
var ErrFile = errors.New("can't be used")

// fault is an ErrFile with its cause.
func fault(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrFile, fmt.Errorf(format, args...))
}

// read reads a file within bounds. A file that must be private, and that
// everybody on the machine can read or change, is refused.
func read(name string, private bool) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	switch {
	case err != nil:
		return nil, err
	case info.IsDir():
		return nil, fmt.Errorf("%s %w", name, fault("it is a directory"))
	}
	text, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxFile {
		return nil, fmt.Errorf("%s %w", name, fault("it has more than %d bytes", maxFile))
	}
	// Who takes ca.crt for the secret file has another fault to mend.
	if private && info.Mode().Perm()&0o006 != 0 && bytes.Contains(text, []byte("PRIVATE KEY-----")) {
		return nil, fmt.Errorf("%s %w", name, fault("every user on this machine can read or change it (mode %04o); run: "+
			"chmod 600 %s (in Kubernetes, set defaultMode: 0440 on the Secret's volume)", info.Mode().Perm(), name))
	}
	return text, nil
}

// blocks returns the PEM blocks of a file, at least one. A damaged block is an error, unless the
// damage is in its BEGIN line: that makes it text around the blocks, which only causes a warning at startup.
func blocks(text []byte) ([]*pem.Block, error) {
	if bytes.HasPrefix(text, []byte("\xff\xfe")) || bytes.HasPrefix(text, []byte("\xfe\xff")) {
		return nil, fault("it is UTF-16, which PowerShell's > writes: save it as UTF-8")
	}
	clean, damage := textinput.PEM(text)
	begins := bytes.Count(append([]byte("\n"), clean...), []byte("\n-----BEGIN "))
	var list []*pem.Block
	for {
		var b *pem.Block
		if b, clean = pem.Decode(clean); b == nil {
			break
		}
		list = append(list, b)
	}
	switch {
	case begins == 0:
		return nil, fault("it is not PEM: it has no -----BEGIN …----- line")
	case len(list) < begins:
		return nil, fault("%w", damage)
	}
	return list, nil
}

// certificate reads a block of that type.
func certificate(b *pem.Block) (*x509.Certificate, error) {
	cert, err := x509.ParseCertificate(b.Bytes)
	if err != nil {
		return nil, fault("a certificate in it: %w", err)
	}
	return cert, nil
}

// authority reads a block that must be a CA certificate.
func authority(b *pem.Block) (*x509.Certificate, error) {
	cert, err := certificate(b)
	if err != nil {
		return nil, err
	}
	if !cert.BasicConstraintsValid || !cert.IsCA || cert.KeyUsage != 0 && cert.KeyUsage&x509.KeyUsageCertSign == 0 {
		return nil, fault("its certificate %q is not a CA certificate", cert.Subject)
	}
	return cert, nil
}

// public is what every kind of public key can do.
type public interface{ Equal(crypto.PublicKey) bool }

// fits tells whether a certificate is the key's.
func fits(cert *x509.Certificate, key crypto.Signer) bool {
	pub, ok := cert.PublicKey.(public)
	return ok && pub.Equal(key.Public())
}

// privateKey reads a block that is a private key; nil if it is something else.
func privateKey(b *pem.Block) (crypto.Signer, error) {
	var key any
	var err error
	switch {
	case b.Type == "ENCRYPTED PRIVATE KEY", b.Headers["DEK-Info"] != "":
		return nil, fault("its private key has a passphrase: remove it with openssl pkey")
	case b.Type == "PRIVATE KEY":
		key, err = x509.ParsePKCS8PrivateKey(b.Bytes)
	case b.Type == "EC PRIVATE KEY":
		key, err = x509.ParseECPrivateKey(b.Bytes)
	case b.Type == "RSA PRIVATE KEY":
		key, err = x509.ParsePKCS1PrivateKey(b.Bytes)
	default:
		return nil, nil
	}
	if err != nil {
		return nil, fault("its private key can't be read") // the error might quote it
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fault("its private key can't sign")
	}
	return signer, nil
}
