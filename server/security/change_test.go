package security

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
)

// elsewhere simulates a change made through another node: cmd is committed, but the Service has not seen it yet.
func (s *setup) elsewhere(t *testing.T, cmd meta.Command) {
	t.Helper()
	s.log.late = []func(){}
	if res, err := s.log.Propose(t.Context(), cmd); err != nil || res.Err() != nil {
		t.Fatal(err, res.Err())
	}
}

// A revoked identity cannot make changes through a node that has not applied the revocation yet.
func TestNoWayBackThroughANodeThatIsBehind(t *testing.T) {
	t.Parallel()
	s := start(t)
	ctx := t.Context()
	s.user(t, "root", auth.AdminRole)
	for name, try := range map[string]func(who *auth.Identity) error{
		"token": func(who *auth.Identity) error { _, _, err := s.CreateToken(ctx, who, TokenSpec{}); return err },
		"quota": func(who *auth.Identity) error {
			return s.SetQuota(ctx, who, auth.Quota{User: "bob", Limits: map[string]float64{auth.RequestRate: 1}}, false)
		},
		"logins": func(who *auth.Identity) error { return s.EndSessions(ctx, who) },
	} {
		password := s.user(t, name, auth.AdminRole)
		who, err := s.Password(ctx, name, password, here)
		if err != nil {
			t.Fatal(err)
		}
		u := *s.Accounts().User(name)
		u.Epoch++
		s.elsewhere(t, &meta.SetEntry{Space: auth.UserSpace, Key: name, Value: auth.Encode(u)})
		if err := try(who); !errors.Is(err, ErrExpired) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if n := len(s.Accounts().Tokens()); n != 0 {
		t.Errorf("%d tokens are left", n)
	}
}

// A change made on a node that has not yet seen the previous change does not undo that previous change.
func TestChangesKeepOthers(t *testing.T) {
	t.Parallel()
	s := start(t)
	ctx := t.Context()
	s.user(t, "alice", auth.AdminRole)
	u := *s.Accounts().User("alice")
	u.Roles = nil
	s.elsewhere(t, &meta.SetEntry{Space: auth.UserSpace, Key: "alice", Value: auth.Encode(u)})
	if _, err := s.SetPassword(ctx, s.root, "alice", PasswordSpec{}); err != nil {
		t.Fatal(err)
	}
	if roles := s.Accounts().User("alice").Roles; len(roles) != 0 {
		t.Errorf("the roles %q are back", roles)
	}
	s.elsewhere(t, &meta.SetEntry{Space: auth.PolicySpace, Key: auth.PolicyKey, Value: auth.Encode(auth.Policy{Peers: auth.PeersSecured})})
	s.user(t, "bob", auth.AdminRole)
	s.enforce(t)
	if p := s.Accounts().Policy; p.Peers != auth.PeersSecured || !p.Enforced {
		t.Errorf("%+v", p)
	}
}

// A re-created user does not inherit the tokens of the deleted one.
func TestTokensDieWithTheirOwner(t *testing.T) {
	t.Parallel()
	s := start(t)
	ctx := t.Context()
	password := s.user(t, "alice")
	alice, err := s.Password(ctx, "alice", password, here)
	if err != nil {
		t.Fatal(err)
	}
	token, _, err := s.CreateToken(ctx, alice, TokenSpec{})
	if err != nil {
		t.Fatal(err)
	}
	// Delete the user but not the tokens, as if the node had crashed in the middle of DeleteUser.
	if _, err := s.log.Propose(ctx, &meta.SetEntry{Space: auth.UserSpace, Key: "alice", Delete: true}); err != nil {
		t.Fatal(err)
	}
	s.user(t, "root", auth.AdminRole)
	s.user(t, "alice")
	s.enforce(t)
	if who, err := s.HTTP(ctx, "Bearer "+token, here, nil); !errors.Is(err, auth.ErrCredentials) {
		t.Errorf("%+v, %v", who, err)
	}
	if _, err := s.CreateUser(ctx, s.root, UserSpec{Name: "alice"}); !errors.Is(err, ErrExists) {
		t.Error(err)
	}
}

// A change to the security data returns once all live nodes have applied it. The caller is told which nodes
// did not confirm it: fenced nodes, and nodes that are still behind after a timeout.
func TestChangesAreKnownEverywhere(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := start(t)
		ctx := t.Context()
		var begun time.Time
		slow := 2500 * time.Millisecond
		for _, cmd := range []meta.Command{
			&meta.RegisterBroker{ID: 1, Incarnation: meta.ID{1}, Directory: meta.ID{1}},
			&meta.RegisterBroker{ID: 2, Incarnation: meta.ID{2}, Directory: meta.ID{2}}, &meta.FenceBroker{ID: 2},
			&meta.RegisterBroker{ID: 3, Incarnation: meta.ID{3}, Directory: meta.ID{3}},
		} {
			if res, err := s.log.Propose(ctx, cmd); err != nil || res.Err() != nil {
				t.Fatal(err, res.Err())
			}
		}
		s.o.Confirm = func(ctx context.Context, node raft.NodeID, _ uint64) error {
			return sleep(ctx, map[raft.NodeID]time.Duration{2: time.Hour, 3: slow - time.Since(begun)}[node])
		}
		var unconfirmed []raft.NodeID
		ctx = OnUnconfirmed(ctx, func(nodes []raft.NodeID) { unconfirmed = nodes })
		var rules []auth.ACL
		for _, name := range []string{"orders", "bills", "payments"} {
			rules = append(rules, auth.ACL{
				Pattern: auth.Pattern{Type: auth.Topic, Name: name, Kind: auth.Literal}, Principal: "User:alice", Host: "*", Operation: auth.Read,
			})
		}
		var token *auth.Token
		for _, step := range []struct {
			name string
			do   func() error
		}{
			{"user", func() error { _, err := s.CreateUser(ctx, s.root, UserSpec{Name: "alice"}); return err }},
			{"password", func() error { _, err := s.SetPassword(ctx, s.root, "alice", PasswordSpec{}); return err }},
			{"token", func() (err error) { _, token, err = s.CreateToken(ctx, s.root, TokenSpec{Owner: "alice"}); return err }},
			{"token's end", func() error { return s.DeleteToken(ctx, s.root, token.ID) }},
			{"rules, once for all", func() error { return errors.Join(s.AddACLs(ctx, s.root, rules)...) }},
			{"rules' end", func() error { _, err := s.DeleteACLs(ctx, s.root, func(auth.ACL) bool { return true }); return err }},
			{"quota", func() error {
				return s.SetQuota(ctx, s.root, auth.Quota{User: "alice", Limits: map[string]float64{auth.RequestRate: 1}}, false)
			}},
			{"quota's end", func() error {
				return s.SetQuota(ctx, s.root, auth.Quota{User: "alice", Limits: map[string]float64{auth.RequestRate: 0}}, false)
			}},
			{"user's end", func() error { return s.DeleteUser(ctx, s.root, "alice") }},
		} {
			begun, unconfirmed = time.Now(), nil
			if err := step.do(); err != nil {
				t.Fatalf("%s: %v", step.name, err)
			}
			if took := time.Since(begun); took != slow || !slices.Equal(unconfirmed, []raft.NodeID{2}) {
				t.Errorf("%s: answered after %v, without %v", step.name, took, unconfirmed)
			}
		}
		begun, slow = time.Now(), time.Hour
		_, err := s.CreateUser(ctx, s.root, UserSpec{Name: "bob"})
		if took := time.Since(begun); err != nil || took != propagationTimeout || !slices.Equal(unconfirmed, []raft.NodeID{2, 3}) {
			t.Errorf("with a node that hangs: %v after %v, without %v", err, took, unconfirmed)
		}
	})
}

// The number of tokens per user is limited, and expired tokens are deleted to make room.
func TestTokensAreBounded(t *testing.T) {
	t.Parallel()
	s := start(t)
	ctx := t.Context()
	s.user(t, "alice")
	ends := s.Now().Add(time.Hour).UnixMilli()
	s.log.applied = nil // for speed, reload the Service once below instead of updating it for each token
	for i := range maxTokens {
		id := fmt.Sprint("t", i)
		value := auth.Encode(auth.Token{ID: id, Owner: "alice", ExpiresMs: ends})
		if _, err := s.log.Propose(ctx, &meta.SetEntry{Space: auth.TokenSpace, Key: id, Value: value}); err != nil {
			t.Fatal(err)
		}
	}
	s.log.applied = s.Applied
	s.Reload()
	if _, _, err := s.CreateToken(ctx, s.root, TokenSpec{Owner: "alice"}); !errors.Is(err, auth.ErrInvalid) {
		t.Errorf("one too many: %v", err)
	}
	s.add(time.Hour)
	if _, _, err := s.CreateToken(ctx, s.root, TokenSpec{Owner: "alice"}); err != nil {
		t.Error(err)
	}
	if n := len(s.Accounts().Tokens()); n != 1 {
		t.Errorf("%d tokens are left", n)
	}
}
