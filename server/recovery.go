package server

import "golang.org/x/sync/errgroup"

// recoveryBytes is the replay above which a partition is opened at the start instead of
// on first use. A clean shutdown leaves less, and less takes a few milliseconds.
const recoveryBytes = 1 << 20

// recoverPartitions opens, in the background, the replicas whose first request would wait
// for a long replay.
func (b *Broker) recoverPartitions() {
	var opens []func() error
	for _, e := range b.dir.all() {
		for _, p := range e.parts {
			log, ok := b.store.Log(logID(e.topic.ID, p.number))
			if !ok || !b.assigned(p.state.Load()) || log.BytesAfterState() < recoveryBytes {
				continue
			}
			opens = append(opens, func() error {
				// One broken partition must not keep the node unready. Its requests try again.
				defer b.recovering.Add(-1)
				if _, err := b.replicaOf(e, p); err != nil && b.ctx.Err() == nil {
					b.o.Logger.Warn("partition recovery failed", "topic", e.topic.Name, "partition", p.number, "error", err)
				}
				return nil
			})
		}
	}
	b.recovering.Store(int64(len(opens)))
	b.wg.Go(func() {
		var g errgroup.Group
		g.SetLimit(rolesParallel)
		for _, open := range opens {
			g.Go(open)
		}
		_ = g.Wait() // errors are logged
	})
}

// Recovering is the number of partitions whose logs are still being replayed after the start.
func (b *Broker) Recovering() int { return int(b.recovering.Load()) }
