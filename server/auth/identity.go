package auth

import (
	"net/netip"
	"slices"
	"strings"
)

// Anonymous is the principal of an unauthenticated client.
const Anonymous = "User:ANONYMOUS"

// RootPrincipal is the principal of a client that authenticated with the cluster's secret file.
const RootPrincipal = "Root:file"

// AdminRole is the role that may manage users and ACLs and perform every other operation.
const AdminRole = "admin"

// Identity describes the client of a request, as authenticated by this node. It is immutable.
type Identity struct {
	// Principal is User:NAME, Root:file or Anonymous.
	Principal string
	// Roles are the user's role names, without the "Role:" prefix.
	Roles []string
	// Token is the ID of the token that the client authenticated with, if any. If Scope is not empty, the token
	// may perform only those of the user's permitted operations that Scope lists.
	Token string
	Scope []Grant
	// Epoch is the value that User.Epoch (for an OIDC user, Accounts.SessionEpoch) had at login. Once that
	// value grows, the session counts as revoked.
	Epoch uint64
	// External is set if an identity provider or a client certificate identified the user. The cluster does
	// not store such users.
	External bool
	// ExpiresMs is when the token, session or certificate expires, in Unix milliseconds, or 0 for never.
	ExpiresMs int64
	// SignedUntilMs is when the client's signed URL expires, or 0 without one. The other fields, except Host, then
	// describe the URL's issuer.
	SignedUntilMs int64 `json:"-"`
	// Host is the client's IP address.
	Host netip.Addr
	// Trusted reports whether the node still accepts the certificate or key behind this identity. The key is
	// the one that verified a session token or a secret file login. Trusted is nil for all other logins.
	Trusted func() bool `json:"-"`
	// Tally is used while authentication is not enforced, to record what one HTTP request would have been denied.
	// It prevents counting the same denial twice. Only a per-request copy of the identity has a Tally.
	Tally *Tally `json:"-"`
}

// Grant is one element of a token's scope. It covers the listed operations on the resources that match Pattern.
type Grant struct {
	Operations []Operation `json:"operations"`
	Pattern    Pattern     `json:"pattern"`
}

// Known reports whether the client is authenticated.
func (i *Identity) Known() bool { return i.Principal != "" && i.Principal != Anonymous }

// Signed reports whether the client uses a signed URL. i may be nil.
func (i *Identity) Signed() bool { return i != nil && i.SignedUntilMs != 0 }

// Admin reports whether the client may manage users and ACLs. It is always false for a token.
func (i *Identity) Admin() bool { return i.Token == "" && i.isSuperuser() }

func (i *Identity) isSuperuser() bool {
	return i.Principal == RootPrincipal || slices.Contains(i.Roles, AdminRole)
}

// User returns the user name, or "" if the principal is anonymous or not a user.
func (i *Identity) User() string {
	name, ok := strings.CutPrefix(i.Principal, "User:")
	if !ok || i.Principal == Anonymous {
		return ""
	}
	return name
}

// InScope reports whether the token's scope covers an operation. It is true if there is no scope.
func (i *Identity) InScope(op Operation, r Resource) bool {
	if i.Token == "" || len(i.Scope) == 0 {
		return true
	}
	return slices.ContainsFunc(i.Scope, func(g Grant) bool {
		return g.Pattern.matches(r) && slices.ContainsFunc(g.Operations, func(granted Operation) bool {
			return granted == All || granted == op || implies(granted, op)
		})
	})
}
