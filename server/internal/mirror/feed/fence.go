package feed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// FenceRequest raises a standby's fence to a stage, or removes it if that is 0. Except for Draining, the stored
// fence must have Version. That proves that it has not expired, and keeps a late request from having an effect.
type FenceRequest struct {
	readonly.Fence
	Renew bool `json:"renew,omitempty"` // restarts the time of a Draining fence
}

func (s *Server) fence(ctx context.Context, who *auth.Identity, req FenceRequest) (busy []string, err error) {
	if err := s.Meta.AwaitCommitted(ctx); err != nil {
		return nil, err
	}
	state := s.Meta.ReadOnly()
	old := state.Fence
	repeated := old.Stage == req.Stage && old.Follows == req.Version
	switch {
	case req.Stage < 0 || req.Stage > readonly.Sealed || len(req.Cluster) > 64:
		return nil, errors.New("the fence is malformed")
	case state.Standby.Mirror != "":
		return nil, errors.New("it is itself a standby")
	case old.Stage != 0 && !old.IsOf(req.Fence):
		return nil, fmt.Errorf("another standby, %s, has fenced it; if that is not in use, run chronik cluster unfence at the source", old.Cluster)
	case req.Stage != readonly.Draining && (old.Version != req.Version && !repeated || old.Stage == 0):
		return nil, errors.New("its fence has expired or was removed")
	case req.Stage == 0:
		s.audit(who, "remove the fence of standby "+old.Cluster)
		return nil, s.Unfence(ctx, old.Version)
	}
	index := old.Version
	// Each seal gets a new version, so that the removal after an earlier, failed promotion cannot follow it.
	if req.Stage > old.Stage || req.Stage == readonly.Sealed || req.Renew && old.Stage == readonly.Draining {
		req.Version, req.Follows = 0, req.Version
		value, _ := json.Marshal(req.Fence) // the type cannot fail
		index, err = s.Meta.Commit(ctx, &meta.SetEntry{Space: spaces.Fence, Key: readonly.FenceKey, Value: value, Check: true, IfVersion: old.Version})
		if err != nil {
			return nil, err
		}
	}
	if req.Stage > old.Stage {
		effect := [...]string{
			readonly.Draining: "stop deliveries", readonly.Closing: "stop Kafka transactions and offset commits",
			readonly.Fenced: "stop writes", readonly.Sealed: "stay read-only",
		}[req.Stage]
		s.Logger.Warn("a standby fences this cluster for a planned promotion", "standby", req.Cluster, "effect", effect)
		s.audit(who, effect+" for the promotion of standby "+req.Cluster)
	}
	return s.Settle(ctx, index)
}

// Unfence removes the fence with this version.
func (s *Server) Unfence(ctx context.Context, version uint64) error {
	index, err := s.Meta.Commit(ctx, &meta.SetEntry{Space: spaces.Fence, Key: readonly.FenceKey, Delete: true, Check: true, IfVersion: version})
	if err == nil {
		s.Logger.Warn("the fence of a standby was removed")
		_, _ = s.Settle(ctx, index) // an unreachable node follows later
	}
	return err
}

// ExpireFences removes each fence that stays unchanged and unsealed for a lease, because its standby may be lost.
func (s *Server) ExpireFences(ctx context.Context, lease time.Duration) error {
	var version uint64
	var expired <-chan time.Time
	for {
		changed := s.Meta.Changed()
		if fence := s.Meta.ReadOnly().Fence; fence.Stage == 0 || fence.Stage == readonly.Sealed {
			expired = nil
		} else if fence.Version != version {
			version, expired = fence.Version, time.After(lease)
		}
		select {
		case <-changed:
		case <-expired:
			if s.Unfence(ctx, version) != nil {
				expired = time.After(metalog.ProposalRetryDelay)
			}
		case <-ctx.Done():
			return nil
		}
	}
}
