package auth

import (
	"net/netip"
	"slices"
	"strings"
)

// Anonymous is the principal of who has proved nothing.
const Anonymous = "User:ANONYMOUS"

// RootPrincipal is whoever has the cluster's secret file.
const RootPrincipal = "Root:file"

// AdminRole is the role of those who manage users and rights, and may do all
// else.
const AdminRole = "admin"

// Identity is who a request comes from, as the node that he talks to has
// proved it. It is never changed once it is made.
type Identity struct {
	// Principal is User:NAME, Root:file or Anonymous.
	Principal string
	// Roles are the names of his roles, without "Role:".
	Roles []string
	// Token is the id of the token that he came with, and Scope what it is good
	// for: he may do what both he and the token may. Empty: no token, no bounds.
	Token string
	Scope []Grant
	// Epoch is that of the user whose password he has proved.
	Epoch uint64
	// External: somebody else knows him, an identity provider or the authority of
	// his certificate. There is no user of that name here.
	External bool
	// ExpiresMs is when the token or login ends by which he came; 0: never.
	ExpiresMs int64
	// Host is where he calls from.
	Host netip.Addr
	// Trusted reports whether the node still accepts the certificate or signing key
	// behind the credential. It is nil for credentials that are in the metadata.
	Trusted func() bool `json:"-"`
	// Tally is set on a copy that belongs to one HTTP request to an open node.
	Tally *Tally `json:"-"`
}

// Grant is a part of a token's scope: operations on the resources of a pattern.
type Grant struct {
	Operations []Operation `json:"operations"`
	Pattern    Pattern     `json:"pattern"`
}

// Known tells whether somebody has proved who he is.
func (i *Identity) Known() bool { return i.Principal != "" && i.Principal != Anonymous }

// Admin tells whether somebody may manage users and rights. A token never may.
func (i *Identity) Admin() bool { return i.Token == "" && i.super() }

func (i *Identity) super() bool {
	return i.Principal == RootPrincipal || slices.Contains(i.Roles, AdminRole)
}

// User is the name of a principal that is a user's, else empty.
func (i *Identity) User() string {
	name, ok := strings.CutPrefix(i.Principal, "User:")
	if !ok || i.Principal == Anonymous {
		return ""
	}
	return name
}

// inScope tells whether the token is good for an operation.
func (i *Identity) inScope(op Operation, r Resource) bool {
	if i.Token == "" || len(i.Scope) == 0 {
		return true
	}
	return slices.ContainsFunc(i.Scope, func(g Grant) bool {
		return g.Pattern.matches(r) && slices.ContainsFunc(g.Operations, func(granted Operation) bool {
			return granted == All || granted == op || implies(granted, op)
		})
	})
}
