package client

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"

	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// Open returns an [App] for the nodes in CHRONIK_SERVER, by default [DefaultServer]. It does not connect.
//
// CHRONIK_CA names a file of CA certificates, and makes https the default scheme. The credentials are CHRONIK_USER with
// CHRONIK_PASSWORD, or else CHRONIK_TOKEN. CHRONIK_PASSWORD_FILE and CHRONIK_TOKEN_FILE name files instead, which are
// read for each request, so that they can be replaced.
func Open(o AppOptions) (*App, error) {
	var access Options
	addresses := textinput.List(cmp.Or(os.Getenv("CHRONIK_SERVER"), strings.TrimPrefix(DefaultServer, "http://")))
	if file := os.Getenv("CHRONIK_CA"); file != "" {
		pem, err := readText(file)
		if err != nil {
			return nil, fmt.Errorf("CHRONIK_CA: %w", err)
		}
		access.TLS = &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
		if !access.TLS.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("CHRONIK_CA: %s contains no certificate: use the cluster's ca.crt", file)
		}
		for i, address := range addresses {
			if !strings.Contains(address, "://") {
				addresses[i] = "https://" + address
			}
		}
	}
	var err error
	access.Credentials, err = environmentCredentials()
	if err != nil {
		return nil, err
	}
	c, err := Connect(strings.Join(addresses, ","), access)
	if err != nil {
		return nil, err
	}
	return NewApp(c, o), nil
}

func environmentCredentials() (Credentials, error) {
	user, variable, with := os.Getenv("CHRONIK_USER"), "CHRONIK_TOKEN", Bearer
	if user != "" {
		variable, with = "CHRONIK_PASSWORD", func(password string) Credentials { return Basic(user, password) }
	}
	secret, file := os.Getenv(variable), os.Getenv(variable+"_FILE")
	switch {
	case secret != "":
		return with(strings.TrimRight(secret, "\r\n")), nil
	case file == "" && user != "":
		return nil, fmt.Errorf("%w: CHRONIK_USER requires CHRONIK_PASSWORD or CHRONIK_PASSWORD_FILE", ErrArgument)
	case file == "":
		return nil, nil
	}
	fromFile := func(state *tls.ConnectionState) (string, error) {
		text, err := readText(file)
		if err != nil {
			return "", fmt.Errorf("%s_FILE: %w", variable, err)
		}
		secret := strings.TrimRight(string(text), "\r\n")
		if secret == "" { // This is retried, unlike a 401, so a file can be rewritten in place.
			return "", fmt.Errorf("%s_FILE: %s is empty", variable, file)
		}
		return with(secret)(state)
	}
	_, err := fromFile(nil)
	return fromFile, err
}

func readText(file string) ([]byte, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	return textinput.UTF8(text)
}
