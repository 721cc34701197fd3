package security

import (
	"fmt"
	"net/netip"

	"github.com/chroniklog/chronik/server/auth"
)

// Anonymous is who somebody is that has not logged in; nil: he has to.
func (s *Service) Anonymous(from netip.Addr) *auth.Identity {
	a := s.accounts.Load()
	if a.Policy.Enforced || !s.o.Lenient {
		return nil
	}
	if !a.Populated() {
		return &s.anybody // nobody asks where he is
	}
	return &auth.Identity{Principal: auth.Anonymous, Host: from}
}

// Allowed tells whether somebody may do something. In an open cluster everybody
// may; what would be refused is remembered for those who are about to close it.
func (s *Service) Allowed(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	a := s.accounts.Load()
	if !a.Policy.Enforced && !a.Populated() || a.Rules.Allowed(who, op, on) {
		return true // without users there is nothing to learn
	}
	if fresh := s.refused.note(who, op, on, s.o.Now()); fresh && a.Policy.Enforced {
		s.seldom(Event{Event: "refused", Principal: who.Principal, Host: who.Host, Detail: fmt.Sprintf("%s %s %.250s", op, on.Type, on.Name)})
	}
	return !a.Policy.Enforced
}

// AllowedQuietly is Allowed for what nobody has asked for by name: a list leaves out
// what one may not see, and that is no refusal.
func (s *Service) AllowedQuietly(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	a := s.accounts.Load()
	return !a.Policy.Enforced || a.Rules.Allowed(who, op, on)
}

// Granted tells whether somebody may do something in an enforced cluster.
func (s *Service) Granted(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	return s.accounts.Load().Rules.Allowed(who, op, on)
}

// AllowedAny tells whether there may be a resource of a type on which somebody is
// allowed an operation.
func (s *Service) AllowedAny(who *auth.Identity, op auth.Operation, on auth.ResourceType) bool {
	a := s.accounts.Load()
	return !a.Policy.Enforced || a.Rules.AllowedAny(who, op, on)
}
