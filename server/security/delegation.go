package security

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
)

// Kafka's defaults for delegation tokens: the maximum lifetime, and the lifetime after each renewal.
const (
	delegationMaxLifetime = 7 * 24 * time.Hour
	delegationRenewPeriod = 24 * time.Hour
)

// Delegation is a Kafka delegation token (KIP-48). It works like an API token but has to be renewed.
type Delegation struct {
	auth.Token
	Requester string   `json:"requester"`          // the user who created the token
	Renewers  []string `json:"renewers,omitempty"` // users who may renew or revoke it, besides the owner and requester
	MaxMs     int64    `json:"max_ms"`             // latest expiry that renewals can set, in Unix milliseconds
}

// DelegationSpec describes a delegation token to create.
type DelegationSpec struct {
	Owner    string // a user name; empty means the caller
	Renewers []string
	Most     time.Duration // maximum lifetime; the default and the upper limit are one week
}

// requirePasswordAuth returns an error if the caller is anonymous, is an external user, or authenticated with
// a token. Such callers may not manage delegation tokens. In particular, a token cannot create or renew tokens.
func (az *changeAuth) requirePasswordAuth() error {
	if !az.who.Known() || az.who.Token != "" || az.who.External {
		return errPasswordRequired
	}
	return nil
}

var errPasswordRequired = fmt.Errorf("%w: delegation tokens require password authentication", ErrUnauthenticated)

// changeDelegation is like Service.change, but first requires that the caller authenticated with a password.
func (s *Service) changeDelegation(ctx context.Context, who *auth.Identity, action string, do func(*changeAuth) error) error {
	err := s.change(ctx, who, action, func(az *changeAuth) error {
		if err := az.requirePasswordAuth(); err != nil {
			return err
		}
		return do(az)
	})
	if errors.Is(err, errRevoked) {
		return errPasswordRequired
	}
	return err
}

// CreateDelegation creates a delegation token and returns its secret, which cannot be retrieved later.
// Creating a token for another user requires the CreateTokens permission on that user. The error may be
// ErrUnauthenticated or ErrForbidden.
func (s *Service) CreateDelegation(ctx context.Context, who *auth.Identity, spec DelegationSpec) (d Delegation, secret []byte, err error) {
	if spec.Owner == "" {
		spec.Owner = who.User()
	}
	err = s.changeDelegation(ctx, who, fmt.Sprintf("making a delegation token of %.64q", spec.Owner), func(az *changeAuth) error {
		on := auth.Resource{Type: auth.UserResource, Name: "User:" + spec.Owner}
		if spec.Owner != az.who.User() && !az.Rules.Allowed(az.who, auth.CreateTokens, on) {
			return fmt.Errorf("%w: creating a token for %.64q requires CreateTokens on that user", ErrForbidden, spec.Owner)
		}
		err := s.prepareTokenOwner(ctx, az, spec.Owner)
		if errors.Is(err, ErrUnknownUser) {
			return fmt.Errorf("%w: user %.64q does not exist", ErrForbidden, spec.Owner) // same error as for a missing permission
		}
		if err != nil {
			return err
		}
		if d, secret, err = s.newDelegation(az.who.User(), spec); err != nil {
			return err
		}
		return s.put(ctx, az, auth.TokenSpace, d.ID, d, 0)
	})
	if err != nil {
		return Delegation{}, nil, err
	}
	return d, secret, nil
}

func (s *Service) newDelegation(requester string, spec DelegationSpec) (d Delegation, secret []byte, err error) {
	secret = random(auth.RandomSize)
	c, err := auth.RandomCredentials(delegationPassword(secret), random(24))
	if err != nil {
		return d, nil, err
	}
	now := s.o.Now()
	if spec.Most <= 0 || spec.Most > delegationMaxLifetime {
		spec.Most = delegationMaxLifetime
	}
	return Delegation{
		Token: auth.Token{
			ID: auth.RandomText(random(8)), Owner: spec.Owner, Credentials: c, Note: "delegation token", CreatedMs: now.UnixMilli(),
			ExpiresMs: now.Add(min(spec.Most, delegationRenewPeriod)).UnixMilli(),
		},
		Requester: requester, Renewers: spec.Renewers, MaxMs: now.Add(spec.Most).UnixMilli(),
	}, secret, nil
}

// delegationPassword returns the password that Kafka clients send for a token's secret.
func delegationPassword(secret []byte) string { return base64.StdEncoding.EncodeToString(secret) }

// delegations returns all delegation tokens and the versions of their entries.
func (s *Service) delegations() (list []Delegation, versions []uint64) {
	s.o.Metadata.View(func(img *meta.Image) {
		for _, e := range img.Entries(auth.TokenSpace) {
			var d Delegation
			if json.Unmarshal(e.Value, &d) == nil && d.MaxMs != 0 { // API tokens are stored here too, but have no MaxMs
				list, versions = append(list, d), append(versions, e.Version)
			}
		}
	})
	return list, versions
}

// Delegations returns the unexpired delegation tokens that the caller may see. The caller may see a token if it
// may renew the token, has Describe on the token, or has DescribeTokens on the token's owner. If owners is not
// empty, only the tokens of those users are returned. The error may be ErrUnauthenticated.
func (s *Service) Delegations(ctx context.Context, who *auth.Identity, owners []string) ([]Delegation, error) {
	var az changeAuth
	err := s.refreshAuth(ctx, &az, who)
	if errors.Is(err, errRevoked) {
		err = errPasswordRequired
	}
	if err == nil {
		err = az.requirePasswordAuth()
	}
	if err != nil {
		return nil, err
	}
	who = az.who
	list, _ := s.delegations()
	now := s.o.Now().UnixMilli()
	return slices.DeleteFunc(list, func(d Delegation) bool {
		return now >= d.ExpiresMs || len(owners) > 0 && !slices.Contains(owners, d.Owner) || !d.renewableBy(who) &&
			!s.Granted(who, auth.DescribeTokens, auth.Resource{Type: auth.UserResource, Name: "User:" + d.Owner}) &&
			!s.Granted(who, auth.Describe, auth.Resource{Type: auth.DelegationToken, Name: d.ID})
	}), nil
}

func (d *Delegation) renewableBy(who *auth.Identity) bool {
	return who.User() == d.Owner || who.User() == d.Requester || slices.Contains(d.Renewers, who.User())
}

// RenewDelegation makes the token with the given secret expire after lifetime (a day if 0), which may be
// sooner than before. It may return ErrUnknownUser, ErrForbidden or ErrExpired.
func (s *Service) RenewDelegation(ctx context.Context, who *auth.Identity, secret []byte, lifetime time.Duration) (expiresMs int64, err error) {
	err = s.changeDelegation(ctx, who, "renewing a delegation token", func(az *changeAuth) error {
		d, version, err := s.findDelegation(az, secret)
		if err != nil {
			return err
		}
		now := s.o.Now()
		if now.UnixMilli() >= d.ExpiresMs {
			return ErrExpired
		}
		if lifetime <= 0 {
			lifetime = delegationRenewPeriod
		}
		d.ExpiresMs = min(now.Add(min(lifetime, delegationMaxLifetime)).UnixMilli(), d.MaxMs)
		expiresMs = d.ExpiresMs
		return s.put(ctx, az, auth.TokenSpace, d.ID, d, version)
	})
	return expiresMs, err
}

// EndDelegation revokes the token with the given secret and returns the time of revocation. It may return
// ErrUnknownUser or ErrForbidden.
func (s *Service) EndDelegation(ctx context.Context, who *auth.Identity, secret []byte) (endedMs int64, err error) {
	err = s.changeDelegation(ctx, who, "ending a delegation token", func(az *changeAuth) error {
		d, _, err := s.findDelegation(az, secret)
		if err != nil {
			return err
		}
		endedMs = s.o.Now().UnixMilli()
		return s.remove(ctx, az, auth.TokenSpace, d.ID)
	})
	return endedMs, err
}

// findDelegation returns the token with the given secret, provided that the caller may renew it.
func (s *Service) findDelegation(az *changeAuth, secret []byte) (d Delegation, version uint64, err error) {
	list, versions := s.delegations()
	password := delegationPassword(secret)
	i := slices.IndexFunc(list, func(d Delegation) bool {
		proved, known := d.Credentials.Quick(password)
		return proved && known
	})
	switch {
	case i < 0:
		return d, 0, fmt.Errorf("%w: no delegation token has this HMAC", ErrUnknownUser)
	case !list[i].renewableBy(az.who):
		return d, 0, fmt.Errorf("%w: %s is not a renewer of the token", ErrForbidden, az.who.Principal)
	}
	return list[i], versions[i], nil
}
