package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// After a change of a topic's layout, an attempt of an upload cannot know the layout of an
// earlier one whose partitions are all offline. It uses the current layout, so an upload may
// be stored under several. Each line is therefore looked up in every partition that a recent
// layout maps it to, like a single record with an Idempotency-Key.

// lineHolder is what is known of a partition that may have lines of an earlier attempt.
type lineHolder struct {
	layout partition.Layout // of its first manifest; zero until it has responded
	first  int64            // first line of lines; negative: none were queried
	lines  partition.LineSet
	waited bool  // as in lineKeyQuery
	err    error // as in lineKeyQuery
}

// awaitLayout returns the layout of an earlier attempt, zero if there was none. It fails if an
// unavailable partition may have one with a former layout.
func (p *UploadPlan) awaitLayout(ctx context.Context) (partition.Layout, error) {
	former := int32(len(p.e.Partitions))
	if l := p.e.Former; len(l.Partitioners) == 0 && len(l.Counts) > 0 {
		former = slices.Max(l.Counts)
	}
	for number, h := range p.holders {
		if number >= former {
			continue
		}
		info, err := p.describe(ctx, p.e.Partitions[number], !h.waited)
		if err != nil || info.Partitions > 0 {
			return info.Layout, err
		}
	}
	return partition.Layout{}, nil
}

// MayHaveMovedLines reports whether lines must be placed with FindLine.
func (p *UploadPlan) MayHaveMovedLines() bool { return len(p.holders) > 0 }

// FindLine returns the partition that has a line from an earlier attempt, or else the line's
// partition in the plan's layout. place maps the line to its partition in a layout. FindLine
// fails if it has not found the line, and another partition that may have it is unavailable.
func (p *UploadPlan) FindLine(ctx context.Context, line int64, place func(partition.Layout) int32) (int32, error) {
	planned := place(p.Layout)
	var missing error
	for _, layout := range p.layouts {
		if other := place(layout); other != planned {
			found, err := p.hasLine(ctx, other, line)
			if found {
				return other, nil
			}
			if err != nil {
				missing = err
			}
		}
	}
	if missing != nil {
		if found, _ := p.hasLine(ctx, planned, line); !found {
			return 0, missing
		}
	}
	return planned, nil
}

func (p *UploadPlan) hasLine(ctx context.Context, number int32, line int64) (bool, error) {
	h := p.holders[number]
	if h == nil {
		return false, nil
	}
	if first := line - line%partition.LineSetSize; h.first != first {
		if h.err == nil {
			h.err = p.queryLines(ctx, number, h, first)
			h.waited = h.waited || h.err != nil
		}
		if h.err != nil {
			return false, h.err
		}
	}
	return h.lines.Has(line - h.first), nil
}

// queryLines fills in the lines that a partition has from first on.
func (p *UploadPlan) queryLines(ctx context.Context, number int32, h *lineHolder, first int64) error {
	if h.layout.Partitions == 0 {
		info, err := p.describe(ctx, p.e.Partitions[number], !h.waited)
		if err != nil {
			return err
		}
		if h.layout = info.Layout; info.Partitions == 0 {
			delete(p.holders, number)
			return nil
		}
	}
	lines, err := queryUpload(ctx, p, number, !h.waited, &forward.UploadLines, forward.LinesQuery{Key: p.scopedKey(), First: first})
	if errors.Is(err, forward.ErrMalformed) { // the leader runs an older release
		if h.layout != p.Layout {
			return fmt.Errorf("%w: node %d, the leader of %s/%d, must be upgraded before this upload can continue",
				ErrNoLeader, p.e.Partitions[number].State().Leader, p.e.Topic.Name, number)
		}
		err = nil // it has only lines that the plan maps to it
	}
	if err == nil {
		h.first, h.lines = first, lines
	}
	return err
}

// UploadLines implements forward.LineFinder.
func (l *Local) UploadLines(_ context.Context, id plog.ID, q forward.LinesQuery) (partition.LineSet, error) {
	r, err := l.usedReplica(id)
	if r == nil {
		return nil, err
	}
	return r.LookUpLines(q.Key, q.First)
}
