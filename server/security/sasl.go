package security

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

// Mechanisms returns the SASL mechanisms that Kafka clients may use.
func (s *Service) Mechanisms() []string {
	list := []string{auth.SCRAMSHA512.String(), auth.SCRAMSHA256.String(), "PLAIN"}
	if s.o.Provider != nil {
		list = append(list, oauthBearer)
	}
	return list
}

// Exchange is the state of one client's SASL authentication.
type Exchange struct {
	s         *Service
	from      netip.Addr
	mechanism auth.Mechanism // the SCRAM mechanism; 0 for PLAIN and OAUTHBEARER (jwt is set for the latter)
	jwt       bool
	scram     *auth.Exchange
	who       *auth.Identity
	generated bool // the SCRAM user has a randomly generated password, which cannot be guessed
}

// SASL starts an authentication exchange. It returns nil if the mechanism is not supported.
func (s *Service) SASL(mechanism string, from netip.Addr) *Exchange {
	if !slices.ContainsFunc(s.Mechanisms(), func(known string) bool { return strings.EqualFold(known, mechanism) }) {
		return nil
	}
	m, _ := auth.ParseMechanism(mechanism)
	return &Exchange{s: s, from: from, mechanism: m, jwt: strings.EqualFold(mechanism, oauthBearer)}
}

// Lifetime returns the time until the client must authenticate again, or 0 for no limit. Only a JWT login has a
// limit. The expiry of other credentials is detected by Service.Expire, which does not track JWTs.
func (e *Exchange) Lifetime() time.Duration {
	if !e.jwt || e.who == nil {
		return 0
	}
	return max(time.UnixMilli(e.who.ExpiresMs).Sub(e.s.o.Now()), time.Millisecond)
}

// Next handles the client's message. who is set once the client is authenticated.
func (e *Exchange) Next(ctx context.Context, message []byte) (response []byte, who *auth.Identity, err error) {
	if e.jwt {
		e.who, err = e.s.authenticateOAuthBearer(ctx, message, e.from)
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
		e.scram, response, err = auth.First(e.mechanism, message, rand.Text(), func(name string, token bool) *auth.Verifier {
			var c *auth.Credentials
			c, e.who = e.s.findCredentials(e.s.accounts.Load(), name, e.from)
			e.generated = isGenerated(c)
			wanted := !token || e.who != nil && e.who.Token != "" // a user name must not be accepted as a token ID
			if v := c.Verifier(e.mechanism); v != nil && wanted {
				return v
			}
			e.who = nil // the name is unknown, is not a token, or has no verifier for this mechanism
			return auth.Pretended(e.s.clusterSecret(), name).Verifier(e.mechanism)
		})
		return response, nil, err
	}
	response, err = e.scram.Final(message)
	// The delay against password guessing comes before this final SCRAM response. If it came before the first
	// response, an attacker could avoid it by starting many exchanges before any of them fails.
	if err := e.delayResult(ctx, err == nil && e.who != nil); err != nil {
		return nil, nil, fmt.Errorf("log in: %w", err)
	}
	if err == nil && (e.who == nil || e.s.Current(e.who) == nil) {
		err = auth.ErrCredentials
	}
	if err != nil {
		e.s.auditLoginFailure(e.scram.User, e.from)
		return nil, nil, err
	}
	return response, e.who, nil
}

// delayResult waits before the result of a SCRAM login is revealed, to slow down password guessing.
func (e *Exchange) delayResult(ctx context.Context, correct bool) error {
	key := newThrottleKey(e.scram.User, e.from)
	if correct && e.generated {
		_, err := e.s.passwords.pause(ctx, key)
		return err
	}
	return e.s.passwords.delayResult(ctx, key, passwordID{}, correct)
}
