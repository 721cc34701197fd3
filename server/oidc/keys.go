package oidc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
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
	// firstEvery the same after a fetch that failed.
	askEvery   = time.Minute
	firstEvery = 5 * time.Second
	// keptFor is how long keys are used without a question whether they still hold.
	keptFor = time.Hour
	// maxBackdating is how far a JWT's iat is assumed to precede its signing at most.
	maxBackdating = 10 * time.Minute
	askTimeout    = 10 * time.Second
	maxAnswer     = 1 << 20 // bytes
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
	at       time.Time // when the fetch began
}

var errNoKey = errors.New("no key of the identity provider proves its signature")

// checkSignature verifies a JWT with the provider's keys, and fetches them if none fits.
// It returns ErrUnavailable if the key may be one that this node could not fetch yet.
// force lifts the limit on fetches.
func (p *Provider) checkSignature(ctx context.Context, jwt string, issued time.Time, force bool) error {
	jws, err := jose.ParseSignedCompact(jwt, algorithms[:])
	if err != nil {
		return err
	}
	if len(jws.Signatures) != 1 || len(jws.Signatures[0].Signature) == 0 {
		return errors.New("it is not signed")
	}
	arrived, known := p.o.Now(), p.known.Load()
	if known.proves(jws) {
		if arrived.Sub(known.at).Abs() >= keptFor {
			p.refresh(false) // nobody waits for it
		}
		return nil
	}
	if asking := p.refresh(force); asking != nil {
		http1.Leave(ctx) // others must not wait for the provider
		select {
		case <-asking:
		case <-ctx.Done():
			return ErrUnavailable
		}
	}
	latest := p.known.Load()
	switch {
	case latest.proves(jws):
		return nil
	case latest == nil:
		return fmt.Errorf("%w: this node has not received its keys yet", ErrUnavailable)
	case latest.hasKey(jws.Signatures[0].Header.KeyID), // the signature is wrong
		latest != known && !latest.at.Before(arrived),                  // fetched for this JWT
		!issued.IsZero() && latest.at.After(issued.Add(maxBackdating)): // fetched after it was issued
		return errNoKey
	}
	return fmt.Errorf("%w: the token's signing key is new to this node, which could not fetch it yet", ErrUnavailable)
}

func (i *issuer) hasKey(id string) bool {
	return id != "" && slices.ContainsFunc(i.keys, func(key jose.JSONWebKey) bool { return key.KeyID == id })
}

func (i *issuer) proves(jws *jose.JSONWebSignature) bool {
	if i == nil {
		return false
	}
	h := jws.Signatures[0].Header
	for _, key := range i.keys {
		if h.KeyID != "" && key.KeyID != h.KeyID || key.Algorithm != "" && key.Algorithm != h.Algorithm {
			continue
		}
		if _, err := jws.Verify(key); err == nil {
			return true
		}
	}
	return false
}

// refresh begins to ask the provider; nil: it was asked just now, and force is not
// set. What it returns is closed at the end.
func (p *Provider) refresh(force bool) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	every := askEvery
	if p.failed {
		every = firstEvery
	}
	now := p.o.Now()
	switch {
	case p.asking != nil:
		return p.asking
	case p.ctx.Err() != nil, !force && !p.asked.IsZero() && now.Sub(p.asked).Abs() < every:
		return nil
	}
	done := make(chan struct{})
	p.asked, p.asking = now, done
	p.running.Go(func() {
		told, err := p.ask(now)
		if err == nil {
			p.known.Store(told)
		} else if p.ctx.Err() == nil {
			p.complain("the identity provider can't be asked for its keys; others log in as before", err)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.asking, p.failed = nil, err != nil
		close(done)
	})
	return done
}

// ask reads what the provider tells of itself.
func (p *Provider) ask(now time.Time) (*issuer, error) {
	ctx, cancel := context.WithTimeout(p.ctx, askTimeout)
	defer cancel()
	client, err := p.discoveryClient(p.o.Issuer)
	if err != nil {
		return nil, err
	}
	found, err := oidc.NewProvider(oidc.ClientContext(ctx, client), p.o.Issuer)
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
	told := &issuer{endpoint: found.Endpoint(), style: oauth2.AuthStyleInHeader, at: now}
	if len(more.Methods) > 0 && !slices.Contains(more.Methods, "client_secret_basic") {
		told.style = oauth2.AuthStyleInParams
	}
	if !private(more.Keys) {
		return nil, fmt.Errorf("it names %.200q, which others could read and change: want https", more.Keys)
	}
	if !private(told.endpoint.AuthURL) || !private(told.endpoint.TokenURL) {
		// JWTs can be verified all the same. Kubernetes has no such endpoints, or a placeholder.
		if told.endpoint.TokenURL != "" {
			p.complain("nobody can log in by the identity provider's page",
				fmt.Errorf("its endpoints are %.100q and %.100q: want https", told.endpoint.AuthURL, told.endpoint.TokenURL))
		}
		told.endpoint = oauth2.Endpoint{}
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
	client, err := p.discoveryClient(from)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		if p.o.TokenFile != "" && !p.getsToken(from) {
			return nil, fmt.Errorf("its keys: %s from %.100s, which is not the issuer's host and gets the token only with --oidc-ca-file",
				resp.Status, r.URL.Host)
		}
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
