package clusteradmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/domain"
)

const (
	// recoveryRetryTime is how long Recover retries. It exceeds the time until a dead node is fenced, and until a
	// restarted leader reports that it waits.
	recoveryRetryTime = 15 * time.Second
	recoveryPause     = 250 * time.Millisecond
)

// Recovery is the unclean election of one offline partition.
type Recovery struct {
	Topic     string
	Partition int32
	Plan      UncleanPlan // zero if no replica can be elected
	Err       error       // why the partition is still offline, or would stay so
}

// recovering is a partition that Recover examines.
type recovering struct {
	Recovery
	entry *hosted.TopicEntry
}

// Recover runs an unclean election for each offline partition of a topic, or of all topics if the name is empty.
// With dryRun it only plans them. It returns those partitions, sorted; one that fails does not stop the others.
func (a *Admin) Recover(ctx context.Context, topic string, dryRun bool) ([]Recovery, error) {
	all, err := a.recoverable(ctx, topic)
	if err != nil {
		return nil, fmt.Errorf("recover partitions: %w", err)
	}
	retryCtx, cancel := context.WithTimeout(ctx, recoveryRetryTime)
	defer cancel()
	for pending := slices.Clone(all); ; {
		var g errgroup.Group
		g.SetLimit(hosted.DescribeParallel)
		for _, r := range pending {
			g.Go(func() error { r.Err = a.recoverOne(ctx, r, dryRun); return nil })
		}
		_ = g.Wait()
		pending = slices.DeleteFunc(pending, func(r *recovering) bool { return r.Err == nil || errors.Is(r.Err, meta.ErrIneligibleReplica) })
		if len(pending) == 0 || !retry.Sleep(retryCtx, recoveryPause) {
			break
		}
	}
	var list []Recovery
	for _, r := range all {
		if r.Err != nil || r.Plan.Leader != 0 {
			list = append(list, r.Recovery)
		}
	}
	return list, nil
}

// recoverable lists partitions from the latest metadata, except those of running restores, which have no leader yet.
func (a *Admin) recoverable(ctx context.Context, topic string) (list []*recovering, err error) {
	if err := a.meta.AwaitCommitted(ctx); err != nil {
		return nil, err
	}
	if err := a.meta.AwaitApplied(ctx); err != nil {
		return nil, err
	}
	entries := a.cache.All()
	if topic != "" {
		e, err := a.cache.Topic(topic)
		if err != nil {
			return nil, err
		}
		entries = []*hosted.TopicEntry{e}
	}
	a.meta.View(func(img *meta.Image) {
		entries = slices.DeleteFunc(entries, func(e *hosted.TopicEntry) bool {
			state, _ := img.TopicRestore(e.Topic.ID)
			return state == meta.RestoreRunning
		})
	})
	slices.SortFunc(entries, func(x, y *hosted.TopicEntry) int { return cmp.Compare(x.Topic.Name, y.Topic.Name) })
	for _, e := range entries {
		for _, p := range e.Partitions {
			list = append(list, &recovering{Recovery{Topic: e.Topic.Name, Partition: p.Number}, e})
		}
	}
	return list, nil
}

// recoverOne elects a leader if the partition is offline. It returns nil once the partition is served, or a dry run
// has a plan.
func (a *Admin) recoverOne(ctx context.Context, r *recovering, dryRun bool) error {
	id, part := r.entry.Topic.ID, r.entry.Partitions[r.Partition]
	if a.cache.TopicByID(id) == nil {
		return nil // deleted meanwhile
	}
	if s := part.State(); s.Leader == 0 || len(a.replicas.WaitingFor(id, r.Partition, s.LeaderEpoch)) > 0 {
		plan, err := a.PlanUnclean(ctx, r.Topic, r.Partition, 0)
		if err != nil {
			return err
		}
		if !dryRun {
			err = a.ElectUnclean(ctx, r.Topic, r.Partition, plan.Leader)
		}
		if err == nil || errors.Is(err, domain.ErrOutcomeUnknown) {
			r.Plan = plan
		}
		if err != nil || dryRun {
			return err
		}
	}
	if !a.replicas.Serving(ctx, r.entry, part) {
		return fmt.Errorf("node %d is the leader, but does not serve the partition yet; retry", part.State().Leader)
	}
	return nil
}
