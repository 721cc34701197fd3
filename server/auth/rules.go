package auth

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// PatternType says how a pattern's name is matched. The numbers are Kafka's.
type PatternType int8

// The pattern types. AnyPattern and Match are valid only in the filters that list or delete ACLs.
const (
	AnyPattern PatternType = 1
	Match      PatternType = 2 // every pattern that applies to the named resource
	Literal    PatternType = 3 // the exact name, or every name for "*"
	Prefixed   PatternType = 4 // names that start with the pattern's name
)

// Pattern selects resources of one type by name.
type Pattern struct {
	Type ResourceType `json:"type"`
	Name string       `json:"name"`
	Kind PatternType  `json:"kind"`
}

// wildcard matches every resource name, user or host.
const wildcard = "*"

func (p Pattern) matches(r Resource) bool {
	switch {
	case p.Type != r.Type:
		return false
	case p.Kind == Prefixed:
		return strings.HasPrefix(r.Name, p.Name)
	}
	return p.Name == r.Name || p.Name == wildcard
}

// ACL allows or denies one operation on the resources that match Pattern, for one principal and host.
type ACL struct {
	Pattern
	// Principal is User:NAME, Role:NAME, or User:* for all authenticated clients.
	Principal string    `json:"principal"`
	Host      string    `json:"host"` // an address, or "*"
	Operation Operation `json:"operation"`
	Deny      bool      `json:"deny,omitempty"`
}

// String returns a human-readable form of the ACL.
func (a ACL) String() string {
	return fmt.Sprintf("%s %s %s %s:%s from %s", a.verb(), a.Principal, a.Operation, a.Type, NameText(a.Name, a.Kind), a.Host)
}

func (a ACL) verb() string {
	if a.Deny {
		return "deny"
	}
	return "allow"
}

// Check returns ErrInvalid if the ACL is malformed.
func (a ACL) Check() error {
	kind, name, ok := strings.Cut(a.Principal, ":")
	switch {
	case !ok || name == "" || kind != "User" && kind != "Role":
		return fmt.Errorf("%w: principal %q is neither User:NAME nor Role:NAME", ErrInvalid, a.Principal)
	case a.Name == "":
		return fmt.Errorf(`%w: an ACL requires the name of its %s; use "*" for all`, ErrInvalid, a.Type)
	case a.Type < Topic || a.Type > UserResource:
		return fmt.Errorf("%w: an ACL applies to topics, groups, the cluster, transactional ids, tokens or users, not %s",
			ErrInvalid, a.Type)
	case a.Type == Cluster && (a.Name != ClusterName || a.Kind != Literal) && a.Name != wildcard:
		return fmt.Errorf("%w: the cluster's resource name must be %s", ErrInvalid, ClusterName)
	case a.Kind != Literal && a.Kind != Prefixed:
		return fmt.Errorf("%w: an ACL's pattern must be literal or prefixed", ErrInvalid)
	case a.Operation < All || a.Operation > DescribeTokens:
		return fmt.Errorf("%w: %s can't be granted", ErrInvalid, a.Operation)
	case a.Host == wildcard:
		return nil
	}
	if _, err := netip.ParseAddr(a.Host); err != nil {
		return fmt.Errorf(`%w: host %q is not an IP address; use "*" for all hosts`, ErrInvalid, a.Host)
	}
	return nil
}

// rule is an ACL with its address parsed.
type rule struct {
	ACL
	host netip.Addr // the zero Addr matches every host
}

func (r *rule) appliesTo(who *Identity) bool {
	if r.host.IsValid() && r.host != who.Host {
		return false
	}
	if role, ok := strings.CutPrefix(r.Principal, "Role:"); ok {
		return slices.Contains(who.Roles, role) || r.Deny && who.mayHaveRole(role)
	}
	return r.Principal == who.Principal || r.Principal == "User:*" && who.Known()
}

// Rules indexes a cluster's ACLs for authorization checks. It is immutable.
type Rules struct {
	literal map[Resource][]rule
	// prefixed holds the prefixed ACLs by prefix. A lookup tries each of the prefix lengths listed in lengths.
	prefixed map[Resource][]rule
	lengths  []int
	byType   map[ResourceType][]rule
}

// NewRules indexes ACLs. They should have passed ACL.Check.
func NewRules(acls []ACL) *Rules {
	out := &Rules{literal: map[Resource][]rule{}, prefixed: map[Resource][]rule{}, byType: map[ResourceType][]rule{}}
	for _, a := range acls {
		r := rule{ACL: a}
		if a.Host != wildcard {
			host, err := netip.ParseAddr(a.Host)
			if err != nil && !a.Deny {
				continue // an allow ACL with an invalid host allows nothing
			}
			r.host = host.Unmap() // a deny ACL with an invalid host applies to all hosts
		}
		at, key := out.literal, Resource{Type: a.Type, Name: a.Name}
		if a.Kind == Prefixed {
			at = out.prefixed
			if !slices.Contains(out.lengths, len(a.Name)) {
				out.lengths = append(out.lengths, len(a.Name))
			}
		}
		at[key] = append(at[key], r)
		out.byType[a.Type] = append(out.byType[a.Type], r)
	}
	slices.Sort(out.lengths)
	return out
}

// Allowed reports whether who may perform an operation on a resource. If who uses a token with a scope, the
// scope must cover the operation. Administrators need nothing more. Other clients also need a matching allow
// ACL, and must not match a deny ACL.
func (r *Rules) Allowed(who *Identity, op Operation, on Resource) bool {
	if !who.InScope(op, on) {
		return false
	}
	if who.isSuperuser() {
		return true
	}
	allowed, denied := evaluate(r.literal[on], who, op, on)
	if on.Name != wildcard && !denied {
		a, d := evaluate(r.literal[Resource{Type: on.Type, Name: wildcard}], who, op, on)
		allowed, denied = allowed || a, d
	}
	for _, n := range r.lengths {
		if denied || n > len(on.Name) {
			break
		}
		a, d := evaluate(r.prefixed[Resource{Type: on.Type, Name: on.Name[:n]}], who, op, on)
		allowed, denied = allowed || a, d
	}
	return allowed && !denied
}

// evaluate reports whether rules allow or deny an operation. Their patterns must already match the resource.
func evaluate(rules []rule, who *Identity, op Operation, on Resource) (allowed, denied bool) {
	for i := range rules {
		r := &rules[i]
		match := r.Operation == All || r.Operation == op
		switch {
		case !match && (r.Deny || !implies(r.Operation, op)), !r.appliesTo(who):
		case r.Deny:
			return false, true
		case !on.IsInternalTopic() || r.Name == on.Name:
			allowed = true
		}
	}
	return allowed, false
}

// IsInternalTopic reports whether a resource is an internal topic. These hold other clients' data, so only an
// ACL with the topic's full name allows access.
func (r Resource) IsInternalTopic() bool {
	switch r.Name {
	case "__audit", "__consumer_offsets", "__share_group_state", "__transaction_state", "__webhook_history":
		return r.Type == Topic
	}
	return false
}

// AllowedAny reports whether who may perform an operation on at least one resource name of a type. It
// considers only the ACLs, so no resource with that name has to exist.
func (r *Rules) AllowedAny(who *Identity, op Operation, on ResourceType) bool {
	// Look for one name that is allowed. If two patterns overlap, one always contains the other. So it is enough
	// to try one sample name per pattern: first for the patterns of the token's scope, then for those of the ACLs.
	for _, g := range who.Scope {
		if g.Pattern.Type == on && r.Allowed(who, op, Resource{Type: on, Name: g.Pattern.sampleName()}) {
			return true
		}
	}
	if who.isSuperuser() { // only the token's scope, checked above, limits an administrator
		return len(who.Scope) == 0
	}
	for i := range r.byType[on] {
		rule := &r.byType[on][i]
		if rule.Deny || !rule.appliesTo(who) {
			continue
		}
		if r.Allowed(who, op, Resource{Type: on, Name: rule.sampleName()}) {
			return true
		}
	}
	return false
}

// sampleName returns a resource name that matches p, chosen so that a narrower deny ACL is unlikely to match it.
func (p Pattern) sampleName() string {
	switch {
	case p.Kind == Prefixed:
		return p.Name + "\x00"
	case p.Name == wildcard:
		return "\x00"
	}
	return p.Name
}
