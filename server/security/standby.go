package security

import (
	"context"

	"github.com/chroniklog/chronik/server/auth"
)

// SecretFingerprints identify the node's secret files, the one that signs first. They are used as no key.
func (s *Service) SecretFingerprints() [][]byte { return s.keys("standby-fingerprint") }

// FollowPolicy makes a standby at least as strict as its source, before it stores that cluster's users.
func (s *Service) FollowPolicy(ctx context.Context, enforced bool) error {
	if p := s.Accounts().Policy; (p.Peers == auth.PeersSecured || s.o.SecurePeers == nil) && (p.Enforced || !enforced) {
		return nil
	}
	return s.change(ctx, &auth.Identity{Principal: auth.RootPrincipal}, "enforcing authentication like the standby's source", func(az *changeAuth) error {
		if err := s.securePeers(ctx, az); err != nil || !enforced {
			return err
		}
		return s.alterPolicy(ctx, az, func(p *auth.Policy) { p.Enforced = true })
	})
}
