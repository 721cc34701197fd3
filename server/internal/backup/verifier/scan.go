package verifier

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
)

const (
	parallelReads = 8
	// maxListingAge keeps a long scan from suspecting many objects that were merged meanwhile.
	maxListingAge = 5 * time.Minute
)

// scan selects some points to read.
type scan struct {
	points   []restorepoint.ID
	remote   bool              // the remote ranges too
	known    []restorepoint.ID // at most one point that was read before, whose objects are skipped
	view     *logstore.View
	position *Pass        // its Dir and Offset advance
	pause    func() error // called between steps; may be nil
}

func (s *scan) yield() error {
	if s.pause == nil {
		return nil
	}
	return s.pause()
}

// need is a reference to a chain, from some points or from tiered storage.
type need struct {
	logobject.Ref
	points span // zero for tiered storage
}

// needs are by directory.
type needs map[string][]need

func (n needs) add(dir string, ref logobject.Ref, point int64) {
	if list := n[dir]; len(list) > 0 && point > 0 && list[len(list)-1].Ref == ref {
		list[len(list)-1].points = cover(list[len(list)-1].points, only(point))
	} else if !ref.Empty() {
		n[dir] = append(list, need{ref, only(point)})
	}
}

// listPoints sets v.points to the retained ones, and suspects any that are missing.
func (v *Verifier) listPoints(ctx context.Context) error {
	_, missing, err := v.findPoints(ctx)
	for _, n := range missing {
		v.unread[n] = true
		v.SuspectPoint(n)
	}
	return err
}

func (v *Verifier) findPoints(ctx context.Context) (newest restorepoint.ID, missing []int64, _ error) {
	if err := v.cluster.Check(ctx); err != nil {
		return newest, nil, err
	}
	_, newest = v.cluster.Retained()
	ids, err := restorepoint.List(ctx, v.store)
	if err != nil {
		return newest, nil, err
	}
	first, _ := v.cluster.Retained()
	st := v.cluster.State()
	v.points = slices.DeleteFunc(ids, func(id restorepoint.ID) bool {
		unconfirmed := id.Number >= newest.Number && id.Key() != newest.Key()
		return id.Number < first || unconfirmed || st.Abandons(id.Number)
	})
	for n := max(first, 1); n <= newest.Number; n++ {
		if _, rest := splitAt(v.points, n); (len(rest) == 0 || rest[0].Number != n) && !st.Abandons(n) {
			missing = append(missing, n)
		}
	}
	return newest, missing, nil
}

// try separates a fault of one object from a failure of the store, which says nothing about the backup.
func (v *Verifier) try(ctx context.Context, read func() error) (fault, failure error) {
	for checked := false; ; checked = true {
		switch err := read(); {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case err == nil:
			return nil, nil
		case errors.Is(err, backup.ErrCorrupt), errors.Is(err, restorepoint.ErrUnreadable), errors.Is(err, fs.ErrNotExist), errors.Is(err, objstore.ErrArchived):
			return err, nil
		default: // any other error is a fault if it repeats while the store works
			if failure := v.cluster.Check(ctx); failure != nil || checked {
				return err, failure
			}
		}
	}
}

// readPoint returns a point without logs if it is unreadable, or from a takeover that was undone.
func (v *Verifier) readPoint(ctx context.Context, id restorepoint.ID, withData bool) (p *restorepoint.Point, fault, failure error) {
	fault, failure = v.try(ctx, func() (err error) {
		p, err = restorepoint.Read(ctx, v.store, id)
		if err != nil || !v.cluster.Owns(p) {
			p = &restorepoint.Point{}
		} else if withData {
			err = backup.VerifyPointData(ctx, v.store, p)
		}
		return err
	})
	return p, fault, failure
}

func (v *Verifier) scan(ctx context.Context, s scan) error {
	wanted, known := needs{}, &restorepoint.Point{}
	for _, id := range s.known {
		p, _, err := v.readPoint(ctx, id, false)
		if err != nil {
			return err
		}
		known = p
	}
	for _, id := range slices.Backward(s.points) {
		p, fault, err := v.readPoint(ctx, id, s.position.Dir == "")
		if err != nil {
			return err
		} else if fault != nil {
			v.unread[id.Number] = v.unread[id.Number] || p.Number == 0
			v.SuspectPoint(id.Number)
		}
		for dir, l := range p.Logs {
			if k := known.Logs[dir]; l.Head != k.Head || l.Start < k.Start {
				wanted.add(dir, l.Ref, id.Number)
			}
		}
		if err := s.yield(); err != nil {
			return err
		}
	}
	if s.remote {
		for _, dir := range v.cluster.RemoteDirs() {
			wanted.add(dir, v.cluster.RemoteRef(dir), 0)
		}
	}
	s.view = logstore.NewView(v.store, v.indexes, logstore.Everything)
	for _, dir := range slices.Sorted(maps.Keys(wanted)) {
		if dir < s.position.Dir {
			continue
		}
		if err := v.scanLog(ctx, s, dir, wanted[dir], known.Logs[dir].Ref); err != nil {
			return err
		}
	}
	return nil
}

func (v *Verifier) scanLog(ctx context.Context, s scan, dir string, wanted []need, known logobject.Ref) error {
	log, err := s.view.List(ctx, dir, time.Now().Add(-maxListingAge))
	if err != nil {
		return err
	}
	listing, skipped := log.Whole(), map[logobject.Link]bool{}
	for part := range listing.Parts(known) {
		skipped[part.Link] = !part.Missing
	}
	parts := slices.DeleteFunc(partsOf(listing, wanted), func(p logobject.Part) bool {
		return skipped[p.Link] || dir == s.position.Dir && p.Next > s.position.Offset
	})
	slices.Reverse(parts)
	for chunk := range slices.Chunk(parts, parallelReads) {
		faults, err := v.readParts(ctx, log, chunk)
		if err != nil {
			return err
		}
		for i, part := range chunk {
			if faults[i] != nil {
				v.SuspectObject(dir, part.Key)
			}
		}
		s.position.Dir, s.position.Offset = dir, chunk[len(chunk)-1].Next
		if err := s.yield(); err != nil {
			return err
		}
	}
	return s.yield()
}

// partsOf returns each needed part once, in the order of their ends.
func partsOf(listing *logobject.Listing, wanted []need) (parts []logobject.Part) {
	seen := map[logobject.Link]bool{}
	// A later start needs nothing that an earlier one has not reached from the same link.
	for _, n := range slices.SortedFunc(slices.Values(wanted), func(a, b need) int { return cmp.Compare(a.Start, b.Start) }) {
		for part := range listing.Parts(n.Ref) {
			if seen[part.Link] {
				break
			}
			seen[part.Link], parts = true, append(parts, part)
		}
	}
	slices.SortStableFunc(parts, func(a, b logobject.Part) int { return cmp.Compare(a.Next, b.Next) })
	return parts
}

var errMissing = errors.New("the object is missing or truncated")

// readParts returns the fault of each part.
func (v *Verifier) readParts(ctx context.Context, log *logstore.Log, parts []logobject.Part) ([]error, error) {
	faults := make([]error, len(parts))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelReads)
	for i, part := range parts {
		if part.Missing {
			faults[i] = errMissing
		}
		if part.Missing || v.SkipsObjects {
			continue
		}
		g.Go(func() (err error) {
			faults[i], err = v.try(ctx, func() error { return backup.VerifyObject(ctx, log, part.Key) })
			return err
		})
	}
	return faults, g.Wait()
}
