package security

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
)

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

// newCredentials derives credentials from the chosen password, or from a generated one if chosen is empty.
func newCredentials(chosen string) (c *auth.Credentials, generated string, err error) {
	salt := random(24)
	if chosen != "" {
		c, err = auth.ChosenCredentials(chosen, salt)
		return c, "", err
	}
	generated = auth.RandomText(random(auth.RandomSize))
	c, err = auth.RandomCredentials(generated, salt)
	return c, generated, err
}

// UserSpec describes a user to create.
type UserSpec struct {
	Name  string
	Roles []string
	// If Password is empty, one is generated. With NoPassword, the user has none and can log in only with tokens.
	Password   string
	NoPassword bool
}

// CreateUser stores a new user and returns the password if it generated one. It may return ErrExists,
// auth.ErrInvalid, auth.ErrWeakPassword or ErrForbidden.
func (s *Service) CreateUser(ctx context.Context, who *auth.Identity, spec UserSpec) (generated string, err error) {
	if err := auth.CheckUser(spec.Name); err != nil {
		return "", err
	}
	err = s.change(ctx, who, "creating user "+spec.Name, func(az *changeAuth) (err error) {
		if err := az.requireAdmin(); err != nil {
			return err
		}
		if az.User(spec.Name) != nil {
			return fmt.Errorf("%w: user %s", ErrExists, spec.Name)
		}
		u := s.newUser(spec.Name)
		u.Roles = spec.Roles
		if !spec.NoPassword {
			if u.Credentials, generated, err = newCredentials(spec.Password); err != nil {
				return err
			}
		}
		return s.insertUser(ctx, az, u)
	})
	if err != nil {
		return "", err
	}
	return generated, nil
}

func (s *Service) newUser(name string) *auth.User {
	now := s.o.Now().UnixMilli()
	return &auth.User{Name: name, CreatedMs: now, ChangedMs: now, Epoch: uint64(now)}
}

func (s *Service) insertUser(ctx context.Context, az *changeAuth, u *auth.User) error {
	if err := s.securePeers(ctx, az); err != nil {
		return err
	}
	// An interrupted DeleteUser may have left tokens under this name. The new user must not inherit them.
	if err := s.removeTokens(ctx, az, u.Name); err != nil {
		return err
	}
	return s.put(ctx, az, auth.UserSpace, u.Name, u, 0)
}

// errNothingToStore lets the change of alterUser succeed without a write.
var errNothingToStore = errors.New("nothing to store")

// alterUser applies change to a stored user. It fails if that user was modified after az.Accounts was read.
func (s *Service) alterUser(ctx context.Context, az *changeAuth, name string, change func(*auth.User) error) error {
	if az.User(name) == nil {
		return fmt.Errorf("%w: user %.64q does not exist", ErrUnknownUser, name)
	}
	var u auth.User
	version, err := s.readEntity(auth.UserSpace, name, &u)
	if err != nil {
		return err
	}
	if version != az.Version(auth.UserSpace, name) {
		return fmt.Errorf("%w: user %.64q", meta.ErrOvertaken, name)
	}
	switch err := change(&u); {
	case errors.Is(err, errNothingToStore):
		return nil
	case err != nil:
		return err
	}
	return s.put(ctx, az, auth.UserSpace, name, u, version)
}

// SetRoles replaces a user's roles. Only a caller with the cluster's secret file may demote the last administrator.
func (s *Service) SetRoles(ctx context.Context, who *auth.Identity, name string, roles []string) error {
	return s.change(ctx, who, fmt.Sprintf("giving %.64q the roles %q", name, roles), func(az *changeAuth) error {
		err := az.requireAdmin()
		if err == nil && !slices.Contains(roles, auth.AdminRole) {
			err = az.protectLastAdmin(name)
		}
		if err != nil {
			return err
		}
		return s.alterUser(ctx, az, name, func(u *auth.User) error {
			u.Roles = roles
			return nil
		})
	})
}

// PasswordSpec describes a password change. If New is empty, a password is generated. Non-administrators must
// give the Old password, so that a stranger at an unattended session cannot take over the account.
type PasswordSpec struct{ Old, New string }

// SetPassword is ChangePassword for callers that need only a generated password.
func (s *Service) SetPassword(ctx context.Context, who *auth.Identity, name string, p PasswordSpec) (generated string, err error) {
	result, err := s.ChangePassword(ctx, who, name, p, false)
	return result.Generated, err
}

// PasswordResult is the outcome of ChangePassword.
type PasswordResult struct {
	Generated string
	Unchanged bool // the user already had the password, for every SCRAM mechanism
}

// ChangePassword sets a user's password. It revokes the user's sessions unless the password stays the same.
// The passwords are compared only after the caller is authorized, so nobody else can test a guess.
func (s *Service) ChangePassword(ctx context.Context, who *auth.Identity, name string, p PasswordSpec, validateOnly bool,
) (result PasswordResult, err error) {
	err = s.change(ctx, who, fmt.Sprintf("changing the password of %.64q", name), func(az *changeAuth) error {
		own := az.who.User() == name && az.who.Token == "" && !az.who.External
		if own && (p.Old != "" || !az.who.Admin()) {
			if _, err := s.Password(ctx, name, p.Old, who.Host); err != nil {
				return fmt.Errorf("the old password: %w", err)
			}
		} else if err := az.requireAdmin(); err != nil {
			return err
		}
		return s.alterUser(ctx, az, name, func(u *auth.User) error {
			same := p.New != "" && isOnlyPassword(u.Credentials, p.New)
			result = PasswordResult{Unchanged: same && u.Credentials.SHA256 != nil && u.Credentials.SHA512 != nil}
			if result.Unchanged {
				return errNothingToStore
			}
			credentials, generated, err := newCredentials(p.New)
			if err != nil {
				return err
			}
			if validateOnly {
				return errNothingToStore
			}
			u.Credentials, result.Generated = credentials, generated
			if !same { // otherwise the password only gains a SCRAM mechanism
				s.passwordChanged(u)
			}
			return nil
		})
	})
	if err != nil {
		return PasswordResult{}, err
	}
	return result, nil
}

// isOnlyPassword reports whether c accepts password and no other. Kafka's tools can set one for each mechanism.
func isOnlyPassword(c *auth.Credentials, password string) bool {
	if !c.Prove(password) {
		return false
	}
	for _, m := range []auth.Mechanism{auth.SCRAMSHA256, auth.SCRAMSHA512} {
		if v := c.Verifier(m); v != nil && !v.Proves(m, password) {
			return false
		}
	}
	return true
}

// SetVerifier is like SetVerifiers, but sets the user's SCRAM credential for a single mechanism.
//
// Deprecated: Use [Service.SetVerifiers].
func (s *Service) SetVerifier(ctx context.Context, who *auth.Identity, name string, m auth.Mechanism, v *auth.Verifier) error {
	return s.SetVerifiers(ctx, who, name, map[auth.Mechanism]*auth.Verifier{m: v})
}

// passwordChanged records the time of a password change and revokes the user's sessions.
func (s *Service) passwordChanged(u *auth.User) {
	u.ChangedMs = s.o.Now().UnixMilli()
	s.endSessions(u)
}

func (s *Service) endSessions(u *auth.User) { u.Epoch = max(u.Epoch+1, uint64(s.o.Now().UnixMilli())) }

// DeleteUser removes a user and the user's tokens, which also revokes access for requests in flight.
func (s *Service) DeleteUser(ctx context.Context, who *auth.Identity, name string) error {
	return s.change(ctx, who, fmt.Sprintf("deleting user %.64q", name), func(az *changeAuth) error {
		if err := az.requireAdmin(); err != nil {
			return err
		}
		if az.User(name) == nil {
			return fmt.Errorf("%w: user %.64q does not exist", ErrUnknownUser, name)
		}
		if err := az.protectLastAdmin(name); err != nil {
			return err
		}
		// Delete the user first, because that invalidates all of the tokens in one step.
		if err := s.remove(ctx, az, auth.UserSpace, name); err != nil {
			return err
		}
		return s.removeTokens(ctx, az, name)
	})
}

// removeTokens deletes the tokens of a deleted user. The caller may have just deleted its own account, so the
// writes do not depend on the caller's credentials. They depend only on owner not existing. If owner is
// re-created meanwhile, removeTokens stops, because insertUser has already removed the old tokens.
func (s *Service) removeTokens(ctx context.Context, az *changeAuth, owner string) error {
	orphaned := *az
	orphaned.audited = true
	orphaned.preconditions = []meta.EntryAt{{Space: auth.UserSpace, Key: owner}}
	for _, t := range s.accounts.Load().Tokens() {
		if t.Owner != owner {
			continue
		}
		err := s.set(ctx, &orphaned, &meta.SetEntry{Space: auth.TokenSpace, Key: t.ID, Delete: true})
		if errors.Is(err, meta.ErrOvertaken) {
			return nil
		}
		if err != nil {
			return err
		}
		az.index = orphaned.index
	}
	return nil
}

// TokenTime is the default lifetime of an API token.
const TokenTime = 90 * 24 * time.Hour

// TokenSpec describes an API token to create.
type TokenSpec struct {
	Owner   string        // empty means the caller
	Scope   []auth.Grant  // empty means all of the owner's permissions
	Note    string        // the token's purpose
	Expires time.Duration // the lifetime; 0 means TokenTime
}

// Never is the TokenSpec.Expires value for a token that does not expire.
const Never time.Duration = -1

// maxTokens limits the tokens per user, because every node keeps all tokens in memory.
const maxTokens = 1000

// makeRoomForToken makes sure that owner may have one more token. If owner is at the limit, it deletes the
// expired tokens. It returns an error if owner has that many unexpired ones.
func (s *Service) makeRoomForToken(ctx context.Context, az *changeAuth, owner string) error {
	now, expired, left := s.o.Now().UnixMilli(), []string(nil), 0
	for _, t := range az.Tokens() {
		switch {
		case t.Owner != owner:
		case t.ExpiresMs != 0 && now >= t.ExpiresMs:
			expired = append(expired, t.ID)
		default:
			left++
		}
	}
	limit := cmp.Or(s.o.MaxTokens, maxTokens)
	if left >= limit {
		return fmt.Errorf("%w: %.64q already has %d tokens: revoke some first", auth.ErrInvalid, owner, left)
	}
	if left+len(expired) < limit {
		return nil
	}
	quiet := *az
	quiet.audited = true // do not audit the cleanup as the creation of the token
	for _, id := range expired {
		if err := s.remove(ctx, &quiet, auth.TokenSpace, id); err != nil {
			return err
		}
	}
	return nil
}

// CreateToken creates an API token, whose secret cannot be retrieved later. Users may create tokens for
// themselves, and administrators for any user. A caller who authenticated with a token may not create one.
func (s *Service) CreateToken(ctx context.Context, who *auth.Identity, spec TokenSpec) (token string, t *auth.Token, err error) {
	if spec.Owner == "" {
		spec.Owner = who.User()
	}
	if who.Token != "" {
		return "", nil, fmt.Errorf("%w: a token cannot create tokens; authenticate with a password", ErrForbidden)
	}
	err = s.change(ctx, who, fmt.Sprintf("making a token of %.64q", spec.Owner), func(az *changeAuth) (err error) {
		if az.who.User() != spec.Owner || az.who.External || spec.Owner == "" {
			if err := az.requireAdmin(); err != nil {
				return err
			}
		}
		if err := s.prepareTokenOwner(ctx, az, spec.Owner); err != nil {
			return err
		}
		if token, t, err = s.newToken(spec); err != nil {
			return err
		}
		return s.put(ctx, az, auth.TokenSpace, t.ID, t, 0)
	})
	if err != nil {
		return "", nil, err
	}
	return token, t, nil
}

// prepareTokenOwner checks that owner exists and may have another token. It also makes az depend on the owner's
// entry. Otherwise, if the owner were deleted and re-created meanwhile, the new user would get the token.
func (s *Service) prepareTokenOwner(ctx context.Context, az *changeAuth, owner string) error {
	if az.User(owner) == nil {
		return fmt.Errorf("%w: user %.64q does not exist", ErrUnknownUser, owner)
	}
	az.dependOn(auth.UserSpace, owner)
	return s.makeRoomForToken(ctx, az, owner)
}

func (s *Service) newToken(spec TokenSpec) (token string, t *auth.Token, err error) {
	id := auth.RandomText(random(8))
	token = auth.TokenPrefix + id + "_" + auth.RandomText(random(auth.RandomSize))
	c, err := auth.RandomCredentials(token, random(24))
	if err != nil {
		return "", nil, err
	}
	now := s.o.Now()
	t = &auth.Token{ID: id, Owner: spec.Owner, Credentials: c, Scope: spec.Scope, Note: spec.Note, CreatedMs: now.UnixMilli()}
	spec.Expires = cmp.Or(spec.Expires, TokenTime)
	if spec.Expires > 0 {
		t.ExpiresMs = now.Add(spec.Expires).UnixMilli()
	}
	return token, t, nil
}

// DeleteToken revokes a token. Users may revoke their own tokens, a token may revoke itself, and
// administrators may revoke any token.
func (s *Service) DeleteToken(ctx context.Context, who *auth.Identity, id string) error {
	return s.change(ctx, who, fmt.Sprintf("deleting token %.64q", id), func(az *changeAuth) error {
		t := az.Token(id)
		own := t != nil && t.Owner == az.who.User() && !az.who.External && (az.who.Token == "" || az.who.Token == id)
		if !own {
			if err := az.requireAdmin(); err != nil {
				return err
			}
		}
		if t == nil {
			return fmt.Errorf("%w: token %.64q does not exist", ErrUnknownUser, id)
		}
		return s.remove(ctx, az, auth.TokenSpace, id)
	})
}

// AddACL stores an ACL. Adding an existing ACL is not an error.
func (s *Service) AddACL(ctx context.Context, who *auth.Identity, rule auth.ACL) error {
	return s.AddACLs(ctx, who, []auth.ACL{rule})[0]
}

// AddACLs stores ACLs and returns one error, or nil, for each of them in the same order.
func (s *Service) AddACLs(ctx context.Context, who *auth.Identity, rules []auth.ACL) []error {
	errs, stored := make([]error, len(rules)), make([]bool, len(rules))
	err := s.change(ctx, who, "adding rules", func(az *changeAuth) error {
		if err := az.requireAdmin(); err != nil {
			return err
		}
		for i, rule := range rules {
			if errs[i] = rule.Check(); errs[i] != nil || stored[i] {
				continue
			}
			az.nextStep("adding a rule: " + rule.String())
			if err := s.set(ctx, az, &meta.SetEntry{Space: auth.ACLSpace, Key: rule.Key(), Value: auth.Encode(rule)}); err != nil {
				return err
			}
			stored[i] = true
		}
		return nil
	})
	for i := range errs {
		if errs[i] == nil && !stored[i] {
			errs[i] = err
		}
	}
	return errs
}

// DeleteACLs removes the matching ACLs and returns them.
func (s *Service) DeleteACLs(ctx context.Context, who *auth.Identity, match func(auth.ACL) bool) (deleted []auth.ACL, err error) {
	err = s.change(ctx, who, "deleting rules", func(az *changeAuth) error {
		if err := az.requireAdmin(); err != nil {
			return err
		}
		for _, rule := range az.ACLs() {
			if !match(rule) {
				continue
			}
			az.nextStep("deleting a rule: " + rule.String())
			if err := s.remove(ctx, az, auth.ACLSpace, rule.Key()); err != nil {
				return err
			}
			deleted = append(deleted, rule)
		}
		return nil
	})
	return deleted, err
}

// SetQuota merges q's limits into the stored quota. A limit of 0 removes that limit.
func (s *Service) SetQuota(ctx context.Context, who *auth.Identity, q auth.Quota, validateOnly bool) error {
	what := fmt.Sprintf("changing the quota of user %.64q, client %.64q", q.User, q.ClientID)
	return s.change(ctx, who, what, func(az *changeAuth) error {
		if !az.who.Known() || !az.Rules.Allowed(az.who, auth.AlterConfigs, auth.TheCluster()) {
			return fmt.Errorf("%w: changing quotas requires AlterConfigs on the cluster", ErrForbidden)
		}
		old := az.Quotas()
		merged := auth.Quota{User: q.User, ClientID: q.ClientID, Limits: map[string]float64{}}
		if i := slices.IndexFunc(old, func(o *auth.Quota) bool { return o.Key() == q.Key() }); i >= 0 {
			maps.Copy(merged.Limits, old[i].Limits)
		}
		for name, limit := range q.Limits {
			if merged.Limits[name] = limit; limit == 0 {
				delete(merged.Limits, name)
			}
		}
		if err := merged.Check(); err != nil || validateOnly {
			return err
		}
		if len(merged.Limits) == 0 {
			return s.remove(ctx, az, auth.QuotaSpace, q.Key())
		}
		return s.put(ctx, az, auth.QuotaSpace, q.Key(), merged, az.Version(auth.QuotaSpace, q.Key()))
	})
}

// securePeers switches the connections between nodes to TLS, before any credentials are replicated.
func (s *Service) securePeers(ctx context.Context, az *changeAuth) error {
	if s.o.SecurePeers == nil || az.Policy.Peers == auth.PeersSecured {
		return nil
	}
	quiet := *az
	quiet.audited = true // do not audit this preparation as the requested change
	return s.o.SecurePeers(ctx, func(p auth.PeerPolicy) error {
		return s.alterPolicy(ctx, &quiet, func(policy *auth.Policy) { policy.Peers = p })
	})
}

func (s *Service) alterPolicy(ctx context.Context, az *changeAuth, change func(*auth.Policy)) error {
	var policy auth.Policy
	version, err := s.readEntity(auth.PolicySpace, auth.PolicyKey, &policy)
	if err != nil {
		return err
	}
	change(&policy)
	return s.put(ctx, az, auth.PolicySpace, auth.PolicyKey, policy, version)
}

// Enforce turns the enforcement of authentication on or off for the cluster. Turning it on requires that an
// administrator exists; otherwise only a caller with the cluster's secret file could turn it off again.
func (s *Service) Enforce(ctx context.Context, who *auth.Identity, enforced bool) error {
	what := map[bool]string{true: "closing the cluster", false: "opening the cluster"}[enforced]
	return s.change(ctx, who, what, func(az *changeAuth) error {
		if err := az.requireAdmin(); err != nil {
			return err
		}
		if enforced {
			admins := az.Admins()
			if len(admins) == 0 {
				return fmt.Errorf("%w: create an administrator first: chronik user create NAME --role admin", auth.ErrInvalid)
			}
			az.dependOn(auth.UserSpace, admins[0])
		}
		return s.alterPolicy(ctx, az, func(p *auth.Policy) { p.Enforced = enforced })
	})
}
