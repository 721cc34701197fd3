package continuous

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/internal/backup/verifier"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/storage/plog"
)

const (
	pollInterval = 100 * time.Millisecond
	// defaultStaleAfter outlasts an election, and the removal of a lagging replica from the ISR.
	defaultStaleAfter  = 15 * time.Second
	minBackoff         = time.Second
	maxBackoff         = time.Minute
	parallelPartitions = 32
	// maxMoves is how often a point starts over for a leader change before that counts as unavailability.
	maxMoves = 5
)

// scheduler is the controller's work during one Raft term, in one directory.
type scheduler struct {
	*Service
	term  uint64
	store restorepoint.Directory
	wake  chan struct{}

	verifier      *verifier.Verifier
	confirmations chan confirmation
	// Other goroutines set these to ask for a bind, or for a point that replaces the newest one.
	rebind, replace atomic.Bool

	writer       string // in its claims
	claiming     sync.Mutex
	failingSince time.Time              // when claim began to fail; guarded by claiming
	claimedAt    atomic.Pointer[uint64] // the tieredVersion before its last claim; nil before the first

	listing            string            // uploader.Request.Listing
	listings           map[string]string // replace it for some directories
	pointDue, sweepDue time.Time
	bindDue            time.Time
	scheduled          Policy // for which pointDue and sweepDue were set
	backoff            time.Duration
	damaged            bool              // the newest point lacks an object
	points             []restorepoint.ID // as of the last sweep; nil if another sweep has work
	sweep              *sweep            // nil unless one was interrupted
	needs              *pointNeeds       // nil unless a sweep has read the points
	swept              *sweptLogs        // nil if the next sweep must list everything
	undeleted          []rewrite         // whose old packs remain
	newPacks           int               // since they were last merged
	erasing            map[plog.ID]*erasing
	erasuresDue        time.Time

	// Guarded by Service.mu:
	requested          *pointRequest // shared by all clients that wait for the next point
	progress           *storestatus.Progress
	pointErr, sweepErr error
	bindErr, claimErr  error
	erasureErr         error
	retiredErr         error // of a deleted topic that the last point has left out
}

type pointRequest struct {
	force bool // even if nothing has changed
	done  chan struct{}
	point *storestatus.Point
	err   error
}

func (c *scheduler) sameDirectory() bool { return c.state().directory(c.o.ClusterID) == c.store.Name() }

// current reports whether the scheduler's term and directory still apply. Its context is canceled only some time later.
func (c *scheduler) current() bool { return c.meta.Controls(c.term) && c.sameDirectory() }

// ended reports whether a failure may only be the result of the scheduler's end.
func (c *scheduler) ended(ctx context.Context) bool { return ctx.Err() != nil || !c.current() }

// currentScheduler omits a scheduler that is about to end, because its failures are not the cluster's. It needs s.mu.
func (s *Service) currentScheduler() *scheduler {
	if s.scheduler == nil || !s.scheduler.current() {
		return nil
	}
	return s.scheduler
}

// control runs the controller's goroutines until the term ends or the cluster takes over another directory.
func (s *Service) control(ctx context.Context, term uint64) error {
	c := &scheduler{Service: s, term: term, store: s.directory(), wake: make(chan struct{}, 1), confirmations: make(chan confirmation), writer: rand.Text()}
	c.verifier = verifier.New(verifierCluster{c}, c.store.Paced(s.o.VerifyBandwidth), s.o.Logger)
	c.verifier.SkipsObjects = s.o.VerifySkipsObjects
	ctx, stop := retry.While(ctx, pollInterval, c.sameDirectory, errDeposed)
	defer stop()
	var wg sync.WaitGroup
	wg.Go(func() { s.restores.Run(ctx) })
	wg.Go(func() { c.watchClaim(ctx) })
	wg.Go(func() { c.verifier.Run(ctx) })
	c.run(ctx)
	wg.Wait()
	return nil
}

func (s *Service) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (c *scheduler) invalidateListings() { c.listing, c.listings = rand.Text(), map[string]string{} }

// invalidateListing is invalidateListings for one directory.
func (c *scheduler) invalidateListing(dir string) { c.listings[dir] = rand.Text() }

func (c *scheduler) run(ctx context.Context) {
	c.invalidateListings()
	c.locked(func() {
		close(c.nextScheduler)
		c.scheduler, c.nextScheduler = c, make(chan struct{})
	})
	defer c.locked(func() {
		c.scheduler = nil
		c.requested.finish(nil, fmt.Errorf("%w: %w", server.ErrUnavailable, errDeposed))
	})
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		c.bindIfNeeded(ctx)
		c.reschedule()
		if c.pointWanted() {
			c.runPoint(ctx)
		}
		if time.Now().After(c.sweepDue) && !c.meta.RestoreInProgress() { // an attached point may have expired
			c.runSweep(ctx)
		}
		c.runErasures(ctx)
		c.runPackMerge(ctx)
		select {
		case <-ctx.Done():
		case <-tick.C:
		case <-c.wake:
		case request := <-c.confirmations:
			request.result <- c.runConfirmation(ctx, request.change)
		}
	}
}

// replacePoint may be called from any goroutine.
func (c *scheduler) replacePoint() { c.replace.Store(true) }

// reschedule applies a new policy, and replacePoint.
func (c *scheduler) reschedule() {
	if p := c.policy(); p != c.scheduled {
		c.scheduled = p
		if st := c.state(); c.bound() {
			c.pointDue, c.sweepDue = c.dueAfter(st.CurrentAt, p.PointInterval), c.dueAfter(st.SweptAt, p.sweepInterval())
		}
	}
	if c.replace.Swap(false) {
		c.damaged, c.pointDue = true, time.Time{}
		c.invalidateListings()
	}
}

// dueAfter continues the schedule of the previous controller, whose clock may have been ahead.
func (c *scheduler) dueAfter(last time.Time, interval time.Duration) time.Time {
	return time.Now().Add(interval - min(max(c.now().Sub(last), 0), interval))
}

func (c *scheduler) pointWanted() bool {
	scheduled := c.policy().PointInterval > 0 && time.Now().After(c.pointDue) && !c.meta.RestoreInProgress()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.requested != nil || scheduled
}

// withScheduler calls f while it holds mu, or fails if this node is not the controller.
func (s *Service) withScheduler(ctx context.Context, f func(*scheduler)) error {
	ctx, stop := s.meta.While(ctx, func() bool { return s.meta.Status().Controller() }, errDeposed)
	defer stop()
	for {
		s.mu.Lock()
		c, next := s.currentScheduler(), s.nextScheduler
		if c != nil {
			f(c)
		}
		s.mu.Unlock()
		if c != nil {
			return nil
		}
		if !wake.Wait(ctx, next) { // a new controller first catches up
			return fmt.Errorf("%w: %w", server.ErrUnavailable, errDeposed)
		}
	}
}

// request asks for a point that begins after the call.
func (s *Service) request(ctx context.Context, force bool) (r *pointRequest, _ error) {
	err := s.withScheduler(ctx, func(c *scheduler) {
		c.requested = cmp.Or(c.requested, &pointRequest{done: make(chan struct{})})
		r = c.requested
		r.force = r.force || force
		wake.Signal(c.wake)
	})
	return r, err
}

func (r *pointRequest) finish(point *storestatus.Point, err error) {
	if r != nil {
		r.point, r.err = point, err
		close(r.done)
	}
}

func (c *scheduler) runPoint(ctx context.Context) {
	var request *pointRequest
	c.locked(func() { request, c.requested, c.progress = c.requested, nil, &storestatus.Progress{} })
	began := time.Now()
	force := request != nil && request.force
	if force { // the operator may have deleted a damaged object
		c.invalidateListings()
	}
	switch err := c.backUp(ctx, force || c.damaged); {
	case err == nil:
		c.pointDue, c.backoff = began.Add(c.policy().PointInterval), 0
		c.locked(func() { c.progress, c.pointErr = nil, nil })
		request.finish(c.verified().describe(c.state().Newest), nil)
	case c.ended(ctx):
		request.finish(nil, fmt.Errorf("%w: %w", server.ErrUnavailable, errDeposed))
	default:
		c.backoff = min(max(2*c.backoff, minBackoff), maxBackoff)
		c.pointDue = time.Now().Add(min(c.backoff, max(c.policy().PointInterval, minBackoff)))
		c.o.Logger.Warn("restore point failed", "error", err)
		c.locked(func() { c.progress, c.pointErr = nil, err })
		request.finish(nil, err)
	}
}

// backUp creates a point if that is forced or anything has changed. Otherwise it makes no request to the store.
func (c *scheduler) backUp(ctx context.Context, force bool) error {
	if err := c.meta.RequireFormat(ctx, format.ContinuousBackup, server.ErrNodeState); err != nil {
		return err
	}
	began, st := c.now(), c.state()
	fingerprint, empty, err := c.fingerprint(ctx)
	if err != nil {
		return err
	}
	force = force || c.countRetired() > 0
	unchanged := st.Newest == nil && empty || st.Newest != nil && st.Newest.StalePartitions == 0 && st.Fingerprint == fingerprint
	force = force || unchanged && slices.ContainsFunc(c.reports(ctx, c.o.Broker.Cluster().Nodes), func(r report) bool { return r.Oversized })
	if force || !unchanged || !c.bound() || c.pointErr != nil {
		if err := c.prepare(ctx, ""); err != nil {
			return err
		}
		c.reschedule()
		force = force || c.damaged
	}
	if st = c.state(); !force && (st.Newest == nil && empty || st.Newest != nil && unchanged) {
		return c.update(ctx, func(st *state) { st.CurrentAt = began })
	}
	c.avoidDamage(ctx)
	p, source, err := c.createPoint(ctx, st)
	if errors.Is(err, restorepoint.ErrUnconfirmed) {
		c.sweep = nil // it must read that point too
	}
	if err != nil {
		return err
	}
	if after, _, _ := c.fingerprint(ctx); after != fingerprint {
		fingerprint = "" // the point may have a change that is reverted later
	}
	if len(p.Deleted) > 0 {
		fingerprint = "" // the newest point never expires, so it must not keep deleted topics
	}
	c.damaged, c.points = false, nil
	if c.needs != nil {
		c.needs.add(p, false)
	}
	c.o.Logger.Info("restore point created", "point", p.Time.Format(restorepoint.TimeLayout), "partitions", p.Summary().Partitions, "took", c.now().Sub(began).String())
	if len(p.Stale) > 0 {
		c.o.Logger.Warn("restore point has stale partitions", "count", len(p.Stale), "first", p.Stale[0].String())
	}
	if err := c.update(ctx, func(st *state) { st.Newest, st.CurrentAt, st.Fingerprint = new(p.Summary()), began, fingerprint }); err != nil {
		return fmt.Errorf("%w: %w", restorepoint.ErrUnconfirmed, err)
	}
	if force {
		c.verifier.Hurry()
	}
	err = cmp.Or(c.meta.ReleaseRetired(ctx, source.uploadedKeys), source.deletedErr)
	if err != nil && !c.ended(ctx) {
		c.o.Logger.Warn("a deleted topic waits for the next restore point", "error", err)
	}
	c.locked(func() { c.retiredErr = err })
	return nil
}

// parallel returns how many partitions a point works on at once. Each holds its whole snapshot until that is written.
func (c *scheduler) parallel() int {
	const least = 4 // keeps one slow partition from delaying all others
	if c.o.SnapshotsThatFit == nil {
		return parallelPartitions
	}
	return max(c.o.SnapshotsThatFit(parallelPartitions), least)
}

// addresses adds the controller's host name, because an IP address says little.
func (c *scheduler) addresses() (list []string) {
	nodes := c.o.Broker.Cluster().Nodes
	for _, n := range nodes[:min(len(nodes), 10)] {
		if host, _ := os.Hostname(); n.ID == c.o.Node && !strings.Contains(n.HTTP, host) { // it is empty after a failure
			n.HTTP += " (" + host + ")"
		}
		list = append(list, n.HTTP)
	}
	return list
}

// createPoint retries while a partition is unavailable, and finally continues without it.
func (c *scheduler) createPoint(ctx context.Context, st state) (*restorepoint.Point, *source, error) {
	o := backup.PointOptions{Store: c.store.Store, Staging: c.o.Staging, Keys: c.o.Keys, Owns: c.Owns, Number: st.First, Options: backup.Options{
		Parallel: c.parallel(), Release: c.o.Release, Now: c.now,
		Progress: func(p backup.Progress) {
			c.locked(func() { c.progress.Done, c.progress.Partitions = p.Done, p.Partitions })
		},
	}}
	ids, err := restorepoint.List(ctx, c.store)
	if err != nil {
		return nil, nil, err
	}
	if st.Newest != nil {
		o.Number = st.Newest.Number + 1
	}
	if len(ids) == 0 || ids[len(ids)-1].Number != o.Number-1 { // someone else has changed the store
		c.invalidateListings()
	}
	if len(ids) > 0 {
		o.Number = max(o.Number, ids[len(ids)-1].Number+1)
	}
	o.Retention, o.KeepsGaps, o.Nodes = c.policy().Retention, c.meta.Allows(format.PartialRestores), c.addresses()
	o.Earlier, o.Predecessors = st.Attached.ancestors(ids), st.Attached.Predecessors
	firstFailure, moves := time.Time{}, 0
	for wait := pollInterval; ; wait = min(2*wait, 2*time.Second) {
		source, err := c.newSource()
		if err != nil {
			return nil, nil, err
		}
		o.Deleted = func() []backup.DeletedTopic { return source.deletedTopics(ctx) }
		o.Pack, o.KeyUses = source.pack, source.keyUses
		p, err := backup.TakePoint(ctx, source, o)
		failure, ok := errors.AsType[restorepoint.PartitionError](err)
		if o.AllowStale || !ok || !retry.Sleep(ctx, wait) {
			return p, source, err
		}
		c.locked(func() { c.progress.Retries++ })
		if failure.Moving && moves < maxMoves {
			moves++
			continue
		}
		firstFailure = cmp.Or(firstFailure, time.Now())
		waited := time.Since(firstFailure)
		o.RequiresChanges = c.anyStopsBefore(stopReleased)
		o.AllowStale = waited >= cmp.Or(c.o.StaleAfter, defaultStaleAfter) || waited >= stopStaleAfter && o.RequiresChanges
	}
}
