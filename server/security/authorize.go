package security

import (
	"net/netip"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
)

// auditTopic is server.AuditTopic, which this package may not import.
const auditTopic = "__audit"

// LoginRequired reports whether this node denies anonymous access, either because the cluster enforces
// authentication or because Options.Lenient is false. If so, ACLs and the admin role apply.
func (s *Service) LoginRequired() bool { return s.loginRequired(s.accounts.Load()) }

func (s *Service) loginRequired(a *auth.Accounts) bool { return a.Policy.Enforced || !s.o.Lenient }

// Anonymous returns the identity of an unauthenticated client, or nil if a login is required.
func (s *Service) Anonymous(from netip.Addr) *auth.Identity {
	if s.LoginRequired() {
		return nil
	}
	version, now, key := s.Version(), s.o.Now(), identityKey{from: from}
	who := s.identities.get(key, version, now) // the cache saves an allocation per request
	if who == nil {
		who = &auth.Identity{Principal: auth.Anonymous, Host: from}
		s.identities.put(key, version, who, now)
	}
	return who
}

// Allowed reports whether an operation is allowed on this node. A token's scope is always checked. ACLs are
// checked only if a login is required or the resource is the audit log. Allowed does not record denials, so a
// caller that rejects a request must call RecordDenial.
func (s *Service) Allowed(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	return s.allows(s.accounts.Load(), who, op, on)
}

// AllowedQuietly is the same as Allowed. List requests use it to omit resources that a client may not see.
func (s *Service) AllowedQuietly(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	return s.allows(s.accounts.Load(), who, op, on)
}

// allows is the authorization decision, without side effects.
func (s *Service) allows(a *auth.Accounts, who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	switch {
	case s.isAuditLog(on):
		return who.Known() && a.Rules.Allowed(who, op, on) // anonymous clients are denied even if an ACL allows them
	case s.loginRequired(a):
		return a.Rules.Allowed(who, op, on)
	}
	return len(who.Scope) == 0 || a.Rules.Allowed(scopeOnly(who), op, on)
}

// scopeOnly returns a superuser identity with the token scope of who, so that a check tests only the scope.
func scopeOnly(who *auth.Identity) *auth.Identity {
	return &auth.Identity{Principal: auth.RootPrincipal, Token: who.Token, Scope: who.Scope}
}

// isAuditLog reports whether a resource is the cluster's audit log. A topic that a client
// created under that name before the cluster had a secret file is an ordinary topic.
func (s *Service) isAuditLog(on auth.Resource) bool {
	if on.Type != auth.Topic || on.Name != auditTopic {
		return false
	}
	audit := s.o.Keys != nil // if the topic does not exist yet, a node with a secret file will create it
	s.o.Metadata.View(func(img *meta.Image) {
		if t, ok := img.Topic(auditTopic); ok {
			audit = t.Internal
		}
	})
	return audit
}

// Granted reports whether the operation would be allowed if authentication were enforced.
func (s *Service) Granted(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	return s.accounts.Load().Rules.Allowed(who, op, on)
}

// AllowedAny reports whether the operation may be allowed on some resource of a type.
func (s *Service) AllowedAny(who *auth.Identity, op auth.Operation, on auth.ResourceType) bool {
	a := s.accounts.Load()
	if s.loginRequired(a) {
		return a.Rules.AllowedAny(who, op, on)
	}
	return len(who.Scope) == 0 || a.Rules.AllowedAny(scopeOnly(who), op, on)
}
