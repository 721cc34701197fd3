package security

import (
	"fmt"
	"testing"

	"github.com/chroniklog/chronik/server/auth"
)

// busy sets up a cluster that enforces authentication and has the given number of ACLs. The returned
// function runs the authentication, authorization and quota checks of one request. headers has a valid
// Authorization header for each authentication scheme.
func busy(t testing.TB, rules int) (request func(header string), headers map[string]string) {
	s := start(t)
	headers = map[string]string{"basic": basic("alice", s.user(t, "alice"))}
	for i := range rules {
		on := auth.Pattern{Type: auth.Topic, Name: fmt.Sprint("team-", i, "."), Kind: auth.Prefixed}
		if err := s.AddACL(t.Context(), s.root, auth.ACL{Pattern: on, Principal: "User:alice", Host: "*", Operation: auth.Write}); err != nil {
			t.Fatal(err)
		}
	}
	s.user(t, "root", auth.AdminRole)
	s.enforce(t)
	if _, err := s.CreateUser(t.Context(), s.root, UserSpec{Name: "bob", Password: chosenPassword, Roles: []string{auth.AdminRole}}); err != nil {
		t.Fatal(err)
	}
	headers["chosen"] = basic("bob", chosenPassword)
	alice, err := s.HTTP(t.Context(), headers["basic"], here, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, _, err := s.CreateToken(t.Context(), alice, TokenSpec{})
	if err != nil {
		t.Fatal(err)
	}
	login, _, err := s.Session(alice)
	if err != nil {
		t.Fatal(err)
	}
	headers["token"], headers["login"] = "Bearer "+token, "Bearer "+login
	on, ctx := auth.Resource{Type: auth.Topic, Name: fmt.Sprint("team-", rules/2, ".orders")}, WithConnection(t.Context(), new(Connection))
	return func(header string) {
		who, err := s.HTTP(ctx, header, here, nil)
		if err != nil || !s.Allowed(who, auth.Write, on) || s.Throttle(who, "", auth.ProducerByteRate, 100) != 0 {
			t.Fatal(who, err)
		}
	}, headers
}

// A request with cached credentials does not allocate, whatever the authentication scheme.
func TestRequestsAllocateNothing(t *testing.T) {
	request, headers := busy(t, 20)
	for name, header := range headers {
		if n := testing.AllocsPerRun(1000, func() { request(header) }); n != 0 {
			t.Errorf("%s: %v allocations", name, n)
		}
	}
}

// BenchmarkRequest measures the cost of security checks for a request with cached credentials.
func BenchmarkRequest(b *testing.B) {
	request, headers := busy(b, 1000)
	for name, header := range headers {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				request(header)
			}
		})
	}
}
