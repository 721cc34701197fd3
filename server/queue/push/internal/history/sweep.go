package history

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/route"
	"github.com/chroniklog/chronik/server/queue/push/internal/attempts"
)

// The least and the greatest time between two sweeps.
const minSweepInterval, maxSweepInterval = time.Second, time.Minute

// sweepAfterChanges also sweeps now and then, because attempts can arrive after their queue was deleted.
func (s *Store) sweepAfterChanges() {
	for ctx := s.shards.Context(); ctx.Err() == nil; {
		changed := s.o.Changed()
		if err := s.sweep(ctx); err != nil && ctx.Err() == nil && !route.Retryable(err) {
			s.o.Logger.Warn("the webhook history of deleted queues was not removed; retrying in a minute", "error", err)
		}
		retry.Sleep(ctx, minSweepInterval)
		select {
		case <-changed:
		case <-time.After(maxSweepInterval):
		case <-ctx.Done():
		}
	}
}

// sweep deletes the attempts of deleted queues from the partitions that this node leads.
func (s *Store) sweep(ctx context.Context) error {
	if !s.exists() {
		return nil
	}
	return s.shards.Each(ctx, partitions, func(sh *tableShard) error {
		ctx, cancel := context.WithTimeout(ctx, server.FailoverTime)
		defer cancel()
		deleted, err := s.o.Deleted(ctx, sh.queues())
		if err != nil || len(deleted) == 0 {
			return err
		}
		return sh.change(ctx, func(t *attempts.Table) {
			for _, id := range deleted {
				t.Trim(id, 0)
			}
		})
	})
}
