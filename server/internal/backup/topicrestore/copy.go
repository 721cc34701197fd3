package topicrestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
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
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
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
	source     *backup.PointTopic // nil until it is open

	copied atomic.Int64 // offsets

	// Guarded by Service.mu:
	failure string // of the last attempt, until the copy advances
	queued  bool
}

func (s *Service) newCopy(id domain.TopicID, j job) *topicCopy {
	c := &topicCopy{Service: s, id: id, job: j, partitions: make([]partitionCopy, j.Partitions)}
	for i := range c.partitions {
		c.partitions[i].topic, c.partitions[i].log.Partition = c, int32(i)
	}
	return c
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
				if s.copies[t.ID] != nil {
					continue
				}
				if j := jobOf(img, t); j.BackupID == "" {
					c := s.newCopy(t.ID, j)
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
		if errors.Is(err, objstore.ErrArchived) {
			err = fmt.Errorf("%w, or delete the topic and restore it with --allow-gaps", err)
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
	j.Error = fmt.Sprintf("%.2000v; delete the topic, and then restore its intact records with --allow-gaps, or another point with --at", cause)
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
	err = c.open(ctx, store)
	if err == nil {
		err = c.restore(ctx, c.source)
	}
	if errors.Is(err, backup.ErrChanged) {
		c.source = nil
	}
	if damaged(err) && errors.Is(restorepoint.CheckFormat(ctx, store), restorepoint.ErrNoFormat) { // a file system was unmounted
		return restorepoint.ErrNoFormat
	}
	return err
}

// open sets c.source. It records the gaps before any is written, because the replicas keep what an attempt has sent.
func (c *topicCopy) open(ctx context.Context, store *objstore.Store) error {
	if c.source != nil {
		return nil
	}
	p, err := restorepoint.Read(ctx, store, c.job.point())
	if err != nil {
		return err
	}
	if c.job.DeletedID != "" {
		p = p.OfDeleted(c.job.DeletedID)
	}
	t, err := backup.OpenTopic(ctx, store, p, c.job.Source, 0)
	if err == nil && c.job.AllowGaps {
		err = c.recordGaps(ctx, store, t)
	}
	if err == nil {
		c.source = t
	}
	return err
}

func (c *topicCopy) recordGaps(ctx context.Context, store *objstore.Store, t *backup.PointTopic) error {
	gaps, id, err := t.Verify(ctx, backup.Options{Parallel: c.parallel()})
	if err := cmp.Or(err, restorepoint.CheckFormat(ctx, store)); err != nil {
		return err
	}
	var j job
	var entry meta.EntryAt
	c.o.Meta.View(func(img *meta.Image) {
		if topic, ok := img.TopicByID(c.id); ok {
			j, entry = jobOf(img, topic), img.RestoreUnchanged(c.id)
		}
	})
	if j.State != storestatus.Running {
		return domain.ErrNotRestoring
	} else if cmp.Or(j.Verified, id) != id {
		return fmt.Errorf("%w, and its damage has changed during the restore", backup.ErrCorrupt)
	}
	for _, g := range gaps { // repeated warnings would be dropped
		c.o.Logger.Info("topic restore continues without a damaged part", "topic", j.Topic, "damage", g.String())
	}
	j.Verified = id
	j.setGaps(gaps, 0)
	c.job = j
	return c.o.Meta.ProposeAndAwait(ctx, "record the gaps", &meta.SetEntry{
		Space: entry.Space, Key: entry.Key, Check: true, IfVersion: entry.Version, Value: append([]byte{byte(meta.RestoreRunning)}, j.encode()...),
	})
}

func (c *topicCopy) restore(ctx context.Context, t *backup.PointTopic) error {
	if len(t.Logs) != len(c.partitions) {
		return fmt.Errorf("%w: the restore point has changed", backup.ErrCorrupt)
	}
	for i := range c.partitions {
		c.partitions[i].log = t.Logs[i]
	}
	if err := c.each(ctx, func(ctx context.Context, p *partitionCopy) error { return p.copy(ctx, t) }); err != nil {
		return err
	}
	return c.finish(ctx, t.Offsets())
}

// finish elects the leaders if the replicas have all records.
func (c *topicCopy) finish(ctx context.Context, offsets []storestatus.GroupOffset) error {
	j := c.job
	if j.Groups { // before the election, so that no consumer starts without its offsets
		if err := c.restoreGroups(ctx, &j, offsets); err != nil {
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

func (c *topicCopy) parallel() int {
	return int(min(max(c.o.Memory/(parallelTopics*partitionBytes), 1), parallelPartitions))
}

func (c *topicCopy) each(ctx context.Context, work func(context.Context, *partitionCopy) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(c.parallel())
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

func (c *topicCopy) restoreGroups(ctx context.Context, j *job, offsets []storestatus.GroupOffset) error {
	groups := map[string][]coordinator.Committed{}
	for _, o := range offsets {
		var committed coordinator.Committed
		committed.TopicPartition = group.TopicPartition{Topic: j.Topic, Partition: o.Partition}
		committed.Commit = group.Commit{Offset: o.Offset, LeaderEpoch: -1, Metadata: o.Metadata, TopicID: c.id}
		groups[o.Group] = append(groups[o.Group], committed)
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		if slices.ContainsFunc(c.o.Queues(), func(q *queue.Queue) bool { return q.Name == name }) {
			j.warnf("the offsets of group %q were not restored, because a queue now has its name", name)
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		err := c.o.Groups.Reset(ctx, name, groups[name])
		cancel()
		switch {
		case err == nil:
			j.RestoredGroups++
		case errors.Is(err, group.ErrNotEmpty):
			j.warnf("the offsets of group %q were not restored, because it has active members", name)
		default:
			return fmt.Errorf("restore the offsets of group %q: %v", name, err)
		}
	}
	return nil
}
