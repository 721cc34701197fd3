package auth

import (
	"errors"
	"math"
	"testing"
)

func entry(space, key string, v any) Entry { return Entry{Space: space, Key: key, Value: Encode(v)} }

func accounts(t *testing.T, entries ...Entry) *Accounts {
	t.Helper()
	a, err := NewAccounts(1, entries)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// Current accepts an identity only as long as the password or token that it authenticated with is valid.
func TestCurrent(t *testing.T) {
	t.Parallel()
	a := accounts(t, entry(UserSpace, "alice", User{Name: "alice", Epoch: 3, Roles: []string{"ops"}}),
		entry(TokenSpace, "t1", Token{ID: "t1", Owner: "alice", ExpiresMs: 1000}),
		entry(TokenSpace, "t2", Token{ID: "t2", Owner: "bob"}))
	alice := Identity{Principal: "User:alice", Epoch: 3, Roles: []string{"ops"}}
	if a.Current(&alice, 0) != &alice {
		t.Error("nothing has changed, but alice has")
	}
	for name, c := range map[string]struct {
		who   Identity
		now   int64
		roles int // expected number of roles, or -1 if Current must reject the identity
	}{
		"other roles":    {Identity{Principal: "User:alice", Epoch: 3}, 0, 1},
		"a new password": {Identity{Principal: "User:alice", Epoch: 2}, 0, -1},
		"deleted":        {Identity{Principal: "User:carol"}, 0, -1},
		"a token":        {Identity{Principal: "User:alice", Token: "t1"}, 999, 1},
		"expired token":  {Identity{Principal: "User:alice", Token: "t1", ExpiresMs: 1000}, 1000, -1},
		"another's":      {Identity{Principal: "User:alice", Token: "t2"}, 0, -1},
		"no such token":  {Identity{Principal: "User:alice", Token: "t3"}, 0, -1},
		"root":           {Identity{Principal: RootPrincipal}, 0, 0},
		"anonymous":      {Identity{Principal: Anonymous}, 0, 0},
	} {
		now := a.Current(&c.who, c.now)
		if now == nil != (c.roles < 0) || now != nil && len(now.Roles) != c.roles {
			t.Errorf("%s: %+v", name, now)
		}
	}
}

// Deleting one ACL keeps the others. A stored ACL that this release does not understand never grants
// access; it denies access to the resources that it names.
func TestEntriesOfRules(t *testing.T) {
	t.Parallel()
	on := Pattern{Topic, "orders", Literal}
	allow := ACL{Pattern: on, Principal: "User:*", Host: "*", Operation: All}
	deny := ACL{Pattern: on, Principal: "User:bob", Host: "*", Operation: Read, Deny: true}
	newer := []byte(`{"type":2,"name":"orders","kind":3,"principal":"User:carol","host":"*","operation":99}`)
	a := accounts(t, entry(ACLSpace, allow.Key(), allow), entry(ACLSpace, deny.Key(), deny),
		Entry{Space: ACLSpace, Key: "new", Value: newer},
		Entry{Space: ACLSpace, Key: "kind", Value: []byte(`{"type":2,"name":"bills","kind":3,"principal":"Team:a","host":"*","operation":3,"deny":true}`)},
		entry(ACLSpace, "all", ACL{Pattern: Pattern{Topic, "bills", Literal}, Principal: "User:*", Host: "*", Operation: All}))
	if a.Rules.Allowed(&Identity{Principal: "User:alice"}, Read, Resource{Topic, "bills"}) {
		t.Error("a denial for a kind of principal that is not known denies nobody")
	}
	for who, want := range map[string]bool{"User:alice": true, "User:bob": false, "User:carol": false} {
		if got := a.Rules.Allowed(&Identity{Principal: who}, Read, Resource{Topic, "orders"}); got != want {
			t.Errorf("%s may read: %v", who, got)
		}
	}
	if allow.Key() == deny.Key() || len(a.ACLs()) != 5 {
		t.Error("rules share an entry")
	}
	closed, err := NewAccounts(1, []Entry{{Space: PolicySpace, Key: PolicyKey, Value: []byte("?")}})
	if err == nil || !closed.Policy.Enforced || closed.Policy.Peers != PeersSecured {
		t.Errorf("a policy that can't be read: %+v, %v", closed.Policy, err)
	}
}

// When several quotas match a user and client ID, Kafka's order of precedence decides which one applies.
func TestQuotas(t *testing.T) {
	t.Parallel()
	var entries []Entry
	add := func(user, client string, limit float64) {
		q := Quota{User: user, ClientID: client, Limits: map[string]float64{ProducerByteRate: limit}}
		if err := q.Check(); err != nil {
			t.Fatal(err)
		}
		entries = append(entries, entry(QuotaSpace, q.Key(), q))
	}
	add("alice", "app", 1)
	add("alice", DefaultEntity, 2)
	add("bob", "", 3)
	add(DefaultEntity, "app", 4)
	add("", "app", 5)
	add("", DefaultEntity, 6)
	a := accounts(t, entries...)
	for who, want := range map[[2]string]float64{
		{"alice", "app"}: 1, {"alice", "x"}: 2, {"bob", "app"}: 3, {"carol", "app"}: 4, {"", "app"}: 5, {"carol", "x"}: 6,
	} {
		if got, _ := a.Quota(who[0], who[1], ProducerByteRate); got != want {
			t.Errorf("%v: %v, want %v", who, got, want)
		}
	}
	if got, _ := a.Quota("alice", "app", ConsumerByteRate); got != 0 {
		t.Errorf("a quota of nobody: %v", got)
	}
	bad := Quota{User: "a", Limits: map[string]float64{"request_percentage": 10}}
	if bad.Check() == nil {
		t.Error("request_percentage is taken")
	}
}

func TestNames(t *testing.T) {
	t.Parallel()
	for name, ok := range map[string]bool{
		"alice": true, "a.b_c@d-e": true, "": false, "anonymous": false, "chronik_x": false, "Chronik_x": false, "a b": false,
		"a:b": false, "ä": false, "a/b": false,
	} {
		if err := CheckUser(name); (err == nil) != ok {
			t.Errorf("%q: %v", name, err)
		}
	}
	if op, err := ParseOperation("describe-configs"); err != nil || op != DescribeConfigs {
		t.Errorf("%v, %v", op, err)
	}
	if _, err := ParseResourceType("topics"); err == nil {
		t.Error("a type that there is not")
	}
	if id, secret, ok := SplitToken("chronik_ab_cd"); !ok || id != "ab" || secret != "cd" {
		t.Error(id, secret, ok)
	}
}

// Check rejects NaN and infinite limits, which Kafka clients can send. JSON cannot represent them, so
// Encode would panic.
func TestQuotaLimits(t *testing.T) {
	t.Parallel()
	for limit, fine := range map[float64]bool{0.5: true, math.MaxFloat64: true, 0: false, -1: false, math.NaN(): false, math.Inf(1): false} {
		q := Quota{User: "alice", Limits: map[string]float64{ProducerByteRate: limit}}
		if err := q.Check(); (err == nil) != fine || err != nil && !errors.Is(err, ErrInvalid) {
			t.Errorf("%v: %v", limit, err)
		}
		if fine {
			Encode(q)
		}
	}
}
