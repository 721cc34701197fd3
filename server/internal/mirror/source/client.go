// Package source connects to the cluster and the schema registry that a mirror copies.
package source

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/chroniklog/chronik/server/internal/base/textinput"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

const (
	// MaxBatch is the size of the largest batch that is copied.
	MaxBatch = 64 << 20
	// maxResponse is higher, so that an oversized batch stops only its partition.
	maxResponse = 256 << 20
	dialTimeout = 5 * time.Second
	// RequestTimeout is how long a request to the source may make no progress.
	RequestTimeout = 15 * time.Second
	clientID       = "chronik-mirror"
)

// Dial opens a connection to HOST:PORT, if the operator allows it.
type Dial func(ctx context.Context, address string) (net.Conn, error)

// Client is a client of the source's brokers. It connects on first use.
type Client struct {
	*kgo.Client
	received atomic.Int64 // bytes, on all connections
	seeds    seeds
}

// Connect returns a client, or an ErrInvalid if the credentials are unusable.
func Connect(s *mirrorspec.Settings, known Known, dial Dial, extra ...kgo.Opt) (*Client, error) {
	c, err := NewConnector(s, dial)
	if err != nil {
		return nil, err
	}
	return c.Connect(known, extra...)
}

// Connector makes clients that share their OAuth tokens. It is safe for concurrent use.
type Connector struct {
	seeds []string
	dial  Dial
	tls   *tls.Config    // nil for plaintext
	login sasl.Mechanism // nil for none
}

// NewConnector returns an ErrInvalid if the credentials are unusable.
func NewConnector(s *mirrorspec.Settings, dial Dial) (*Connector, error) {
	if err := s.CheckCredentials(); err != nil {
		return nil, err
	}
	config, err := tlsConfig("source", s.SourceCredentials())
	if err != nil {
		return nil, err
	}
	if !s.SourceTLS {
		config = nil
	}
	login, err := loginOf(s, dial)
	if err != nil {
		return nil, err
	}
	return &Connector{seeds: s.Source, dial: dial, tls: config, login: login}, nil
}

// Connect returns a client with its own connections.
func (c *Connector) Connect(known Known, extra ...kgo.Opt) (_ *Client, err error) {
	client := &Client{seeds: seeds{listed: c.seeds, choosing: make(chan struct{}, 1)}}
	client.seeds.known.Store(&known)
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := c.dial(ctx, address)
		if err != nil {
			return nil, err
		}
		return newProgressConn(conn, &client.received), nil
	}
	opts := []kgo.Opt{
		kgo.SeedBrokers(c.seeds...), kgo.ClientID(clientID), kgo.DisableClientMetrics(), kgo.BrokerMaxReadBytes(maxResponse),
		kgo.RequestRetries(max(3, 2*len(c.seeds))), kgo.MetadataMinAge(100 * time.Millisecond), kgo.RequestTimeoutOverhead(RequestTimeout),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }), kgo.RetryTimeout(RequestTimeout),
		kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) {
			return dialBroker(ctx, dial, address, c.tls)
		}),
	}
	if c.login != nil {
		opts = append(opts, kgo.SASL(c.login))
	}
	client.Client, err = kgo.NewClient(append(opts, extra...)...)
	if err != nil {
		return nil, mirrorspec.Invalidf("source: %v", err)
	}
	return client, nil
}

func dialBroker(ctx context.Context, dial Dial, address string, config *tls.Config) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := dial(ctx, address)
	if err != nil || config == nil {
		return conn, err
	}
	config = config.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address) // dial has parsed it
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("TLS handshake with %s: %w", address, err), conn.Close())
	}
	return secured, nil
}

// RegistryClient returns a client for the source's schema registry.
func RegistryClient(s *mirrorspec.Settings, dial Dial) (*http.Client, error) {
	config, err := tlsConfig("schemas", s.SchemasCredentials())
	if err != nil {
		return nil, err
	}
	return httpClient(config, dial), nil
}

// httpClient uses no proxy and follows no redirect, which could take the password elsewhere.
func httpClient(config *tls.Config, dial Dial) *http.Client {
	return &http.Client{
		Timeout:       time.Minute,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			TLSClientConfig: config, TLSHandshakeTimeout: dialTimeout, IdleConnTimeout: time.Minute, MaxIdleConnsPerHost: 8,
			DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
				return dialBroker(ctx, dial, address, nil)
			},
		},
	}
}

func tlsConfig(prefix string, c mirrorspec.Credentials) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CA != "" {
		config.RootCAs = x509.NewCertPool()
		if pem, damage := textinput.PEM([]byte(c.CA)); damage != nil || !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, mirrorspec.Invalidf("%s_ca must be the text of one or more PEM certificates, not a path or a Java keystore", prefix)
		}
	}
	if c.Cert != "" {
		cert, _ := textinput.PEM([]byte(c.Cert)) // X509KeyPair reports what is unusable
		key, _ := textinput.PEM([]byte(c.Key))
		pair, err := tls.X509KeyPair(cert, key)
		if err != nil {
			return nil, mirrorspec.Invalidf("%[1]s_cert and %[1]s_key must be a PEM certificate and its unencrypted key: %v", prefix, err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}
