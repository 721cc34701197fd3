package auth

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
)

// Accounts are all security data as of one moment. They are immutable.
type Accounts struct {
	// Index is that of the newest change in the metadata log.
	Index  uint64
	Policy Policy
	Rules  *Rules
	users  map[string]*User
	tokens map[string]*Token
	acls   map[string]ACL
	quotas map[string]*Quota
	// quotaIndex has them by user and client id: a request must not compute a key.
	quotaIndex map[[2]string]*Quota

	logouts  map[string]*Logout
	versions map[place]uint64
}

// place is where an entry is.
type place struct{ space, key string }

// Entry is a value of the metadata in one of Spaces.
type Entry struct {
	Space, Key string
	Value      []byte
	Version    uint64
}

// NewAccounts reads entries. What can't be read is left out and told: the rest
// holds.
func NewAccounts(index uint64, entries []Entry) (*Accounts, error) {
	a := &Accounts{
		Index: index, users: map[string]*User{}, tokens: map[string]*Token{}, acls: map[string]ACL{}, quotas: map[string]*Quota{},
		logouts: map[string]*Logout{}, versions: map[place]uint64{},
	}
	var faults []error
	for _, e := range entries {
		if err := a.read(e); err != nil {
			faults = append(faults, fmt.Errorf("entry %s/%s: %w", e.Space, e.Key, err))
		}
	}
	a.Rules = NewRules(a.ACLs())
	a.indexQuotas()
	return a, errors.Join(faults...)
}

// With is the same with some entries changed; those without a value are gone.
func (a *Accounts) With(index uint64, changed []Entry) (*Accounts, error) {
	b := *a
	b.Index = index
	b.users, b.tokens, b.quotas = maps.Clone(a.users), maps.Clone(a.tokens), maps.Clone(a.quotas)
	b.acls, b.logouts, b.versions = maps.Clone(a.acls), maps.Clone(a.logouts), maps.Clone(a.versions)
	ruled := false
	var faults []error
	for _, e := range changed {
		ruled = ruled || e.Space == ACLSpace
		if err := b.read(e); err != nil {
			faults = append(faults, fmt.Errorf("entry %s/%s: %w", e.Space, e.Key, err))
		}
	}
	if ruled {
		b.Rules = NewRules(b.ACLs())
	}
	if slices.ContainsFunc(changed, func(e Entry) bool { return e.Space == QuotaSpace }) {
		b.indexQuotas()
	}
	return &b, errors.Join(faults...)
}

func (a *Accounts) indexQuotas() {
	a.quotaIndex = make(map[[2]string]*Quota, len(a.quotas))
	for stored, q := range a.quotas {
		if q != nil && stored == q.Key() {
			a.quotaIndex[[2]string{q.User, q.ClientID}] = q
		}
	}
}

// Version is that of the entry by which something is known; 0: there is none.
func (a *Accounts) Version(space, key string) uint64 { return a.versions[place{space, key}] }

func (a *Accounts) remove(e Entry) {
	delete(a.versions, place{e.Space, e.Key})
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

func (a *Accounts) read(e Entry) (err error) {
	if e.Value == nil {
		a.remove(e)
		return nil
	}
	a.versions[place{e.Space, e.Key}] = e.Version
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
			p = &Policy{Enforced: true, Peers: PeersSecured} // what can't be read must not open the cluster
		}
		a.Policy = *p
	}
	return err
}

// decode reads an entity. One that can't be read is nobody.
func decode[T any](value []byte) (*T, error) {
	v := new(T)
	if err := json.Unmarshal(value, v); err != nil {
		return new(T), err
	}
	return v, nil
}

// User finds a user; nil: there is none.
func (a *Accounts) User(name string) *User { return a.users[name] }

// Populated tells whether there are users.
func (a *Accounts) Populated() bool { return len(a.users) > 0 }

// Users are all users, by name.
func (a *Accounts) Users() []*User { return sorted(a.users) }

// Token finds a token; nil: there is none.
func (a *Accounts) Token(id string) *Token { return a.tokens[id] }

// Tokens are all tokens, by id.
func (a *Accounts) Tokens() []*Token { return sorted(a.tokens) }

// Quotas are all quotas.
func (a *Accounts) Quotas() []*Quota { return sorted(a.quotas) }

// ACLs are all rules, in the order of resource, principal and the rest.
func (a *Accounts) ACLs() []ACL {
	return slices.SortedFunc(maps.Values(a.acls), func(x, y ACL) int {
		return strings.Compare(fmt.Sprint(x.Type, "\x00", x.Name, "\x00", x.Kind, "\x00", x), fmt.Sprint(y.Type, "\x00", y.Name, "\x00", y.Kind, "\x00", y))
	})
}

func sorted[T any](m map[string]*T) []*T {
	out := make([]*T, 0, len(m))
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, m[k])
	}
	return out
}

// Admins are the users who manage the others.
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

// SessionEpoch is the Identity.Epoch of a new session of an identity provider's user.
// A logout raises it, which ends the sessions with a lower one. JWTs and certificates
// are not sessions: their Epoch is 0.
func (a *Accounts) SessionEpoch(principal string) uint64 {
	return FirstSessionEpoch + a.Version(LogoutSpace, principal)
}

// Current is who somebody is now: with the roles that he has today. nil: he is
// nobody any more, since the user or the token is gone, or has ended.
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
	now := *who
	now.Roles, now.Scope = u.Roles, scope
	return &now
}

func equalScopes(a, b []Grant) bool {
	return slices.EqualFunc(a, b, func(x, y Grant) bool {
		return x.Pattern == y.Pattern && slices.Equal(x.Operations, y.Operations)
	})
}

// Quota is the limit of a name that holds for a user and a client id, 0: none.
// The order of what comes first is Kafka's.
func (a *Accounts) Quota(user, clientID, name string) (limit float64, whose *Quota) {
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
