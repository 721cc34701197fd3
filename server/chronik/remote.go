package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/textinput"
	"github.com/chroniklog/chronik/server/secret"
	"github.com/chroniklog/chronik/server/security"
)

// Remote are the flags of every command that talks to a node.
type Remote struct {
	Server       string `name:"server" env:"CHRONIK_SERVER" default:"127.0.0.1:8080" group:"Connection flags:" help:"HTTP address of any node. Separate several addresses with commas."`
	CA           string `name:"ca" env:"CHRONIK_CA" placeholder:"FILE" group:"Connection flags:" help:"CA certificates for verifying nodes. Default: ca.crt next to --secret-file, otherwise the system's CAs."`
	User         string `name:"user" env:"CHRONIK_USER" placeholder:"NAME" group:"Connection flags:" help:"Authenticate as this user. Prompts for the password unless --password-file is set."`
	PasswordFile string `name:"password-file" env:"CHRONIK_PASSWORD_FILE" placeholder:"FILE" group:"Connection flags:" help:"File containing the password for --user."`
	TokenFile    string `name:"token-file" env:"CHRONIK_TOKEN_FILE" placeholder:"FILE" group:"Connection flags:" help:"File containing an API token."`
	SecretFile   string `name:"secret-file" env:"CHRONIK_SECRET_FILE" placeholder:"FILE" group:"Connection flags:" help:"Authenticate with the cluster's secret file, which has all permissions."`
	Output       string `name:"output" short:"o" enum:"${outputs=text,json}" default:"text" help:"Output format, one of ${enum}."`

	// given are the flags of the command line: they win over the environment.
	given map[string]bool
}

// JSON says whether the output is for programs.
func (r Remote) JSON() bool { return r.Output == "json" }

// remote is how run finds the flags of a command.
func (r *Remote) remote() *Remote { return r }

// credential is the way in which somebody proves who he is.
type credential string

const (
	byNothing  credential = ""
	byPassword credential = "user"
	byToken    credential = "token-file"
	bySecret   credential = "secret-file"
	byLogin    credential = "login" // one that "chronik login" has kept
)

// credential chooses among what is given. The environment of a node has its secret
// file, too: whoever is named there comes first.
func (r Remote) credential() (credential, error) {
	var given, set []credential
	for _, c := range []struct {
		by    credential
		value string
	}{{byPassword, r.User}, {byToken, r.TokenFile}, {bySecret, r.SecretFile}} {
		if c.value != "" && r.given[string(c.by)] {
			given = append(given, c.by)
		} else if c.value != "" {
			set = append(set, c.by)
		}
	}
	switch {
	case len(given) > 1:
		return byNothing, usagef("--%s and --%s cannot be used together", given[0], given[1])
	case len(given) == 1:
		return given[0], nil
	case len(set) == 0, set[0] == bySecret && strings.Contains(r.Server, "http://"): // it needs TLS
		return byNothing, nil
	}
	return set[0], nil
}

// way is how a command comes to nodes.
type way struct {
	server string // addresses with their schemes
	client.Options
	by       credential
	ca       []byte // PEM that nodes are known by; empty: the system's
	copiedCA bool   // ca is a kept login's copy, which a rotation may have retired
	password string // of byPassword
}

// client returns a client of the nodes at --server.
func (r Remote) client(ctx context.Context, streams Streams) (*client.Client, error) {
	w, err := r.way(ctx, streams)
	if err != nil {
		return nil, err
	}
	return w.client(w.server)
}

func (w *way) client(server string) (*client.Client, error) {
	connect := func() (*client.Client, error) { return client.Connect(server, w.Options) }
	if w.TLS == nil && w.Credentials == nil {
		connect = func() (*client.Client, error) { return client.New(server) }
	}
	c, err := connect()
	if err != nil {
		return nil, usageError{err}
	}
	return c, nil
}

// trust is a way as nobody in particular.
func (r Remote) trust(warnings io.Writer) (w *way, err error) {
	w = &way{server: r.Server}
	w.ca, err = r.authorities(warnings)
	w.know()
	return w, err
}

// know has nodes known by w.ca.
func (w *way) know() {
	if len(w.ca) > 0 {
		w.TLS = &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
		w.TLS.RootCAs.AppendCertsFromPEM(w.ca)
	}
}

// way reads what the flags name, and asks for a password if it takes one.
func (r Remote) way(ctx context.Context, streams Streams) (*way, error) {
	by, err := r.credential()
	if err != nil {
		return nil, err
	}
	w, err := r.trust(streams.Err)
	if err != nil {
		return nil, err
	}
	w.by = by
	secure := by == bySecret
	if by == byNothing {
		if kept := findLogin(r.Server); kept != nil {
			secure = strings.HasPrefix(kept.Server, "https://")
			w.by, w.Credentials = byLogin, client.Bearer(kept.Token)
			if len(w.ca) == 0 {
				if w.ca, w.copiedCA, err = kept.authorities(streams.Err); err != nil {
					return nil, err
				}
				w.know()
			}
		}
	}
	w.server = addresses(r.Server, secure || len(w.ca) > 0, w.by != byNothing)
	switch by {
	case byPassword:
		if w.password, err = r.password(ctx, streams); err != nil {
			return nil, err
		}
		w.Credentials = client.Basic(r.User, w.password)
		if r.hasPasswordFile() {
			basic := func(password string) client.Credentials { return client.Basic(r.User, password) }
			w.reread(streams.Err, "--password-file", r.PasswordFile, w.password, basic)
		}
	case byToken:
		token, err := readSecret("--token-file", r.TokenFile)
		if err != nil {
			return nil, err
		}
		w.reread(streams.Err, "--token-file", r.TokenFile, token, client.Bearer)
	case bySecret:
		return w, w.root(r.SecretFile)
	}
	return w, nil
}

// root has requests prove the secret file, connection by connection.
func (w *way) root(file string) error {
	if strings.Contains(w.server, "http://") {
		return usagef("--secret-file requires TLS: use https:// in --server, or omit the scheme")
	}
	keys, err := secret.Load(file)
	if err != nil {
		return err
	}
	if w.TLS == nil {
		w.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
	}
	for _, c := range keys.Accepted() {
		w.TLS.RootCAs.AddCert(c)
	}
	// A node proves by this name that it has the file, too, whatever its address is
	// and whatever certificate it shows others.
	w.TLS.ServerName, w.TLS.MinVersion = secret.NodeName, tls.VersionTLS13
	key := keys.Derive("root")
	w.Credentials = func(state *tls.ConnectionState) (string, error) {
		if state == nil {
			return "", client.ErrPlaintext
		}
		proof, err := security.RootProof(key, state)
		return "Chronik-Root " + proof, err
	}
	return nil
}

// caFile is the file of CA certificates; empty if the flags name none.
func (r Remote) caFile() string {
	if r.CA == "" && r.SecretFile != "" {
		return beside(r.SecretFile)
	}
	return r.CA
}

// authorities are the CA certificates that nodes are known by, and nothing else of
// their file; none: the system's.
func (r Remote) authorities(warnings io.Writer) ([]byte, error) {
	file := r.caFile()
	if file == "" {
		return nil, nil
	}
	text, err := readPEM(warnings, file)
	if r.CA == "" && err != nil { // the secret file has them, too
		if text, err = readPEM(warnings, r.SecretFile); err != nil {
			return nil, nil // whoever comes by it is told
		}
	}
	if err != nil {
		return nil, fmt.Errorf("--ca: %w", err)
	}
	var retired []*x509.Certificate // a stale ca.crt must not let an old secret file impersonate a node
	if keys, err := secret.Load(r.SecretFile); err == nil && r.CA == "" {
		retired = secret.Retired(r.SecretFile, keys)
	}
	var certificates bytes.Buffer
	for {
		var b *pem.Block
		if b, text = pem.Decode(text); b == nil {
			break
		}
		if c, err := x509.ParseCertificate(b.Bytes); err == nil && b.Type == "CERTIFICATE" && !slices.ContainsFunc(retired, c.Equal) {
			_ = pem.Encode(&certificates, &pem.Block{Type: b.Type, Bytes: b.Bytes}) // a buffer takes everything
		}
	}
	if certificates.Len() == 0 && r.CA != "" {
		return nil, fmt.Errorf("--ca: %s contains no certificate: use the ca.crt that \"chronik secret new\" wrote", file)
	}
	return certificates.Bytes(), nil
}

// addresses gives those without a scheme one: https where the nodes are known by
// their CA, and where credentials would go to another machine.
func addresses(server string, known, credentials bool) string {
	list := textinput.List(server)
	secure := known
	for _, a := range list {
		secure = secure || credentials && !local(a)
	}
	for i, a := range list {
		if secure && !strings.Contains(a, "://") {
			a = "https://" + a
		}
		list[i] = a
	}
	return strings.Join(list, ",")
}

// local tells whether an address names this machine.
func local(address string) bool {
	if _, rest, ok := strings.Cut(address, "://"); ok {
		address = rest
	}
	u, err := url.Parse("//" + strings.TrimSpace(address))
	if err != nil {
		return false
	}
	host := u.Hostname()
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && ip.IsLoopback()
}

// whichCA ends the advice for a certificate that is not trusted.
const whichCA = "; it is next to the secret file on each node. If the node has --tls-cert, use the CA that issued that certificate"

// advise tells how to go on at the command line after an error; empty: the error
// says enough.
func (r Remote) advise(err error) string {
	by, cerr := r.credential()
	if cerr != nil {
		return ""
	}
	if by == byNothing && findLogin(r.Server) != nil {
		by = byLogin
	}
	var problem *client.Problem
	var stranger x509.UnknownAuthorityError
	switch untrusted := errors.As(err, &stranger); {
	case untrusted && by == bySecret:
		return r.SecretFile + " is not the secret file of that cluster, or a proxy terminates TLS: connect directly to a node"
	case untrusted && r.CA == "" && by == byLogin:
		return "the saved session has expired, or the cluster has a new CA: log in again with \"chronik login --ca ca.crt\""
	case untrusted && r.CA == "":
		return "pass the cluster's ca.crt with --ca or CHRONIK_CA" + whichCA
	case untrusted:
		return "check that " + r.CA + " is the ca.crt of that cluster" + whichCA
	case errors.Is(err, client.ErrNoTLS) && by == byLogin:
		return "the saved session for this address selects TLS: if it is from an earlier node, run \"chronik logout\""
	case !errors.As(err, &problem):
		return wrongPort(r.Server, err)
	}
	code := problem.Code
	if problem.RegistryCode != 0 && problem.Status == http.StatusUnauthorized {
		if code = "invalid_credentials"; by == byNothing {
			code = "unauthenticated"
		}
	}
	switch code {
	case "unauthenticated":
		return "log in with \"chronik login\", or authenticate with --user, --token-file or --secret-file"
	case "credentials_expired", "invalid_credentials":
		switch by {
		case byLogin:
			return "the saved session has expired or was revoked: log in again with \"chronik login\""
		case byToken:
			return "create a new token with \"chronik token create\""
		case bySecret:
			return r.SecretFile + " is not the secret file of that cluster: compare the output of \"chronik secret check\" here and on a node"
		}
		return "an administrator can reset the password with: chronik user alter " + shellWord(r.User) + " --new-password"
	case "not_found":
		if problem.Detail == releasedAuthDisabled {
			return "authentication is not enabled: start the nodes with --secret-file"
		}
		if regexp.MustCompile(`no operation has the path \S*/[/;]`).MatchString(problem.Detail) {
			return "a name in the command is empty"
		}
		if strings.Contains(problem.Detail, "no operation has the path") {
			return "that node runs an earlier release, which does not support this command: upgrade it first"
		}
	case "tls_required":
		return "use https:// in --server, and pass the cluster's ca.crt with --ca"
	}
	return ""
}

// wrongPort gives advice if a request failed at the default port of the Kafka or peer listener.
func wrongPort(server string, err error) string {
	if !errors.Is(err, client.ErrNoNode) && !errors.Is(err, client.ErrNoTLS) && !errors.Is(err, io.EOF) && !errors.As(err, new(*url.Error)) {
		return ""
	}
	for _, address := range textinput.List(server) {
		scheme, rest, found := strings.Cut(address, "://")
		if scheme += "://"; !found {
			scheme, rest = "", address
		}
		u, err := url.Parse("//" + rest)
		if err != nil {
			continue
		}
		if listener, ok := map[string]string{"9092": "Kafka", "7070": "peer"}[u.Port()]; ok {
			return fmt.Sprintf("%s is the default %s port, but this command uses the HTTP API: try --server %s",
				u.Port(), listener, shellWord(scheme+net.JoinHostPort(u.Hostname(), "8080")))
		}
	}
	return ""
}
