package auth

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// PatternType tells how a pattern's name is compared. The numbers are Kafka's.
type PatternType int8

// The pattern types. AnyPattern and Match are for filters only.
const (
	AnyPattern PatternType = 1
	Match      PatternType = 2 // what would apply to the named resource
	Literal    PatternType = 3 // the name itself; "*" is every name
	Prefixed   PatternType = 4 // names that begin so
)

// Pattern names resources.
type Pattern struct {
	Type ResourceType `json:"type"`
	Name string       `json:"name"`
	Kind PatternType  `json:"kind"`
}

// everything is the literal name that stands for all.
const everything = "*"

func (p Pattern) matches(r Resource) bool {
	switch {
	case p.Type != r.Type:
		return false
	case p.Kind == Prefixed:
		return strings.HasPrefix(r.Name, p.Name)
	}
	return p.Name == r.Name || p.Name == everything
}

// ACL allows or denies a principal an operation, from a host, on the resources
// of a pattern.
type ACL struct {
	Pattern
	// Principal is User:NAME, Role:NAME, or User:* for everyone who has proved
	// who he is.
	Principal string    `json:"principal"`
	Host      string    `json:"host"` // an address, or "*"
	Operation Operation `json:"operation"`
	Deny      bool      `json:"deny,omitempty"`
}

// String is the rule in words.
func (a ACL) String() string {
	verb := "allow"
	if a.Deny {
		verb = "deny"
	}
	return fmt.Sprintf("%s %s %s %s:%s from %s", verb, a.Principal, a.Operation, a.Type, NameText(a.Name, a.Kind), a.Host)
}

// Check tells what is wrong with a rule that somebody wants to add: ErrInvalid.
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
	case a.Type == Cluster && (a.Name != ClusterName || a.Kind != Literal) && a.Name != everything:
		return fmt.Errorf("%w: the cluster's resource name must be %s", ErrInvalid, ClusterName)
	case a.Kind != Literal && a.Kind != Prefixed:
		return fmt.Errorf("%w: an ACL's pattern must be literal or prefixed", ErrInvalid)
	case a.Operation < All || a.Operation > DescribeTokens:
		return fmt.Errorf("%w: %s can't be granted", ErrInvalid, a.Operation)
	case a.Host == everything:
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
	host netip.Addr // the zero Addr: every host
}

func (r *rule) concerns(who *Identity) bool {
	if r.host.IsValid() && r.host != who.Host {
		return false
	}
	if role, ok := strings.CutPrefix(r.Principal, "Role:"); ok {
		return slices.Contains(who.Roles, role) || r.Deny && who.mayHaveRole(role)
	}
	return r.Principal == who.Principal || r.Principal == "User:*" && who.Known()
}

// Rules are the ACLs of a cluster, ready to be asked. They are immutable.
type Rules struct {
	literal map[Resource][]rule
	// prefixed are found by cutting a name to each length that a prefix has.
	prefixed map[Resource][]rule
	lengths  []int
	byType   map[ResourceType][]rule
}

// NewRules takes ACLs that Check has passed.
func NewRules(acls []ACL) *Rules {
	out := &Rules{literal: map[Resource][]rule{}, prefixed: map[Resource][]rule{}, byType: map[ResourceType][]rule{}}
	for _, a := range acls {
		r := rule{ACL: a}
		if a.Host != everything {
			host, err := netip.ParseAddr(a.Host)
			if err != nil && !a.Deny {
				continue // it allows nobody
			}
			r.host = host.Unmap() // a denial whose host can't be read holds for all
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

// Allowed tells whether somebody may do something. Administrators may; for all
// others a matching denial wins over every permission, and without a
// permission the answer is no.
func (r *Rules) Allowed(who *Identity, op Operation, on Resource) bool {
	if !who.inScope(op, on) {
		return false
	}
	if who.super() {
		return true
	}
	allowed, denied := judge(r.literal[on], who, op, on)
	if on.Name != everything && !denied {
		a, d := judge(r.literal[Resource{Type: on.Type, Name: everything}], who, op, on)
		allowed, denied = allowed || a, d
	}
	for _, n := range r.lengths {
		if denied || n > len(on.Name) {
			break
		}
		a, d := judge(r.prefixed[Resource{Type: on.Type, Name: on.Name[:n]}], who, op, on)
		allowed, denied = allowed || a, d
	}
	return allowed && !denied
}

// judge is what rules whose pattern matches a resource say.
func judge(rules []rule, who *Identity, op Operation, on Resource) (allowed, denied bool) {
	for i := range rules {
		r := &rules[i]
		match := r.Operation == All || r.Operation == op
		switch {
		case !match && (r.Deny || !implies(r.Operation, op)), !r.concerns(who):
		case r.Deny:
			return false, true
		case !internal(on) || r.Name == on.Name:
			allowed = true
		}
	}
	return allowed, false
}

// internal tells the topics that hold what others may not see: they are reached
// only by a rule with their own name.
func internal(on Resource) bool {
	return on.Type == Topic &&
		(on.Name == "__consumer_offsets" || on.Name == "__transaction_state" || on.Name == "__share_group_state" || on.Name == "__audit")
}

// AllowedAny tells whether somebody may do something on at least one resource
// of a type, as far as rules can tell: on a name that a permission is for, and
// no denial.
func (r *Rules) AllowedAny(who *Identity, op Operation, on ResourceType) bool {
	// Where the patterns of a rule and of the token's scope overlap, the narrower one is
	// within the other.
	for _, g := range who.Scope {
		if g.Pattern.Type == on && r.Allowed(who, op, Resource{Type: on, Name: g.Pattern.some()}) {
			return true
		}
	}
	if who.super() { // all that his token may
		return len(who.Scope) == 0
	}
	for i := range r.byType[on] {
		rule := &r.byType[on][i]
		if rule.Deny || !rule.concerns(who) {
			continue
		}
		if r.Allowed(who, op, Resource{Type: on, Name: rule.some()}) {
			return true
		}
	}
	return false
}

// some is, of all names that the pattern has, the one that the fewest denials meet.
func (p Pattern) some() string {
	switch {
	case p.Kind == Prefixed:
		return p.Name + "\x00"
	case p.Name == everything:
		return "\x00"
	}
	return p.Name
}
