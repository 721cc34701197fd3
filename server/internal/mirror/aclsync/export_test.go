package aclsync

import (
	"context"

	"github.com/chroniklog/chronik/server/auth"
)

var (
	ErrNoSecret     = errNoSecret
	ErrNoAuthorizer = errNoAuthorizer
	ParseACL        = acl
	NewRequest      = request
)

// CopyDuring copies a topic's ACL, and calls meanwhile between reading and writing the local ACLs.
func (s *Syncer) CopyDuring(ctx context.Context, a auth.ACL, meanwhile func()) error {
	r := request("m", []string{a.Name})
	return s.update(ctx, r.Mirror, func(stored map[string]entry) ([]change, error) {
		meanwhile()
		p, err := newPlan(&r, []auth.ACL{a}, nil, stored, nil)
		if err != nil {
			return nil, err
		}
		return p.changes(), nil
	})
}

func (s *Syncer) ForgetHistory(ctx context.Context, mirror string) error {
	return s.forgetHistory(ctx, mirror)
}
