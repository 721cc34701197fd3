package oidc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"

	"github.com/chroniklog/chronik/server/http1"
)

const (
	// askEvery is the least time between two questions for the provider's keys, and
	// firstEvery the same until it has answered once.
	askEvery   = time.Minute
	firstEvery = 5 * time.Second
	// keptFor is how long keys are used without a question whether they still hold.
	keptFor    = time.Hour
	askTimeout = 10 * time.Second
	maxAnswer  = 1 << 20 // bytes
)

// algorithms are those whose signatures are accepted. None has a key that both
// sides know: that would be the public one.
var algorithms = [...]jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.ES256, jose.ES384, jose.ES512, jose.PS256, jose.PS384, jose.PS512,
}

// issuer is what the provider has told of itself.
type issuer struct {
	endpoint oauth2.Endpoint
	style    oauth2.AuthStyle // how it takes a client secret
	keys     []jose.JSONWebKey
	at       time.Time
}

// keys prove signatures by the provider's keys.
type keys struct{ p *Provider }

var errNoKey = errors.New("no key of the identity provider proves its signature")

// VerifySignature implements oidc.KeySet.
func (k keys) VerifySignature(ctx context.Context, jwt string) ([]byte, error) {
	jws, err := jose.ParseSignedCompact(jwt, algorithms[:])
	if err != nil {
		return nil, err
	}
	now := k.p.known.Load()
	payload, proved := now.proves(jws)
	if proved {
		if k.p.o.Now().Sub(now.at).Abs() >= keptFor {
			k.p.refresh() // nobody waits for it
		}
		return payload, nil
	}
	asking := k.p.refresh()
	if asking == nil {
		return nil, errNoKey
	}
	http1.Leave(ctx) // others must not wait for the provider
	select {
	case <-asking:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if payload, proved = k.p.known.Load().proves(jws); !proved {
		return nil, errNoKey
	}
	return payload, nil
}

func (i *issuer) proves(jws *jose.JSONWebSignature) (payload []byte, ok bool) {
	if i == nil || len(jws.Signatures) != 1 {
		return nil, false
	}
	h := jws.Signatures[0].Header
	for _, key := range i.keys {
		if h.KeyID != "" && key.KeyID != h.KeyID || key.Algorithm != "" && key.Algorithm != h.Algorithm {
			continue
		}
		if payload, err := jws.Verify(key); err == nil {
			return payload, true
		}
	}
	return nil, false
}

// refresh begins to ask the provider; nil: it was asked just now. What it returns
// is closed at the end.
func (p *Provider) refresh() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	every := askEvery
	if p.known.Load() == nil {
		every = firstEvery
	}
	now := p.o.Now()
	switch {
	case p.asking != nil:
		return p.asking
	case p.ctx.Err() != nil, !p.asked.IsZero() && now.Sub(p.asked).Abs() < every:
		return nil
	}
	done := make(chan struct{})
	p.asked, p.asking = now, done
	p.running.Go(func() {
		told, err := p.ask()
		if err == nil {
			p.known.Store(told)
		} else if p.ctx.Err() == nil {
			p.complain("the identity provider can't be asked for its keys; others log in as before", err)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.asking = nil
		close(done)
	})
	return done
}

// ask reads what the provider tells of itself.
func (p *Provider) ask() (*issuer, error) {
	ctx, cancel := context.WithTimeout(p.ctx, askTimeout)
	defer cancel()
	found, err := oidc.NewProvider(oidc.ClientContext(ctx, p.client), p.o.Issuer)
	if err != nil {
		return nil, err
	}
	var more struct {
		Keys    string   `json:"jwks_uri"`
		Methods []string `json:"token_endpoint_auth_methods_supported"`
	}
	if err := found.Claims(&more); err != nil {
		return nil, err
	}
	// To try both would use the code up.
	told := &issuer{endpoint: found.Endpoint(), style: oauth2.AuthStyleInHeader, at: p.o.Now()}
	if len(more.Methods) > 0 && !slices.Contains(more.Methods, "client_secret_basic") {
		told.style = oauth2.AuthStyleInParams
	}
	for _, at := range []string{more.Keys, told.endpoint.AuthURL, told.endpoint.TokenURL} {
		if at != "" && !private(at) {
			return nil, fmt.Errorf("it names %.200q, which others could read and change: want https", at)
		}
	}
	told.keys, err = p.fetch(ctx, more.Keys)
	return told, err
}

// private tells whether nobody stands between us and a URL.
func private(address string) bool {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return false
	}
	ip := net.ParseIP(u.Hostname())
	return u.Scheme == "https" || u.Scheme == "http" && (u.Hostname() == "localhost" || ip != nil && ip.IsLoopback())
}

func (p *Provider) fetch(ctx context.Context, from string) ([]jose.JSONWebKey, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, from, nil)
	if err != nil {
		return nil, err
	}
	resp, err := p.client.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("its keys: %s", resp.Status)
	}
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.NewDecoder(resp.Body).Decode(&set); err != nil {
		return nil, fmt.Errorf("its keys: %w", err)
	}
	var usable []jose.JSONWebKey
	for _, raw := range set.Keys {
		var key jose.JSONWebKey // of a kind that we may not know
		if json.Unmarshal(raw, &key) == nil && key.IsPublic() && key.Use != "enc" {
			usable = append(usable, key)
		}
	}
	if len(usable) == 0 {
		return nil, errors.New("it has no keys that can be used")
	}
	return usable, nil
}

// newClient makes what talks to the provider: never for long, nor to other hosts
// than those that it has named.
func newClient() *http.Client {
	base := http.DefaultTransport.(*http.Transport).Clone()
	return &http.Client{
		Timeout: askTimeout, Transport: bounded{base},
		CheckRedirect: func(r *http.Request, via []*http.Request) error {
			if len(via) > 3 || r.URL.Host != via[0].URL.Host || r.URL.Scheme != via[0].URL.Scheme {
				return fmt.Errorf("it redirects to %.200s", r.URL.Host)
			}
			return nil
		},
	}
}

// bounded ends answers that are too long.
type bounded struct{ *http.Transport }

// RoundTrip implements http.RoundTripper.
func (b bounded) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := b.Transport.RoundTrip(r)
	if err == nil {
		resp.Body = struct {
			io.Reader
			io.Closer
		}{io.LimitReader(resp.Body, maxAnswer), resp.Body}
	}
	return resp, err
}
