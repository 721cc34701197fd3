// Package oidc authenticates users by the JWTs that an OpenID Connect provider issues.
//
//	p := oidc.New(oidc.Options{Issuer: "https://id.example.com", Audience: "chronik", Now: time.Now, Logger: log})
//	defer p.Close()
//	who, err := p.Verify(ctx, jwt) // User:oidc:NAME, with the roles oidc:GROUP
//
// The provider's keys are fetched in the background: at startup, and at most once a
// minute when a JWT names an unknown key. While the provider is down, JWTs signed
// with known keys are still accepted, and other clients are not delayed. A JWT whose
// key cannot be fetched yet is neither accepted nor invalid; see ErrUnavailable.
package oidc

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// Errors of logins. What else is wrong with a JWT is auth.ErrCredentials for who has
// sent it, and in the log for whoever can mend it.
var (
	// ErrExpired: the JWT has ended.
	ErrExpired = errors.New("the identity provider's token has expired")
	// ErrUnavailable: the credentials can't be checked now, and may be valid. Retry.
	ErrUnavailable = errors.New("the identity provider is unreachable")
	// ErrNoPage: the identity provider issues JWTs but has no login page, like Kubernetes.
	ErrNoPage = errors.New("the identity provider has no login page")
	// ErrBusy: so many log in that this login would take too long.
	ErrBusy = errors.New("too many logins by the identity provider at once")
)

// Prefix begins the names of its users and groups: no user of the cluster has such
// a name.
const Prefix = auth.ProviderPrefix

// skew is how far the provider's clock and ours may be apart.
const skew = time.Minute

// maxName and maxGroup bound the names of users and groups, in bytes.
const (
	maxName  = 256
	maxGroup = 1024
)

// Options of a Provider; all are required but those that say so.
type Options struct {
	// Issuer is the provider's URL, as it stands in JWTs, and Audience whom they must
	// be for: without one, those that were made for other applications would do.
	Issuer, Audience string
	// UserClaim has the user's name, GroupsClaim his groups; dots lead into objects.
	// Empty: sub and groups.
	UserClaim, GroupsClaim string
	AdminGroup             string // its members have the role admin; empty: none
	// ClientSecretFile has what this application proves itself by when it exchanges a
	// code. It is read each time, so that another one needs no restart. Empty: PKCE is
	// enough for the provider.
	ClientSecretFile string
	// ExtraAudiences are accepted besides Audience, separated by commas. Like Scopes it
	// is not a slice, so that Options stays comparable.
	ExtraAudiences string
	// AudienceClaim is compared with the audiences if a JWT has no aud. Empty: such a JWT
	// is rejected.
	AudienceClaim string
	// ClientID is the console's client at the provider. Empty: Audience.
	ClientID string
	// Scopes are what the console requests, separated by spaces or commas; openid is
	// always included. Empty: openid, profile and email.
	Scopes string
	// CAFile has the only CA certificates trusted for the provider. Empty: the system's.
	// TokenFile has a bearer token for its discovery and key endpoints. Empty: none is
	// sent. Both are read again for each fetch.
	CAFile, TokenFile string
	Now               func() time.Time
	Logger            *slog.Logger
}

// Provider is an identity provider.
type Provider struct {
	o         Options
	audiences []string
	parser    *oidc.IDTokenVerifier  // checks a JWT's form and issuer, but not its signature
	known     atomic.Pointer[issuer] // nil: it has not answered yet
	exchange  chan struct{}          // a place for each that is under way

	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup

	mu         sync.Mutex // guards what follows
	asked      time.Time
	failed     bool          // the last fetch did
	asking     chan struct{} // closed at the end; nil: nobody asks
	complained time.Time
}

// New begins to ask the provider. It need not be there yet.
func New(o Options) *Provider {
	o.UserClaim = cmp.Or(o.UserClaim, "sub")
	o.GroupsClaim = cmp.Or(o.GroupsClaim, "groups")
	o.ClientID = cmp.Or(o.ClientID, o.Audience)
	p := &Provider{o: o, audiences: []string{o.Audience}, exchange: make(chan struct{}, maxExchanges)}
	p.audiences = append(p.audiences, textinput.List(o.ExtraAudiences)...)
	p.ctx, p.stop = context.WithCancel(context.Background())
	names := make([]string, len(algorithms))
	for i, a := range algorithms {
		names[i] = string(a)
	}
	p.parser = oidc.NewVerifier(o.Issuer, nil, &oidc.Config{
		SupportedSigningAlgs: names, InsecureSkipSignatureCheck: true, SkipClientIDCheck: true, SkipExpiryCheck: true, // see verify
	})
	p.refresh(false)
	return p
}

// Fingerprint identifies the settings that decide who a console user is and which
// roles the user has.
func (p *Provider) Fingerprint() string {
	sum := sha256.Sum256(auth.Encode([]string{p.o.Issuer, p.o.ClientID, p.o.UserClaim, p.o.GroupsClaim, p.o.AdminGroup}))
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// Close ends what asks the provider.
func (p *Provider) Close() {
	p.mu.Lock()
	p.stop()
	p.mu.Unlock()
	p.running.Wait()
}

// Verify proves a user by a JWT: auth.ErrCredentials, ErrExpired, ErrUnavailable.
func (p *Provider) Verify(ctx context.Context, jwt string) (*auth.Identity, error) {
	return p.verify(ctx, jwt, p.audiences, false)
}

// verify checks the claims before the signature: a JWT that no key could make valid is
// rejected during an outage too, and causes no request to the provider. direct means
// that the provider itself has just returned the JWT.
func (p *Provider) verify(ctx context.Context, jwt string, audiences []string, direct bool) (*auth.Identity, error) {
	var who *auth.Identity
	token, err := p.parser.Verify(ctx, jwt)
	if err == nil {
		who, err = p.identity(token, audiences)
	}
	if err == nil {
		err = p.checkSignature(ctx, jwt, token.IssuedAt, direct)
	}
	switch {
	case errors.Is(err, ErrExpired), errors.Is(err, ErrUnavailable):
		return nil, err
	case err != nil:
		p.complain("a token of the identity provider is not accepted", err)
		return nil, auth.ErrCredentials
	}
	if slices.Contains(who.Roles, auth.GroupsOmittedRole) {
		p.complain("the identity provider omitted a user's groups, so every group's deny rules apply to the user",
			fmt.Errorf("%s: the claim %q is missing or has an unusable group; have the provider send fewer groups, "+
				"each an integer or a string of up to %d bytes without control characters", who.Principal, p.o.GroupsClaim, maxGroup))
	}
	return who, nil
}

// complainEvery is how often a reason is logged: strangers can send JWTs, too.
const complainEvery = 10 * time.Second

func (p *Provider) complain(what string, err error) {
	p.mu.Lock()
	now, level := p.o.Now(), slog.LevelDebug
	if p.complained.IsZero() || now.Sub(p.complained).Abs() >= complainEvery {
		p.complained, level = now, slog.LevelWarn
	}
	p.mu.Unlock()
	p.o.Logger.Log(p.ctx, level, what, "issuer", p.o.Issuer, "error", fmt.Sprintf("%.300s", err))
}
