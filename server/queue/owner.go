package queue

import (
	"net/netip"

	"github.com/chroniklog/chronik/server/auth"
)

// Login is how the owner of a push queue had authenticated. It holds no credentials.
type Login struct {
	// UserCreated, in Unix milliseconds, distinguishes the user from a later one of the same name.
	UserCreated int64 `json:"user_created,omitempty"`
	// Token is the id of the API token, whose scope and lifetime then apply to the queue.
	Token string `json:"token,omitempty"`
	// External marks a user of an identity provider or a certificate authority. The cluster cannot
	// look up such a user's groups, so Roles stores them.
	External bool     `json:"external,omitempty"`
	Roles    []string `json:"roles,omitempty"`
	// Host is the client's address, for ACLs that name one.
	Host netip.Addr `json:"host,omitzero"`
}

// SetOwner makes who the owner. Both arguments are nil on a node without authentication.
func (p *Push) SetOwner(who *auth.Identity, accounts *auth.Accounts) {
	p.Owner, p.Login = "", nil
	if who == nil || !who.Known() {
		return
	}
	p.Owner, p.Login = who.Principal, &Login{Token: who.Token, External: who.External, Host: who.Host}
	if who.External {
		p.Login.Roles = who.Roles
	} else if user := accounts.User(who.User()); user != nil {
		p.Login.UserCreated = user.CreatedMs
	}
}
