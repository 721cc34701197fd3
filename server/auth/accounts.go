package auth

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
)

// Accounts is an immutable snapshot of all security data: users, tokens, ACLs, quotas, logouts and the policy.
type Accounts struct {
	// Index is the metadata log index of the latest change in the snapshot.
	Index  uint64
	Policy Policy
	Rules  *Rules
	users  map[string]*User
	tokens map[string]*Token
	acls   map[string]ACL
	quotas map[string]*Quota
	// quotaIndex holds the quotas by user and client ID, so that a lookup avoids the SHA-256 in Quota.Key.
	quotaIndex map[[2]string]*Quota

	logouts  map[string]*Logout
	versions map[entryKey]uint64
}

type entryKey struct{ space, key string }

// Entry is a key-value entry of the cluster's metadata. Space is its key namespace, one of those in Spaces.
type Entry struct {
	Space, Key string
	Value      []byte
	Version    uint64
}

// NewAccounts builds a snapshot from entries. Entries that cannot be decoded are reported in the error, but
// the snapshot is still usable.
func NewAccounts(index uint64, entries []Entry) (*Accounts, error) {
	a := &Accounts{
		Index: index, users: map[string]*User{}, tokens: map[string]*Token{}, acls: map[string]ACL{}, quotas: map[string]*Quota{},
		logouts: map[string]*Logout{}, versions: map[entryKey]uint64{},
	}
	var errs []error
	for _, e := range entries {
		if err := a.apply(e); err != nil {
			errs = append(errs, fmt.Errorf("entry %s/%s: %w", e.Space, e.Key, err))
		}
	}
	a.Rules = NewRules(a.ACLs())
	a.indexQuotas()
	return a, errors.Join(errs...)
}

// With returns a copy of the snapshot with the changed entries applied. A nil Value deletes an entry.
func (a *Accounts) With(index uint64, changed []Entry) (*Accounts, error) {
	b := *a
	b.Index = index
	b.users, b.tokens, b.quotas = maps.Clone(a.users), maps.Clone(a.tokens), maps.Clone(a.quotas)
	b.acls, b.logouts, b.versions = maps.Clone(a.acls), maps.Clone(a.logouts), maps.Clone(a.versions)
	aclsChanged := false
	var errs []error
	for _, e := range changed {
		aclsChanged = aclsChanged || e.Space == ACLSpace
		if err := b.apply(e); err != nil {
			errs = append(errs, fmt.Errorf("entry %s/%s: %w", e.Space, e.Key, err))
		}
	}
	if aclsChanged {
		b.Rules = NewRules(b.ACLs())
	}
	if slices.ContainsFunc(changed, func(e Entry) bool { return e.Space == QuotaSpace }) {
		b.indexQuotas()
	}
	return &b, errors.Join(errs...)
}

func (a *Accounts) indexQuotas() {
	a.quotaIndex = make(map[[2]string]*Quota, len(a.quotas))
	for stored, q := range a.quotas {
		if q != nil && stored == q.Key() {
			a.quotaIndex[[2]string{q.User, q.ClientID}] = q
		}
	}
}

// Version returns the version of an entry in the snapshot, or 0 if it does not exist.
func (a *Accounts) Version(space, key string) uint64 { return a.versions[entryKey{space, key}] }

func (a *Accounts) remove(e Entry) {
	delete(a.versions, entryKey{e.Space, e.Key})
	switch e.Space {
	case UserSpace:
		delete(a.users, e.Key)
	case TokenSpace:
		delete(a.tokens, e.Key)
	case QuotaSpace:
		delete(a.quotas, e.Key)
	case LogoutSpace:
		delete(a.logouts, e.Key)
	case ACLSpace:
		delete(a.acls, e.Key)
	case PolicySpace:
		a.Policy = Policy{}
	}
}

func (a *Accounts) apply(e Entry) (err error) {
	if e.Value == nil {
		a.remove(e)
		return nil
	}
	a.versions[entryKey{e.Space, e.Key}] = e.Version
	switch e.Space {
	case UserSpace:
		a.users[e.Key], err = decode[User](e.Value)
	case TokenSpace:
		a.tokens[e.Key], err = decode[Token](e.Value)
	case QuotaSpace:
		a.quotas[e.Key], err = decode[Quota](e.Value)
	case LogoutSpace:
		a.logouts[e.Key], err = decode[Logout](e.Value)
	case ACLSpace:
		var rule ACL
		if rule, err = decodeACL(e.Value); err == nil {
			a.acls[e.Key] = rule
		}
	case PolicySpace:
		var p *Policy
		if p, err = decode[Policy](e.Value); err != nil {
			p = &Policy{Enforced: true, Peers: PeersSecured} // fail closed: an unreadable policy must not open the cluster
		}
		a.Policy = *p
	}
	return err
}

// decode unmarshals a stored JSON value. On error it returns a zero T, which has no credentials or roles.
func decode[T any](value []byte) (*T, error) {
	v := new(T)
	if err := json.Unmarshal(value, v); err != nil {
		return new(T), err
	}
	return v, nil
}

// User returns the user with the given name, or nil.
func (a *Accounts) User(name string) *User { return a.users[name] }

// Populated reports whether any user exists.
func (a *Accounts) Populated() bool { return len(a.users) > 0 }

// Users returns all users, sorted by name.
func (a *Accounts) Users() []*User { return sorted(a.users) }

// Token returns the token with the given ID, or nil.
func (a *Accounts) Token(id string) *Token { return a.tokens[id] }

// Tokens returns all tokens, sorted by ID.
func (a *Accounts) Tokens() []*Token { return sorted(a.tokens) }

// Quotas returns all quotas.
func (a *Accounts) Quotas() []*Quota { return sorted(a.quotas) }

// ACLs returns all ACLs, sorted by resource pattern and then by their text.
func (a *Accounts) ACLs() []ACL {
	return slices.SortedFunc(maps.Values(a.acls), func(x, y ACL) int {
		// Every change of an ACL sorts all of them, so this does not format their text.
		if c := cmp.Or(strings.Compare(x.Type.String(), y.Type.String()), strings.Compare(x.Name, y.Name), int(x.Kind-y.Kind)); c != 0 {
			return c
		}
		return cmp.Or(strings.Compare(x.verb(), y.verb()), strings.Compare(x.Principal, y.Principal),
			strings.Compare(x.Operation.String(), y.Operation.String()), strings.Compare(x.Host, y.Host))
	})
}

func sorted[T any](m map[string]*T) []*T {
	out := make([]*T, 0, len(m))
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, m[k])
	}
	return out
}

// Admins returns the sorted names of the users with the admin role.
func (a *Accounts) Admins() (names []string) {
	for _, u := range a.Users() {
		if slices.Contains(u.Roles, AdminRole) {
			names = append(names, u.Name)
		}
	}
	return names
}

// Logouts iterates over the stored logouts by principal, in no particular order.
func (a *Accounts) Logouts() iter.Seq2[string, *Logout] { return maps.All(a.logouts) }

// FirstSessionEpoch is the SessionEpoch of a user without a stored logout.
const FirstSessionEpoch = 1

// SessionEpoch returns the Identity.Epoch to give a new session of an OIDC user. The epoch grows each time
// that user logs out, and a session with a lower epoch counts as revoked. A logout does not affect clients
// that authenticate directly with a JWT or a certificate; those have epoch 0.
func (a *Accounts) SessionEpoch(principal string) uint64 {
	if l := a.logouts[principal]; l != nil && l.Epoch != 0 {
		return FirstSessionEpoch + l.Epoch
	}
	return FirstSessionEpoch + a.Version(LogoutSpace, principal)
}

// Current returns who with the roles and scope that are in this snapshot. It returns nil if the credentials
// have expired or were revoked, or if the user was deleted.
func (a *Accounts) Current(who *Identity, nowMs int64) *Identity {
	if who.ExpiresMs != 0 && nowMs >= who.ExpiresMs {
		return nil
	}
	if who.External && who.Epoch != 0 && who.Epoch < a.SessionEpoch(who.Principal) {
		return nil
	}
	if !who.Known() || who.Principal == RootPrincipal || who.External {
		return who
	}
	u := a.users[who.User()]
	if u == nil || who.Token == "" && who.Epoch != u.Epoch {
		return nil
	}
	var scope []Grant
	if who.Token != "" {
		t := a.tokens[who.Token]
		if t == nil || t.Owner != u.Name {
			return nil
		}
		scope = t.Scope
	}
	if slices.Equal(who.Roles, u.Roles) && equalScopes(who.Scope, scope) {
		return who
	}
	updated := *who
	updated.Roles, updated.Scope = u.Roles, scope
	return &updated
}

func equalScopes(a, b []Grant) bool {
	return slices.EqualFunc(a, b, func(x, y Grant) bool {
		return x.Pattern == y.Pattern && slices.Equal(x.Operations, y.Operations)
	})
}

// Quota returns the named limit for a user and client ID, and the quota that sets it, or 0 and nil if there
// is none. Quotas are matched in Kafka's order of precedence.
func (a *Accounts) Quota(user, clientID, name string) (limit float64, source *Quota) {
	if len(a.quotas) == 0 {
		return 0, nil
	}
	for _, at := range [...][2]string{
		{user, clientID}, {user, DefaultEntity}, {user, ""},
		{DefaultEntity, clientID}, {DefaultEntity, DefaultEntity}, {DefaultEntity, ""},
		{"", clientID}, {"", DefaultEntity},
	} {
		if at[0] == "" && at[1] == "" {
			continue
		}
		if q := a.quotaIndex[at]; q != nil && q.Limits[name] > 0 {
			return q.Limits[name], q
		}
	}
	return 0, nil
}
