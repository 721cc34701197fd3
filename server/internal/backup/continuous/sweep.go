package continuous

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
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
	read     int                        // how many of them are in refs
	others   map[restorepoint.ID]bool   // those of an abandoned takeover
	state    state                      // when the sweep began
	verified verification               // the same
	refs     map[string][]logobject.Ref // by directory
	data     map[restorepoint.ID]int64  // the sizes of their data objects, until those are listed
	// unvisited has the logs of the newest point whose directories have not been listed yet.
	unvisited map[string]restorepoint.Log
	remote    map[string]logobject.Ref // the same for the remote ranges from when the sweep began
	after     string                   // the last key that is done
	bytes     int64
	deleted   int

	// suspended is why the needs of some point are unknown, so that no log object may be deleted.
	suspended error
	damage    error
	rejected  error // of a deletion
}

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

func (w *sweep) retain(p *restorepoint.Point) {
	for dir, l := range p.Logs {
		if refs := w.refs[dir]; !l.Empty() && (len(refs) == 0 || refs[len(refs)-1] != l.Ref) {
			w.refs[dir] = append(refs, l.Ref)
		}
	}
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
	idle := c.points != nil && c.countExpired(c.points) == 0 && c.now().Sub(st.SweptAt).Abs() < idleSweepInterval
	if c.bound() && (st.Newest != nil && !idle || c.policy().PointInterval == 0) { // tiered records also expire without a new point
		if !c.mayDelete() {
			c.sweep = nil // another copy of the cluster may add points
			return
		}
		c.points = nil
		err := c.continueSweep(ctx, st)
		if errors.Is(err, errDisputed) { // the status reports that for as long as it lasts
			err = nil
		}
		if errors.Is(err, errYield) || ctx.Err() != nil {
			return
		}
		if c.sweep = nil; err != nil {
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
	if err := c.sweepPointData(ctx, w, st); err != nil {
		return err
	}
	n := c.countExpired(w.points)
	for n > 0 && w.others[w.points[n]] { // it does not replace this cluster's earlier point
		n--
	}
	if c.damaged { // an earlier point may be the only one that can be restored
		n = 0
	}
	// Points that are missing before the oldest listed one expire too.
	advance := n > 0 || len(w.points) > 0 && !c.damaged && !w.others[w.points[0]] && !w.points[0].Time.After(c.cutoff())
	err = c.update(ctx, func(st *state) {
		st.SweptAt, st.StoredBytes = c.now(), w.bytes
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
	err = c.delete(ctx, w, keys)
	if damage := cmp.Or(w.damage, w.suspended); err == nil && damage != nil {
		err = damageError{damage, w.rejected}
	}
	err = cmp.Or(err, w.rejected)
	if w.deleted > 0 {
		c.o.Logger.Info("expired objects deleted", "objects", w.deleted, "restore_points", len(keys))
	} else if err == nil && st.Newest != nil && w.points[len(w.points)-1].Number >= st.Newest.Number {
		c.points = slices.DeleteFunc(w.points, func(id restorepoint.ID) bool { return w.others[id] })
	}
	return err
}

func (c *scheduler) beginSweep(ctx context.Context, st state) (w *sweep, err error) {
	if err := c.confirmOwner(ctx); err != nil {
		return nil, err
	}
	w = &sweep{state: st, verified: c.verified(), remote: c.remoteRefs(), refs: map[string][]logobject.Ref{}, others: map[restorepoint.ID]bool{}}
	w.data = map[restorepoint.ID]int64{}
	if w.points, err = restorepoint.List(ctx, c.store); err != nil {
		return nil, err
	}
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
			w.others[id], w.data[id] = !c.Owns(p), p.DataBytes()
			if w.retain(p); w.state.isNewest(id) {
				w.unvisited = p.Logs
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

func (c *scheduler) sweepLogs(ctx context.Context, w *sweep) error {
	var objects []objstore.Object // of one directory
	dir, began := "", time.Now()
	finishDir := func() error {
		if len(objects) == 0 {
			return nil
		}
		if err := c.sweepLog(ctx, w, dir, objects, began); err != nil {
			return err
		}
		w.after, objects = objects[len(objects)-1].Key, objects[:0]
		return c.yield(began)
	}
	err := c.store.Walk(ctx, logobject.Root, w.after, func(o objstore.Object) error {
		parent, name := path.Split(o.Key)
		_, isLog := parseLogDir(parent)
		if _, ok := logobject.ParseKey(name); !ok || !isLog { // not Chronik's
			return nil
		}
		if parent != dir {
			if err := finishDir(); err != nil {
				return err
			}
		}
		dir, objects = parent, append(objects, o)
		return nil
	})
	if err == nil {
		err = finishDir()
	}
	for _, dir := range slices.Concat(slices.Collect(maps.Keys(w.unvisited)), slices.Collect(maps.Keys(w.remote))) {
		if err == nil {
			err = c.sweepLog(ctx, w, dir, nil, began)
		}
	}
	return err
}

func (c *scheduler) yield(began time.Time) error {
	if time.Since(began) > minSweepSlice && c.pointWanted() {
		return errYield
	}
	return nil
}

func (c *scheduler) sweepLog(ctx context.Context, w *sweep, dir string, objects []objstore.Object, began time.Time) error {
	keys, sizes := make([]logobject.Key, len(objects)), make(map[logobject.Key]int64, len(objects))
	for i, o := range objects {
		keys[i], _ = logobject.ParseKey(path.Base(o.Key))
		sizes[keys[i]] = o.Size
		if o.Archived {
			c.verifier.SuspectObject(dir, keys[i])
		}
	}
	whole := logobject.NewListing(logobject.DropTruncated(keys, sizes))
	if slices.ContainsFunc(w.refs[dir], func(r logobject.Ref) bool { return whole.First(r.Head) > r.Start }) {
		c.verifier.SuspectGap(dir)
	}
	if err := whole.Check(w.remote[dir]); err != nil {
		c.verifier.SuspectGap(dir)
		w.damage = cmp.Or(w.damage, c.repairTier(ctx, dir, err))
	}
	if err := whole.Check(w.unvisited[dir].Complete()); err != nil {
		c.noteDamage(w, fmt.Errorf("%w in %s/%s, so earlier restore points are damaged: check the bucket's lifecycle rules", err, c.store, dir))
	}
	unused, err := c.unusedObjects(ctx, w, dir, keys)
	if err != nil {
		return err
	}
	for chunk := range slices.Chunk(unused, deletesPerCheck) {
		var names []string
		for _, k := range chunk {
			names = append(names, dir+k.String())
		}
		c.invalidateListings()
		before := w.deleted
		if err := c.delete(ctx, w, names); err != nil {
			return err
		}
		if w.deleted == before { // the store rejects them, perhaps because of Object Lock
			break
		}
		for _, k := range chunk {
			delete(sizes, k)
		}
		if err := c.yield(began); err != nil {
			return err
		}
	}
	for _, size := range sizes {
		w.bytes += size
	}
	delete(w.unvisited, dir)
	delete(w.remote, dir)
	return nil
}

// unusedObjects spares those that may belong to the next point or remote range.
func (c *scheduler) unusedObjects(ctx context.Context, w *sweep, dir string, keys []logobject.Key) ([]logobject.Key, error) {
	listing := logobject.NewListing(keys)
	unused := listing.Unused(w.refs[dir])
	if c.o.SweepIgnoresChains {
		unused = keys[:max(len(keys)-1, 0)]
	}
	if len(unused) == 0 || w.suspended != nil {
		return nil, nil
	}
	o, err := c.ownerOf(ctx, dir)
	newest, current := w.unvisited[dir]
	limit := newest.Boundary
	switch {
	case err != nil || o.retired:
		return nil, err
	case o.topic == "" && !current:
		return unused, nil
	case o.tiered && !c.o.SweepIgnoresChains:
		ref := listedPart(o.remote, keys)
		unused, limit = listing.Unused(append(slices.Clone(w.refs[dir]), ref)), ref.Head.Next
	case c.policy().PointInterval == 0:
		limit = max(limit, c.logStart(ctx, o))
	}
	return slices.DeleteFunc(unused, func(k logobject.Key) bool { return k.Next > limit }), nil
}

func (c *scheduler) sweepPointData(ctx context.Context, w *sweep, st state) error {
	var keys []string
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
			w.bytes += o.Size
		}
		if ok && !o.Archived && o.Size >= w.data[id] {
			delete(w.data, id)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for id := range w.data {
		c.verifier.SuspectPoint(id.Number)
	}
	if !found {
		c.noteDamage(w, fmt.Errorf("%s/%s is missing, so that restore point is damaged: check the bucket's lifecycle rules", c.store, newest))
	}
	return c.delete(ctx, w, keys)
}

// delete continues after a deletion that the store rejects. The next sweep tries it again.
func (c *scheduler) delete(ctx context.Context, w *sweep, keys []string) error {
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
					w.deleted++
				} else if !errors.Is(err, objstore.ErrUnavailable) {
					w.rejected, err = err, nil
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
