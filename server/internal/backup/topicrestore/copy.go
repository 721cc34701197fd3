package topicrestore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/server/queue"
)

const (
	parallelTopics     = 2
	parallelPartitions = 4
	// partitionBytes is about the memory that the copy of one partition takes.
	partitionBytes = 16 << 20

	pollInterval = 100 * time.Millisecond
	maxBackoff   = 10 * time.Second
	// requestTimeout ends the wait for a replica or a group's coordinator.
	requestTimeout = 30 * time.Second
)

// topicCopy is a running restore during one controller's term.
type topicCopy struct {
	*Service
	id         domain.TopicID
	job        job
	partitions []partitionCopy

	copied atomic.Int64 // offsets

	// Guarded by Service.mu:
	failure string // of the last attempt, until the copy advances
	queued  bool
}

// Run executes the running restores until ctx is done. The controller calls it.
func (s *Service) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	slots := semaphore.NewWeighted(parallelTopics)
	retry.Every(ctx, pollInterval, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.o.Meta.View(func(img *meta.Image) {
			for _, t := range img.Restores(meta.RestoreRunning) {
				if s.copies[t.ID] == nil {
					c := &topicCopy{Service: s, id: t.ID, job: jobOf(img, t), partitions: make([]partitionCopy, len(t.Partitions))}
					s.copies[t.ID] = c
					wg.Go(func() { c.run(ctx, slots) })
				}
			}
		})
	})
}

func (c *topicCopy) setFailure(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failure = text
}

func (c *topicCopy) setQueued(queued bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queued = queued
}

func (c *topicCopy) run(ctx context.Context, slots *semaphore.Weighted) {
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.copies, c.id)
	}()
	wanted := func() bool { return c.o.Meta.RestoreState(c.id) == meta.RestoreRunning }
	running, stop := retry.While(ctx, pollInterval, wanted, context.Canceled)
	defer stop()
	var err error
	for wait := pollInterval; c.acquire(running, slots); wait = min(2*wait, maxBackoff) {
		if !damaged(err) { // otherwise the logs may have wrong batches
			err = c.attempt(running)
		}
		slots.Release(1)
		if err == nil || running.Err() != nil || !wanted() || damaged(err) && c.fail(ctx, err) == nil {
			return
		}
		c.setFailure(err.Error())
		c.o.Logger.Warn("topic restore interrupted; retrying", "topic", c.job.Topic, "error", err)
		retry.Sleep(running, wait)
	}
}

func (c *topicCopy) acquire(ctx context.Context, slots *semaphore.Weighted) bool {
	if ctx.Err() == nil && slots.TryAcquire(1) {
		return true
	}
	c.setQueued(true)
	defer c.setQueued(false)
	return slots.Acquire(ctx, 1) == nil
}

func (c *topicCopy) fail(ctx context.Context, cause error) error {
	j := c.job
	j.State, j.EndedAt, j.CopiedOffsets = storestatus.Failed, c.o.Now(), c.copied.Load()
	j.Error = fmt.Sprintf("%.2000v; delete the topic, and restore a point that does not need this object", cause)
	c.o.Logger.Error("topic restore failed", "topic", j.Topic, "error", cause)
	return c.o.Meta.ProposeAndAwait(ctx, "end the restore", &meta.EndTopicRestore{ID: c.id, Description: j.encode()})
}

func (c *topicCopy) attempt(ctx context.Context) error {
	store, err := c.o.Points.Store()
	if err != nil {
		return fmt.Errorf("on the controller: %w", err)
	}
	if err := restorepoint.CheckFormat(ctx, store); err != nil {
		return err
	}
	p, err := restorepoint.Read(ctx, store, c.job.point())
	var t *backup.PointTopic
	if err == nil {
		t, err = backup.OpenTopic(ctx, store, p, c.job.Source, 0)
	}
	if err == nil {
		err = c.restore(ctx, t)
	}
	if damaged(err) && errors.Is(restorepoint.CheckFormat(ctx, store), restorepoint.ErrNoFormat) { // a file system was unmounted
		return restorepoint.ErrNoFormat
	}
	return err
}

func (c *topicCopy) restore(ctx context.Context, t *backup.PointTopic) error {
	if len(t.Logs) != len(c.partitions) {
		return fmt.Errorf("%w: the restore point has changed", backup.ErrCorrupt)
	}
	for i := range c.partitions {
		c.partitions[i].topic, c.partitions[i].log = c, t.Logs[i]
	}
	if err := c.each(ctx, func(ctx context.Context, p *partitionCopy) error { return p.copy(ctx, t) }); err != nil {
		return err
	}
	j := c.job
	if j.Groups { // before the election, so that no consumer starts without its offsets
		if err := c.restoreGroups(ctx, &j, t.Groups); err != nil {
			return err
		}
	}
	cmd := &meta.EndTopicRestore{ID: c.id, CheckedAt: c.o.Meta.Status().Applied, Partitions: make([]meta.RestoredPartition, len(c.partitions))}
	err := c.each(ctx, func(ctx context.Context, p *partitionCopy) (err error) {
		cmd.Partitions[p.log.Partition], err = p.check(ctx)
		return err
	})
	if err != nil {
		return err
	}
	j.State, j.EndedAt, j.CopiedOffsets = storestatus.Complete, c.o.Now(), j.TotalOffsets
	cmd.Description = j.encode()
	if err := c.o.Meta.ProposeAndAwait(ctx, "elect the leaders", cmd); c.o.Meta.RestoreState(c.id) != meta.RestoreComplete {
		return err
	}
	c.o.Logger.Info("topic restored", "topic", j.Topic, "source", j.Source, "point", j.PointTime.Format(restorepoint.TimeLayout))
	return nil
}

func (c *topicCopy) each(ctx context.Context, work func(context.Context, *partitionCopy) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(int(min(max(c.o.Memory/(parallelTopics*partitionBytes), 1), parallelPartitions)))
	for i := range c.partitions {
		g.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if err := work(ctx, &c.partitions[i]); err != nil {
				return fmt.Errorf("partition %d: %w", i, err)
			}
			return nil
		})
	}
	return g.Wait()
}

func (c *topicCopy) restoreGroups(ctx context.Context, j *job, groups []backup.Group) error {
	for _, g := range groups {
		offsets := make([]coordinator.Committed, len(g.Offsets))
		for i, o := range g.Offsets {
			offsets[i].TopicPartition = group.TopicPartition{Topic: j.Topic, Partition: o.Partition}
			offsets[i].Commit = group.Commit{Offset: o.Offset, LeaderEpoch: -1, Metadata: o.Metadata, TopicID: c.id}
		}
		if slices.ContainsFunc(c.o.Queues(), func(q *queue.Queue) bool { return q.Name == g.Group }) {
			j.warnf("the offsets of group %q were not restored, because a queue now has its name", g.Group)
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		err := c.o.Groups.Reset(ctx, g.Group, offsets)
		cancel()
		switch {
		case err == nil:
			j.RestoredGroups++
		case errors.Is(err, group.ErrNotEmpty):
			j.warnf("the offsets of group %q were not restored, because it has active members", g.Group)
		default:
			return fmt.Errorf("restore the offsets of group %q: %v", g.Group, err)
		}
	}
	return nil
}
