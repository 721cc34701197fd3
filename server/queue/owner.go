package queue

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/security"
)

// Login is how an owner had authenticated. It holds no credentials.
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

// Owner is a user on whose behalf a queue acts. It is immutable. The zero value is an anonymous client.
type Owner struct {
	Principal string `json:"principal,omitempty"`
	Login
}

// NewOwner returns who as an owner. Both arguments are nil on a node without authentication.
func NewOwner(who *auth.Identity, accounts *auth.Accounts) *Owner {
	if who == nil || !who.Known() {
		return &Owner{}
	}
	o := &Owner{Principal: who.Principal, Login: Login{Token: who.Token, External: who.External, Host: who.Host}}
	if who.External {
		o.Roles = who.Roles
	} else if accounts != nil {
		if user := accounts.User(who.User()); user != nil {
			o.UserCreated = user.CreatedMs
		}
	}
	return o
}

// Identity returns the owner as it is now. A new password or the end of a session does not affect
// it, but the end of the API token that configured the queue does.
func (o *Owner) Identity(s *security.Service) (*auth.Identity, error) {
	if o.Principal == "" {
		if who := s.Anonymous(netip.Addr{}); who != nil {
			return who, nil
		}
		return nil, errors.New("the queue has no owner, and authentication is required")
	}
	return o.user(s)
}

// Logins knows the users and their API tokens; *security.Service implements it.
type Logins interface {
	Accounts() *auth.Accounts
	Current(who *auth.Identity) *auth.Identity
}

// IsUser reports whether the owner is a user whose login is still valid. o may be nil.
func (o *Owner) IsUser(s Logins) bool {
	if o == nil || o.Principal == "" {
		return false
	}
	_, err := o.user(s)
	return err == nil
}

func (o *Owner) user(s Logins) (*auth.Identity, error) {
	who := &auth.Identity{Principal: o.Principal, Token: o.Token, External: o.External, Roles: o.Roles, Host: o.Host}
	if who.External || who.Principal == auth.RootPrincipal {
		return who, nil
	}
	user := s.Accounts().User(who.User())
	if user == nil || user.CreatedMs != o.UserCreated {
		return nil, fmt.Errorf("the owner %s was deleted", o.Principal)
	}
	who.Epoch = user.Epoch
	if who = s.Current(who); who == nil {
		return nil, fmt.Errorf("the API token of the owner %s has expired or was revoked", o.Principal)
	}
	return who, nil
}

// SetOwner makes who the owner. Both arguments are nil on a node without authentication.
func (p *Push) SetOwner(who *auth.Identity, accounts *auth.Accounts) {
	p.Owner, p.Login = "", nil
	if o := NewOwner(who, accounts); o.Principal != "" {
		p.Owner, p.Login = o.Principal, &o.Login
	}
}

// RunsAs returns the owner that SetOwner has stored.
func (p *Push) RunsAs() *Owner {
	if p.Login == nil {
		return &Owner{}
	}
	return &Owner{Principal: p.Owner, Login: *p.Login}
}
