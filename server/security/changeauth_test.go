package security

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
)

// login creates a user and returns its authenticated identity.
func (s *setup) login(t *testing.T, name string, roles ...string) *auth.Identity {
	t.Helper()
	who, err := s.Password(t.Context(), name, s.user(t, name, roles...), here)
	if err != nil {
		t.Fatal(err)
	}
	return who
}

// meanwhile simulates a race: it runs do after the next change has been authorized, but before it is applied.
func (s *setup) meanwhile(t *testing.T, do func() error) {
	t.Helper()
	s.log.before = func() {
		if err := do(); err != nil {
			t.Errorf("meanwhile: %v", err)
		}
	}
}

// If two administrators delete each other concurrently, one remains.
func TestAdministratorsWhoDeleteEachOther(t *testing.T) {
	t.Parallel()
	s := start(t)
	ctx := t.Context()
	alice, bob := s.login(t, "alice", auth.AdminRole), s.login(t, "bob", auth.AdminRole)
	s.login(t, "carol", auth.AdminRole) // a third administrator, so that the last one is never at risk
	s.meanwhile(t, func() error { return s.DeleteUser(ctx, bob, "alice") })
	if err := s.DeleteUser(ctx, alice, "bob"); !errors.Is(err, ErrExpired) {
		t.Errorf("who was deleted has deleted another: %v", err)
	}
	if admins := s.Accounts().Admins(); len(admins) != 2 || admins[0] != "bob" {
		t.Errorf("%q are left", admins)
	}
}

// One administrator remains, even if the last two are removed concurrently.
func TestLastAdministratorStays(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(s *setup, ctx context.Context, who *auth.Identity, name string) error{
		"laid down": func(s *setup, ctx context.Context, who *auth.Identity, name string) error {
			return s.SetRoles(ctx, who, name, nil)
		},
		"deleted": func(s *setup, ctx context.Context, who *auth.Identity, name string) error {
			return s.DeleteUser(ctx, who, name)
		},
	} {
		s := start(t)
		ctx := t.Context()
		alice, bob := s.login(t, "alice", auth.AdminRole), s.login(t, "bob", auth.AdminRole)
		s.meanwhile(t, func() error { return leave(s, ctx, bob, "bob") })
		if err := leave(s, ctx, alice, "alice"); !errors.Is(err, auth.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
		// An OIDC administrator removes carol. Meanwhile, carol becomes the only administrator stored in the
		// cluster, so the removal must fail.
		s.login(t, "carol")
		provider := &auth.Identity{Principal: "User:oidc:dave", Roles: []string{auth.AdminRole}, External: true}
		s.meanwhile(t, func() error {
			if err := s.SetRoles(ctx, s.root, "carol", []string{auth.AdminRole}); err != nil {
				return err
			}
			return s.SetRoles(ctx, alice, "alice", nil)
		})
		if err := leave(s, ctx, provider, "carol"); !errors.Is(err, auth.ErrInvalid) {
			t.Errorf("%s by a user of the identity provider: %v", name, err)
		}
		// The removal must also fail if no stored administrator existed yet when it was authorized.
		if err := s.SetRoles(ctx, s.root, "carol", nil); err != nil {
			t.Fatal(err)
		}
		s.meanwhile(t, func() error { return s.SetRoles(ctx, s.root, "carol", []string{auth.AdminRole}) })
		if err := leave(s, ctx, provider, "carol"); !errors.Is(err, auth.ErrInvalid) {
			t.Errorf("%s who has just become one: %v", name, err)
		}
		if admins := s.Accounts().Admins(); len(admins) != 1 {
			t.Errorf("%s: %q are left", name, admins)
		}
		// Turning on authentication fails if the last administrator is deleted concurrently.
		s.meanwhile(t, func() error { return s.DeleteUser(ctx, s.root, "carol") })
		if err := s.Enforce(ctx, s.root, true); !errors.Is(err, auth.ErrInvalid) || s.Accounts().Policy.Enforced {
			t.Errorf("closed without an administrator: %v", err)
		}
	}
}

// A change of any kind fails if the administrator who requested it is deleted before it is applied.
func TestChangesOfFormerAdministrators(t *testing.T) {
	t.Parallel()
	rule := auth.ACL{
		Pattern: auth.Pattern{Type: auth.Topic, Name: "orders", Kind: auth.Literal}, Principal: "User:bob", Host: "*", Operation: auth.Read,
	}
	other := rule
	other.Operation = auth.Write
	for name, change := range map[string]func(s *setup, ctx context.Context, who *auth.Identity, token string) error{
		"user": func(s *setup, ctx context.Context, who *auth.Identity, _ string) error {
			_, err := s.CreateUser(ctx, who, UserSpec{Name: "mallory", Roles: []string{auth.AdminRole}})
			return err
		},
		"deletion": func(s *setup, ctx context.Context, who *auth.Identity, _ string) error {
			return s.DeleteUser(ctx, who, "bob")
		},
		"roles": func(s *setup, ctx context.Context, who *auth.Identity, _ string) error {
			return s.SetRoles(ctx, who, "bob", []string{auth.AdminRole})
		},
		"password": func(s *setup, ctx context.Context, who *auth.Identity, _ string) error {
			_, err := s.SetPassword(ctx, who, "bob", PasswordSpec{})
			return err
		},
		"verifier": func(s *setup, ctx context.Context, who *auth.Identity, _ string) error {
			return s.SetVerifier(ctx, who, "mallory", auth.SCRAMSHA256, &auth.Verifier{Iterations: auth.LeastIterations})
		},
		"token": func(s *setup, ctx context.Context, who *auth.Identity, _ string) error {
			_, _, err := s.CreateToken(ctx, who, TokenSpec{Owner: "bob"})
			return err
		},
		"own token": func(s *setup, ctx context.Context, who *auth.Identity, _ string) error {
			_, _, err := s.CreateToken(ctx, who, TokenSpec{})
			return err
		},
		"delegation": func(s *setup, ctx context.Context, who *auth.Identity, _ string) error {
			_, _, err := s.CreateDelegation(ctx, who, DelegationSpec{})
			return err
		},
		"token's end": func(s *setup, ctx context.Context, who *auth.Identity, token string) error {
			return s.DeleteToken(ctx, who, token)
		},
		"rule": func(s *setup, ctx context.Context, who *auth.Identity, _ string) error {
			return s.AddACL(ctx, who, other)
		},
		"rule's end": func(s *setup, ctx context.Context, who *auth.Identity, _ string) error {
			_, err := s.DeleteACLs(ctx, who, func(auth.ACL) bool { return true })
			return err
		},
		"quota": func(s *setup, ctx context.Context, who *auth.Identity, _ string) error {
			return s.SetQuota(ctx, who, auth.Quota{User: "bob", Limits: map[string]float64{auth.RequestRate: 1}}, false)
		},
		"policy": func(s *setup, ctx context.Context, who *auth.Identity, _ string) error {
			return s.Enforce(ctx, who, false)
		},
		"restoration": func(s *setup, ctx context.Context, who *auth.Identity, _ string) error {
			return s.AsAdmin(ctx, who, "restoring", func(while []meta.EntryAt) error {
				res, err := s.log.Propose(ctx, &meta.SetEntry{Space: auth.UserSpace, Key: "mallory", Value: []byte("{}"), While: while})
				return errors.Join(err, res.Err())
			})
		},
	} {
		s := start(t)
		ctx := t.Context()
		s.user(t, "root", auth.AdminRole)
		bob := s.login(t, "bob")
		alice := s.login(t, "alice", auth.AdminRole)
		_, token, err := s.CreateToken(ctx, bob, TokenSpec{})
		if err == nil {
			err = s.AddACL(ctx, s.root, rule)
		}
		if err != nil {
			t.Fatal(err)
		}
		s.enforce(t)
		what := func() string {
			a := s.Accounts()
			return fmt.Sprintf("%+v %v %d users, %d tokens, quotas %v, bob %v", a.Policy, a.ACLs(), len(a.Users()), len(a.Tokens()),
				a.Quotas(), a.Version(auth.UserSpace, "bob"))
		}
		before := ""
		s.meanwhile(t, func() error {
			err := s.DeleteUser(ctx, s.root, "alice")
			before = what()
			return err
		})
		s.audited = nil
		if err := change(s, ctx, alice, token.ID); !errors.Is(err, ErrExpired) && !errors.Is(err, ErrUnauthenticated) {
			t.Errorf("%s: %v", name, err)
		}
		if after := what(); after != before || before == "" {
			t.Errorf("%s was changed:\n%s\n%s", name, before, after)
		}
		if name != "restoration" && len(s.audited) != 1 { // only the deletion of alice is audited
			t.Errorf("%s: audited %+v", name, s.audited)
		}
	}
}

// A token of a deleted user never becomes valid for a new user with the same name, however the requests race.
func TestTokensStayWithTheirOwner(t *testing.T) {
	t.Parallel()
	s := start(t)
	ctx := t.Context()
	s.user(t, "alice")
	remove := func() error { return s.DeleteUser(ctx, s.root, "alice") }
	s.meanwhile(t, remove)
	if _, _, err := s.CreateToken(ctx, s.root, TokenSpec{Owner: "alice"}); !errors.Is(err, ErrUnknownUser) || len(s.Accounts().Tokens()) != 0 {
		t.Errorf("a token of a user who was deleted: %v", err)
	}
	alice := s.login(t, "alice")
	s.meanwhile(t, func() error {
		if err := remove(); err != nil {
			return err
		}
		s.add(time.Millisecond)
		_, err := s.CreateUser(ctx, s.root, UserSpec{Name: "alice"})
		return err
	})
	if _, _, err := s.CreateToken(ctx, alice, TokenSpec{}); !errors.Is(err, ErrExpired) || len(s.Accounts().Tokens()) != 0 {
		t.Errorf("a user's token for the next of his name: %v", err)
	}
	// A user deletes their own account. The user's tokens must be deleted too, although deleting the account
	// has already revoked the caller's credentials.
	s.user(t, "root", auth.AdminRole)
	bob := s.login(t, "bob", auth.AdminRole)
	for range 2 {
		if _, _, err := s.CreateToken(ctx, bob, TokenSpec{}); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.DeleteUser(ctx, bob, "bob"); err != nil || len(s.Accounts().Tokens()) != 0 {
		t.Errorf("%d tokens are left: %v", len(s.Accounts().Tokens()), err)
	}
	// If two requests race to create the same user, the one that fails does not delete the new user's token.
	s.meanwhile(t, func() error {
		s.user(t, "carol")
		_, _, err := s.CreateToken(ctx, s.root, TokenSpec{Owner: "carol"})
		return err
	})
	if _, err := s.CreateUser(ctx, s.root, UserSpec{Name: "carol"}); !errors.Is(err, ErrExists) || len(s.Accounts().Tokens()) != 1 {
		t.Errorf("%d tokens: %v", len(s.Accounts().Tokens()), err)
	}
}

// A change is retried after a conflict, and fails with ErrConflict if every attempt conflicts.
func TestChangesAreJudgedAnew(t *testing.T) {
	t.Parallel()
	s := start(t)
	ctx := t.Context()
	alice := s.login(t, "alice", auth.AdminRole)
	s.user(t, "bob")
	touch := func() error {
		u := *s.Accounts().User("alice")
		u.ChangedMs++
		_, err := s.log.Propose(ctx, &meta.SetEntry{Space: auth.UserSpace, Key: "alice", Value: auth.Encode(u)})
		return err
	}
	s.meanwhile(t, touch)
	if err := s.SetRoles(ctx, alice, "bob", []string{"ops"}); err != nil {
		t.Error(err)
	}
	times := 0
	var always func()
	always = func() {
		times++
		if err := touch(); err != nil {
			t.Error(err)
		}
		s.log.before = always
	}
	s.log.before = always
	if err := s.SetRoles(ctx, alice, "bob", nil); !errors.Is(err, meta.ErrConflict) || times != maxChangeAttempts {
		t.Errorf("after %d attempts: %v", times, err)
	}
}

// Changes to the security data are rejected while any node runs a release without conditional metadata
// writes. If the upgrade completes while a change is waiting, the change succeeds.
func TestChangesNeedAgreement(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startOld(t)
		ctx := t.Context()
		_, err := s.CreateUser(ctx, s.root, UserSpec{Name: "alice"})
		if !errors.Is(err, ErrNotReady) || !strings.Contains(err.Error(), "upgrade all nodes") || len(s.Accounts().Users()) != 0 {
			t.Errorf("beside a node of the last release: %v", err)
		}
		for id := meta.NodeID(1); id <= 3; id++ {
			if _, err := s.log.Propose(ctx, &meta.RegisterBroker{ID: id, Incarnation: meta.ID{byte(id)}}); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := s.log.Propose(ctx, &meta.FenceBroker{ID: 3}); err != nil {
			t.Fatal(err)
		}
		if _, err := s.CreateUser(ctx, s.root, UserSpec{Name: "alice"}); !errors.Is(err, ErrNotReady) || !strings.Contains(err.Error(), "[3]") {
			t.Errorf("beside one that is away: %v", err)
		}
		go func() {
			time.Sleep(formatTimeout / 2)
			s.agreeOn(t)
		}()
		if _, err := s.CreateUser(ctx, s.root, UserSpec{Name: "alice"}); err != nil {
			t.Errorf("in a cluster that is about to agree: %v", err)
		}
	})
}
