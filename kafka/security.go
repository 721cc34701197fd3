package kafka

import (
	"context"
	"crypto/tls"
	"errors"
	"net/netip"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

// Security authenticates, authorizes and throttles clients. A Listener without one allows all requests.
//
// Its methods use only types from package auth and the standard library, so an implementation
// does not need to import this package.
type Security interface {
	// Mechanisms returns the supported SASL mechanisms.
	Mechanisms() []string
	// Login starts a SASL exchange with a client at the given address.
	Login(mechanism string, from netip.Addr) (Login, error)
	// Connected returns the identity of a client that has not used SASL: the user of its certificate,
	// or anonymous. It returns nil if the client must authenticate. state is nil without TLS.
	Connected(from netip.Addr, state *tls.ConnectionState) *auth.Identity
	// Current returns the identity with its current roles. It returns nil if the user, or the
	// password or token with which the client authenticated, is no longer valid.
	Current(who *auth.Identity) *auth.Identity
	// Version increases with each change of users, tokens or ACLs, and when a token expires.
	// Identities and authorization decisions may be cached until it changes.
	Version() uint64
	// Watch calls f after each change, until cancel is called. f must not block.
	Watch(f func()) (cancel func())

	Allowed(who *auth.Identity, op auth.Operation, on auth.Resource) bool
	// AllowedQuietly is like Allowed, but for filtering lists, where an omitted resource is not a denial.
	AllowedQuietly(who *auth.Identity, op auth.Operation, on auth.Resource) bool
	// Granted is like Allowed, but decides as if the cluster enforced authorization.
	Granted(who *auth.Identity, op auth.Operation, on auth.Resource) bool
	// AllowedAny reports whether the operation may be allowed on at least one resource of the type.
	AllowedAny(who *auth.Identity, op auth.Operation, on auth.ResourceType) bool

	Rules
	Credentials
	Quotas
	Delegations
}

// Login is one client's exchange of SASL messages.
type Login = interface {
	// Next processes a client message and returns the reply. who is set once the client is authenticated. An
	// error ends the exchange, and its text is sent to the client. ctx is canceled if the client disconnects.
	Next(ctx context.Context, message []byte) (reply []byte, who *auth.Identity, err error)
	// Lifetime returns how long a successful authentication is valid. 0 means until it is revoked.
	Lifetime() time.Duration
}

// Rules manages the cluster's ACLs. CreateACLs and DeleteACLs take the requester's identity, because
// the controller authorizes the change. They return one error, or nil, for each ACL, in the same order.
type Rules interface {
	ACLs() []auth.ACL
	CreateACLs(ctx context.Context, who *auth.Identity, acls []auth.ACL) []error
	DeleteACLs(ctx context.Context, who *auth.Identity, acls []auth.ACL) []error
}

// Credentials manages the users' SCRAM credentials.
type Credentials interface {
	// SCRAMUsers returns the sorted names of the users that have a SCRAM credential.
	SCRAMUsers() []string
	// SCRAM returns the iteration counts of a user's credentials by mechanism. It returns nil if
	// the user does not exist or has no credentials.
	SCRAM(user string) map[string]int
	// SetSCRAM sets a user's credential, and creates the user if necessary. It returns
	// ErrUnacceptable if the iteration count or the name is not allowed.
	SetSCRAM(ctx context.Context, who *auth.Identity, user, mechanism string, rounds int, salt, salted []byte) error
	// DeleteSCRAM deletes a user's credential. It returns ErrUnknownUser if there is none.
	DeleteSCRAM(ctx context.Context, who *auth.Identity, user, mechanism string) error
}

// Quotas limits the request and byte rates of clients. kind is producer_byte_rate, consumer_byte_rate,
// controller_mutation_rate or request_rate. A quota is set for a user, a client id, or both; an unused name is empty.
// The name DefaultEntity stands for every user or client id that has no quota of its own.
type Quotas interface {
	// Allowance returns the client's limit per second, or 0 if there is no limit.
	Allowance(who *auth.Identity, clientID, kind string) int
	// Throttle charges n units, which may be 0, to the quota and returns how long the client must wait.
	Throttle(who *auth.Identity, clientID, kind string, n int) time.Duration
	// EachQuota calls visit for every quota that is set.
	EachQuota(visit func(user, clientID string, limits map[string]float64))
	// AlterQuota changes the given limits. A nil value removes a limit.
	AlterQuota(ctx context.Context, who *auth.Identity, user, clientID string, limits map[string]*float64,
		validateOnly bool) error
}

// DefaultEntity is the user or client id of a default quota, which applies to those that have no quota of their own.
const DefaultEntity = "<default>"

// Delegation is a delegation token, with which a program can authenticate as the token's owner. The program uses SCRAM,
// with the token's id as the user name and its base64-encoded HMAC as the password.
type Delegation = struct {
	ID, Owner, Requester        string
	Renewers                    []string
	CreatedMs, ExpiresMs, MaxMs int64
}

// Delegations manages delegation tokens. A duration of 0 or less selects the default.
type Delegations interface {
	// CreateDelegation creates a token for owner, or for who if owner is empty. Its errors
	// include ErrTokenRequest and ErrTokenForbidden.
	CreateDelegation(ctx context.Context, who *auth.Identity, owner string, renewers []string, maxLifetime time.Duration,
	) (d Delegation, hmac []byte, err error)
	// RenewDelegation makes a token expire after the given duration from now. Its errors include
	// ErrTokenRequest, ErrTokenOwner, ErrUnknownToken and ErrTokenExpired.
	RenewDelegation(ctx context.Context, who *auth.Identity, hmac []byte, period time.Duration) (expiresMs int64, err error)
	// EndDelegation makes a token expire now, and returns the expiry time.
	EndDelegation(ctx context.Context, who *auth.Identity, hmac []byte) (expiredMs int64, err error)
	// Delegations returns the tokens that the client may see, restricted to owners unless that is empty.
	Delegations(ctx context.Context, who *auth.Identity, owners []string) ([]Delegation, error)
}

// Errors of delegation tokens.
var (
	ErrUnknownToken   = errors.New("the delegation token does not exist")
	ErrTokenOwner     = errors.New("only the owner and the renewers of the delegation token can do this")
	ErrTokenRequest   = errors.New("delegation token requests require password authentication")
	ErrTokenForbidden = errors.New("creating a delegation token for another user requires CreateTokens on that user")
	ErrTokenExpired   = errors.New("the delegation token has expired")
)

// Errors of changes to users, credentials, ACLs and quotas.
var (
	ErrForbidden    = errors.New("this operation requires the admin role")
	ErrUnknownUser  = errors.New("the user does not exist or has no such credential")
	ErrUnacceptable = errors.New("unacceptable credential")
)
