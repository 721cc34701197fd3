package continuous

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/backup/merger"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/pack"
)

const (
	// packsPerMerge is how many packs the points may add before the next sweep would merge them.
	packsPerMerge = 48
	// maxUndeleted limits the rewrites that each sweep reads back.
	maxUndeleted = 8
)

// rewrite replaces packs of one level.
type rewrite struct {
	packs, written []pack.Info
	dropped        dropped  // nil for a merge into the next level
	dirs           []string // of the members that were left out
	stuck          bool     // the store has deleted none of the packs
}

// held reports whether a pack must wait until the store has deleted those of an earlier rewrite. It would otherwise be copied again and again.
func (c *scheduler) held(p pack.Info, purge bool) bool {
	return slices.ContainsFunc(c.undeleted, func(r rewrite) bool {
		similar := r.packs[0].Level == p.Level && (r.dropped != nil) == purge
		return similar && (r.stuck || len(c.undeleted) >= maxUndeleted) || slices.Contains(r.packs, p) || slices.Contains(r.written, p)
	})
}

// rewritePacks reduces r.packs to those that it has replaced.
func (c *scheduler) rewritePacks(ctx context.Context, d *deletions, r *rewrite) error {
	view := logstore.NewView(c.store, c.indexes, logstore.Listings)
	err := c.withMerger(ctx, func(ctx context.Context, m *merger.Merger) (err error) {
		if r.dropped == nil {
			r.packs, r.written, err = m.Rewrite(ctx, r.packs, r.packs[0].Level+1, nil)
			return err
		}
		r.packs, r.written, err = m.Rewrite(ctx, r.packs, r.packs[0].Level, func(dir string) (map[logobject.Key]bool, error) {
			unused, err := c.stillUnused(ctx, view, dir, r.dropped)
			if len(unused) > 0 {
				r.dirs = append(r.dirs, dir)
			}
			return unused, err
		})
		return err
	})
	if err != nil {
		return err
	}
	return c.deleteReplaced(ctx, d, *r)
}

// deleteReplaced reports a rejection only if deleted records remain. A bucket may protect young objects.
func (c *scheduler) deleteReplaced(ctx context.Context, total *deletions, r rewrite) error {
	var d deletions
	err := c.delete(ctx, &d, pack.Keys(r.packs))
	if r.dropped != nil { // otherwise no listing of log objects changes
		c.invalidateListings()
		total.deleted, total.rejected = total.deleted+d.deleted, cmp.Or(total.rejected, d.rejected)
	}
	if failure := cmp.Or(d.rejected, err); failure != nil {
		r.stuck = d.deleted == 0
		c.undeleted = append(c.undeleted, r)
		c.o.Logger.Warn("further merges wait for the deletion of merged packs", "error", failure)
	}
	return err
}

// deleteUndeleted keeps the packs that are needed after all, because their replacements are damaged or a chain has changed.
func (c *scheduler) deleteUndeleted(ctx context.Context, w *sweep) error {
	for range c.undeleted {
		r, view, intact := c.undeleted[0], logstore.NewView(c.store, c.indexes, logstore.Listings), false
		if w.merge != nil { // these packs may have hidden a gap
			w.merge.unreadable = nil
		}
		err := c.withMerger(ctx, func(ctx context.Context, m *merger.Merger) error {
			intact = m.Intact(ctx, r.written)
			return ctx.Err()
		})
		if err != nil {
			return err
		}
		c.undeleted = c.undeleted[1:]
		needed := !intact || slices.ContainsFunc(r.dirs, func(dir string) bool {
			unused, _ := c.stillUnused(ctx, view, dir, r.dropped)
			return unused == nil
		})
		if needed {
			continue
		}
		if err := c.deleteReplaced(ctx, &w.deletions, r); err != nil {
			return err
		}
	}
	return nil
}

// purgePacks removes the members that the sweep has discarded.
func (c *scheduler) purgePacks(ctx context.Context, w *sweep) error {
	m, began := w.merge, time.Now()
	if w.suspended != nil {
		return nil
	} else if err := c.deleteUndeleted(ctx, w); err != nil || m == nil {
		return err
	}
	for len(m.dropped) > 0 {
		if err := cmp.Or(c.purgeStep(ctx, w), c.yield(began)); err != nil {
			return err
		}
	}
	if v := c.verified(); len(m.unreadable) == 0 || v.Damaged() > 0 {
		return nil
	}
	c.invalidateListings()
	return c.delete(ctx, &w.deletions, pack.Keys(m.unreadable))
}

// purgeStep begins with the packs of which nothing remains, because a full store can still delete those.
func (c *scheduler) purgeStep(ctx context.Context, w *sweep) error {
	m := w.merge
	packs, err := logstore.NewView(c.store, c.indexes, logstore.OnePartition).Packs(ctx)
	packs = slices.DeleteFunc(packs, func(p pack.Info) bool { return m.dropped[p.Key] == nil })
	held := func(p pack.Info) bool { return c.held(p, true) }
	if i := slices.IndexFunc(packs, held); i >= 0 {
		m.noteKept(packs[i].Key, "the store has not deleted the packs of an earlier merge: see the controller's log")
	}
	packs = slices.DeleteFunc(packs, held)
	if len(packs) == 0 {
		clear(m.dropped)
		return err
	}
	if empty := slices.DeleteFunc(slices.Clone(packs), func(p pack.Info) bool { return len(m.dropped[p.Key]) < int(p.Members) }); len(empty) > 0 {
		packs = empty
	}
	slices.SortFunc(packs, func(a, b pack.Info) int { return cmp.Or(cmp.Compare(a.Level, b.Level), cmp.Compare(a.First, b.First)) })
	r := rewrite{packs: c.packLimit().Step(packs), dropped: dropped{}}
	for _, p := range r.packs {
		r.dropped[p.Key] = slices.Sorted(slices.Values(m.dropped[p.Key]))
	}
	if err := m.note(c.rewritePacks(ctx, &w.deletions, &r)); err != nil {
		return err
	}
	w.logs.bytes += pack.Bytes(r.written) - pack.Bytes(r.packs)
	replaced := pack.Keys(r.packs)
	for key := range r.dropped {
		delete(m.dropped, key)
		if !slices.Contains(replaced, key) {
			m.noteKept(key, "it is unreadable or damaged: run chronik storage verify")
		}
	}
	return nil
}

// stillUnused returns a partition's dropped members, or nil if any chain would be shorter without them. A point
// may have been created since they were dropped, or their replacement may have been lost.
func (c *scheduler) stillUnused(ctx context.Context, view *logstore.View, dir string, dropped dropped) (map[logobject.Key]bool, error) {
	packed, err := view.Packed(ctx, dir, time.Time{})
	if err != nil {
		return nil, err
	}
	unused := map[logobject.Key]bool{}
	for _, o := range packed.Objects {
		if _, ok := slices.BinarySearch(dropped[o.Pack], uint32(o.Position)); ok {
			unused[o.Key] = true
		}
	}
	if len(unused) == 0 || c.o.MergeSkipsSource {
		return unused, nil
	}
	log, err := view.List(ctx, dir, time.Time{})
	if err != nil {
		return nil, err
	}
	with, rest := log.Whole(), slices.DeleteFunc(slices.Clone(log.Keys), func(k logobject.Key) bool { return unused[k] })
	without := logobject.NewListing(logobject.DropTruncated(rest, log.Sizes))
	for _, r := range append(c.needs.refs(dir), verifierCluster{c}.RemoteRef(dir)) {
		if without.First(r.Head) > max(with.First(r.Head), r.Start) {
			return nil, nil
		}
	}
	return unused, nil
}

// runPackMerge must not interrupt a sweep, which remembers packs by name.
func (c *scheduler) runPackMerge(ctx context.Context) {
	if c.newPacks < packsPerMerge || c.sweep != nil || !c.mayDelete() || c.meta.RestoreInProgress() {
		return
	}
	if err := c.mergePacks(ctx); err != nil && !c.ended(ctx) { // the next sweep reports it in the status
		c.o.Logger.Warn("cleanup of the object store found a problem", "error", err)
	}
}

// mergePacks leaves the rest to runPackMerge if a point is due.
func (c *scheduler) mergePacks(ctx context.Context) error {
	c.newPacks = 0
	if !c.mayPack() {
		return nil
	}
	began := time.Now()
	packs, err := logstore.NewView(c.store, c.indexes, logstore.OnePartition).Packs(ctx)
	for err == nil {
		packs = slices.DeleteFunc(packs, func(p pack.Info) bool { return c.held(p, false) })
		due := c.packLimit().Step(pack.Due(packs))
		if len(due) == 0 {
			return nil
		}
		r := rewrite{packs: due}
		err = c.rewritePacks(ctx, &deletions{}, &r)
		packs = append(slices.DeleteFunc(packs, func(p pack.Info) bool { return slices.Contains(due, p) }), r.written...)
		err = cmp.Or(err, c.yield(began))
	}
	if errors.Is(err, errYield) {
		c.newPacks = packsPerMerge
		return nil
	}
	return during("merge packs", err)
}
