package security

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
)

// changeAuth is the authorization for one change to the security data. It records which metadata entries the
// permission check relied on. The change is applied only if those entries are still unchanged. For example, if
// two administrators delete each other concurrently, the second deletion fails because its caller is gone.
type changeAuth struct {
	*auth.Accounts // the security data that the caller's permissions were checked against
	who            *auth.Identity
	preconditions  []meta.EntryAt
	action         string // describes the change in the audit log and in errors
	audited        bool
	index          uint64 // log index of the last write of this change, or 0
}

// errRevoked means that the caller's credentials are no longer valid.
var errRevoked = fmt.Errorf("%w, or was revoked", ErrExpired)

// maxChangeAttempts limits the attempts of a change that conflicts with concurrent changes.
const maxChangeAttempts = 10

// change makes a change to the security data on behalf of who, and waits for the other nodes to apply it.
// The function do checks permissions against its changeAuth argument and then writes. If a write conflicts
// with a concurrent change, do is called again with a fresh changeAuth, so do must be safe to retry.
func (s *Service) change(ctx context.Context, who *auth.Identity, action string, do func(*changeAuth) error) error {
	az := &changeAuth{action: action}
	var err error
	for range maxChangeAttempts {
		if err = s.refreshAuth(ctx, az, who); err != nil {
			return err
		}
		if err = do(az); !errors.Is(err, meta.ErrOvertaken) && !errors.Is(err, meta.ErrConflict) {
			if err == nil && az.index > 0 {
				s.awaitPropagation(ctx, az.index)
			}
			return err
		}
	}
	return fmt.Errorf("%w: too many concurrent changes; retry: %w", meta.ErrConflict, err)
}

// refreshAuth catches up with the metadata log and checks that the caller's credentials are still valid. It also
// resets az.preconditions, so that later writes fail if the caller's user, token or logout entry changes.
func (s *Service) refreshAuth(ctx context.Context, az *changeAuth, who *auth.Identity) (err error) {
	if err = s.Fresh(ctx); err != nil {
		return err
	}
	az.Accounts = s.accounts.Load()
	if az.who = s.current(az.Accounts, who); az.who == nil {
		return errRevoked
	}
	az.preconditions = nil
	if az.who.External && az.who.Epoch != 0 { // the caller has an OIDC session, which a logout would revoke
		az.dependOn(auth.LogoutSpace, az.who.Principal)
	}
	if az.who.Known() && !az.who.External && az.who.Principal != auth.RootPrincipal {
		az.dependOn(auth.UserSpace, az.who.User())
		if az.who.Token != "" {
			az.dependOn(auth.TokenSpace, az.who.Token)
		}
	}
	return nil
}

// nextStep starts the next step of a multi-step change. Each step gets its own audit event.
func (az *changeAuth) nextStep(action string) { az.action, az.audited = action, false }

// dependOn makes the change fail if the given metadata entry has been modified since az.Accounts was read.
func (az *changeAuth) dependOn(space, key string) {
	at := meta.EntryAt{Space: space, Key: key, Version: az.Version(space, key)}
	if !slices.Contains(az.preconditions, at) {
		az.preconditions = append(az.preconditions, at)
	}
}

// requireAdmin returns an error unless the caller is an administrator.
func (az *changeAuth) requireAdmin() error {
	switch {
	case !az.who.Known():
		return fmt.Errorf("%w: %s requires an administrator", ErrUnauthenticated, az.action)
	case !az.who.Admin():
		return fmt.Errorf("%w: %s requires the role %s, which these credentials of %s do not have",
			ErrForbidden, az.action, auth.AdminRole, az.who.Principal)
	}
	return nil
}

// protectLastAdmin returns an error if name is the last administrator. A caller with the secret file is exempt.
// If other administrators exist, the change is made to depend on one of them, so that concurrent changes cannot
// remove them all. If the caller is one of them, refreshAuth has already added that dependency.
func (az *changeAuth) protectLastAdmin(name string) error {
	if az.who.Principal == auth.RootPrincipal {
		return nil
	}
	admins := az.Admins()
	left := slices.DeleteFunc(slices.Clone(admins), func(admin string) bool { return admin == name })
	switch {
	case len(left) > 0 && !slices.ContainsFunc(left, func(admin string) bool { return !az.who.External && admin == az.who.User() }):
		az.dependOn(auth.UserSpace, left[0])
	case len(left) == 0 && len(admins) > 0:
		return fmt.Errorf("%w: %s is the last administrator: give another user the admin role first, or use the secret file",
			auth.ErrInvalid, name)
	}
	return nil
}

// AsAdmin lets another package write security data, as restoring a backup does. It checks that who is an
// administrator, and then calls do to write to the metadata log. The argument while lists the entries that this
// check relied on. do must pass them as meta.SetEntry.While, and return meta.ErrOvertaken if one has changed.
// do is then called again, so it must be safe to retry.
func (s *Service) AsAdmin(ctx context.Context, who *auth.Identity, what string, do func(while []meta.EntryAt) error) error {
	return s.change(ctx, who, what, func(az *changeAuth) error {
		err := az.requireAdmin()
		if err == nil {
			err = s.awaitFormat(ctx)
		}
		if err != nil {
			return err
		}
		before := s.accounts.Load().Index
		err = do(az.preconditions)
		stale := s.Fresh(ctx)
		altered := stale != nil || s.accounts.Load().Index != before
		switch {
		case err == nil && altered:
			s.auditChange(az, nil)
		case errors.Is(err, raft.ErrOutcomeUnknown), err != nil && altered && !errors.Is(err, meta.ErrOvertaken):
			s.auditChange(az, raft.ErrOutcomeUnknown) // do may have failed half-way
		}
		if err == nil {
			err = stale
		}
		az.index = s.accounts.Load().Index
		return err
	})
}
