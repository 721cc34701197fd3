package security

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
)

// Apache Kafka accepts only one SCRAM mechanism per user in a request, so tools set a password with two requests,
// one per mechanism. pairWindow is the longest time between two requests that count as such a pair.
const pairWindow = 5 * time.Minute

// SetVerifiers applies one AlterUserScramCredentials request to a user, and creates the user if necessary. A
// nil verifier deletes the verifier of that mechanism.
//
// A user has one password, so setting just one verifier deletes the other one. The exception is a request
// that adds the second mechanism within pairWindow of the first. Both verifiers are then kept, on the assumption
// that they belong to one password. The node cannot check that, because clients send only salted hashes.
func (s *Service) SetVerifiers(ctx context.Context, who *auth.Identity, name string, changes map[auth.Mechanism]*auth.Verifier) error {
	return s.change(ctx, who, fmt.Sprintf("changing the password of %.64q", name), func(az *changeAuth) error {
		if err := az.requireAdmin(); err != nil {
			return err
		}
		var latestSupported bool
		s.o.Metadata.View(func(img *meta.Image) { latestSupported = format.LatestMechanism.Allowed(img.Version()) })
		set := func(u *auth.User) error {
			recent := s.o.Now().Sub(time.UnixMilli(u.ChangedMs)).Abs() < pairWindow
			next := withVerifiers(u.Credentials, changes, recent, latestSupported)
			if next != nil && reflect.DeepEqual(next, u.Credentials) { // only a client that keeps its salt is recognized
				return errNothingToStore
			}
			u.Credentials = next
			s.passwordChanged(u)
			return nil
		}
		if az.User(name) != nil || changes[auth.SCRAMSHA256] == nil && changes[auth.SCRAMSHA512] == nil {
			return s.alterUser(ctx, az, name, set)
		}
		if err := auth.CheckUser(name); err != nil {
			return err
		}
		u := s.newUser(name)
		_ = set(u) // never fails
		return s.insertUser(ctx, az, u)
	})
}

// withVerifiers applies changes to old, and returns nil if no verifier remains. recent means that old was
// stored within pairWindow. latestSupported means that all nodes can read Credentials.Latest.
func withVerifiers(old *auth.Credentials, changes map[auth.Mechanism]*auth.Verifier, recent, latestSupported bool) *auth.Credentials {
	var c auth.Credentials
	new256, new512 := changes[auth.SCRAMSHA256], changes[auth.SCRAMSHA512]
	switch {
	case new256 != nil && new512 != nil:
	case new256 != nil || new512 != nil:
		set, other := auth.SCRAMSHA256, auth.SCRAMSHA512
		if new512 != nil {
			set, other = other, set
		}
		if recent && old != nil && old.Digest == nil && old.Verifier(set) == nil && (old.Latest == other || !latestSupported) {
			c = *old // this request adds the second mechanism, so keep the verifier that was just set
		}
		if latestSupported {
			c.Latest = set
		}
	case old != nil:
		c = *old
		if _, deleted := changes[c.Latest]; deleted && c.Retained == nil {
			c.Retained = c.Verifier(c.Latest) // keep it for HTTP and PLAIN logins: the other verifier may be outdated
		}
		if c.Retained == nil {
			c.Latest = 0 // so that a later request replaces the remaining verifier instead of joining it
		}
	}
	for m, v := range changes {
		if m == auth.SCRAMSHA512 {
			c.SHA512 = v
		} else {
			c.SHA256 = v
		}
	}
	if c.SHA256 == nil && c.SHA512 == nil {
		return nil
	}
	return &c
}
