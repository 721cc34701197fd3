package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/textinput"
	"github.com/chroniklog/chronik/server/internal/mirror/schemacopy"
)

const (
	// tryTime limits one request to a registry, and maxRetryAfter the pause that it can ask for.
	tryTime       = 35 * time.Second
	maxRetryAfter = 10 * time.Second
)

// sourceAttempts, with their pauses, take about ten seconds.
const sourceAttempts = 10

// SourceRegistry is the registry that "schema import" reads. It shares no flag, variable or session with Remote, so
// Chronik's credentials cannot reach it.
type SourceRegistry struct {
	URL          string `arg:"" name:"url" help:"URL of the source registry, as in schema.registry.url. A comma-separated list is tried in order."`
	User         string `name:"source-user" xor:"source-credentials" placeholder:"NAME" help:"User or API key for the source. Prompts for the password unless --source-password-file is set."`
	PasswordFile string `name:"source-password-file" placeholder:"FILE" help:"File containing the password or API secret for --source-user."`
	TokenFile    string `name:"source-token-file" xor:"source-credentials" placeholder:"FILE" help:"File containing a bearer token for the source."`
	CA           string `name:"source-ca" placeholder:"FILE" help:"CA certificates for verifying the source. Default: the system's CAs."`
	Cert         string `name:"source-cert" and:"source-cert" placeholder:"FILE" help:"Client certificate for a source that requires mTLS."`
	Key          string `name:"source-key" and:"source-cert" placeholder:"FILE" help:"Private key for --source-cert."`
}

// read returns the content of the registry.
func (s SourceRegistry) read(ctx context.Context, streams Streams) (*schemacopy.Snapshot, error) {
	switch {
	case strings.Contains(s.URL, "@"), strings.Contains(s.User, ":"):
		return nil, usagef("passwords are not accepted on the command line: use --source-user NAME and --source-password-file")
	case strings.ContainsAny(s.URL, "?#"), len(textinput.List(s.URL)) == 0:
		return nil, usagef("pass a URL without a query, such as http://old-registry:8081")
	case s.PasswordFile != "" && s.User == "":
		return nil, usagef("--source-password-file requires --source-user")
	}
	config, err := s.tlsConfig(streams.Err)
	if err != nil {
		return nil, err
	}
	credentials, err := s.credentials(ctx, streams)
	if err != nil {
		return nil, err
	}
	var failures error
	for address := range strings.SplitSeq(addresses(s.URL, s.CA != "" || s.Cert != "", credentials != nil), ",") {
		api, err := client.Connect(address, client.Options{TLS: config, Credentials: credentials})
		if err != nil {
			return nil, usageError{err}
		}
		snapshot, err := readSource(ctx, api)
		api.Close()
		switch {
		case ctx.Err() != nil:
			return nil, errInterrupted
		case err == nil:
			return snapshot, nil
		}
		failures = errors.Join(failures, fmt.Errorf("source registry %s: %s", address, explainSourceError(err)))
	}
	return nil, failures
}

func readSource(ctx context.Context, api *client.Client) (*schemacopy.Snapshot, error) {
	retry := &schemacopy.Retry{Attempts: sourceAttempts, Timeout: tryTime, MaxRetryAfter: maxRetryAfter}
	reader := schemacopy.Reader{Registry: &client.Registry{Client: api, Retry: retry.Do}}
	snapshot, err := reader.Read(ctx)
	if err != nil {
		return nil, err
	}
	return snapshot, reader.ReadUnlisted(ctx, snapshot)
}

func (s SourceRegistry) tlsConfig(warnings io.Writer) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if s.CA != "" {
		text, err := readPEM(warnings, s.CA)
		if err != nil {
			return nil, fmt.Errorf("--source-ca: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("--source-ca: %s contains no PEM certificate", s.CA)
		}
	}
	if s.Cert != "" {
		pair, err := loadKeyPair(warnings, s.Cert, s.Key)
		if err != nil {
			return nil, fmt.Errorf("--source-cert and --source-key: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

func (s SourceRegistry) credentials(ctx context.Context, streams Streams) (client.Credentials, error) {
	switch {
	case s.TokenFile != "":
		token, err := readSecret("--source-token-file", s.TokenFile)
		return client.Bearer(token), err
	case s.PasswordFile != "":
		password, err := readSecret("--source-password-file", s.PasswordFile)
		return client.Basic(s.User, password), err
	case s.User != "":
		password, err := ask(ctx, streams, "Password for "+s.User+" at the source registry: ", true)
		if errors.Is(err, errNobody) {
			err = errors.New("cannot prompt for a password without a terminal: use --source-password-file")
		}
		return client.Basic(s.User, password), err
	}
	return nil, nil
}

func withTryTime(ctx context.Context, send func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, tryTime)
	defer cancel()
	return send(ctx)
}

// explainSourceError returns text, because the advice for the error itself would be about Chronik's connection flags.
func explainSourceError(err error) string {
	text := printable(err.Error())
	switch {
	case errors.Is(err, client.ErrPlaintext):
		return client.ErrPlaintext.Error() + ": use https://, or a tunnel to localhost"
	case errors.Is(err, client.ErrNoTLS):
		return client.ErrNoTLS.Error() + ": use http://"
	case errors.Is(err, client.ErrUntrusted):
		return text + "\npass its CA certificate with --source-ca"
	case errors.As(err, new(*net.DNSError)):
		return "cannot resolve the host name"
	case errors.Is(err, io.EOF):
		return "the connection was closed without a response: check the port, and whether it needs https://"
	case errors.Is(err, client.ErrNoNode):
		return "cannot connect: check the host and port"
	case client.IsStatus(err, http.StatusUnauthorized), client.IsStatus(err, http.StatusForbidden):
		return text + "\npass credentials that may read all subjects and settings, with --source-user or --source-token-file"
	case client.IsStatus(err, http.StatusNotFound):
		return text + "\ncheck the URL's path: Chronik has the API under /registry, and Apicurio under /apis/ccompat/v7"
	}
	return text
}

func loadKeyPair(warnings io.Writer, certFile, keyFile string) (tls.Certificate, error) {
	cert, err := readPEM(warnings, certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := readPEM(warnings, keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
