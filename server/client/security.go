package client

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Login is who sends requests, as a node sees it.
type Login struct {
	Principal string     `json:"principal"` // User:NAME, Root:file or User:ANONYMOUS
	Roles     []string   `json:"roles"`
	Token     string     `json:"token,omitempty"` // its id
	ExpiresAt *time.Time `json:"expires_at,omitempty"`
	Enforced  bool       `json:"enforced"` // who has not logged in may do nothing
}

// WhoAmI asks who the credentials are taken for.
func (c *Client) WhoAmI(ctx context.Context) (Login, error) {
	return callFor[Login](ctx, c, http.MethodGet, Path("login"), nil)
}

// LogIn makes a login of a password: a bearer token for some hours.
func (c *Client) LogIn(ctx context.Context) (token string, expires time.Time, err error) {
	var answer struct {
		Token     string    `json:"token"`
		ExpiresAt time.Time `json:"expires_at"`
	}
	err = c.Call(ctx, http.MethodPost, Path("login"), nil, &answer)
	return answer.Token, answer.ExpiresAt, err
}

// LogOutEverywhere ends all logins of whoever asks.
func (c *Client) LogOutEverywhere(ctx context.Context) error {
	return c.Call(ctx, http.MethodDelete, Path("login"), nil, nil)
}

// User is somebody with a name in the cluster.
type User struct {
	Name      string     `json:"name"`
	Roles     []string   `json:"roles"`
	Password  string     `json:"password"` // made, chosen or none: never itself
	CreatedAt time.Time  `json:"created_at"`
	ChangedAt *time.Time `json:"password_changed_at,omitempty"`
}

// UserSpec is a new user. Without a Password one is made, unless he has none.
type UserSpec struct {
	Roles      []string `json:"roles,omitempty"`
	Password   string   `json:"password,omitempty"`
	NoPassword bool     `json:"no_password,omitempty"`
}

// made is an answer with a password that was made.
type made struct {
	Password string `json:"password"`
}

// CreateUser makes a user and tells the password that was made for him.
func (c *Client) CreateUser(ctx context.Context, name string, spec UserSpec) (password string, err error) {
	var answer made
	err = c.Call(ctx, http.MethodPut, Path("users", name), spec, &answer)
	return answer.Password, err
}

// SetRoles gives a user these roles instead of those that he has.
func (c *Client) SetRoles(ctx context.Context, name string, roles []string) (u User, err error) {
	body := struct {
		Roles []string `json:"roles"`
	}{append([]string{}, roles...)}
	err = c.call(ctx, http.MethodPatch, Path("users", name), "application/json", body, &u)
	return u, err
}

// SetPassword gives a user another password; an empty one is made, and told. Who
// changes his own needs the old one.
func (c *Client) SetPassword(ctx context.Context, name, password, old string) (string, error) {
	result, err := c.ChangePassword(ctx, name, PasswordChange{Password: password, Old: old})
	return result.Password, err
}

// PasswordChange is a request to set a password.
type PasswordChange struct {
	Password     string `json:"password,omitempty"`     // empty: one is generated
	Old          string `json:"old_password,omitempty"` // needed by users who change their own
	ValidateOnly bool   `json:"validate_only,omitempty"`
}

// PasswordResult is the response to a PasswordChange.
type PasswordResult struct {
	Password  string `json:"password,omitempty"`  // if it was generated
	Unchanged bool   `json:"unchanged,omitempty"` // the user already had the password
}

// ChangePassword sets a user's password, or with ValidateOnly compares it with the current one.
func (c *Client) ChangePassword(ctx context.Context, name string, change PasswordChange) (PasswordResult, error) {
	return callFor[PasswordResult](ctx, c, http.MethodPut, Path("users", name, "password"), change)
}

// Users lists all users.
func (c *Client) Users(ctx context.Context) ([]User, error) {
	var answer struct {
		Users []User `json:"users"`
	}
	err := c.Call(ctx, http.MethodGet, Path("users"), nil, &answer)
	return answer.Users, err
}

// User describes one.
func (c *Client) User(ctx context.Context, name string) (User, error) {
	return callFor[User](ctx, c, http.MethodGet, Path("users", name), nil)
}

// DeleteUser removes a user with his tokens.
func (c *Client) DeleteUser(ctx context.Context, name string) error {
	return c.Call(ctx, http.MethodDelete, Path("users", name), nil, nil)
}

// Pattern names resources: one, or with the kind "prefixed" all that begin so.
type Pattern struct {
	Type string `json:"type"` // Topic, Group, Cluster, TransactionalId
	Name string `json:"name"`
	Kind string `json:"pattern,omitempty"` // literal or prefixed
}

// Grant is a part of what a token is good for.
type Grant struct {
	Operations []string `json:"operations"`
	Pattern
}

// Token is a token without what proves it.
type Token struct {
	ID        string     `json:"id"`
	Owner     string     `json:"owner"`
	Note      string     `json:"note,omitempty"`
	Scope     []Grant    `json:"scope,omitempty"` // none: all that the owner may
	CreatedAt time.Time  `json:"created_at"`
	ExpiresAt *time.Time `json:"expires_at,omitempty"`
}

// TokenSpec is a new token.
type TokenSpec struct {
	Owner   string  `json:"owner,omitempty"` // empty: whoever asks
	Note    string  `json:"note,omitempty"`
	Scope   []Grant `json:"scope,omitempty"`
	Seconds *int64  `json:"expires_in_seconds,omitempty"` // 0: never; nil: as the node does
}

// NewToken is a token with what proves it, which is told this once.
type NewToken struct {
	ID        string     `json:"id"`
	Token     string     `json:"token"`
	ExpiresAt *time.Time `json:"expires_at,omitempty"`
}

// CreateToken makes a token.
func (c *Client) CreateToken(ctx context.Context, spec TokenSpec) (NewToken, error) {
	return callFor[NewToken](ctx, c, http.MethodPost, Path("tokens"), spec)
}

// Tokens lists one's own tokens; an administrator sees all.
func (c *Client) Tokens(ctx context.Context) ([]Token, error) {
	var answer struct {
		Tokens []Token `json:"tokens"`
	}
	err := c.Call(ctx, http.MethodGet, Path("tokens"), nil, &answer)
	return answer.Tokens, err
}

// DeleteToken ends a token.
func (c *Client) DeleteToken(ctx context.Context, id string) error {
	return c.Call(ctx, http.MethodDelete, Path("tokens", id), nil, nil)
}

// ACL is a rule: it allows or denies somebody an operation.
type ACL struct {
	Principal string `json:"principal"` // User:NAME, Role:NAME or User:*
	Operation string `json:"operation"`
	Pattern
	Host string `json:"host,omitempty"` // empty: wherever he calls from
	Deny bool   `json:"deny,omitempty"`
}

// ACLFilter chooses rules by what they say; empty fields match all.
type ACLFilter struct{ Principal, Operation, Type, Name string }

func (f ACLFilter) path() string {
	query := url.Values{}
	for name, value := range map[string]string{"principal": f.Principal, "operation": f.Operation, "type": f.Type, "name": f.Name} {
		if value != "" {
			query.Set(name, value)
		}
	}
	if len(query) == 0 {
		return Path("acls")
	}
	return Path("acls") + "?" + query.Encode()
}

// AddACL adds a rule and returns it as it is stored.
func (c *Client) AddACL(ctx context.Context, rule ACL) (ACL, error) {
	return callFor[ACL](ctx, c, http.MethodPost, Path("acls"), rule)
}

// ACLs lists rules.
func (c *Client) ACLs(ctx context.Context, f ACLFilter) ([]ACL, error) {
	var answer struct {
		ACLs []ACL `json:"acls"`
	}
	err := c.Call(ctx, http.MethodGet, f.path(), nil, &answer)
	return answer.ACLs, err
}

// DeleteACLs removes the rules that a filter chooses, and returns them.
func (c *Client) DeleteACLs(ctx context.Context, f ACLFilter) ([]ACL, error) {
	var answer struct {
		ACLs []ACL `json:"acls"`
	}
	err := c.Call(ctx, http.MethodDelete, f.path(), nil, &answer)
	return answer.ACLs, err
}

// DeleteACL removes exactly one ACL, if it exists.
func (c *Client) DeleteACL(ctx context.Context, a ACL) error {
	path := ACLFilter{Principal: a.Principal, Operation: a.Operation, Type: a.Type, Name: a.Name}.path()
	rest := url.Values{"pattern": {cmp.Or(a.Kind, "literal")}, "host": {cmp.Or(a.Host, "*")}, "deny": {strconv.FormatBool(a.Deny)}}
	return c.Call(ctx, http.MethodDelete, path+"&"+rest.Encode(), nil, nil)
}

// Allowed asks whether somebody may do something to one resource.
func (c *Client) Allowed(ctx context.Context, principal, operation, kind, name string) (bool, error) {
	body := struct {
		Principal string `json:"principal"`
		Operation string `json:"operation"`
		Type      string `json:"type"`
		Name      string `json:"name"`
	}{principal, operation, kind, name}
	var answer struct {
		Allowed bool `json:"allowed"`
	}
	err := c.Call(ctx, http.MethodPost, Path("acls", "check"), body, &answer)
	return answer.Allowed, err
}

// Quota bounds what a user, a client or both together use in a second.
type Quota struct {
	User     string             `json:"user,omitempty"`
	ClientID string             `json:"client_id,omitempty"`
	Limits   map[string]float64 `json:"limits"`
}

type quotaList struct {
	Quotas []Quota `json:"quotas"`
}

// Quotas lists them.
func (c *Client) Quotas(ctx context.Context) ([]Quota, error) {
	var answer quotaList
	err := c.Call(ctx, http.MethodGet, Path("quotas"), nil, &answer)
	return answer.Quotas, err
}

// AlterQuota changes the limits that are named, takes away those that are nil, and
// returns all quotas.
func (c *Client) AlterQuota(ctx context.Context, user, clientID string, limits map[string]*float64) ([]Quota, error) {
	body := struct {
		User     string              `json:"user,omitempty"`
		ClientID string              `json:"client_id,omitempty"`
		Limits   map[string]*float64 `json:"limits"`
	}{user, clientID, limits}
	var answer quotaList
	err := c.call(ctx, http.MethodPatch, Path("quotas"), "application/json", body, &answer)
	return answer.Quotas, err
}

// Security tells whether a cluster asks for logins, and what a node has refused, or
// would have.
type Security struct {
	Enforced       bool      `json:"enforced"`
	Users          int       `json:"users"`
	Administrators []string  `json:"administrators"`
	Refusals       []Refusal `json:"refusals"`
	NodeID         int32     `json:"node_id,omitempty"` // of the node that responded; 0 from older releases
	// RefusalsDropped counts entries of Refusals that were dropped for lack of room.
	RefusalsDropped int64 `json:"refusals_dropped,omitempty"`
	// Warnings are problems that need an administrator, each with its remedy.
	Warnings []string `json:"warnings,omitempty"`
}

// Refusal is what somebody was not allowed, or would not be.
type Refusal struct {
	Principal string    `json:"principal"`
	Operation string    `json:"operation"`
	Type      string    `json:"type"`
	Name      string    `json:"name"`
	Host      string    `json:"host"`
	LastAt    time.Time `json:"last_at"`
	Count     int64     `json:"count"`

	// Older releases do not send the following.
	Reason   string `json:"reason,omitempty"`
	Token    string `json:"token,omitempty"` // its ID
	Protocol string `json:"protocol,omitempty"`
	Request  string `json:"request,omitempty"`
	Served   bool   `json:"served"` // only because the node is open
	Advice   string `json:"advice,omitempty"`

	Node int32 `json:"node,omitempty"` // set by ClusterSecurity
}

// Security asks for the state.
func (c *Client) Security(ctx context.Context) (Security, error) {
	return callFor[Security](ctx, c, http.MethodGet, Path("security"), nil)
}

// Enforce closes the cluster to those who have not logged in, or opens it.
func (c *Client) Enforce(ctx context.Context, enforced bool) (Security, error) {
	return callFor[Security](ctx, c, http.MethodPut, Path("security"), map[string]bool{"enforced": enforced})
}

// LogOutUser ends all logins of a stored user, or of an identity provider's user
// (oidc:NAME). It requires the admin role.
func (c *Client) LogOutUser(ctx context.Context, name string) error {
	return c.Call(ctx, http.MethodDelete, Path("logins", name), nil, nil)
}
