package verifier

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

// maxRepairRounds limits how often one repair may reveal another fault.
const maxRepairRounds = 4

// fault is a part that is needed and unreadable.
type fault struct {
	damage
	part  logobject.Part
	bytes int64
}

// logInspection is the inspection of one directory.
type logInspection struct {
	*inspection
	dir     string
	results map[logobject.Part]error // of reading
	tried   map[logobject.Part]bool  // to repair
	failure error                    // of the leader, which is then not asked again
}

// inspectLog records the faults that remain when the repairs have been read back.
func (in *inspection) inspectLog(ctx context.Context, dir string) error {
	in.needs.add(dir, in.cluster.RemoteRef(dir), 0)
	l := &logInspection{inspection: in, dir: dir, results: map[logobject.Part]error{}, tried: map[logobject.Part]bool{}}
	faults, err := l.findFaults(ctx)
	for round := 0; err == nil && round < maxRepairRounds && l.repair(ctx, faults); round++ {
		faults, err = l.findFaults(ctx)
	}
	for _, f := range faults {
		if l.failure != nil {
			f.RepairError = reasonOf(l.failure)
		}
		if r := l.request(f); r.Newest && !r.Tiered && !r.Part.Missing && len(in.unusable) < maxListed {
			in.unusable[dir] = r
		}
		in.record(dir, f.damage)
	}
	return err
}

// findFaults accepts that an object is missing only if two listings in a row agree, because the cleanup may be merging it.
func (l *logInspection) findFaults(ctx context.Context) (faults []*fault, err error) {
	missing := func(f *fault) bool { return f.part.Missing || errors.Is(l.results[f.part], fs.ErrNotExist) }
	for range maxRepairRounds {
		before := faults
		faults, err = l.listFaults(ctx)
		if !slices.ContainsFunc(faults, missing) || slices.EqualFunc(before, faults, func(a, b *fault) bool { return a.part == b.part }) {
			break
		}
	}
	return faults, err
}

func (l *logInspection) listFaults(ctx context.Context) (faults []*fault, _ error) {
	if len(l.needs[l.dir]) == 0 {
		return nil, nil
	}
	log, err := logstore.NewView(l.store, l.indexes, logstore.OnePartition).List(ctx, l.dir, time.Time{})
	if err != nil {
		return nil, err
	}
	listing := log.Whole()
	parts := partsOf(listing, l.needs[l.dir])
	unread := slices.DeleteFunc(slices.Clone(parts), func(p logobject.Part) bool {
		_, read := l.results[p]
		return read || !p.Missing && !slices.ContainsFunc(l.spans[l.dir], offsetsOf(p.Key).Overlaps)
	})
	results, err := l.readParts(ctx, log, unread)
	if err != nil {
		return nil, err
	}
	for i, p := range unread {
		l.results[p] = results[i]
	}
	for _, p := range parts {
		if cause := l.results[p]; p.Missing {
			faults = append(faults, &fault{damage{Reason: fmt.Sprintf("%v in %s", errMissing, log.Where())}, p, 0})
		} else if cause != nil {
			faults = append(faults, &fault{damage{Reason: reasonOf(cause)}, p, log.Sizes[p.Key]})
		}
	}
	return l.attribute(ctx, listing, faults), nil
}

// attribute adds what needs each fault, and drops those that nothing needs anymore. It must follow the reads, because the
// cleanup records what expires before it deletes that.
func (l *logInspection) attribute(ctx context.Context, listing *logobject.Listing, faults []*fault) []*fault {
	if len(faults) == 0 {
		return nil
	}
	byLink := make(map[logobject.Link]*fault, len(faults))
	for _, f := range faults {
		byLink[f.part.Link] = f
	}
	first, _ := l.cluster.Retained()
	for _, n := range l.needs[l.dir] {
		tiered := n.points == span{}
		if tiered {
			now := l.cluster.RemoteRef(l.dir)
			if now.Empty() || now.Head.Next < n.Head.Next { // tiering was turned off
				continue
			}
			n.Start = max(n.Start, now.Start)
		} else if n.points.Last < first {
			continue
		}
		for part := range listing.Parts(n.Ref) {
			if part.Next < faults[0].part.Next {
				break
			}
			if f := byLink[part.Link]; f != nil {
				f.Tiered, f.Points = f.Tiered || tiered, coverPoints(f.Points, n.points)
			}
		}
	}
	faults = slices.DeleteFunc(faults, func(f *fault) bool { return !f.Tiered && f.Points == span{} })
	id, partition := logobject.SplitDir(l.dir)
	for _, f := range faults {
		f.Records = storestatus.Records{Topic: l.topicName(ctx, l.dir, f.Points.Last), TopicID: id, Partition: partition, Offsets: offsetsOf(f.part.Key)}
	}
	return faults
}

func (l *logInspection) request(f *fault) restorepoint.Repair {
	return restorepoint.Repair{Part: f.part, Bytes: f.bytes, Newest: f.Points.Contains(l.newest), Tiered: f.Tiered}
}

// repair goes from the oldest fault to the newest, so that each gap is filled once although many points end in it.
// It reports whether the directory may have changed.
func (l *logInspection) repair(ctx context.Context, faults []*fault) (changed bool) {
	unfilled := map[int64]bool{} // the first offsets of gaps; a longer gap from there needs the same batches
	for _, f := range faults {
		r := l.request(f)
		skipped := l.tried[f.part] || f.part.Missing && unfilled[f.part.First] && !r.Newest && !r.Tiered
		l.tried[f.part] = true
		if skipped || l.failure != nil {
			continue
		}
		l.announce(f.damage)
		var result restorepoint.RepairResult
		result, l.failure = l.cluster.Repair(ctx, l.dir, r)
		if f.part.Missing {
			unfilled[f.part.First] = result == restorepoint.Differs
			l.spans[l.dir] = merge(append(l.spans[l.dir], f.Records.Offsets), maxSpans)
			changed = true // the leader of a tiered partition also fills a part of a gap
		}
		if result == restorepoint.Repaired {
			l.logger.Warn("a damaged or missing object was uploaded again", "damage", f.String())
			delete(l.results, f.part)
			l.repaired, changed = l.repaired+1, true
		}
	}
	return changed
}
