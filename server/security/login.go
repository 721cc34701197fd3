package security

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/http1"
)

// HTTP authenticates a request by its Authorization header, which may be empty. state is the connection's TLS
// state, or nil without TLS.
func (s *Service) HTTP(ctx context.Context, header string, from netip.Addr, state *tls.ConnectionState) (*auth.Identity, error) {
	if header == "" {
		if who := s.Connected(from, state); who != nil {
			return who, nil
		}
		return nil, s.unauthenticated(state)
	}
	version, now := s.Version(), s.o.Now() // read the version first, so a concurrent change invalidates the cache entry
	key := identityKey{header: header, from: from}
	if who := s.identities.get(key, version, now); who != nil {
		return who, nil
	}
	conn := connectionOf(ctx)
	repeated := conn.repeats(header)
	who := s.chosenIdentities.get(key, version, now)
	if who != nil && repeated {
		return who, nil
	}
	// Use the cached login only if this client is not being delayed for failed logins. Otherwise an attacker
	// could recognize a correct guess by the fast response, without waiting for the delay.
	if who != nil && !s.passwords.throttled(throttleKey{who.User(), sourceOf(from)}) {
		conn.accept(header)
		return who, nil
	}
	who, err := s.authenticateHeader(ctx, header, from, state, repeated)
	switch {
	case err != nil:
		conn.forget()
	case who.Principal == auth.RootPrincipal: // never cached, because a RootProof is valid on one connection only
	case s.usedChosenPassword(who):
		s.chosenIdentities.put(key, version, who, now)
		conn.accept(header)
	default:
		s.identities.put(key, version, who, now)
	}
	if errors.Is(err, auth.ErrRetryLogin) {
		return nil, err // the credentials may be valid, so the client is not anonymous
	}
	if err != nil {
		// If authentication is not required, treat a client with invalid credentials as anonymous. The
		// credentials may be meant for another service, such as a proxy.
		if anonymous := s.Anonymous(from); anonymous != nil {
			if errors.Is(err, auth.ErrCredentials) && hasPassword(header) {
				s.identities.put(key, version, anonymous, now) // uncached, each request would wait as a failed login
			}
			return anonymous, nil
		}
		return nil, err
	}
	return who, nil
}

// usedChosenPassword reports whether who logged in with a user-chosen password, which may be guessable.
func (s *Service) usedChosenPassword(who *auth.Identity) bool {
	if who.Token != "" || who.External || who.ExpiresMs != 0 {
		return false
	}
	u := s.accounts.Load().User(who.User())
	return u == nil || !isGenerated(u.Credentials)
}

// isGenerated reports whether c belongs to a generated password or a token, which cannot be guessed.
func isGenerated(c *auth.Credentials) bool { return c != nil && c.Digest != nil }

// hasPassword reports whether an Authorization header carries a password or an API token. The rejection of such
// a header can be cached, because it stays wrong until the stored users or tokens change.
func hasPassword(header string) bool {
	scheme, value, _ := strings.Cut(header, " ")
	return strings.EqualFold(scheme, "basic") || strings.HasPrefix(strings.TrimSpace(value), auth.TokenPrefix)
}

// authenticateHeader checks an Authorization header. repeated means that the connection last authenticated
// successfully with the same header.
func (s *Service) authenticateHeader(
	ctx context.Context, header string, from netip.Addr, state *tls.ConnectionState, repeated bool,
) (*auth.Identity, error) {
	scheme, value, _ := strings.Cut(header, " ")
	value = strings.TrimSpace(value)
	switch strings.ToLower(scheme) {
	case "basic":
		pair, err := base64.StdEncoding.DecodeString(value)
		user, password, ok := strings.Cut(string(pair), ":")
		if err != nil || !ok {
			return nil, auth.ErrCredentials
		}
		return s.password(ctx, user, password, from, repeated)
	case "bearer":
		if strings.HasPrefix(value, sessionPrefix) {
			return s.authenticateSession(value, from)
		}
		if id, _, ok := auth.SplitToken(value); ok {
			return s.Password(ctx, id, value, from)
		}
		return s.jwt(ctx, value, from)
	case "chronik-root":
		return s.authenticateRoot(value, from, state)
	}
	return nil, auth.ErrCredentials
}

// Password authenticates a user name and password. For a token, name is its ID and password is the whole
// token. It may return auth.ErrCredentials, ErrExpired or ErrTooManyLogins.
func (s *Service) Password(ctx context.Context, name, password string, from netip.Addr) (*auth.Identity, error) {
	return s.password(ctx, name, password, from, false)
}

// password implements Password. If repeated is set, the connection has already authenticated with this
// password, so the attempt is not throttled as a guess.
func (s *Service) password(ctx context.Context, name, password string, from netip.Addr, repeated bool) (*auth.Identity, error) {
	a := s.accounts.Load()
	credentials, who := s.findCredentials(a, name, from)
	proved, known := credentials.Quick(password)
	var err error
	switch {
	case !a.Populated(): // no users exist, so there is no password to guess and no need for a delay
	case known && proved:
		_, err = s.passwords.pause(ctx, newThrottleKey(name, from))
	case known:
		err = s.passwords.delayResult(ctx, newThrottleKey(name, from), s.passwordID(name, password, credentials), false)
	default:
		http1.Leave(ctx) // move off the shared HTTP event loop, because PBKDF2 takes milliseconds
		id, derive := s.passwordID(name, password, credentials), func() bool { return credentials.Prove(password) }
		if repeated {
			proved, err = s.passwords.verify(ctx, id, false, derive)
		} else {
			proved, err = s.passwords.verifyThrottled(ctx, id, newThrottleKey(name, from), derive)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("log in: %w", err)
	}
	if !proved || who == nil {
		s.auditLoginFailure(name, from)
		return nil, auth.ErrCredentials
	}
	if who.ExpiresMs != 0 && s.o.Now().UnixMilli() >= who.ExpiresMs {
		s.auditLoginFailure(name, from)
		return nil, ErrExpired
	}
	if who = s.Current(who); who == nil { // the credentials were revoked during the password check
		s.auditLoginFailure(name, from)
		return nil, auth.ErrCredentials
	}
	return who, nil
}

// findCredentials returns the credentials and identity of a token ID or user name. For an unknown name, it
// returns fake credentials and a nil identity, so that a login does not reveal which users exist.
func (s *Service) findCredentials(a *auth.Accounts, name string, from netip.Addr) (c *auth.Credentials, who *auth.Identity) {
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

func hmacSHA256(key []byte, text string) []byte {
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

// rootLabel is the TLS exporter label that binds a RootProof to one connection (RFC 9266).
const rootLabel = "EXPORTER-Channel-Binding"

// RootProof returns the value that a client sends to show that it has the secret file. key is the file's key
// for the label "root". The value is valid only on the given TLS connection.
func RootProof(key []byte, state *tls.ConnectionState) (string, error) {
	binding, err := state.ExportKeyingMaterial(rootLabel, nil, 32)
	if err != nil {
		return "", fmt.Errorf("bind to the connection: %w", err)
	}
	return base64.RawURLEncoding.EncodeToString(hmacSHA256(key, string(binding))), nil
}

func (s *Service) authenticateRoot(value string, from netip.Addr, state *tls.ConnectionState) (*auth.Identity, error) {
	if state == nil {
		return nil, fmt.Errorf("%w: authenticating with the secret file requires a TLS connection that terminates at the node, "+
			"not at a proxy", auth.ErrCredentials)
	}
	for _, key := range s.keys("root") {
		if proof, err := RootProof(key, state); err == nil && hmac.Equal([]byte(proof), []byte(value)) {
			s.auditLimited(Event{Event: "root", Principal: auth.RootPrincipal, Host: from})
			trusted := func() bool {
				return slices.ContainsFunc(s.keys("root"), func(k []byte) bool { return hmac.Equal(k, key) })
			}
			return &auth.Identity{Principal: auth.RootPrincipal, Host: from, Trusted: trusted}, nil
		}
	}
	return nil, auth.ErrCredentials
}
