package continuous

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

// This file has the requests with which an administrator resolves a problem of the backup.

// Verify makes the controller begin a pass.
func (s *Service) Verify(ctx context.Context) (storestatus.RequestedPass, error) {
	if err := s.meta.RequireFormat(ctx, format.BackupSafeguards, server.ErrNodeState); err != nil {
		return storestatus.RequestedPass{}, err
	}
	res, err := s.callController(ctx, "start a verification", request{Verify: true})
	return res.Pass, err
}

func (s *Service) serveVerify(ctx context.Context) (pass storestatus.RequestedPass, err error) {
	var c *scheduler
	switch err := s.withScheduler(ctx, func(current *scheduler) { c = current }); {
	case err != nil:
		return pass, err
	case s.meta.RestoreInProgress():
		return pass, wireerr.New(errRestoring.Error(), server.ErrNodeState)
	case !s.bound():
		return pass, wireerr.New("the backup has not started: run chronik storage backup", server.ErrNodeState)
	}
	probe, cancel := context.WithTimeout(ctx, restorepoint.ProbeTimeout)
	defer cancel()
	ids, err := restorepoint.List(probe, c.store)
	if err != nil {
		return pass, err
	}
	err = c.updateVerification(ctx, func(v *verification) {
		v.noteListed(ids)
		pass.Pass = v.Request()
	})
	c.verifier.Wake()
	return pass, err
}

// Confirm accepts a change that the cluster cannot tell from an accident. Without such a change, it has no effect.
func (s *Service) Confirm(ctx context.Context, change storestatus.Change) error {
	err := s.meta.RequireFormat(ctx, format.BackupSafeguards, server.ErrNodeState)
	if err == nil && change == storestatus.ChangeSettings {
		err = s.confirmSettings(ctx)
	} else if err == nil {
		_, err = s.callController(ctx, "confirm the "+string(change), request{Confirm: change})
	}
	if err == nil {
		s.o.Logger.Info("a change of the backup was confirmed", "change", change)
	}
	return err
}

func (s *Service) confirmSettings(ctx context.Context) error {
	if s.o.Store == nil && s.state().Store == "" {
		return storestatus.ErrNotConfigured
	}
	if refs := s.remoteRefs(); s.o.Store == nil && len(refs) > 0 {
		return wireerr.New(fmt.Sprintf("topic %q has tiered records in the store: turn its tiering off or delete it before you end the backup",
			s.TopicName(slices.Min(slices.Collect(maps.Keys(refs))))), server.ErrNodeState)
	}
	if err := s.publish(ctx); err != nil {
		return err
	}
	var differs error
	err := s.settings.update(ctx, func(all *settings) { differs = all.confirm(s.liveNodes()) })
	if err == nil && differs != nil {
		return wireerr.New("the nodes have different flags: "+differs.Error(), server.ErrNodeState)
	}
	return err
}

func (s *Service) liveNodes() (ids []server.NodeID) {
	for _, n := range s.o.Broker.Cluster().Nodes {
		if n.Alive || n.ID == s.o.Node {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// confirmation is executed between the scheduler's points and sweeps.
type confirmation struct {
	change storestatus.Change
	result chan error // buffered
}

func (s *Service) serveConfirm(ctx context.Context, change storestatus.Change) error {
	var queue chan<- confirmation
	if err := s.withScheduler(ctx, func(c *scheduler) { queue = c.confirmations }); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, clientWait(ctx))
	defer cancel()
	request := confirmation{change, make(chan error, 1)}
	select {
	case queue <- request:
	case <-ctx.Done():
		return errors.New("the controller is creating a restore point or cleaning up: retry when that has ended")
	}
	select {
	case err := <-request.result:
		return err
	case <-ctx.Done():
		return wireerr.New("the store is slow: see the result in chronik storage status", server.ErrOutcomeUnknown)
	}
}

func (c *scheduler) runConfirmation(ctx context.Context, change storestatus.Change) error {
	if err := c.prepare(ctx, change); err != nil {
		return err
	}
	if change == storestatus.ChangeLoss {
		if err := c.abandonDamage(ctx); err != nil {
			return err
		}
	}
	if change == storestatus.ChangeOwner {
		if err := c.ownership.update(ctx, func(o *ownership) { o.Since = c.now() }); err != nil {
			return err
		}
	}
	c.forgetSweeps()
	c.sweepDue = time.Time{}
	c.locked(func() { c.sweepErr, c.pointErr = nil, nil })
	c.pointDue = time.Time{}
	c.verifier.Wake()
	return c.check(ctx)
}

// abandonDamage first replaces the newest point if that is lost, so that an intact one remains.
func (c *scheduler) abandonDamage(ctx context.Context) error {
	st, v := c.state(), c.verified()
	if st.Newest == nil {
		return nil
	}
	if err := v.CheckAbandon(); err != nil {
		return wireerr.New(err.Error(), server.ErrNodeState)
	}
	if st.Newest.Number <= v.Emptied || v.DamageOf(st.Newest.Number) != "" {
		c.locked(func() { c.progress = &storestatus.Progress{} })
		defer c.locked(func() { c.progress = nil })
		c.invalidateListings()
		if err := c.backUp(ctx, true); err != nil {
			return fmt.Errorf("replace the newest restore point: %w", err)
		}
	}
	newest := c.state().Newest.Number
	return c.updateVerification(ctx, func(v *verification) {
		v.Abandon(st.First, newest, storestatus.Span{First: st.First, Last: v.Emptied})
		v.Emptied, v.EmptiedAt = 0, time.Time{}
	})
}
