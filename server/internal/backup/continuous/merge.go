package continuous

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/backup/merger"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/pack"
)

// Once a day, a sweep also merges the old objects of each partition, and rewrites the packs that have unused members (packs.go).

const (
	sweepsPerMerge = 24
	// maxMergeTime keeps a large backlog from delaying the expiry of points. The next sweep continues.
	maxMergeTime = 30 * time.Minute
	// maxMergeFailures tells an outage from the faults of single objects.
	maxMergeFailures = 3
)

// merging is the state of a sweep that merges.
type merging struct {
	spent      time.Duration
	failures   []error
	dropped    dropped
	unreadable []pack.Info // that nothing needs
}

// dropped has the positions of unused members, by pack.
type dropped map[string][]uint32

// drop does nothing if m is nil.
func (m *merging) drop(o logstore.Object) {
	if m != nil {
		m.dropped[o.Pack] = append(m.dropped[o.Pack], uint32(o.Position))
	}
}

// spareUnreadable keeps the packs that may fill a gap of the log, or have become readable. It does nothing if m is nil.
func (m *merging) spareUnreadable(log *logstore.Log, incomplete bool) {
	if m != nil {
		m.unreadable = slices.DeleteFunc(m.unreadable, func(p pack.Info) bool {
			return p.Covers(log.Dir) && (incomplete || slices.ContainsFunc(log.Copies, func(o logstore.Object) bool { return o.Pack == p.Key }))
		})
	}
}

func (m *merging) unfinished() bool { return m.spent > maxMergeTime || len(m.failures) > 0 }

// note lets the sweep continue after a failure, so that points still expire.
func (m *merging) note(err error) error {
	if err == nil || errors.Is(err, errYield) || errors.Is(err, errDisputed) {
		return err
	}
	m.failures = append(m.failures, fmt.Errorf("merge small objects: %w", err))
	return nil
}

// noteKept reports a pack that still has deleted records, so that the next sweep tries again.
func (m *merging) noteKept(key, reason string) {
	if len(m.failures) == 0 {
		m.failures = append(m.failures, fmt.Errorf("deleted records may remain in %s, because %s", key, reason))
	}
}

// dropTruncated drops the truncated members of a log that is whole without them, because a repair may have used other keys.
func (m *merging) dropTruncated(log *logstore.Log, refs []logobject.Ref) {
	keys := logobject.DropTruncated(log.Keys, log.Sizes)
	if len(keys) == len(log.Keys) || hasGap(logobject.NewListing(keys), refs) {
		return
	}
	for _, o := range log.Copies {
		if _, whole := slices.BinarySearchFunc(keys, o.Key, logobject.Key.Compare); !whole && o.Pack != "" {
			m.drop(o)
		}
	}
}

func (s *Service) mayPack() bool { return s.meta.Allows(format.PackedObjects) }

// mergeDue allows for the time that the sweeps themselves take.
func (c *scheduler) mergeDue(st state) bool {
	return c.now().Sub(st.MergedAt).Abs() > time.Duration(cmp.Or(c.o.SweepsPerMerge, sweepsPerMerge)-1)*c.policy().sweepInterval()
}

func (c *scheduler) packLimit() pack.Limit { return pack.LimitFor(c.o.ObjectBytes) }

// withMerger interrupts the merge for the point of a stopping node, which cannot wait for it.
func (c *scheduler) withMerger(ctx context.Context, merge func(context.Context, *merger.Merger) error) error {
	ctx, stop := retry.While(ctx, pollInterval, func() bool { return !c.lastPointWanted() }, errYield)
	defer stop()
	err := merge(ctx, &merger.Merger{Store: c.store.Store, Limit: c.packLimit(), Suspect: c.verifier.SuspectObject, SkipsSource: c.o.MergeSkipsSource})
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

func (c *scheduler) mergeLog(ctx context.Context, w *sweep, log *logstore.Log, needs merger.Needs) error {
	m, began := w.merge, time.Now()
	if m == nil || len(m.failures) >= maxMergeFailures || w.rejectsAll() || !c.mayPack() {
		return nil
	}
	m.dropTruncated(log, append(c.needs.refs(log.Dir), verifierCluster{c}.RemoteRef(log.Dir)))
	needs.OnlyTrims = m.spent > maxMergeTime
	replaced := func(keys []logobject.Key, writtenBytes int64) error {
		w.logs.bytes += writtenBytes
		err := c.discard(ctx, w, log, keys)
		if err == nil && w.deleted == 0 { // if the store rejects deletions, each merge would add a copy
			err = cmp.Or(c.deleteUnused(ctx, w), w.rejected)
		}
		if err != nil || writtenBytes == 0 {
			return err
		}
		return c.yield(w.logs.began)
	}
	err := c.withMerger(ctx, func(ctx context.Context, with *merger.Merger) error { return with.MergeLog(ctx, log, needs, replaced) })
	m.spent += time.Since(began)
	return m.note(err)
}
