package oidc

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// maxFile bounds the CA file and the token file, in bytes.
const maxFile = 1 << 20

// newClient makes a client for one request to the provider, with the CA file as it is
// now. It follows redirects only within the same scheme, host and port, so a token
// reaches no other server.
func (p *Provider) newClient(token string) (*http.Client, error) {
	base := http.DefaultTransport.(*http.Transport).Clone()
	base.DisableKeepAlives = true
	if p.o.CAFile != "" {
		roots, err := ReadCA(p.o.CAFile)
		if err != nil {
			return nil, err
		}
		base.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}
	return &http.Client{
		Timeout: askTimeout, Transport: transport{base, token},
		CheckRedirect: func(r *http.Request, via []*http.Request) error {
			if len(via) > 3 || r.URL.Host != via[0].URL.Host || r.URL.Scheme != via[0].URL.Scheme {
				return fmt.Errorf("it redirects to %.200s", r.URL.Host)
			}
			return nil
		},
	}, nil
}

// discoveryClient is newClient for the discovery document or the keys at address.
func (p *Provider) discoveryClient(address string) (*http.Client, error) {
	if !p.getsToken(address) {
		return p.newClient("")
	}
	token, err := ReadToken(p.o.TokenFile)
	if err != nil {
		return nil, err
	}
	return p.newClient(token)
}

// getsToken reports whether the token may be sent to the issuer's discovery or key
// endpoint at address. Kubernetes serves keys under the API server's IP address, not the
// issuer's name; such a host must have a certificate from the CA file.
func (p *Provider) getsToken(address string) bool {
	to, err := url.Parse(address)
	if p.o.TokenFile == "" || err != nil || to.Scheme != "https" {
		return false
	}
	issuer, err := url.Parse(p.o.Issuer)
	return err == nil && issuer.Scheme == "https" && (p.o.CAFile != "" || hostPort(to) == hostPort(issuer))
}

// hostPort is the host and port of an https URL, in a form that can be compared.
func hostPort(u *url.URL) string { return strings.TrimSuffix(strings.ToLower(u.Host), ":443") }

// transport adds the token, if there is one, and truncates responses that are too long.
type transport struct {
	base  *http.Transport
	token string
}

// RoundTrip implements http.RoundTripper.
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if t.token != "" {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+t.token)
	}
	resp, err := t.base.RoundTrip(r)
	if err == nil && resp.StatusCode == http.StatusSwitchingProtocols { // its body ignores the timeout
		_ = resp.Body.Close()
		return nil, errors.New("unexpected response 101 Switching Protocols")
	}
	if err == nil {
		resp.Body = struct {
			io.Reader
			io.Closer
		}{io.LimitReader(resp.Body, maxAnswer), resp.Body}
	}
	return resp, err
}

// ReadCA reads the CA certificates to trust for the provider.
func ReadCA(name string) (*x509.CertPool, error) {
	text, err := readFile(name)
	if err != nil {
		return nil, fmt.Errorf("read the identity provider's CA file: %w", err)
	}
	text, damage := textinput.PEM(text)
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		cause := cmp.Or(damage, errors.New("expected PEM, beginning with -----BEGIN CERTIFICATE-----"))
		return nil, fmt.Errorf("%s has no certificate: %w", name, cause)
	}
	return roots, nil
}

// ReadToken reads the bearer token for the provider's discovery and key endpoints. The
// file's mode is not checked, because Kubernetes chooses it.
func ReadToken(name string) (string, error) {
	text, err := readFile(name)
	if err != nil {
		return "", fmt.Errorf("read the identity provider's token file: %w", err)
	}
	line, _ := textinput.Line(text)
	token := strings.TrimSpace(line)
	if token == "" || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", fmt.Errorf("%s: expected one line with only the token", name)
	}
	return token, nil
}

// readFile reads a file of at most maxFile bytes.
func readFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err == nil && len(text) > maxFile {
		err = fmt.Errorf("%s is larger than %d bytes", name, maxFile)
	}
	return text, err
}
