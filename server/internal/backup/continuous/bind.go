package continuous

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

func needsBind(err error) bool {
	return errors.Is(err, restorepoint.ErrNoFormat) || errors.Is(err, errOutdated)
}

// prepare adds a claim, and initializes the store if it is new, was emptied, or is a copy. confirmed may be empty.
func (c *scheduler) prepare(ctx context.Context, confirmed storestatus.Change) error {
	err := c.store.Check(ctx)
	if err == nil && c.bound() {
		err = c.claim(ctx, modeFor(confirmed, ifCurrent))
	}
	if needsBind(err) || err == nil && !c.bound() {
		err = c.bind(ctx, confirmed)
	}
	if err == nil {
		c.rebind.Store(false)
		c.locked(func() { c.bindErr = nil })
	}
	return err
}

func modeFor(confirmed storestatus.Change, otherwise claimMode) claimMode {
	if confirmed == storestatus.ChangeOwner {
		return ifTaken
	}
	return otherwise
}

// bindIfNeeded does not wait for a restore point: for a store that has changed, for a tiered topic, or to finish an
// interrupted initialization.
func (c *scheduler) bindIfNeeded(ctx context.Context) {
	if time.Now().Before(c.bindDue) {
		return
	}
	c.bindDue = time.Now().Add(minBackoff)
	tiered := func(e *hosted.TopicEntry) bool { return e.Values.Tiering.Enabled }
	unscheduled := !c.bound() && (c.policy().PointInterval == 0 || c.meta.RestoreInProgress()) &&
		(c.state().Store == c.o.Store.String() || slices.ContainsFunc(c.replicas.Cache().All(), tiered))
	if !unscheduled && !c.rebind.Load() {
		return
	}
	err := c.prepare(ctx, "")
	if err != nil && !c.ended(ctx) {
		c.backoff = min(max(2*c.backoff, minBackoff), maxBackoff)
		c.bindDue = time.Now().Add(c.backoff)
		c.o.Logger.Warn("the object store cannot be initialized", "error", err)
		c.locked(func() { c.bindErr = err })
	}
}

// checkSameStore is cheaper than checkStoreOnNodes, so it can be repeated while a rolling restart changes the flag.
func (s *Service) checkSameStore(ctx context.Context) error {
	for _, n := range s.reports(ctx, s.o.Broker.Cluster().Nodes) {
		if own := s.o.Store.String(); n.Alive && n.Store != own {
			return fmt.Errorf("node %d does not report the store %s: start every node with the same --object-store", n.ID, own)
		}
	}
	return nil
}

func (s *Service) checkStoreOnNodes(ctx context.Context) error {
	nodes := s.o.Broker.Cluster().Nodes
	for i, r := range s.o.Checker.Check(ctx, nodes) {
		if r.Error != "" && nodes[i].Alive {
			return fmt.Errorf("the storage check failed on node %d: %s", r.Node, r.Error)
		}
	}
	return nil
}

// checkAdoptable returns nil if all live nodes share this node's store, and it has the tiered records.
func (c *scheduler) checkAdoptable(ctx context.Context, confirmed storestatus.Change) error {
	if err := c.checkSameStore(ctx); err != nil {
		return err
	}
	if err := c.checkStoreOnNodes(ctx); err != nil || confirmed == storestatus.ChangeLoss {
		return err
	}
	return c.checkRemoteRanges(ctx)
}

// bind makes this node's store the cluster's. Under the same URL, or in a copy of its directory, the cluster still
// expects its points, and reports those that are gone. Elsewhere, the backup starts over.
func (c *scheduler) bind(ctx context.Context, confirmed storestatus.Change) error {
	if err := c.checkAdoptable(ctx, confirmed); err != nil {
		return err
	}
	ids, err := restorepoint.List(ctx, c.store)
	if err != nil {
		return err
	}
	c.invalidateListings()
	c.forgetSweeps()
	old := c.state()
	continues := old.Newest != nil && (old.Store == c.o.Store.String() || c.areCopied(ids, old))
	if continues {
		err = c.noteReplacedStore(ctx, old, ids)
	}
	if err == nil {
		err = c.claim(ctx, modeFor(confirmed, ifOutdated))
	}
	if err == nil && !continues {
		err = c.startOver(ctx, ids)
	}
	if err == nil {
		err = c.store.Initialize(ctx)
	}
	if err == nil {
		err = c.update(ctx, func(st *state) { st.Store, st.Initializing = c.o.Store.String(), false })
	}
	if err == nil {
		c.locked(func() { c.sweepErr = nil })
		c.o.Logger.Info("continuous backup started", "store", c.store.String())
	}
	return err
}

// areCopied tells the points in a copy of the current store from those in a store that the cluster used earlier.
func (c *scheduler) areCopied(ids []restorepoint.ID, st state) bool {
	n := len(ids)
	return n > 0 && ids[n-1].Number <= st.Newest.Number && !ids[n-1].Time.Before(c.verified().StartedOver)
}

func (c *scheduler) startOver(ctx context.Context, ids []restorepoint.ID) error {
	if old := c.state(); old.Newest != nil {
		c.o.Logger.Warn("the backup starts over in another object store, and its restore points stay in the previous one", "previous", old.Store)
	}
	if c.safeguarded() {
		if err := c.verification.update(ctx, func(v *verification) { *v = verification{Directory: c.store.Name(), StartedOver: c.now()} }); err != nil {
			return err
		}
	}
	return c.update(ctx, func(st *state) {
		*st = state{Store: c.o.Store.String(), Initializing: true, Attached: st.Attached, First: 1, SweptAt: c.now(), MergedAt: c.now(), version: st.version}
		if len(ids) > 0 {
			st.First = ids[0].Number
		}
	})
}

// noteReplacedStore precedes any write to the store, which would remove the evidence.
func (c *scheduler) noteReplacedStore(ctx context.Context, old state, ids []restorepoint.ID) error {
	c.replacePoint()
	c.sweepDue = time.Time{}
	emptied := len(ids) == 0 || ids[0].Number > old.Newest.Number
	if emptied {
		c.o.Logger.Error("the object store has lost all restore points", "store", c.store.String())
	}
	if !c.safeguarded() {
		return nil
	}
	return c.updateVerification(ctx, func(v *verification) {
		if emptied {
			v.EmptiedAt, v.Emptied = c.now(), cmp.Or(v.Emptied, old.Newest.Number)
		}
		v.noteListed(ids)
		v.Invalidate(c.policy().VerifyInterval > 0)
	})
}
