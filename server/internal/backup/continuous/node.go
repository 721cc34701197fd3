package continuous

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
)

// This file has what every node does to prove that its flags and its store are the cluster's.

// flags returns zero without a store.
func (s *Service) flags() Policy {
	if s.o.Store == nil {
		return Policy{}
	}
	return s.o.Policy
}

// policy includes this node's flags even before they are recorded.
func (s *Service) policy() Policy { return s.settings.get().Policy.safest(s.o.Policy) }

// expected reports whether the cluster has a backup, or this node is meant to begin one.
func (s *Service) expected() bool {
	return s.o.Store != nil || s.state().Store != "" && !s.settings.get().Ended
}

// checkFlags returns an error if this node's flags are not the cluster's.
func (s *Service) checkFlags() error {
	if s.o.Store == nil && s.expected() {
		return errNoStore(s.o.Node)
	}
	current := s.settings.get()
	current.Nodes = map[server.NodeID]Policy{s.o.Node: s.o.Policy}
	if s.o.Store == nil || current.Policy == (Policy{}) {
		return nil
	}
	current.Policy = s.policy()
	return current.check([]server.NodeID{s.o.Node})
}

// publishFlags keeps this node's flags in the metadata, and warns while they are not the cluster's.
func (s *Service) publishFlags() {
	var warnedAt time.Time
	for {
		wait := time.Second
		if s.safeguarded() && s.expected() && s.publish(s.ctx) != nil {
			wait = pollInterval
		} else if err := s.checkFlags(); err != nil && time.Since(warnedAt) > time.Hour {
			warnedAt = time.Now()
			s.o.Logger.Warn("the node's backup settings differ from the cluster's", "error", err)
		}
		if !retry.Sleep(s.ctx, wait) {
			return
		}
	}
}

func (s *Service) publish(ctx context.Context) error {
	report := func(all *settings) { all.report(s.o.Node, s.flags(), s.meta.Registered(), s.o.DefaultRetention) }
	current := s.settings.get()
	next := current
	report(&next)
	registered := slices.Contains(s.meta.Registered(), s.o.Node) // otherwise the others would forget its flags again
	if registered && (next.Policy != current.Policy || next.Ended != current.Ended || !maps.Equal(next.Nodes, current.Nodes)) {
		if err := s.settings.update(ctx, report); err != nil {
			return err
		}
	}
	return s.requestClaim(ctx)
}

// requestClaim asks once for a claim that is written after this node has started. An earlier copy of the store lacks it.
func (s *Service) requestClaim(ctx context.Context) error {
	if s.o.Store == nil || s.neededClaim.Load() > 0 {
		return nil
	}
	var number int64
	err := s.ownership.update(ctx, func(o *ownership) {
		number = o.last() + 1
		o.Requested = number
	})
	if err == nil {
		s.neededClaim.CompareAndSwap(0, number)
	}
	return err
}

// check returns nil if this node may write to the store.
func (s *Service) check(ctx context.Context) error {
	_, err := s.checkClaims(ctx)
	return err
}

func (s *Service) checkClaims(ctx context.Context) (claims restorepoint.Claims, err error) {
	dir := s.directory()
	if err := dir.Check(ctx); err != nil || !s.safeguarded() {
		return claims, err
	}
	if err := s.requestClaim(ctx); err != nil {
		return claims, err
	}
	needed := s.neededClaim.Load()
	claims, err = s.readClaims(ctx, dir, needed)
	if errors.Is(err, errOutdated) {
		limited, cancel := context.WithTimeout(ctx, restorepoint.ProbeTimeout)
		defer cancel()
		if s.meta.AwaitCondition(limited, func() bool { return s.ownership.get().Stored >= needed }) != nil {
			return claims, fmt.Errorf("the controller has not written to %s since this node started: see its error in chronik storage status", dir)
		}
		claims, err = s.readClaims(ctx, dir, needed)
	}
	if err == nil {
		s.locked(func() { s.probeErr = nil })
	}
	return claims, err
}

// probe shows a restart with wrong credentials or another store in the status, long before the next upload would.
func (s *Service) probe() {
	defer s.locked(func() { s.probeErr = nil })
	for wait := minBackoff; s.bound(); wait = min(2*wait, 10*time.Second) {
		err := s.check(s.ctx)
		s.locked(func() { s.probeErr = err })
		if err == nil || !retry.Sleep(s.ctx, wait) {
			return
		}
	}
}
