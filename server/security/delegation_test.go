package security

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

// Users can create delegation tokens for themselves, and for other users if they have the CreateTokens
// permission. A token stays valid as long as it is renewed, for at most a week.
func TestDelegations(t *testing.T) {
	t.Parallel()
	s := start(t)
	ctx := t.Context()
	who := map[string]*auth.Identity{"file": s.root, "nobody": {Principal: auth.Anonymous}}
	for _, name := range []string{"alice", "bob", "carol"} {
		var err error
		if who[name], err = s.Password(ctx, name, s.user(t, name), here); err != nil {
			t.Fatal(err)
		}
	}
	who["certificate"] = &auth.Identity{Principal: "User:CN=alice", External: true}
	s.user(t, "admin", auth.AdminRole)
	s.enforce(t)

	d, secret, err := s.CreateDelegation(ctx, who["alice"], DelegationSpec{Renewers: []string{"bob"}})
	if err != nil || d.Owner != "alice" || d.ExpiresMs != s.Now().Add(delegationRenewPeriod).UnixMilli() || d.MaxMs != s.Now().Add(delegationMaxLifetime).UnixMilli() {
		t.Fatalf("%+v, %v", d, err)
	}
	password := delegationPassword(secret)
	come := func() *auth.Identity {
		t.Helper()
		who, err := s.HTTP(ctx, basic(d.ID, password), here, nil)
		if err != nil {
			t.Fatal(err)
		}
		return who
	}
	if who["token"] = come(); who["token"].Principal != "User:alice" || who["token"].Token != d.ID {
		t.Errorf("by the token: %+v", who["token"])
	}

	for name, want := range map[string]error{
		"token": ErrUnauthenticated, "nobody": ErrUnauthenticated, "certificate": ErrUnauthenticated, "carol": ErrForbidden,
	} {
		if _, _, err := s.CreateDelegation(ctx, who[name], DelegationSpec{Owner: "alice"}); !errors.Is(err, want) {
			t.Errorf("%s makes a token of alice: %v", name, err)
		}
		if _, err := s.RenewDelegation(ctx, who[name], secret, 0); !errors.Is(err, want) {
			t.Errorf("%s renews the token: %v", name, err)
		}
		if _, err := s.EndDelegation(ctx, who[name], secret); !errors.Is(err, want) {
			t.Errorf("%s ends the token: %v", name, err)
		}
	}
	sees := func(name string, owners ...string) int {
		t.Helper()
		list, err := s.Delegations(ctx, who[name], owners)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		return len(list)
	}
	if got := []int{sees("alice"), sees("bob"), sees("carol"), sees("alice", "bob")}; !slices.Equal(got, []int{1, 1, 0, 0}) {
		t.Errorf("alice, bob, carol and alice of bob's see %v tokens", got)
	}
	for _, op := range []auth.Operation{auth.CreateTokens, auth.DescribeTokens} {
		on := auth.Pattern{Type: auth.UserResource, Name: "User:alice", Kind: auth.Literal}
		if err := s.AddACL(ctx, s.root, auth.ACL{Pattern: on, Principal: "User:carol", Host: "*", Operation: op}); err != nil {
			t.Fatal(err)
		}
	}
	other, _, err := s.CreateDelegation(ctx, who["carol"], DelegationSpec{Owner: "alice", Most: time.Hour})
	if err != nil || other.Owner != "alice" || other.Requester != "carol" || other.ExpiresMs != other.MaxMs {
		t.Errorf("by a right: %+v, %v", other, err)
	}
	if n := sees("carol"); n != 2 {
		t.Errorf("with the right, carol sees %d tokens", n)
	}

	// A client that authenticated with the token stays authenticated while the token is renewed. A renewal
	// with a shorter lifetime makes the token expire sooner.
	s.add(23 * time.Hour)
	if _, err := s.RenewDelegation(ctx, who["bob"], secret, 0); err != nil {
		t.Error(err)
	}
	s.add(23 * time.Hour)
	if s.Current(who["token"]) == nil || come() == nil {
		t.Error("it was renewed, and does not hold")
	}
	if ends, err := s.RenewDelegation(ctx, who["alice"], secret, 365*24*time.Hour); err != nil || ends != d.MaxMs {
		t.Errorf("renewed until %d, %v; it is to end at %d", ends, err, d.MaxMs)
	}
	if _, err := s.RenewDelegation(ctx, who["alice"], secret, time.Minute); err != nil {
		t.Error(err)
	}
	s.add(time.Minute)
	if s.Current(who["token"]) != nil {
		t.Error("it was cut short, and holds")
	}
	if _, err := s.RenewDelegation(ctx, who["alice"], secret, 0); !errors.Is(err, ErrExpired) {
		t.Errorf("renewed after its end: %v", err)
	}
	if _, err := s.EndDelegation(ctx, who["alice"], secret); err != nil || s.Accounts().Token(d.ID) != nil {
		t.Errorf("it is still there: %v", err)
	}
	if _, err := s.EndDelegation(ctx, who["alice"], secret); !errors.Is(err, ErrUnknownUser) {
		t.Errorf("once more: %v", err)
	}
}
