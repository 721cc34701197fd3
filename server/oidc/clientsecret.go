package oidc

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// maxSecret is the longest client secret, in bytes: what is longer is another file.
const maxSecret = 4 << 10

// ErrClientSecret: the file with the client secret can't be used.
var ErrClientSecret = errors.New("the identity provider's client secret file")

// ReadClientSecret reads what a provider gives an application to prove itself by. Line
// breaks at its end don't count.
func ReadClientSecret(name string) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrClientSecret, err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrClientSecret, err)
	}
	if info.Mode().IsRegular() && info.Mode().Perm()&0o006 != 0 {
		return "", fmt.Errorf("%w: every user on this machine can read or change %s (mode %04o); run: chmod 600 %[2]s (in Kubernetes, "+
			"set defaultMode: 0440 on the Secret's volume)", ErrClientSecret, name, info.Mode().Perm())
	}
	text, err := io.ReadAll(io.LimitReader(f, maxSecret+1))
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrClientSecret, err)
	}
	secret, ok := textinput.Line(text)
	if !ok || len(text) > maxSecret {
		return "", fmt.Errorf("%w: %s: expected one line of at most %d bytes", ErrClientSecret, name, maxSecret)
	}
	return secret, nil
}
