package controller

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/wake"
)

const (
	// tick is how often sessions are looked at: a fraction of a session.
	tick = 50 * time.Millisecond
	// probeTimeout bounds a look at a broker's address.
	probeTimeout = 500 * time.Millisecond
	// proposeTimeout bounds a command; the next round proposes again.
	proposeTimeout = 5 * time.Second
	// handOverTimeout also leaves time for the appends in flight on a slow leader.
	handOverTimeout = 2 * proposeTimeout
	// slowDiskTimeout applies while a disk is slow. If the quorum needs that disk, a command that is proposed again
	// costs it another round of syncs, which delays the failover.
	slowDiskTimeout = raft.DefaultProposeTimeout
)

// Metadata is what the controller asks of the metadata log; *raft.Node is one.
type Metadata interface {
	Propose(ctx context.Context, cmd meta.Command) (meta.Result, error)
	View(func(*meta.Image))
	Status() raft.Status
	// Changed is closed when the controller changes; get it before Status.
	Changed() <-chan struct{}
}

// Options of a Controller. Metadata, Probe and Logger are required.
type Options struct {
	Metadata Metadata
	// Probe looks whether a process listens at a broker's peer address.
	Probe func(ctx context.Context, addr string) error
	// Yield has the leaders that a command will replace finish what they have
	// in hand; it takes a bounded time. Nil: they don't.
	Yield func(ctx context.Context, cmd meta.Command)
	// Transfer makes another node the controller. Nil: a full disk keeps it.
	Transfer func(ctx context.Context, to meta.NodeID) error
	Logger   *slog.Logger
	Rules    Rules
	// Leads is told that this node became the controller, Fenced that it took
	// a broker for dead, and why: "refused" or "silent". Nil: nobody is.
	Leads  func()
	Fenced func(cause string)
}

// Controller runs Core on a node. While another node leads the metadata group
// it does nothing.
type Controller struct {
	o     Options
	epoch time.Time // when it was created
	wake  chan struct{}

	elections sync.WaitGroup
	electing  atomic.Bool

	mu    sync.Mutex
	core  *Core
	clock sessionClock
	term  uint64 // in which core last began to lead
}

// New makes a controller; Run runs it.
func New(o Options) *Controller {
	if o.Rules == (Rules{}) {
		o.Rules = DefaultRules()
	}
	if o.Leads == nil {
		o.Leads = func() {}
	}
	if o.Fenced == nil {
		o.Fenced = func(string) {}
	}
	now := time.Now()
	return &Controller{o: o, epoch: now, clock: sessionClock{read: now}, core: NewCore(o.Rules), wake: make(chan struct{}, 1)}
}

// now is Core's clock. The caller holds c.mu.
func (c *Controller) now() int64 {
	if c.o.Rules.OutlivesTerm {
		return time.Since(c.epoch).Milliseconds()
	}
	return c.clock.advance(time.Now(), c.o.Metadata.Status().Unconfirmed())
}

// Heard takes a heartbeat and tells whether this node is the controller.
func (c *Controller) Heard(h Heartbeat) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.core.Heard(c.now(), h)
}

// Applied takes the events of the metadata log; it does not block.
func (c *Controller) Applied(events []meta.Event) {
	c.mu.Lock()
	c.core.Changed(events)
	c.mu.Unlock()
}

// Hungup tells that a broker's heartbeat connection ended. If its address
// refuses connections now, the process is gone and need not be waited for.
func (c *Controller) Hungup(ctx context.Context, id meta.NodeID) {
	if !c.o.Metadata.Status().Controller() {
		return
	}
	var b meta.Broker
	var known, settled bool
	c.o.Metadata.View(func(img *meta.Image) {
		b, known = img.Broker(id)
		settled = b.Fenced && !img.Unfinished(id)
	})
	if !known || settled || b.Peer == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if err := c.o.Probe(ctx, b.Peer); !errors.Is(err, syscall.ECONNREFUSED) {
		return
	}
	c.mu.Lock()
	c.core.Refused(b.ID, b.Epoch)
	c.mu.Unlock()
	c.signal()
}

func (c *Controller) signal() {
	wake.Signal(c.wake)
}

// Run acts as long as this node is the controller, until ctx ends.
func (c *Controller) Run(ctx context.Context) {
	t := time.NewTimer(tick)
	defer t.Stop()
	var probes sync.WaitGroup
	defer probes.Wait()
	defer c.elections.Wait()
	for {
		changed := c.o.Metadata.Changed()
		status := c.o.Metadata.Status()
		if c.leads(status) {
			c.o.Leads()
			c.o.Logger.Info("this node is the controller", "term", status.Term)
			probes.Go(func() { c.probeAll(ctx) })
		}
		for _, id := range c.doubted() {
			probes.Go(func() { c.Hungup(ctx, id) })
		}
		if c.o.Rules.OutlivesTerm {
			c.act(ctx)
		} else {
			c.act(raft.WithTerm(ctx, status.Term))
		}
		t.Stop()
		if c.o.Metadata.Status().Controller() { // another node has nothing to look at
			t.Reset(tick)
		}
		select {
		case <-t.C:
		case <-changed:
		case <-c.wake:
		case <-ctx.Done():
			return
		}
	}
}

// leads follows the metadata group's leadership; it reports a new one.
func (c *Controller) leads(status raft.Status) (begun bool) {
	leading := status.Controller()
	c.o.Metadata.View(func(img *meta.Image) {
		c.mu.Lock()
		defer c.mu.Unlock()
		switch {
		case leading && (!c.core.Leading() || c.term != status.Term):
			c.core.Lead(c.now(), img)
			c.term, begun = status.Term, true
		case !leading:
			c.core.Resign()
		}
	})
	return begun
}

// doubted are the brokers to look at.
func (c *Controller) doubted() (ids []meta.NodeID) {
	self := c.o.Metadata.Status().Leader
	c.o.Metadata.View(func(img *meta.Image) {
		c.mu.Lock()
		defer c.mu.Unlock()
		ids = c.core.Doubted(c.now(), img)
	})
	return slices.DeleteFunc(ids, func(id meta.NodeID) bool { return id == self })
}

// probeAll looks whether brokers died while nobody was the controller: the
// former controller itself, above all.
func (c *Controller) probeAll(ctx context.Context) {
	var brokers []meta.Broker
	c.o.Metadata.View(func(img *meta.Image) { brokers = img.Brokers() })
	self := c.o.Metadata.Status().Leader
	var wg sync.WaitGroup
	for _, b := range brokers {
		if b.ID != self { // which lives, perhaps under another address than it had
			wg.Go(func() { c.Hungup(ctx, b.ID) })
		}
	}
	wg.Wait()
}

// act proposes what Core wants until it wants nothing.
func (c *Controller) act(ctx context.Context) {
	if c.passOn(ctx) {
		return
	}
	for ctx.Err() == nil {
		var cmd meta.Command
		c.o.Metadata.View(func(img *meta.Image) {
			c.mu.Lock()
			defer c.mu.Unlock()
			cmd = c.core.Next(c.now(), img)
		})
		if cmd == nil {
			if c.o.Metadata.Status().Controller() {
				c.noteDown(ctx)
			}
			return
		}
		if handsOver(cmd) {
			c.handOver(ctx, cmd)
			return
		}
		index, err := c.propose(ctx, cmd)
		if err != nil {
			c.failed(cmd, err)
			return
		}
		if f, ok := cmd.(*meta.FenceBroker); ok {
			cause := c.cause(f)
			c.o.Fenced(cause)
			c.o.Logger.Warn("broker fenced", "broker", f.ID, "broker_epoch", f.Epoch, "cause", cause, "index", index)
		}
		if e, ok := cmd.(*meta.SetEntry); ok && e.Space == meta.HealthSpace {
			c.logHealth(ctx, e.Key)
		}
		if e, ok := cmd.(*meta.SetEntry); ok && e.Space == meta.FullSpace {
			if e.Delete {
				c.o.Logger.Info("a broker's disk has space again: it may lead", "broker", e.Key)
			} else {
				c.o.Logger.Warn("a broker's disk is full: others lead for it", "broker", e.Key)
			}
		}
	}
}

func (c *Controller) logHealth(ctx context.Context, key string) {
	id, _ := strconv.Atoi(key) // the key of meta.SetHealth
	var h meta.BrokerHealth
	c.o.Metadata.View(func(img *meta.Image) { h = img.BrokerHealth(meta.NodeID(id)) })
	level := slog.LevelWarn
	if h.State == meta.Healthy {
		level = slog.LevelInfo
	}
	c.o.Logger.Log(ctx, level, "node health changed", "broker", id, "health", h.State.String(), "failures", h.Failures, "reason", h.Reason)
}

// passOn begins to make another node the controller if Core names a successor.
func (c *Controller) passOn(ctx context.Context) bool {
	status := c.o.Metadata.Status()
	if c.o.Transfer == nil || !status.Controller() || c.electing.Load() {
		return false
	}
	var to meta.NodeID
	var full bool
	c.o.Metadata.View(func(img *meta.Image) {
		c.mu.Lock()
		defer c.mu.Unlock()
		to = c.core.Successor(c.now(), status.Leader, status.Voters, img)
		full = c.core.seen[status.Leader].full
	})
	if to == 0 || c.electing.Swap(true) {
		return false
	}
	if full {
		c.o.Logger.Warn("the controller's disk is full: another node takes over", "to", to)
	} else {
		c.o.Logger.Warn("the controller is unhealthy or draining: another node takes over", "to", to)
	}
	c.elections.Go(func() {
		defer c.electing.Store(false)
		ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
		defer cancel()
		if err := c.o.Transfer(ctx, to); err != nil {
			c.o.Logger.Warn("the controller was not handed over", "to", to, "error", err)
		}
		c.signal()
	})
	return true
}

func (c *Controller) failed(cmd meta.Command, err error) {
	c.o.Logger.Warn("controller command failed", "command", describe(cmd), "error", err)
	c.mu.Lock()
	c.core.Failed(c.now())
	c.mu.Unlock()
}

// handsOver tells that a command replaces leaders that live.
func handsOver(cmd meta.Command) bool {
	switch cmd.(type) {
	case *meta.ElectLeaders, *meta.DrainBroker, *meta.ReassignPartition:
		return true
	}
	return false
}

// handOver proposes another leader once the present ones are prepared, beside
// the controller's other work: fencing can't wait for them. Core asks again
// when its next period of care begins.
func (c *Controller) handOver(ctx context.Context, cmd meta.Command) {
	c.mu.Lock()
	c.core.Failed(c.now())
	c.mu.Unlock()
	if c.electing.Swap(true) {
		return
	}
	c.setHandingOver(true)
	c.elections.Go(func() {
		defer c.electing.Store(false)
		if _, err := c.propose(ctx, cmd); err != nil {
			c.failed(cmd, err)
		}
		c.setHandingOver(false)
		c.signal()
	})
}

func (c *Controller) setHandingOver(inFlight bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.core.handingOver = inFlight
}

// cause is why a broker was taken for dead, in a word.
func (c *Controller) cause(f *meta.FenceBroker) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.core.HasRefused(f.ID, f.Epoch) {
		return "refused"
	}
	return "silent"
}

func hasSlowDisk(img *meta.Image) bool {
	slow := func(b meta.Broker) bool { return b.Live() && img.BrokerHealth(b.ID).State == meta.SlowDisk }
	return slices.ContainsFunc(img.Brokers(), slow)
}

// timeoutOf returns how long the controller waits for a command before it decides again.
func timeoutOf(img *meta.Image, cmd meta.Command) time.Duration {
	switch {
	case handsOver(cmd):
		return handOverTimeout
	case hasSlowDisk(img):
		return slowDiskTimeout
	}
	return proposeTimeout
}

// propose repeats a command that visits many partitions until it is complete, and returns its last log index.
func (c *Controller) propose(ctx context.Context, cmd meta.Command) (uint64, error) {
	var timeout time.Duration
	c.o.Metadata.View(func(img *meta.Image) { timeout = timeoutOf(img, cmd) })
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		if handsOver(cmd) && c.o.Yield != nil {
			c.o.Yield(ctx, cmd)
		}
		r, err := c.o.Metadata.Propose(ctx, cmd)
		if err == nil {
			err = r.Err()
		}
		if err != nil || !r.More {
			return r.Index, err
		}
	}
}
