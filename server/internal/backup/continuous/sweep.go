package continuous

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
)

const (
	// idleSweepInterval is how often an idle cluster checks that its objects still exist.
	idleSweepInterval = 24 * time.Hour
	// minSweepSlice keeps frequent points from starving a sweep.
	minSweepSlice = 5 * time.Second
	// deletesPerCheck is the most that a controller deletes after it or its cluster has been replaced.
	deletesPerCheck = 128
	parallelDeletes = 16
)

// sweep is one pass over the cluster's objects. It deletes those that no listed point or tiered partition needs, and only then
// the expired points. So a restore that has read a point has until the next sweep to read its objects.
type sweep struct {
	points   []restorepoint.ID
	read     int                         // how many of them are in scheduler.needs
	state    state                       // when the sweep began
	verified verification                // the same
	remote   map[string]logobject.Ref    // the same
	newest   map[string]restorepoint.Log // the logs of the newest point
	logs     *logSweep                   // nil until the points are read
	merge    *merging                    // nil in a routine sweep
	repaired string                      // the last directory that was given to repairTier
	deletions

	// suspended is why the needs of some point are unknown, so that no log object may be deleted.
	suspended error
	damage    error
}

// deletions are the results of scheduler.delete.
type deletions struct {
	deleted  int
	rejected error
}

func (d *deletions) rejectsAll() bool { return d.rejected != nil && d.deleted == 0 }

// damageError is a sweep's finding that the verification can refute.
type damageError struct {
	error
	remaining error
}

func (c *scheduler) forgetSweepDamage() {
	c.locked(func() {
		if damage, ok := errors.AsType[damageError](c.sweepErr); ok {
			c.sweepErr = damage.remaining
		}
	})
}

var errYield = errors.New("a restore point is due")

// forgetSweeps makes the next sweep start over, and read and list everything.
func (c *scheduler) forgetSweeps() {
	c.sweep, c.points, c.needs, c.swept, c.undeleted = nil, nil, nil, nil, nil
}

// expired returns how many of the oldest points are no longer needed to restore any time since cutoff.
// The newest point is never among them. One from the future expires with the points after it.
func expired(points []restorepoint.ID, cutoff, now time.Time) (n int) {
	for i, id := range points {
		if !id.Time.After(cutoff) {
			n = i
		} else if !id.Time.After(now) {
			break
		}
	}
	return n
}

func (c *scheduler) cutoff() time.Time {
	earliest, _ := c.o.Logs.Times() // a wall clock that jumps ahead does not move earliest
	return time.UnixMilli(earliest).Add(-c.policy().Retention)
}

func (c *scheduler) countExpired(points []restorepoint.ID) int {
	return expired(points, c.cutoff(), c.now())
}

func (c *scheduler) runSweep(ctx context.Context) {
	st := c.state()
	idle := c.points != nil && c.countExpired(c.points) == 0 && c.now().Sub(st.SweptAt).Abs() < idleSweepInterval &&
		(!st.MergedAt.Before(st.SweptAt) || !c.mergeDue(st))
	if c.bound() && (st.Newest != nil && !idle || c.policy().PointInterval == 0) { // tiered records also expire without a new point
		if !c.mayDelete() {
			c.sweep, c.needs, c.undeleted = nil, nil, nil // another copy of the cluster may add points
			return
		}
		c.points = nil
		err := c.continueSweep(ctx, st)
		if errors.Is(err, errDisputed) { // the status reports that for as long as it lasts
			err = nil
		}
		if errors.Is(err, errYield) || c.ended(ctx) {
			return
		}
		c.sweep = nil
		if err != nil {
			c.needs, c.swept = nil, nil // the problem stays in the status until a whole sweep finds none
			c.o.Logger.Warn("cleanup of the object store found a problem", "error", err)
		}
		c.locked(func() { c.sweepErr = err })
	}
	c.sweepDue = time.Now().Add(c.policy().sweepInterval())
}

func (c *scheduler) continueSweep(ctx context.Context, st state) (err error) {
	if c.sweep == nil {
		if c.sweep, err = c.beginSweep(ctx, st); err != nil {
			return err
		}
	}
	w := c.sweep
	if err := c.readPoints(ctx, w); err != nil {
		return err
	}
	if err := c.sweepLogs(ctx, w); err != nil {
		return err
	}
	if err := c.purgePacks(ctx, w); err != nil {
		return err
	}
	if w.merge != nil {
		if err := cmp.Or(c.sweepKeyLists(ctx, w, logobject.Root), c.forgetErased(ctx)); err != nil {
			return err
		}
	}
	dataBytes, err := c.sweepPointData(ctx, w, st)
	if err != nil {
		return err
	}
	if !w.logs.all { // it has seen the deleted objects, but not the new ones
		w.logs.objects, w.logs.bytes = c.swept.objects, c.swept.bytes
	}
	c.swept = new(w.logs.sweptLogs)
	if err := c.expirePoints(ctx, w, max(w.logs.bytes, 0)+dataBytes); err != nil {
		return err
	}
	err = c.mergePacks(ctx)
	if w.merge != nil {
		err = cmp.Or(err, cmp.Or(w.merge.failures...))
	}
	err = cmp.Or(w.rejected, err)
	if damage := cmp.Or(w.damage, w.suspended); damage != nil {
		return damageError{damage, err}
	}
	if err == nil && w.deleted == 0 && (w.merge == nil || !w.merge.unfinished()) && len(c.undeleted) == 0 && st.Newest != nil && w.points[len(w.points)-1].Number >= st.Newest.Number {
		c.points = slices.DeleteFunc(w.points, c.needs.isOther)
	}
	return err
}

// expirePoints also records the end of the sweep.
func (c *scheduler) expirePoints(ctx context.Context, w *sweep, storedBytes int64) error {
	n := c.countExpired(w.points)
	for n > 0 && c.needs.isOther(w.points[n]) { // it does not replace this cluster's earlier point
		n--
	}
	if c.damaged { // an earlier point may be the only one that can be restored
		n = 0
	}
	// Points that are missing before the oldest listed one expire too.
	advance := n > 0 || len(w.points) > 0 && !c.damaged && !c.needs.isOther(w.points[0]) && !w.points[0].Time.After(c.cutoff())
	err := c.update(ctx, func(st *state) {
		st.SweptAt, st.StoredBytes = c.now(), storedBytes
		if w.merge != nil && !w.merge.unfinished() && w.rejected == nil && w.suspended == nil {
			st.MergedAt = st.SweptAt
		}
		if advance {
			st.First = max(st.First, w.points[n].Number)
		}
	})
	if err != nil {
		return err
	}
	var keys []string
	pinned := c.restores.Pinned() // after the update, which keeps new restores from selecting these points
	for _, id := range w.points[:n] {
		if !slices.Contains(pinned, id.Number) {
			keys = append(keys, id.Key())
		}
	}
	err = c.delete(ctx, &w.deletions, keys)
	if w.deleted > 0 {
		c.o.Logger.Info("expired objects deleted", "objects", w.deleted, "restore_points", len(keys))
	}
	return err
}

func (c *scheduler) beginSweep(ctx context.Context, st state) (w *sweep, err error) {
	if err := c.confirmOwner(ctx); err != nil {
		return nil, err
	}
	w = &sweep{state: st, verified: c.verified(), remote: c.remoteRefs()}
	if c.mergeDue(st) {
		w.merge, c.needs = &merging{dropped: dropped{}}, nil
		c.indexes.Expire(time.Now())
		if len(c.listings) > 0 { // it would otherwise keep deleted topics
			c.invalidateListings()
		}
	}
	if w.points, err = restorepoint.List(ctx, c.store); err != nil {
		return nil, err
	}
	c.needs = cmp.Or(c.needs, newPointNeeds())
	c.needs.dropExpired(w.points)
	if err := c.meta.DeleteOrphanedRanges(ctx); err != nil || st.Newest == nil {
		return w, err
	}
	listed := map[int64]bool{}
	for _, id := range w.points {
		listed[id.Number] = true
	}
	listed[st.Newest.Number] = slices.ContainsFunc(w.points, st.isNewest)
	for n := st.Newest.Number; n >= st.First && w.suspended == nil; n-- {
		if !listed[n] && !w.verified.Abandons(n) {
			c.verifier.SuspectPoint(n)
			w.suspended = fmt.Errorf("restore point %d is missing from %s, so no records are deleted there until it would have expired", n, c.store)
		}
	}
	for _, n := range c.restores.Pinned() {
		if !listed[n] {
			w.suspended = fmt.Errorf("restore point %d is missing from %s, so no records are deleted there while a topic is restored from it", n, c.store)
		}
	}
	if !listed[st.Newest.Number] {
		c.noteDamage(w, w.suspended)
	}
	return w, nil
}

// isNewest also compares the time, because a deposed controller may have used the same number.
func (st *state) isNewest(id restorepoint.ID) bool {
	return st.Newest != nil && id.Number == st.Newest.Number && id.Time.Equal(st.Newest.Time)
}

func (c *scheduler) readPoints(ctx context.Context, w *sweep) error {
	for began := time.Now(); w.read < len(w.points); w.read++ {
		if err := c.yield(began); err != nil {
			return err
		}
		id := w.points[w.read]
		if _, known := c.needs.points[id.Key()]; known && !w.state.isNewest(id) {
			continue
		}
		switch p, err := restorepoint.Read(ctx, c.store.Store, id); {
		case errors.Is(err, restorepoint.ErrUnreadable) && w.verified.Abandons(id.Number) && !slices.Contains(c.restores.Pinned(), id.Number):
		case errors.Is(err, restorepoint.ErrUnreadable):
			c.verifier.SuspectPoint(id.Number)
			w.suspended = fmt.Errorf("no records are deleted from the store until this point expires: %w", err)
			if w.state.isNewest(id) {
				c.noteDamage(w, err)
			}
		case err != nil:
			return err
		case c.ofOlderCopy(p):
			return errOlderCopy
		default:
			c.needs.add(p, !c.Owns(p))
			if w.state.isNewest(id) {
				w.newest = p.Logs
			}
		}
	}
	return nil
}

// noteDamage makes the next interval create a point, for which the leaders upload what is missing.
func (c *scheduler) noteDamage(w *sweep, err error) {
	c.damaged, w.damage = true, cmp.Or(w.damage, err)
	c.invalidateListings()
}

// lastPointWanted may be called from any goroutine.
func (c *scheduler) lastPointWanted() (requested bool) {
	c.locked(func() { requested = c.requested != nil })
	return requested && c.anyStopsBefore(stopReleased)
}

func (c *scheduler) yield(began time.Time) error {
	if time.Since(began) > minSweepSlice && c.pointWanted() || c.lastPointWanted() {
		return errYield
	}
	return nil
}

func (c *scheduler) sweepPointData(ctx context.Context, w *sweep, st state) (bytes int64, _ error) {
	var keys []string
	intact := map[string]bool{}
	pinned := c.restores.Pinned()
	newest, found := "", st.Newest == nil
	if !found {
		newest = restorepoint.ID{Number: st.Newest.Number, Time: st.Newest.Time}.DataKey()
	}
	err := c.store.Walk(ctx, restorepoint.DataDir, "", func(o objstore.Object) error {
		id, ok := restorepoint.ParseID(strings.TrimPrefix(o.Key, restorepoint.DataDir))
		_, listed := slices.BinarySearchFunc(w.points, id.Number, func(p restorepoint.ID, n int64) int { return cmp.Compare(p.Number, n) })
		if found = found || o.Key == newest; ok && id.Number < st.First && !listed && !slices.Contains(pinned, id.Number) {
			keys = append(keys, o.Key)
		} else {
			bytes += o.Size
		}
		intact[o.Key] = !o.Archived && o.Size >= c.needs.points[id.Key()].dataBytes
		return nil
	})
	if err != nil {
		return 0, err
	}
	for _, id := range w.points {
		if _, read := c.needs.points[id.Key()]; read && !intact[id.DataKey()] {
			c.verifier.SuspectPoint(id.Number)
		}
	}
	if !found {
		c.noteDamage(w, fmt.Errorf("%s/%s is missing, so that restore point is damaged: check the bucket's lifecycle rules", c.store, newest))
	}
	return bytes, c.delete(ctx, &w.deletions, keys)
}

// delete continues after a deletion that the store rejects. The next sweep tries it again.
func (c *scheduler) delete(ctx context.Context, d *deletions, keys []string) error {
	var mu sync.Mutex
	for chunk := range slices.Chunk(keys, deletesPerCheck) {
		if err := c.confirmSoleOwner(ctx); err != nil {
			return err
		}
		g, ctx := errgroup.WithContext(ctx)
		g.SetLimit(parallelDeletes)
		for _, key := range chunk {
			g.Go(func() error {
				err := c.store.Delete(ctx, key)
				mu.Lock()
				defer mu.Unlock()
				if err == nil {
					d.deleted++
				} else if !errors.Is(err, objstore.ErrUnavailable) {
					d.rejected, err = err, nil
				}
				return err
			})
		}
		if err := g.Wait(); err != nil {
			return err
		}
	}
	return nil
}
