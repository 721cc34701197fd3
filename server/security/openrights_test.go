package security

import (
	"testing"

	"github.com/chroniklog/chronik/server/auth"
)

// A node that listens on a public address without --insecure (Lenient is false) requires a login even if
// the cluster does not enforce authentication. ACLs and token scopes then apply on that node.
func TestRightsHoldWhereLoginsAreAskedFor(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.o.Lenient = false
	s.user(t, "alice", auth.AdminRole)
	s.user(t, "billing")
	token, _, err := s.CreateToken(t.Context(), s.root, TokenSpec{Owner: "billing", Scope: []auth.Grant{{
		Operations: []auth.Operation{auth.Read}, Pattern: auth.Pattern{Type: auth.Topic, Name: "orders", Kind: auth.Literal},
	}}})
	if err != nil {
		t.Fatal(err)
	}
	s.enforce(t)
	if err := s.Enforce(t.Context(), s.root, false); err != nil {
		t.Fatal(err)
	}
	if _, err := s.HTTP(t.Context(), "", here, nil); err == nil {
		t.Fatal("the node asks for no login")
	}
	who, err := s.HTTP(t.Context(), "Bearer "+token, here, nil)
	if err != nil {
		t.Fatal(err)
	}
	if s.Allowed(who, auth.Delete, auth.Resource{Type: auth.Topic, Name: "payroll"}) {
		t.Error("a token for reading orders, of a user without any right, may delete topic payroll; want it refused")
	}
}

// This test covers authorization while the cluster does not enforce authentication, both on a node that
// serves anonymous clients and on a node that requires a login.
func TestOpenClusterAuthorization(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.user(t, "alice", auth.AdminRole)
	orders := auth.Resource{Type: auth.Topic, Name: "orders"}
	audit, payroll := auth.Resource{Type: auth.Topic, Name: auditTopic}, auth.Resource{Type: auth.Topic, Name: "payroll"}
	for _, acl := range [][2]string{{"User:auditor", auditTopic}, {auth.Anonymous, auditTopic}, {"User:reader", "*"}} {
		err := s.AddACL(t.Context(), s.root, auth.ACL{
			Pattern: auth.Pattern{Type: auth.Topic, Name: acl[1], Kind: auth.Literal}, Principal: acl[0], Host: "*", Operation: auth.Read,
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	token := &auth.Identity{Principal: "User:billing", Token: "id", Scope: []auth.Grant{{
		Operations: []auth.Operation{auth.Read}, Pattern: auth.Pattern{Type: auth.Topic, Name: orders.Name, Kind: auth.Literal},
	}}}
	user := func(name string, roles ...string) *auth.Identity {
		return &auth.Identity{Principal: "User:" + name, Roles: roles}
	}
	for _, c := range []struct {
		who             *auth.Identity
		on              auth.Resource
		lenient, strict bool
	}{
		{user("ANONYMOUS"), payroll, true, false},
		{user("billing"), payroll, true, false},
		{user("reader"), payroll, true, true},
		{token, orders, true, false},
		{token, payroll, false, false},
		{user("ANONYMOUS"), audit, false, false},
		{user("billing"), audit, false, false},
		{user("reader"), audit, false, false},
		{user("auditor"), audit, true, true},
		{user("alice", auth.AdminRole), audit, true, true},
	} {
		for lenient, want := range map[bool]bool{true: c.lenient, false: c.strict} {
			s.o.Lenient = lenient
			if s.Allowed(c.who, auth.Read, c.on) != want || s.AllowedQuietly(c.who, auth.Describe, c.on) != want {
				t.Errorf("%s (token %q) reads %s, lenient %v: want %v", c.who.Principal, c.who.Token, c.on.Name, lenient, want)
			}
		}
	}
	s.o.Lenient = true
	if s.AllowedAny(token, auth.Write, auth.Topic) || !s.AllowedAny(user("billing"), auth.Write, auth.Topic) {
		t.Error("on a lenient node, AllowedAny must depend on the token's scope alone")
	}
	s.o.Lenient = false
	if s.AllowedAny(user("billing"), auth.Write, auth.Topic) {
		t.Error("on a strict node, AllowedAny ignores ACLs")
	}
}

// A node without a secret file keeps no audit log, so a topic named __audit is an ordinary topic.
func TestAuditNameIsOrdinaryWithoutSecretFile(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.o.Keys = nil
	if !s.Allowed(s.Anonymous(here), auth.Read, auth.Resource{Type: auth.Topic, Name: auditTopic}) {
		t.Error("a client's topic is denied")
	}
}
