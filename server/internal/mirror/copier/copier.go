// Package copier copies the partitions of one mirror that this node leads.
//
// A partition belongs to one goroutine at a time. The router (this file) finds its leader at the source, and passes it
// to that broker's session. The session checks that the log can continue (prepare.go), and then fetches it (session.go).
// After any failure, the partition returns to the router. The end of the local log is the only position.
package copier

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/mirror/verify"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/plog"
)

const (
	minBackoff, maxBackoff = 50 * time.Millisecond, 2 * time.Second
	// metadataTimeout limits a write to the local metadata, for which a session's other partitions wait.
	metadataTimeout = 5 * time.Second
	parallelTrims   = 16
)

// Mutation disables safeguards, to check that tests then fail.
type Mutation struct {
	KeepsAborted      bool
	IgnoresDivergence bool
	SkipsGaps         bool
}

// Options are required, except for Mutation.
type Options struct {
	Mirror   string
	Client   *source.Client
	Catalog  *mirrors.Store
	Logger   *slog.Logger
	MaxBatch int
	Trim     func(ctx context.Context, id plog.ID, before int64) (int64, error)
	Verify   func(context.Context, verify.Target) mirrorspec.Verification
	Copied   func(bytes float64)
	Erasures func() bool // reports whether all local nodes support erasure markers
	// TraitsOf derives a topic's traits from its configs at the source.
	TraitsOf func(topic string, configs map[string]source.Config) mirrors.Traits
	// ValuesOf derives a topic's effective configs on both sides from those at the source.
	ValuesOf func(topic string, configs map[string]source.Config) (there, here topicconfig.Values)
	// Throttle is shared with the mirror's verifications. Assign sets its rate.
	Throttle *source.Throttle
	// Memory has the bytes by which all fetches of the node together may exceed source.NearFetch.
	Memory   *semaphore.Weighted
	Mutation Mutation
}

// Copier is safe for concurrent use.
type Copier struct {
	o      Options
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
	route  chan struct{} // wakes the router
	trim   chan struct{}

	mu      sync.Mutex
	parts   map[Assignment]*part
	waiting map[*part]time.Time // for the router, with the time of the next attempt
	trims   map[*part]bool
}

// Start returns a Copier without partitions.
func Start(o Options) *Copier {
	c := &Copier{
		o: o, route: make(chan struct{}, 1), trim: make(chan struct{}, 1),
		parts: map[Assignment]*part{}, waiting: map[*part]time.Time{}, trims: map[*part]bool{},
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.wg.Go(c.router)
	c.wg.Go(c.trimmer)
	return c
}

// Close waits until nothing is copied, and closes the client.
func (c *Copier) Close() {
	c.Assign(nil, 0)
	c.cancel()
	c.wg.Wait()
	c.o.Client.Close()
}

// Assign sets the partitions to copy, and their total rate in bytes per second. Nothing is appended to any other after it returns.
func (c *Copier) Assign(assigned map[Assignment]*Stats, rate int64) {
	c.o.Throttle.SetRate(rate)
	c.mu.Lock()
	defer c.mu.Unlock()
	for a, p := range c.parts {
		if assigned[a] == nil {
			p.end()
			delete(c.parts, a)
			delete(c.waiting, p)
		}
	}
	for a, stats := range assigned {
		if c.parts[a] == nil {
			p := &part{Assignment: a, stats: stats}
			p.ctx, p.cancel = context.WithCancel(c.ctx)
			c.parts[a], c.waiting[p] = p, time.Time{}
			wake.Signal(c.route)
		}
	}
}

// release returns a partition to the router. With an error, the next attempt waits.
func (c *Copier) release(p *part, err error) {
	if p.ended() {
		return
	}
	at := time.Now()
	if err != nil {
		p.connected = p.connected && (errors.Is(err, errUncommitted) || errors.Is(err, errAppend))
		p.backoff = min(max(2*p.backoff, minBackoff), maxBackoff)
		at = at.Add(p.backoff).Truncate(p.backoff / 2) // so that the partitions of a failed broker retry together
		p.stats.fail(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.parts[p.Assignment] == p {
		c.waiting[p] = at
		wake.Signal(c.route)
	}
}

// takeDue also returns how long to wait for the next partition.
func (c *Copier) takeDue() (due []*part, wait time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wait = time.Hour
	now := time.Now()
	for p, at := range c.waiting {
		if at.After(now) {
			wait = min(wait, at.Sub(now))
		} else {
			due = append(due, p)
			delete(c.waiting, p)
		}
	}
	return due, wait
}

func (c *Copier) router() {
	sessions := map[int32]*session{}
	var logged time.Time
	for c.ctx.Err() == nil {
		due, wait := c.takeDue()
		if len(due) == 0 {
			select {
			case <-c.route:
				retry.Sleep(c.ctx, time.Millisecond) // a session releases its partitions one by one
			case <-time.After(wait):
			case <-c.ctx.Done():
			}
			continue
		}
		if err := due[0].stats.lastError(); err != "" && due[0].backoff == maxBackoff && time.Since(logged) > time.Minute {
			logged = time.Now()
			c.o.Logger.Warn("a mirror cannot copy a partition; it keeps retrying", "topic", due[0].Topic, "partition", due[0].Number, "error", err)
		}
		for broker, parts := range c.findLeaders(due) {
			if sessions[broker] == nil {
				sessions[broker] = newSession(c, broker)
				c.wg.Go(sessions[broker].run)
			}
			sessions[broker].add(parts)
		}
	}
}

// findLeaders groups partitions by their broker, and releases those without one.
func (c *Copier) findLeaders(parts []*part) map[int32][]*part {
	topics := map[string]bool{}
	for _, p := range parts {
		topics[p.Topic] = true
	}
	m, failure := c.o.Client.Describe(c.ctx, slices.Collect(maps.Keys(topics)))
	byBroker := map[int32][]*part{}
	for _, p := range parts {
		t, err := source.Topic{}, failure
		if err == nil {
			t, err = m.Find(p.Topic, p.Source)
		}
		if err == nil {
			p.leader, err = t.Leader(p.Partition)
		}
		if p.topicID = t.ID; err != nil {
			c.release(p, err)
		} else {
			byBroker[p.leader.Broker] = append(byBroker[p.leader.Broker], p)
		}
	}
	return byBroker
}

func (c *Copier) saveProgress(progress map[mirrors.ProgressKey]mirrors.Progress) error {
	if len(progress) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, metadataTimeout)
	defer cancel()
	return c.o.Catalog.SaveProgress(ctx, progress)
}

// changeStates changes the stored state of partitions, except of those that the mirror no longer copies.
func (c *Copier) changeStates(changes map[*part]func(*mirrors.Partition)) error {
	if len(changes) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, metadataTimeout)
	defer cancel()
	return c.o.Catalog.Update(ctx, func(all *mirrors.Catalog) error {
		m := all.Edit(c.o.Mirror)
		for p, change := range changes {
			if m != nil && m.Topics[p.Topic].Link == p.Link && !m.Topics[p.Topic].Promoted && !p.ended() {
				state := m.Partitions[p.Partition]
				change(&state)
				m.Partitions[p.Partition] = state
			}
		}
		return nil
	})
}

// stop stores why partitions cannot continue. The owner of the Copier then unassigns them.
func (c *Copier) stop(stops map[*part]mirrors.Stop) {
	changes := map[*part]func(*mirrors.Partition){}
	for p, stop := range stops {
		changes[p] = func(state *mirrors.Partition) { state.Stop, state.Recheck, state.SkipGap = stop, false, false }
	}
	err := c.changeStates(changes)
	for p, stop := range stops {
		if err == nil {
			c.o.Logger.Error("a mirror has stopped a partition", "topic", p.Topic, "partition", p.Number, "reason", stop.Reason, "detail", stop.Detail)
		}
		c.release(p, stopError(stop))
	}
}

type stopError mirrors.Stop

func (e stopError) Error() string { return e.Detail }

// trimTo asks the trimmer to delete a partition's records below an offset, once the log has reached it.
func (c *Copier) trimTo(p *part, offset int64) {
	if offset <= p.trimTo.Load() {
		return
	}
	p.trimTo.Store(offset)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.trims[p] = true
	wake.Signal(c.trim)
}

func (c *Copier) trimmer() {
	for wake.Wait(c.ctx, c.trim) && retry.Sleep(c.ctx, minBackoff) {
		c.mu.Lock()
		due := c.trims
		c.trims = map[*part]bool{}
		c.mu.Unlock()
		var g errgroup.Group
		g.SetLimit(parallelTrims)
		for p := range due {
			g.Go(func() error {
				if !p.ended() && !c.trimOnce(p) {
					c.mu.Lock()
					defer c.mu.Unlock()
					c.trims[p] = true
					wake.Signal(c.trim)
				}
				return nil
			})
		}
		_ = g.Wait()
	}
}

func (c *Copier) trimOnce(p *part) (done bool) {
	to, o := p.trimTo.Load(), p.Replica.Offsets()
	if o.LogStart >= to || o.HighWatermark < to {
		return o.LogStart >= to
	}
	return c.trimNow(p, to) == nil
}

func (c *Copier) trimNow(p *part, to int64) error {
	ctx, cancel := context.WithTimeout(p.ctx, source.RequestTimeout)
	defer cancel()
	_, err := c.o.Trim(readonly.Exempt(ctx), p.Replica.ID(), to)
	return err
}
