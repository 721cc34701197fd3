// Package oidc proves users whom an identity provider knows, by the JWTs that it
// signs for them (OpenID Connect).
//
//	p := oidc.New(oidc.Options{Issuer: "https://id.example.com", Audience: "chronik", Now: time.Now, Logger: log})
//	defer p.Close()
//	who, err := p.Verify(ctx, jwt) // User:oidc:NAME, with the roles oidc:GROUP
//
// The provider is asked for its keys in the background, at first when the package
// starts, and for a key that is not known at most once a minute. While it is down,
// JWTs are accepted that keys prove which are known; nobody else has to wait.
package oidc

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/chroniklog/chronik/server/auth"
)

// Errors of logins. What else is wrong with a JWT is auth.ErrCredentials for who has
// sent it, and in the log for whoever can mend it.
var (
	// ErrExpired: the JWT has ended.
	ErrExpired = errors.New("the identity provider's token has expired")
	// ErrUnavailable: the identity provider does not answer.
	ErrUnavailable = errors.New("the identity provider does not answer")
	// ErrBusy: so many log in that this login would take too long.
	ErrBusy = errors.New("too many logins by the identity provider at once")
)

// Prefix begins the names of its users and groups: no user of the cluster has such
// a name.
const Prefix = "oidc:"

// skew is how far the provider's clock and ours may be apart.
const skew = time.Minute

// maxName bounds the names of users and groups.
const maxName = 256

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
	Now              func() time.Time
	Logger           *slog.Logger
}

// Provider is an identity provider.
type Provider struct {
	o        Options
	client   *http.Client
	verifier *oidc.IDTokenVerifier
	known    atomic.Pointer[issuer] // nil: it has not answered yet
	exchange chan struct{}          // a place for each that is under way

	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup

	mu         sync.Mutex // guards what follows
	asked      time.Time
	asking     chan struct{} // closed at the end; nil: nobody asks
	complained time.Time
}

// New begins to ask the provider. It need not be there yet.
func New(o Options) *Provider {
	if o.UserClaim == "" {
		o.UserClaim = "sub"
	}
	if o.GroupsClaim == "" {
		o.GroupsClaim = "groups"
	}
	p := &Provider{o: o, client: newClient(), exchange: make(chan struct{}, maxExchanges)}
	p.ctx, p.stop = context.WithCancel(context.Background())
	names := make([]string, len(algorithms))
	for i, a := range algorithms {
		names[i] = string(a)
	}
	p.verifier = oidc.NewVerifier(o.Issuer, keys{p}, &oidc.Config{
		ClientID: o.Audience, SupportedSigningAlgs: names, SkipExpiryCheck: true, // see current
	})
	p.refresh()
	return p
}

// Fingerprint identifies the settings that decide who a console user is and which
// roles the user has.
func (p *Provider) Fingerprint() string {
	sum := sha256.Sum256(auth.Encode([]string{p.o.Issuer, p.o.Audience, p.o.UserClaim, p.o.GroupsClaim, p.o.AdminGroup}))
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// Close ends what asks the provider.
func (p *Provider) Close() {
	p.mu.Lock()
	p.stop()
	p.mu.Unlock()
	p.running.Wait()
	p.client.CloseIdleConnections()
}

// Verify proves a user by a JWT: auth.ErrCredentials, ErrExpired.
func (p *Provider) Verify(ctx context.Context, jwt string) (*auth.Identity, error) {
	token, err := p.verifier.Verify(ctx, jwt)
	var who *auth.Identity
	if err == nil {
		who, err = p.identity(token)
	}
	switch {
	case errors.Is(err, ErrExpired):
		return nil, ErrExpired
	case err != nil:
		p.complain("a token of the identity provider is not accepted", err)
		return nil, auth.ErrCredentials
	}
	return who, nil
}

// identity is whom a JWT names whose signature, issuer and audience are right.
func (p *Provider) identity(token *oidc.IDToken) (*auth.Identity, error) {
	var claims map[string]any
	if err := token.Claims(&claims); err != nil {
		return nil, err
	}
	ends, err := p.current(token, claims)
	if err != nil {
		return nil, err
	}
	name, _ := claim(claims, p.o.UserClaim).(string)
	if !nameable(name) {
		return nil, fmt.Errorf("its claim %q is not a user's name", p.o.UserClaim)
	}
	// Some providers let users write what they like until it is verified.
	if verified, said := claims["email_verified"]; p.o.UserClaim == "email" && said && verified != true && verified != "true" {
		return nil, errors.New("its email address is not verified")
	}
	who := &auth.Identity{Principal: "User:" + Prefix + name, External: true, ExpiresMs: ends.UnixMilli()}
	for _, group := range texts(claim(claims, p.o.GroupsClaim)) {
		if !nameable(group) {
			continue // no rule can be about it
		}
		who.Roles = append(who.Roles, Prefix+group)
		if group == p.o.AdminGroup {
			who.Roles = append(who.Roles, auth.AdminRole)
		}
	}
	return who, nil
}

// current tells when a JWT ends, if it holds now.
func (p *Provider) current(token *oidc.IDToken, claims map[string]any) (ends time.Time, err error) {
	now := p.o.Now()
	if token.Expiry.IsZero() {
		return ends, errors.New("it has no exp, so it would never end")
	}
	if ends = token.Expiry.Add(skew); !now.Before(ends) {
		return ends, ErrExpired
	}
	if begins, ok := claims["nbf"].(float64); ok && float64(now.Add(skew).Unix()) < begins {
		return ends, errors.New("it is not valid yet: compare the clocks")
	}
	return ends, nil
}

// claim finds a claim by its name, or by the names of the objects that it is in.
func claim(claims map[string]any, name string) any {
	if v, ok := claims[name]; ok {
		return v
	}
	outer, rest, _ := strings.Cut(name, ".")
	if inner, ok := claims[outer].(map[string]any); ok && rest != "" {
		return claim(inner, rest)
	}
	return nil
}

// texts are those of a claim that is one or a list of them.
func texts(v any) (list []string) {
	switch v := v.(type) {
	case string:
		return []string{v}
	case []any:
		for _, one := range v {
			if s, ok := one.(string); ok {
				list = append(list, s)
			}
		}
	}
	return list
}

// IsUser reports whether name, without "User:", can be that of a provider's user.
func IsUser(name string) bool {
	name, ok := strings.CutPrefix(name, Prefix)
	return ok && nameable(name)
}

func nameable(name string) bool {
	return name != "" && len(name) <= maxName && utf8.ValidString(name) &&
		!slices.ContainsFunc([]rune(name), func(r rune) bool { return !unicode.IsPrint(r) })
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
