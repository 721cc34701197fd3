package auth

import (
	"errors"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"
)

// allowedByTheBook is a simple reference implementation of Rules.Allowed. It follows Kafka's authorizer,
// except in its handling of roles, User:* and internal topics.
func allowedByTheBook(acls []ACL, who *Identity, op Operation, on Resource) bool {
	matching := func(deny bool, ops ...Operation) bool {
		for _, a := range acls {
			pattern := a.Kind == Literal && (a.Name == on.Name || a.Name == "*") ||
				a.Kind == Prefixed && strings.HasPrefix(on.Name, a.Name)
			principal := a.Principal == who.Principal || a.Principal == "User:*" && who.Principal != Anonymous
			for _, r := range who.Roles {
				principal = principal || a.Principal == "Role:"+r
			}
			host := a.Host == "*" || a.Host == who.Host.String()
			named := deny || on.Type != Topic || on.Name != "__consumer_offsets" || a.Name == on.Name
			for _, o := range ops {
				if a.Type == on.Type && pattern && principal && host && named && a.Deny == deny && (a.Operation == o || a.Operation == All) {
					return true
				}
			}
		}
		return false
	}
	if matching(true, op) {
		return false
	}
	allowing := []Operation{op}
	switch op {
	case Describe:
		allowing = append(allowing, Read, Write, Delete, Alter)
	case DescribeConfigs:
		allowing = append(allowing, AlterConfigs)
	}
	return matching(false, allowing...)
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func TestRulesAreKafkas(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	names := []string{"a", "ab", "abc", "b", "bc", "c", "__consumer_offsets"}
	allowed := 0
	for range 20_000 {
		acls := make([]ACL, r.IntN(8))
		for i := range acls {
			acls[i] = ACL{
				Pattern: Pattern{
					Type: pick(r, Topic, Group), Name: pick(r, append(names, "*")...), Kind: pick(r, Literal, Literal, Prefixed),
				},
				Principal: pick(r, "User:alice", "User:bob", "User:*", "Role:ops"), Host: pick(r, "*", "*", "10.0.0.1", "10.0.0.2"),
				Operation: Operation(2 + r.IntN(13)), Deny: r.IntN(3) == 0,
			}
			if acls[i].Name == "*" {
				acls[i].Kind = Literal
			}
		}
		rules := NewRules(acls)
		for range 5 {
			who := &Identity{
				Principal: pick(r, "User:alice", "User:bob", "User:carol", Anonymous), Host: netip.MustParseAddr(pick(r, "10.0.0.1", "10.0.0.2")),
			}
			if r.IntN(3) == 0 {
				who.Roles = []string{"ops"}
			}
			op, on := Operation(3+r.IntN(12)), Resource{pick(r, Topic, Group), pick(r, names...)}
			want := allowedByTheBook(acls, who, op, on)
			if got := rules.Allowed(who, op, on); got != want {
				t.Fatalf("%v may %s %v: %v, want %v by\n%v", who, op, on, got, want, acls)
			}
			if want {
				allowed++
				if !rules.AllowedAny(who, op, on.Type) && on.Name != "__consumer_offsets" {
					t.Fatalf("%v may %s %v, but nothing of its type, by\n%v", who, op, on, acls)
				}
			}
		}
	}
	if allowed < 1_000 {
		t.Errorf("only %d of the questions were answered with yes", allowed)
	}
}

func TestWhoMayWhat(t *testing.T) {
	t.Parallel()
	rules := NewRules([]ACL{
		{Pattern: Pattern{Topic, "orders", Prefixed}, Principal: "User:alice", Host: "*", Operation: All},
		{Pattern: Pattern{Topic, "*", Literal}, Principal: "User:*", Host: "*", Operation: Describe},
		{Pattern: Pattern{Topic, "secret", Literal}, Principal: "User:*", Host: "::1", Operation: All, Deny: true},
	})
	orders, secret := Resource{Topic, "orders-eu"}, Resource{Topic, "secret"}
	scope := []Grant{{Operations: []Operation{Read}, Pattern: Pattern{Topic, "orders", Prefixed}}}
	here := netip.MustParseAddr("0:0:0:0:0:0:0:1")
	for _, c := range []struct {
		who  Identity
		op   Operation
		on   Resource
		want bool
	}{
		{Identity{Principal: "User:alice"}, Write, orders, true},
		{Identity{Principal: "User:alice", Token: "t", Scope: scope}, Read, orders, true},
		{Identity{Principal: "User:alice", Token: "t", Scope: scope}, Describe, orders, true},
		{Identity{Principal: "User:alice", Token: "t", Scope: scope}, Write, orders, false},
		{Identity{Principal: "User:bob", Token: "t", Scope: scope}, Read, orders, false},
		{Identity{Principal: "User:root", Roles: []string{AdminRole}}, Alter, TheCluster(), true},
		{Identity{Principal: "User:root", Roles: []string{AdminRole}, Token: "t", Scope: scope}, Alter, TheCluster(), false},
		{Identity{Principal: RootPrincipal}, Delete, secret, true},
		{Identity{Principal: "User:bob"}, Describe, secret, true},
		{Identity{Principal: "User:bob", Host: here}, Describe, secret, false},
		{Identity{Principal: Anonymous}, Describe, orders, false},
		{Identity{}, Describe, orders, false},
	} {
		if got := rules.Allowed(&c.who, c.op, c.on); got != c.want {
			t.Errorf("%+v may %s %v: %v", c.who, c.op, c.on, got)
		}
	}
	if admin := (&Identity{Principal: "User:root", Roles: []string{AdminRole}, Token: "t"}); admin.Admin() {
		t.Error("a token manages users")
	}
}

// A producer needs Write on at least one topic to get a producer ID. AllowedAny must find such a topic even if
// the producer uses a token whose scope covers only some topics. This also holds for an administrator's token.
func TestAllowedAnyByToken(t *testing.T) {
	t.Parallel()
	rules := NewRules([]ACL{{Pattern: Pattern{Topic, "orders", Prefixed}, Principal: "User:alice", Host: "*", Operation: Write}})
	scope := func(op Operation, name string, kind PatternType) []Grant {
		return []Grant{{Operations: []Operation{op}, Pattern: Pattern{Topic, name, kind}}}
	}
	for _, c := range []struct {
		scope        []Grant
		alice, admin bool
	}{
		{nil, true, true},
		{scope(Write, "orders-eu", Literal), true, true},
		{scope(Write, "orders-", Prefixed), true, true},
		{scope(Write, "ord", Prefixed), true, true},
		{scope(Write, "*", Literal), true, true},
		{scope(Write, "bills", Literal), false, true},
		{scope(Read, "orders", Literal), false, false},
	} {
		alice := &Identity{Principal: "User:alice", Token: "t", Scope: c.scope}
		admin := &Identity{Principal: "User:root", Roles: []string{AdminRole}, Token: "t", Scope: c.scope}
		if a, b := rules.AllowedAny(alice, Write, Topic), rules.AllowedAny(admin, Write, Topic); a != c.alice || b != c.admin {
			t.Errorf("%+v: alice %v, an administrator %v", c.scope, a, b)
		}
	}
}

func TestChecksOfRules(t *testing.T) {
	t.Parallel()
	good := ACL{Pattern: Pattern{Topic, "orders", Literal}, Principal: "User:alice", Host: "*", Operation: Read}
	if err := good.Check(); err != nil {
		t.Error(err)
	}
	for name, change := range map[string]func(*ACL){
		"principal": func(a *ACL) { a.Principal = "alice" },
		"no name":   func(a *ACL) { a.Name = "" },
		"filter":    func(a *ACL) { a.Kind = Match },
		"operation": func(a *ACL) { a.Operation = AnyOperation },
		"host":      func(a *ACL) { a.Host = "example.com" },
		"type":      func(a *ACL) { a.Type = 99 },
		"cluster":   func(a *ACL) { a.Type = Cluster },
	} {
		bad := good
		if change(&bad); !errors.Is(bad.Check(), ErrInvalid) {
			t.Errorf("%s: %v", name, bad.Check())
		}
	}
}
