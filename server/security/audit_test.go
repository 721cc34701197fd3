package security

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/chroniklog/chronik/server/auth"
)

// Failed logins are audited, with repeats suppressed. A token that was sent as the user name is not logged.
func TestFailedLoginsAreAudited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testFailedLoginsAreAudited)
}

func testFailedLoginsAreAudited(t *testing.T) {
	s := start(t)
	ctx := t.Context()
	s.user(t, "alice", auth.AdminRole)
	alice := &auth.Identity{Principal: "User:alice", Epoch: s.Accounts().User("alice").Epoch}
	token, _, err := s.CreateToken(ctx, alice, TokenSpec{})
	if err != nil {
		t.Fatal(err)
	}
	s.enforce(t)
	s.audited = nil
	for range 3 {
		// The second header is what "curl -u TOKEN:" sends: a token in place of the user name.
		for _, header := range []string{basic("alice", "wrong"), basic(token, "")} {
			if _, err := s.HTTP(ctx, header, here, nil); !errors.Is(err, auth.ErrCredentials) {
				t.Fatal(err)
			}
		}
	}
	if len(s.audited) != 2 || s.audited[0].Principal != "User:alice" || strings.Contains(fmt.Sprint(s.audited), token) {
		t.Errorf("%+v", s.audited)
	}
}

// A valid Authorization header that is padded beyond maxHeaderBytes is accepted, but not cached.
func TestLongHeadersAreNotKept(t *testing.T) {
	t.Parallel()
	s := start(t)
	header := basic("alice", s.user(t, "alice", auth.AdminRole))
	s.enforce(t)
	long := strings.Replace(header, " ", strings.Repeat(" ", maxHeaderBytes), 1)
	for _, h := range []string{header, long} {
		if _, err := s.HTTP(t.Context(), h, here, nil); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(s.identities.entries); n != 1 {
		t.Errorf("%d headers are kept", n)
	}
}
