package continuous

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/backup/uploader"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/storage/plog"
)

// The records of an erasure marker leave the store once the leader has purged them and every restore point includes
// the marker. So an erasure by mistake can be undone like any other. A pass has the leader replace the affected
// objects of a partition. Merges may copy records meanwhile, so passes repeat until a pass finds nothing.

// passesPerLag limits the rewrites within chronik.erase.max.lag.ms. The leader's purge may take half of that time.
const passesPerLag = 4

// erasing is what the controller knows about the markers of a partition.
type erasing struct {
	uploader.Markers
	topic, dir string
	lag        time.Duration

	pass     restorepoint.Erase // zero unless a pass is unfinished
	replaced bool               // that pass has found an affected object
	partial  bool               // more markers are due than that pass has
	failure  error              // of that pass, or of the last pass
	finished time.Time          // of the last complete rewrite
	retryAt  time.Time
	backoff  time.Duration
}

// runErasures must not interrupt a sweep, which remembers objects by name.
func (c *scheduler) runErasures(ctx context.Context) {
	if time.Now().Before(c.erasuresDue) || c.sweep != nil || !c.bound() || !c.mayDelete() || c.meta.RestoreInProgress() {
		return
	}
	c.readMarkers(ctx)
	c.erasuresDue = time.Now().Add(time.Second + time.Duration(len(c.erasing))*time.Millisecond)
	err := c.eraseDue(ctx)
	if errors.Is(err, errYield) || c.ended(ctx) {
		c.erasuresDue = time.Time{}
		return
	} else if err != nil {
		c.erasuresDue = time.Now().Add(min(maxBackoff, c.policy().sweepInterval()))
		c.o.Logger.Warn("erased records remain in the object store", "error", err)
	}
	for _, e := range c.erasing {
		err = cmp.Or(err, e.failure)
	}
	c.locked(func() { c.erasureErr = during("remove erased records", err) })
}

// readMarkers updates c.erasing. A partition whose leader does not respond keeps its state.
func (c *scheduler) readMarkers(ctx context.Context) {
	known, byLeader := c.erasing, map[server.NodeID][]uploader.Markers{}
	c.erasing = map[plog.ID]*erasing{}
	for _, t := range c.replicas.Cache().All() {
		for p := int32(0); t.Limits.Erases && !t.Topic.Internal && p < t.Topic.Partitions; p++ {
			id := domain.LogID(t.Topic.ID, p)
			e := known[id]
			if e == nil {
				done := c.erased(id)
				e = &erasing{Markers: uploader.Markers{Log: id, To: done.To, Epoch: done.Epoch}, dir: logobject.Dir(uuid.UUID(id.Topic).String(), p)}
			}
			e.topic, e.lag, c.erasing[id] = t.Topic.Name, t.Values.EraseLag, e
			if leader := t.Partitions[p].State().Leader; leader != 0 {
				byLeader[leader] = append(byLeader[leader], e.Markers)
			}
		}
	}
	for leader, list := range byLeader {
		limited, cancel := context.WithTimeout(ctx, uploadWait+reportTimeout)
		res, _ := c.call(limited, leader, request{Markers: list})
		cancel()
		for _, m := range res.Markers {
			if !m.Diverged {
				c.erasing[m.Log].Markers = m
			} else if m.To > c.erased(m.Log).To || c.storeErased(ctx, m.Log, erased{}) == nil { // it starts over from there
				delete(c.erasing, m.Log)
			}
		}
	}
}

func (s *Service) serveMarkers(ctx context.Context, list []uploader.Markers) (results []uploader.Markers) {
	ctx, cancel := context.WithTimeout(ctx, uploadWait)
	defer cancel()
	for _, m := range list {
		if next, err := s.uploader.ReadMarkers(ctx, m); err == nil && next != m {
			results = append(results, next)
		}
	}
	return results
}

// plan returns the next pass for a partition, or zero if none is due.
func (c *scheduler) plan(e *erasing) (pass restorepoint.Erase) {
	done := c.erased(e.Log)
	if time.Now().Before(e.retryAt) || done.To >= e.End && done.UnreadFrom >= done.UnreadTo {
		return pass
	} else if e.pass != pass || c.needs == nil { // without the points, any pass may be due
		return cmp.Or(e.pass, restorepoint.Erase{To: 1})
	}
	from, start := max(done.To, e.LogStart), e.LogStart
	for _, ref := range append(c.needs.refs(e.dir), verifierCluster{c}.RemoteRef(e.dir)) {
		if !ref.Empty() {
			start = min(start, ref.Start)
		}
	}
	to := min(e.To, e.ErasedTo)
	for _, end := range c.needs.ends[e.dir] {
		to, start = min(to, end.boundary), min(start, end.boundary)
	}
	next := done.advance(from, max(from, to), 0)
	if next.UnreadFrom >= next.UnreadTo || start <= next.UnreadFrom {
		start = 0
	}
	urgent := done.To < e.UrgentEnd && e.UrgentEnd <= next.To
	if next.To == done.To && start == 0 || !urgent && time.Since(e.finished) < e.lag/passesPerLag {
		return pass
	}
	return restorepoint.Erase{From: from, To: next.To, Start: start}
}

func (c *scheduler) eraseDue(ctx context.Context) error {
	var due []*erasing
	for _, e := range c.erasing {
		if c.plan(e) != (restorepoint.Erase{}) {
			due = append(due, e)
		}
		// The newest point never expires, and it may have the marker only in its own data.
		if c.needs != nil && c.needs.newestBoundary(e.dir) < e.End && c.state().Fingerprint != "" {
			if err := c.update(ctx, func(st *state) { st.Fingerprint = "" }); err != nil {
				return err
			}
		}
	}
	if len(due) == 0 {
		return nil
	}
	w, err := c.beginSweep(ctx, c.state())
	if err != nil {
		return err
	}
	if err := cmp.Or(c.readPoints(ctx, w), w.suspended); err != nil {
		return err
	}
	w.merge, w.logs = &merging{dropped: dropped{}}, &logSweep{began: time.Now()}
	var yield error
	for _, e := range due {
		e.pass = c.plan(e)
		if e.pass == (restorepoint.Erase{}) {
			continue
		} else if err := c.continuePass(ctx, w, e); err != nil && !errors.Is(err, errYield) {
			e.failure, e.pass, e.backoff = fmt.Errorf("%s/%d: %w", e.topic, e.Log.Partition, err), restorepoint.Erase{}, min(max(2*e.backoff, minBackoff), time.Hour)
			e.retryAt = time.Now().Add(e.backoff)
			c.o.Logger.Warn("erased records remain in the object store", "error", e.failure)
		} else if e.pass != (restorepoint.Erase{}) {
			yield = errYield
		}
		if time.Since(w.logs.began) > minSweepSlice {
			yield = errYield
			break
		}
	}
	c.points = nil // the next sweep counts the stored bytes again
	return cmp.Or(c.purgePacks(ctx, w), w.rejected, cmp.Or(w.merge.failures...), yield)
}

// continuePass sends one request to the leader, and deletes the objects that the leader has replaced.
func (c *scheduler) continuePass(ctx context.Context, w *sweep, e *erasing) error {
	if e.pass.After == 0 {
		e.replaced, e.failure = false, nil
	}
	res, err := (&source{scheduler: c}).send(ctx, uploader.Request{Log: e.Log, Attempt: rand.Text(), Erase: e.pass})
	if err != nil {
		return err
	}
	r := res.Erased
	e.partial = e.partial || r.Rest.To < e.pass.To
	if r.Failure != "" {
		e.failure = errors.New(r.Failure)
	}
	if len(r.Replaced) > 0 {
		e.replaced = true
		log, err := logstore.NewView(c.store, c.indexes, logstore.OnePartition).List(ctx, e.dir, time.Time{})
		if err != nil {
			return err
		} else if err := cmp.Or(c.discard(ctx, w, log, r.Replaced), c.deleteUnused(ctx, w), w.rejected); err != nil {
			return err
		}
	}
	e.pass = r.Rest
	if e.pass.After > 0 || e.replaced && e.failure == nil {
		return nil
	} else if err := cmp.Or(e.failure, c.sweepKeyLists(ctx, w, e.dir), w.rejected); err != nil {
		return err
	}
	done := c.erased(e.Log).advance(e.pass.From, e.pass.To, e.pass.Start)
	done.Epoch = r.Epoch
	if err := c.storeErased(ctx, e.Log, done); err != nil {
		return err
	}
	if !e.partial {
		e.finished = time.Now()
	}
	e.pass, e.partial, e.backoff = restorepoint.Erase{}, false, 0
	return nil
}

// sweepKeyLists deletes the key lists of the objects below a prefix that no longer exist.
func (c *scheduler) sweepKeyLists(ctx context.Context, w *sweep, prefix string) error {
	view, log := logstore.NewView(c.store, c.indexes, logstore.OnePartition), &logstore.Log{}
	var orphans []string
	err := c.store.Walk(ctx, logobject.KeyListName(prefix), "", func(o objstore.Object) (err error) {
		dir, name := path.Split(logobject.Root + strings.TrimPrefix(o.Key, logobject.KeyListRoot))
		k, isKey := logobject.ParseKey(name)
		if _, isLog := parseLogDir(dir); !isKey || !isLog {
			return nil
		} else if dir != log.Dir {
			log, err = view.List(ctx, dir, time.Time{})
		}
		if err == nil && len(log.CopiesOf(k)) == 0 {
			orphans = append(orphans, o.Key)
		}
		return err
	})
	if err != nil {
		return err
	}
	return c.delete(ctx, &w.deletions, orphans)
}
