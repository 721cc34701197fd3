package authz

import (
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/auth"
)

// ruled evaluates real ACLs, as an enforced cluster does.
type ruled struct {
	Security
	rules *auth.Rules
}

func (r *ruled) Accounts() *auth.Accounts {
	a, _ := auth.NewAccounts(1, nil) // cannot fail without entries
	return a
}

func (r *ruled) Granted(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	return r.rules.Allowed(who, op, on)
}

// A denial names the remedy: an ACL if the user lacks the permission, another token if only
// the token's scope does, both if both do.
func TestDenialNamesTheRemedy(t *testing.T) {
	t.Parallel()
	topic := func(name string) auth.Pattern {
		return auth.Pattern{Type: auth.Topic, Name: name, Kind: auth.Literal}
	}
	rules := auth.NewRules([]auth.ACL{{Principal: "User:alice", Operation: auth.Read, Pattern: topic("orders"), Host: "*"}})
	z := New(&ruled{rules: rules}, nil, nil, nil)
	alice := auth.Identity{Principal: "User:alice"}
	token := func(scope ...string) auth.Identity {
		who := auth.Identity{Principal: "User:alice", Token: "t1"}
		for _, name := range scope {
			who.Scope = append(who.Scope, auth.Grant{Operations: []auth.Operation{auth.Read}, Pattern: topic(name)})
		}
		return who
	}
	const rule, another = "chronik acl allow alice read topic:", "chronik token create --topic "
	for name, tc := range map[string]struct {
		who       auth.Identity
		on        string
		has, lack string
	}{
		"no rule":             {alice, "bills", rule + "bills", another},
		"a token for all":     {token(), "bills", rule + "bills", another},
		"only the scope":      {token("bills"), "orders", another + "orders --operation read", rule},
		"only the rule":       {token("bills"), "bills", rule + "bills", another},
		"both, the token":     {token("invoices"), "bills", another + "bills", "\x00"},
		"both, the rule":      {token("invoices"), "bills", rule + "bills", "\x00"},
		"a provider's user":   {auth.Identity{Principal: "User:oidc:bob"}, "bills", "allow User:oidc:bob read", another},
		"a certificate's":     {auth.Identity{Principal: "User:CN=bob smith"}, "bills", "allow 'CN=bob smith' read", another},
		"for no terminal":     {alice, "a\x1b[2J", "topic \"a\\x1b[2J\"", "\x1b"},
		"a name beyond limit": {alice, strings.Repeat("a", 4000), "read NAME", strings.Repeat("a", 100)},
	} {
		err := z.Forbid(&tc.who, auth.Read, Topic(tc.on))
		if text := err.Error(); !strings.Contains(text, tc.has) || strings.Contains(text, tc.lack) {
			t.Errorf("%s: %s", name, text)
		}
	}
	if text := z.Forbid(&alice, auth.Alter, auth.TheCluster()).Error(); !strings.HasSuffix(text, "chronik acl allow alice alter cluster") {
		t.Errorf("the cluster: %s", text)
	}
	admin := auth.Identity{Principal: "User:root", Roles: []string{auth.AdminRole}, Token: "t1"}
	for text, want := range map[string]string{
		forbidAdmin(&admin).Error(): "log in as User:root with a password",
		forbidAdmin(&alice).Error(): "chronik user alter alice --role admin",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("for administrators: %s", text)
		}
	}
}
