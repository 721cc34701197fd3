package security

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/http1"
)

// HTTP proves who sends a request with an Authorization header, empty if there
// is none. state is the connection's, nil without TLS.
func (s *Service) HTTP(ctx context.Context, header string, from netip.Addr, state *tls.ConnectionState) (*auth.Identity, error) {
	if header == "" {
		if who := s.Connected(from, state); who != nil {
			return who, nil
		}
		return nil, ErrUnauthenticated
	}
	version, now := s.Version(), s.o.Now() // a change meanwhile has to be seen
	by := headerKey{header: header, from: from}
	if who := s.known.find(by, version, now); who != nil {
		return who, nil
	}
	who, err := s.byHeader(ctx, header, from, state)
	if err == nil && who.Principal != auth.RootPrincipal { // his proof is of one connection
		s.known.keep(by, version, who, now)
	}
	if err != nil {
		// In an open cluster clients may send headers that are meant for others.
		if anyone := s.Anonymous(from); anyone != nil {
			return anyone, nil
		}
		return nil, err
	}
	return who, nil
}

func (s *Service) byHeader(ctx context.Context, header string, from netip.Addr, state *tls.ConnectionState) (*auth.Identity, error) {
	scheme, value, _ := strings.Cut(header, " ")
	value = strings.TrimSpace(value)
	switch strings.ToLower(scheme) {
	case "basic":
		pair, err := base64.StdEncoding.DecodeString(value)
		user, password, ok := strings.Cut(string(pair), ":")
		if err != nil || !ok {
			return nil, auth.ErrCredentials
		}
		return s.Password(ctx, user, password, from)
	case "bearer":
		if strings.HasPrefix(value, sessionPrefix) {
			return s.session(value, from)
		}
		if id, _, ok := auth.SplitToken(value); ok {
			return s.Password(ctx, id, value, from)
		}
		return s.jwt(ctx, value, from)
	case "chronik-root":
		return s.root(value, from, state)
	}
	return nil, auth.ErrCredentials
}

// Password proves a user by his password, or a token: its id is the name, and the
// whole token the password. auth.ErrCredentials, ErrExpired, ErrTooManyLogins.
func (s *Service) Password(ctx context.Context, name, password string, from netip.Addr) (*auth.Identity, error) {
	a := s.accounts.Load()
	credentials, who := s.find(a, name, from)
	proved, known := credentials.Quick(password)
	if !known {
		http1.Leave(ctx) // others must not wait for a derivation
		var err error
		id := s.proof(name, password, credentials)
		proved, err = s.logins.prove(ctx, id, guess{name, from}, func() bool { return credentials.Prove(password) })
		if err != nil {
			return nil, fmt.Errorf("log in: %w", err)
		}
	}
	if !proved || who == nil {
		s.failed(name, from)
		return nil, auth.ErrCredentials
	}
	if who.ExpiresMs != 0 && s.o.Now().UnixMilli() >= who.ExpiresMs {
		return nil, ErrExpired
	}
	return who, nil
}

// find has credentials for every name; who is nil if there is nobody of that
// name.
func (s *Service) find(a *auth.Accounts, name string, from netip.Addr) (c *auth.Credentials, who *auth.Identity) {
	if t := a.Token(name); t != nil && t.Credentials != nil {
		if u := a.User(t.Owner); u != nil {
			return t.Credentials, &auth.Identity{
				Principal: "User:" + u.Name, Roles: u.Roles, Epoch: u.Epoch, Host: from,
				Token: t.ID, Scope: t.Scope, ExpiresMs: t.ExpiresMs,
			}
		}
	}
	if u := a.User(name); u != nil && u.Credentials != nil {
		return u.Credentials, &auth.Identity{Principal: "User:" + u.Name, Roles: u.Roles, Epoch: u.Epoch, Host: from}
	}
	return auth.Pretended(s.clusterSecret(), name), nil
}

func (s *Service) clusterSecret() (secret []byte) {
	s.o.Metadata.View(func(img *meta.Image) { secret = img.ClusterInfo().Secret })
	return secret
}

// sessionPrefix begins a login of the console or the command line.
const sessionPrefix = "chronik-login."

// SessionTime is how long a login lasts.
const SessionTime = 12 * time.Hour

// sessionClaims are what a login says.
type sessionClaims struct {
	User    string `json:"u,omitempty"`
	Epoch   uint64 `json:"e,omitempty"`
	Expires int64  `json:"x"` // Unix seconds
	// Principal and Roles are in place of User where somebody else knows him.
	Principal string   `json:"p,omitempty"`
	Roles     []string `json:"r,omitempty"`
}

// Session makes a login for somebody who has proved his password. It is signed,
// not stored. ErrForbidden for those who have no password to change.
func (s *Service) Session(who *auth.Identity) (token string, expires time.Time, err error) {
	// A login makes no other, or a stolen one would never end.
	if who.User() == "" || who.Token != "" || who.External || who.ExpiresMs != 0 {
		return "", expires, fmt.Errorf("%w: only a user with a password can log in", ErrForbidden)
	}
	return s.signed(sessionClaims{User: who.User(), Epoch: who.Epoch}, SessionTime)
}

func sign(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

func (s *Service) keys(label string) [][]byte {
	if s.o.Keys == nil {
		return nil
	}
	return s.o.Keys(label)
}

// session proves a login.
func (s *Service) session(token string, from netip.Addr) (*auth.Identity, error) {
	claims, mac, _ := strings.Cut(strings.TrimPrefix(token, sessionPrefix), ".")
	sum, err := base64.RawURLEncoding.DecodeString(mac)
	if err != nil || !slices.ContainsFunc(s.keys("login"), func(key []byte) bool { return hmac.Equal(sum, sign(key, claims)) }) {
		return nil, auth.ErrCredentials
	}
	var c sessionClaims
	raw, err := base64.RawURLEncoding.DecodeString(claims)
	if err == nil {
		err = json.Unmarshal(raw, &c)
	}
	if err != nil {
		return nil, auth.ErrCredentials
	}
	if c.Principal != "" && s.o.Now().Unix() < c.Expires {
		return &auth.Identity{Principal: c.Principal, Roles: c.Roles, External: true, Host: from, ExpiresMs: c.Expires * 1000}, nil
	}
	u := s.accounts.Load().User(c.User)
	if s.o.Now().Unix() >= c.Expires || u == nil || u.Epoch != c.Epoch {
		return nil, ErrExpired
	}
	return &auth.Identity{
		Principal: "User:" + u.Name, Roles: u.Roles, Epoch: u.Epoch, Host: from, ExpiresMs: c.Expires * 1000,
	}, nil
}

// rootLabel binds a proof of the secret file to one TLS connection (RFC 9266).
const rootLabel = "EXPORTER-Channel-Binding"

// RootProof is what somebody who has the secret file's key for "root" sends on a
// connection, and only there.
func RootProof(key []byte, state *tls.ConnectionState) (string, error) {
	binding, err := state.ExportKeyingMaterial(rootLabel, nil, 32)
	if err != nil {
		return "", fmt.Errorf("bind to the connection: %w", err)
	}
	return base64.RawURLEncoding.EncodeToString(sign(key, string(binding))), nil
}

func (s *Service) root(value string, from netip.Addr, state *tls.ConnectionState) (*auth.Identity, error) {
	if state == nil {
		return nil, fmt.Errorf("%w: the secret file is proved over TLS that ends at the node", auth.ErrCredentials)
	}
	for _, key := range s.keys("root") {
		if proof, err := RootProof(key, state); err == nil && hmac.Equal([]byte(proof), []byte(value)) {
			s.seldom(Event{Event: "root", Principal: auth.RootPrincipal, Host: from})
			return &auth.Identity{Principal: auth.RootPrincipal, Host: from}, nil
		}
	}
	return nil, auth.ErrCredentials
}

// Mechanisms are the SASL mechanisms of Kafka clients.
func (s *Service) Mechanisms() []string {
	list := []string{auth.SCRAMSHA512.String(), auth.SCRAMSHA256.String(), "PLAIN"}
	if s.o.Provider != nil {
		list = append(list, oauthBearer)
	}
	return list
}

// Exchange is one client's login by SASL.
type Exchange struct {
	s         *Service
	from      netip.Addr
	mechanism auth.Mechanism // 0: PLAIN or, with jwt, OAUTHBEARER
	jwt       bool
	scram     *auth.Exchange
	who       *auth.Identity
}

// SASL begins a login; nil if there is no such mechanism.
func (s *Service) SASL(mechanism string, from netip.Addr) *Exchange {
	if !slices.ContainsFunc(s.Mechanisms(), func(known string) bool { return strings.EqualFold(known, mechanism) }) {
		return nil
	}
	m, _ := auth.ParseMechanism(mechanism)
	return &Exchange{s: s, from: from, mechanism: m, jwt: strings.EqualFold(mechanism, oauthBearer)}
}

// Lifetime is how long a login holds that was proved; 0: until it is revoked, which
// is told at once. Only a JWT ends without anybody telling.
func (e *Exchange) Lifetime() time.Duration {
	if !e.jwt || e.who == nil {
		return 0
	}
	return max(time.UnixMilli(e.who.ExpiresMs).Sub(e.s.o.Now()), time.Millisecond)
}

// Next takes the client's message: who is set once he has proved who he is.
func (e *Exchange) Next(ctx context.Context, message []byte) (answer []byte, who *auth.Identity, err error) {
	if e.jwt {
		e.who, err = e.s.byBearer(ctx, message, e.from)
		return nil, e.who, err
	}
	if e.mechanism == 0 {
		user, password, err := auth.Plain(message)
		if err == nil {
			who, err = e.s.Password(ctx, user, password, e.from)
		}
		return nil, who, err
	}
	if e.scram == nil {
		e.scram, answer, err = auth.First(e.mechanism, message, rand.Text(), func(name string, token bool) *auth.Verifier {
			var c *auth.Credentials
			c, e.who = e.s.find(e.s.accounts.Load(), name, e.from)
			wanted := !token || e.who != nil && e.who.Token != "" // no user is taken for a token
			if v := c.Verifier(e.mechanism); v != nil && wanted {
				return v
			}
			e.who = nil // nor has he a password, if that was set for the other mechanism alone
			return auth.Pretended(e.s.clusterSecret(), name).Verifier(e.mechanism)
		})
		return answer, nil, err
	}
	answer, err = e.scram.Final(message)
	if err == nil && (e.who == nil || e.s.Current(e.who) == nil) {
		err = auth.ErrCredentials
	}
	if err != nil {
		e.s.failed(e.scram.User, e.from)
		return nil, nil, err
	}
	return answer, e.who, nil
}
