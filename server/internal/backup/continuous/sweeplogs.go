package continuous

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/backup/merger"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/pack"
)

// smallStore is the number of log objects up to which every sweep lists all, because that takes few requests.
const smallStore = 3000

// sweptLogs is what the last complete sweep has found.
type sweptLogs struct {
	origins map[string]origin
	// objects and bytes are as of the last sweep that listed everything.
	objects int
	bytes   int64
}

// logSweep is the part of a sweep that visits the partitions.
type logSweep struct {
	sweptLogs
	all   bool     // otherwise it visits only dirs
	dirs  []string // that remain, in order; a listing finds those that have only separate objects
	after string   // the last directory that is done

	// These last until the sweep yields, because a new point may need any object.
	view   *logstore.View
	began  time.Time
	unused []objstore.Object
}

// planLogs selects the directories in which objects may have expired, unless all are listed.
func (c *scheduler) planLogs(ctx context.Context, w *sweep, view *logstore.View) (*logSweep, error) {
	l := &logSweep{all: w.merge != nil || c.swept == nil || c.swept.objects <= smallStore}
	l.origins = c.needs.origins(w.remote)
	if !l.all {
		l.dirs = slices.DeleteFunc(slices.Sorted(maps.Keys(c.swept.origins)), func(dir string) bool { return l.origins[dir] == c.swept.origins[dir] })
		return l, nil
	}
	dirs := maps.Clone(l.origins)
	err := view.EachPack(ctx, func(p pack.Info, index pack.Index) {
		l.bytes += p.Size
		for _, section := range index {
			dirs[section.Dir] = origin{}
		}
		if index == nil && w.merge != nil && p.Time < w.state.MergedAt.UnixMilli() { // a newer one may be about to join a remote range
			w.merge.unreadable = append(w.merge.unreadable, p)
		}
	})
	if err != nil {
		return nil, err
	}
	l.dirs = slices.DeleteFunc(slices.Sorted(maps.Keys(dirs)), func(dir string) bool { _, ok := parseLogDir(dir); return !ok })
	return l, nil
}

func (c *scheduler) sweepLogs(ctx context.Context, w *sweep) (err error) {
	view := logstore.NewView(c.store, c.indexes, logstore.Everything)
	if w.logs == nil {
		w.logs, err = c.planLogs(ctx, w, view)
		if err != nil {
			return err
		}
	}
	l := w.logs
	l.view, l.began = view, time.Now()
	if l.all {
		err = c.walkLogs(ctx, w)
	}
	for err == nil && len(l.dirs) > 0 {
		err = c.visitLog(ctx, w, l.dirs[0], nil)
	}
	if err == nil || errors.Is(err, errYield) {
		err = cmp.Or(c.deleteUnused(ctx, w), err)
	}
	return err
}

// walkLogs visits the directories up to the last one that has a separate object.
func (c *scheduler) walkLogs(ctx context.Context, w *sweep) error {
	var separate []logstore.Object
	l, dir, after := w.logs, "", ""
	finishDir := func() (err error) {
		for err == nil && len(l.dirs) > 0 && l.dirs[0] < dir {
			err = c.visitLog(ctx, w, l.dirs[0], nil)
		}
		if err == nil && dir != "" {
			err = c.visitLog(ctx, w, dir, separate)
		}
		separate = separate[:0]
		return err
	}
	if l.after != "" {
		after = l.after + "~"
	}
	err := c.store.Walk(ctx, logobject.Root, after, func(listed objstore.Object) error {
		parent, o, ok := logstore.ParseObject(listed)
		if _, isLog := parseLogDir(parent); !ok || !isLog { // not Chronik's
			return nil
		}
		if parent != dir {
			if err := finishDir(); err != nil {
				return err
			}
		}
		dir, separate = parent, append(separate, o)
		return nil
	})
	if err != nil {
		return err
	}
	return finishDir()
}

// visitLog lists the separate objects itself unless the sweep lists all.
func (c *scheduler) visitLog(ctx context.Context, w *sweep, dir string, separate []logstore.Object) (err error) {
	var log *logstore.Log
	l := w.logs
	if l.all {
		var packed logstore.Packed
		packed, err = l.view.Packed(ctx, dir, time.Time{})
		log = l.view.Join(dir, separate, packed)
	} else {
		log, err = l.view.List(ctx, dir, time.Time{})
	}
	if err != nil {
		return err
	}
	c.checkLog(ctx, w, log)
	before := l.bytes
	if err := c.sweepLog(ctx, w, log); err != nil {
		err = cmp.Or(c.deleteUnused(ctx, w), err)
		l.bytes = before // the next visit counts what remains
		return err
	}
	if l.all {
		l.objects += len(log.Copies)
		for _, o := range separate {
			l.bytes += o.Size
		}
	}
	l.after = dir
	if len(l.dirs) > 0 && l.dirs[0] == dir {
		l.dirs = l.dirs[1:]
	}
	return c.yield(l.began)
}

func hasGap(l *logobject.Listing, refs []logobject.Ref) bool {
	return slices.ContainsFunc(refs, func(r logobject.Ref) bool { return l.First(r.Head) > r.Start })
}

func (c *scheduler) checkLog(ctx context.Context, w *sweep, log *logstore.Log) {
	dir, whole := log.Dir, log.Whole()
	for _, o := range log.Copies {
		if o.Archived && o == log.Object(o.Key) {
			c.verifier.SuspectObject(dir, o.Key)
		}
	}
	incomplete := hasGap(whole, append(c.needs.refs(dir), w.remote[dir]))
	w.merge.spareUnreadable(log, incomplete)
	if incomplete {
		c.verifier.SuspectGap(dir)
	}
	if err := whole.Check(w.remote[dir]); err != nil && w.repaired != dir {
		w.damage, w.repaired = cmp.Or(w.damage, c.repairTier(ctx, dir, err)), dir
	}
	if err := whole.Check(w.newest[dir].Complete()); err != nil {
		c.noteDamage(w, fmt.Errorf("%w in %s/%s, so earlier restore points are damaged: check the bucket's lifecycle rules", err, c.store, log.Where()))
	}
}

func (c *scheduler) sweepLog(ctx context.Context, w *sweep, log *logstore.Log) error {
	listing := logobject.NewListing(log.Keys)
	if w.suspended != nil || w.merge == nil && !c.o.SweepIgnoresChains && len(listing.Unused(c.needs.refs(log.Dir))) == 0 {
		return nil
	}
	needs, err := c.needsOf(ctx, w, log)
	if err != nil {
		return err
	}
	unused := listing.Unused(needs.Refs)
	if c.o.SweepIgnoresChains {
		unused = slices.Clone(log.Keys[:max(len(log.Keys)-1, 0)])
	}
	if err := c.discard(ctx, w, log, slices.DeleteFunc(unused, func(k logobject.Key) bool { return k.Next > needs.Limit })); err != nil {
		return err
	}
	return c.mergeLog(ctx, w, log, needs)
}

// needsOf spares the objects that may belong to the next point or remote range.
func (c *scheduler) needsOf(ctx context.Context, w *sweep, log *logstore.Log) (merger.Needs, error) {
	o, err := c.ownerOf(ctx, log.Dir)
	newest, current := w.newest[log.Dir]
	needs := merger.Needs{Refs: c.needs.refs(log.Dir), Limit: newest.Boundary, Cuts: map[int64]bool{}}
	switch {
	case err != nil || o.retired:
		needs.Limit = 0
	case o.topic == "" && !current:
		needs.Limit = math.MaxInt64
	case o.tiered && !c.o.SweepIgnoresChains:
		ref := listedPart(o.remote, log.Keys)
		needs.Refs, needs.Limit = append(needs.Refs, ref), ref.Head.Next
		for _, s := range o.remote.Spans {
			needs.Cuts[s.Next] = true
		}
	case c.policy().PointInterval == 0:
		needs.Limit = max(needs.Limit, c.logStart(ctx, o))
	}
	return needs, err
}

// discard removes every copy of some objects. Those in packs wait for the end of a sweep that merges.
func (c *scheduler) discard(ctx context.Context, w *sweep, log *logstore.Log, keys []logobject.Key) error {
	l := w.logs
	for _, k := range keys {
		for _, o := range log.CopiesOf(k) {
			if o.Pack != "" {
				w.merge.drop(o)
			} else {
				l.unused, l.bytes = append(l.unused, objstore.Object{Key: o.Location(log.Dir), Size: o.Size}), l.bytes-o.Size
			}
		}
		if len(l.unused) < deletesPerCheck {
			continue
		}
		before := w.deleted
		if err := c.deleteUnused(ctx, w); err != nil || w.deleted == before { // the store rejects them, perhaps because of Object Lock
			return err
		}
		if err := c.yield(l.began); err != nil {
			return err
		}
	}
	return nil
}

func (c *scheduler) deleteUnused(ctx context.Context, w *sweep) error {
	var keys []string
	var bytes int64
	for _, o := range w.logs.unused {
		keys, bytes = append(keys, o.Key), bytes+o.Size
		c.invalidateListing(path.Dir(o.Key) + "/")
	}
	if len(keys) == 0 {
		return nil
	}
	w.logs.unused = nil
	before := w.deleted
	err := c.delete(ctx, &w.deletions, keys)
	if w.deleted == before {
		w.logs.bytes += bytes
	}
	return err
}
