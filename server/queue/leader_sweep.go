package queue

import (
	"maps"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
)

const (
	// clockInterval is how often the node's clock is compared with the partitions' deadlines. The
	// clock is injected and can jump, so a timer cannot be set for the next one.
	clockInterval = 20 * time.Millisecond
	// sweepInterval is how soon a partition without requests notices a change of its leader or log.
	sweepInterval  = time.Second
	forgetInterval = time.Minute
	// fullSweeps is how often, in sweeps, partitions are visited although nothing has changed. For those
	// that are quiet, it is quietSweeps.
	fullSweeps, quietSweeps = 10, 60
	// idlePerSweep is about how many idle partitions a sweep tends, unless fullSweeps requires more.
	idlePerSweep = 100
	// maxBackgroundLoads limits the states that a node loads at once without a request for them.
	maxBackgroundLoads = 16
)

func (p *ledPartition) isLoaded() bool {
	return wake.Closed(p.loaded)
}

// runClock expires locks and ends delays in all partitions. It sleeps while none has a deadline.
func (l *Leader) runClock() {
	for retry.Sleep(l.ctx, clockInterval) {
		if now := l.o.Now().UnixNano(); l.wakeAt.Load() <= now {
			l.wakeDue(now)
		}
		if l.wakeAt.Load() == delivery.Never {
			wake.Wait(l.ctx, l.scheduled)
		}
	}
}

func (l *Leader) wakeDue(now int64) {
	l.wakeAt.Store(delivery.Never)
	due := l.where(func(p *ledPartition) bool {
		at := p.wakeAt.Load()
		l.wakeBy(at)
		return at <= now
	})
	for _, p := range due {
		// A busy partition must not delay the others. It is still due at the next tick.
		if p.mu.TryLock() && p.enterLocked() == nil {
			p.leave()
		}
	}
}

// wakeBy makes the clock visit the partitions no later than a time.
func (l *Leader) wakeBy(at int64) {
	old := l.wakeAt.Load()
	for at < old && !l.wakeAt.CompareAndSwap(old, at) {
		old = l.wakeAt.Load()
	}
	if at < old && old == delivery.Never {
		wake.Signal(l.scheduled)
	}
}

// runSweeps keeps the loaded partitions equal to those that this node leads, so that records expire
// and dead letters are written even if no worker polls.
func (l *Leader) runSweeps() {
	tick := time.NewTicker(sweepInterval)
	defer tick.Stop()
	var loading, tending, recovering atomic.Bool
	start := func(running *atomic.Bool, task func()) {
		if running.CompareAndSwap(false, true) {
			l.wg.Go(func() {
				defer running.Store(false)
				task()
			})
		}
	}
	changed, metadata := l.catalog.Changed(), l.o.Cluster.MetadataChanged()
	for sweep := 0; ; sweep++ {
		all := true
		select {
		case <-tick.C:
			start(&tending, l.tendAll)
			start(&recovering, l.recoverOwners)
			all = sweep%quietSweeps == 0 || wake.Closed(metadata) || l.unloaded.Load()
			if !all && sweep%fullSweeps != 0 {
				continue
			}
		case <-changed:
		case <-l.ctx.Done():
			return
		}
		if all {
			changed, metadata = l.catalog.Changed(), l.o.Cluster.MetadataChanged()
		}
		for _, p := range l.where(func(p *ledPartition) bool { return all || p.rests.Load() < fullSweeps }) {
			if !p.stopIfSuperseded() && p.isLoaded() && p.enter() == nil { // applies new settings
				p.leave()
			}
		}
		if all {
			l.unloaded.Store(true) // in case an earlier loadAll is still running
			start(&loading, l.loadAll)
		}
	}
}

// loadAll loads the partitions that no request has used yet. The next sweep retries a failure.
func (l *Leader) loadAll() {
	l.unloaded.Store(false)
	var g errgroup.Group
	g.SetLimit(maxBackgroundLoads)
	for _, q := range l.catalog.List() {
		for _, id := range l.Partitions(q) {
			if l.lookup(id) == nil {
				g.Go(func() error {
					p, err := l.partition(l.ctx, id)
					if err == nil {
						<-p.loaded
					} else {
						l.unloaded.Store(true)
					}
					return err
				})
			}
		}
	}
	_ = g.Wait()
}

// tendAll follows the logs of the loaded partitions, and frees what they no longer need.
func (l *Leader) tendAll() {
	for _, p := range l.all() {
		if p.rests.Add(-1) < 0 && p.isLoaded() {
			p.tend()
		}
	}
	l.workers.expire(l.o.Now())
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.queues, func(name string, _ *ledQueue) bool {
		_, exists := l.catalog.Lookup(name)
		return !exists
	})
}

func (p *ledPartition) tend() {
	if p.enter() != nil {
		return
	}
	// The rest and the watch come before the log is read, so that a new record cancels the rest.
	if p.quiet {
		p.rests.Store(fullSweeps + quietSweeps)
	} else {
		p.rests.Store(min(p.l.dispatched.Load()/idlePerSweep, fullSweeps-1))
	}
	p.cache.sweep()
	_ = p.watchLog() // the partition stops if its topic is gone
	seen, watched := p.end, p.quiet && p.unwatchLog != nil
	p.quiet = false
	if p.refresh() == nil {
		if p.idle { // the dispatcher is about to examine the rest
			p.end = min(p.end, max(seen, p.state.Next()))
		}
		// Pass transaction markers before retention deletes them, or they would count as expired.
		p.examineInBackground(1)
		p.followRemovals()
		p.state.Maintain(p.newRereader(true))
		p.quiet = p.end == seen && p.isQuiet()
	}
	if !(watched && p.quiet) && !p.mayRest() {
		p.rests.Store(0)
	}
	forget := p.now >= p.forgetNext
	if forget {
		p.forgetNext = p.now + int64(forgetInterval)
	}
	p.leave()
	if forget {
		p.forgetDead(p.ctx)
	}
}

// isQuiet reports whether sweeps have nothing to do until the log or the metadata changes.
func (p *ledPartition) isQuiet() bool {
	_, unfinished := p.state.NextUnfinished(0)
	return !unfinished && !p.erasing() && p.state.Next() >= p.end && len(p.cache.chunks) == 0 && p.filter == nil && !p.queue.Settings.Paused
}
