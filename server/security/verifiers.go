package security

import (
	"context"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/format"
)

// pairTime is how long a verifier that a Kafka client has set waits for the one of the
// other mechanism. Apache Kafka accepts one mechanism per user and request, so tools
// set a password for both with two requests.
const pairTime = 5 * time.Minute

// SetVerifiers applies one AlterUserScramCredentials request to a user, who may be new.
// A nil verifier deletes that mechanism's.
//
// A user has one password, so a new verifier replaces the verifiers of both mechanisms.
// The exception is the second request of a pair (see pairTime). Clients send salted
// hashes, so the node cannot tell whether two verifiers are of the same password.
func (s *Service) SetVerifiers(ctx context.Context, who *auth.Identity, name string, changes map[auth.Mechanism]*auth.Verifier) error {
	return s.change(ctx, who, fmt.Sprintf("changing the password of %.64q", name), func(w *warrant) error {
		if err := w.admin(); err != nil {
			return err
		}
		var marked bool
		s.o.Metadata.View(func(img *meta.Image) { marked = format.LatestMechanism.Allowed(img.Version()) })
		set := func(u *auth.User) error {
			recent := s.o.Now().Sub(time.UnixMilli(u.ChangedMs)).Abs() < pairTime
			u.Credentials = withVerifiers(u.Credentials, changes, recent, marked)
			s.renewed(u)
			return nil
		}
		if w.User(name) != nil || changes[auth.SCRAMSHA256] == nil && changes[auth.SCRAMSHA512] == nil {
			return s.alterUser(ctx, w, name, set)
		}
		if err := auth.CheckUser(name); err != nil {
			return err
		}
		u := s.newUser(name)
		_ = set(u) // never fails
		return s.enter(ctx, w, u)
	})
}

// withVerifiers returns the credentials after changes; nil if no verifier is left. recent
// means that old was stored within pairTime, marked that Credentials.Latest may be stored.
func withVerifiers(old *auth.Credentials, changes map[auth.Mechanism]*auth.Verifier, recent, marked bool) *auth.Credentials {
	var c auth.Credentials
	new256, new512 := changes[auth.SCRAMSHA256], changes[auth.SCRAMSHA512]
	switch {
	case new256 != nil && new512 != nil:
	case new256 != nil || new512 != nil:
		set, other := auth.SCRAMSHA256, auth.SCRAMSHA512
		if new512 != nil {
			set, other = other, set
		}
		if recent && old != nil && old.Digest == nil && old.Verifier(set) == nil && (old.Latest == other || !marked) {
			c = *old // the first request of a pair
		}
		if marked {
			c.Latest = set
		}
	case old != nil:
		c = *old
		if _, deleted := changes[c.Latest]; deleted && c.Retained == nil {
			c.Retained = c.Verifier(c.Latest) // the verifier that is left may be of a replaced password
		}
		if c.Retained == nil {
			c.Latest = 0 // what a deletion leaves is not the first half of a pair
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
