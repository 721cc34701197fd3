package auth

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
)

// The metadata spaces (key namespaces) that hold security data. Each comment gives the key of an entry.
const (
	UserSpace   = "users"    // the user's name
	TokenSpace  = "tokens"   // the token's id
	ACLSpace    = "acls"     // ACL.Key
	QuotaSpace  = "quotas"   // Quota.Key
	PolicySpace = "security" // PolicyKey
	LogoutSpace = "logouts"  // the principal of an identity provider's user
)

// PolicyKey is the key of the one entry in PolicySpace.
const PolicyKey = "state"

// Spaces returns all metadata spaces that hold security data.
func Spaces() []string {
	return []string{UserSpace, TokenSpace, ACLSpace, QuotaSpace, PolicySpace, LogoutSpace}
}

// User is a stored user account.
type User struct {
	Name  string   `json:"name"`
	Roles []string `json:"roles,omitempty"`
	// Credentials is nil for a user who authenticates only with tokens.
	Credentials *Credentials `json:"credentials,omitempty"`
	// Epoch increases on a password change or logout, which revokes all earlier sessions.
	Epoch     uint64 `json:"epoch"`
	CreatedMs int64  `json:"created_ms"`
	ChangedMs int64  `json:"changed_ms"` // time of the last password change, in Unix milliseconds
}

// Token lets a program authenticate as the token's owner, limited to its scope.
type Token struct {
	ID          string       `json:"id"`
	Owner       string       `json:"owner"`
	Credentials *Credentials `json:"credentials"`
	Scope       []Grant      `json:"scope,omitempty"`
	Note        string       `json:"note,omitempty"`
	CreatedMs   int64        `json:"created_ms"`
	ExpiresMs   int64        `json:"expires_ms,omitempty"` // Unix milliseconds; 0 if the token never expires
}

// Logout is a metadata entry that revokes all sessions that an OIDC user created before it was written.
// Epochs, not clocks, determine which sessions came before; see Accounts.SessionEpoch.
type Logout struct {
	// KeepUntilMs is when the entry may be deleted (Unix milliseconds). The revoked sessions have expired by then.
	KeepUntilMs int64 `json:"keep_until_ms"`
	// Epoch, if set, replaces the entry's version, which is another in a standby or after a restore. It grows with each logout.
	Epoch uint64 `json:"epoch,omitempty"`
}

// Policy holds the cluster-wide security settings.
type Policy struct {
	// Enforced is set if unauthenticated clients are denied all access. Otherwise the cluster is called "open".
	Enforced bool       `json:"enforced"`
	Peers    PeerPolicy `json:"peers,omitempty"`
}

// PeerPolicy says whether the connections between nodes use TLS.
type PeerPolicy int8

// The peer policies. Once a cluster has reached PeersSecured, it cannot go back.
const (
	PeersOpen    PeerPolicy = 0 // connect in plaintext, but accept TLS
	PeersPrefer  PeerPolicy = 1 // connect with TLS, but accept plaintext
	PeersSecured PeerPolicy = 2 // TLS only
)

// Quota holds the per-second limits of a user or client ID. Each node applies them separately.
type Quota struct {
	// User and ClientID select the clients that the quota applies to. An empty field is ignored. The value
	// DefaultEntity matches every name that has no quota of its own.
	User     string             `json:"user,omitempty"`
	ClientID string             `json:"client_id,omitempty"`
	Limits   map[string]float64 `json:"limits"`
}

// DefaultEntity stands for every user or client ID that has no quota of its own.
const DefaultEntity = "<default>"

// The keys of Quota.Limits. All but RequestRate also exist in Kafka.
const (
	ProducerByteRate       = "producer_byte_rate"
	ConsumerByteRate       = "consumer_byte_rate"
	ControllerMutationRate = "controller_mutation_rate"
	RequestRate            = "request_rate"
)

// LimitNames returns the names of all supported limits.
func LimitNames() []string {
	return []string{ProducerByteRate, ConsumerByteRate, ControllerMutationRate, RequestRate}
}

// Key returns the key of the quota's metadata entry.
func (q *Quota) Key() string { return hashKey(q.User, q.ClientID) }

// Check returns ErrInvalid if the quota is malformed.
func (q *Quota) Check() error {
	if q.User == "" && q.ClientID == "" {
		return fmt.Errorf("%w: a quota requires a user, a client id or both", ErrInvalid)
	}
	for name, limit := range q.Limits {
		if name == "request_percentage" {
			return fmt.Errorf("%w: request_percentage is not supported; use request_rate to limit requests per second", ErrInvalid)
		}
		if !slices.Contains(LimitNames(), name) {
			return fmt.Errorf("%w: unknown quota %q: use one of %s", ErrInvalid, name, strings.Join(LimitNames(), ", "))
		}
		if !(limit > 0) || math.IsInf(limit, 1) { // the negation also rejects NaN
			return fmt.Errorf("%w: %s %v: use a number above 0", ErrInvalid, name, limit)
		}
	}
	return nil
}

// Key returns the key of the ACL's metadata entry. Equal ACLs have equal keys.
func (a ACL) Key() string {
	return hashKey(a.Type.String(), fmt.Sprint(a.Kind), a.Name, a.Principal, a.Host, a.Operation.String(), fmt.Sprint(a.Deny))
}

// hashKey hashes parts of any length into a fixed-size key.
func hashKey(parts ...string) string {
	h := sha256.New()
	for _, p := range parts {
		fmt.Fprintf(h, "%d:%s", len(p), p)
	}
	return hex.EncodeToString(h.Sum(nil)[:16])
}

const maxName = 64

// CheckUser returns ErrInvalid if name is not valid for a new user.
func CheckUser(name string) error {
	ok := name != "" && len(name) <= maxName && !strings.EqualFold(name, "ANONYMOUS") &&
		!strings.HasPrefix(strings.ToLower(name), TokenPrefix)
	for _, c := range []byte(name) {
		ok = ok && (c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.IndexByte("._@-", c) >= 0)
	}
	if !ok {
		return fmt.Errorf("%w: %.80q is not a valid user name: use up to %d letters, digits and . _ @ -; "+
			"ANONYMOUS and names that begin with %s are reserved", ErrInvalid, name, maxName, TokenPrefix)
	}
	return nil
}

// Encode returns the JSON of a User, Token, ACL or similar value, as it is stored in a metadata entry.
func Encode(entity any) []byte {
	b, err := json.Marshal(entity)
	if err != nil {
		panic("auth: " + err.Error()) // every entity type can be marshaled
	}
	return b
}

// decodeACL decodes an ACL's entry. An ACL that this release does not understand, such as one from a newer
// release, fails closed: it denies all operations on the resources that it names.
func decodeACL(value []byte) (ACL, error) {
	var a ACL
	if err := json.Unmarshal(value, &a); err != nil {
		return a, fmt.Errorf("read an ACL: %w", err)
	}
	if a.Check() != nil {
		a.Deny, a.Operation, a.Host = true, All, wildcard
		if a.Kind != Literal {
			a.Kind = Prefixed
		}
		if kind, _, _ := strings.Cut(a.Principal, ":"); kind != "User" && kind != "Role" {
			a.Principal = "User:*" // an unknown principal type could include any user
		}
	}
	return a, nil
}
