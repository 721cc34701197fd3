// Package keypurge removes the records of erased keys from the files of a replica.
//
// Every replica purges by itself, from the markers in its own log, so a replica that was offline needs no help. A pass
// can rewrite the whole log, so passes are rare, and each handles all markers since the previous one.
package keypurge

import (
	"context"
	"math"
	"time"

	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// gatherTime is how long the first pass after a quiet period waits for further markers.
const gatherTime = 3 * time.Second

// Replica finds markers and their records; *replica.Replica implements it.
type Replica interface {
	Erasures(ctx context.Context, from, to int64) (set *record.Erasures, next int64, err error)
	Suspects(ctx context.Context, set *record.Erasures, from, to int64, visit func(from, to int64)) error
}

// Log is the replica's log; *plog.Log implements it.
type Log interface {
	StartOffset() int64
	Revision() plog.Revision
	ErasedOffset() int64
	AdvanceErased(from, to int64, began plog.Revision)
	Erase(context.Context, *record.Erasures, plog.Suspects) error
}

// Purger belongs to one replica. It is not safe for concurrent use.
type Purger struct {
	Replica Replica
	Log     Log
	// Wipe removes replaced records from the journal and from old files.
	Wipe func(context.Context) error
	// Slots limits the rewrites of all Purgers that share it.
	Slots chan struct{}

	lastPass time.Time
	watched  bool
	start    int64 // of the log, when it was last watched
	backlog
}

// backlog describes the markers between two offsets, which await a pass.
type backlog struct {
	from, to        int64
	revision        plog.Revision
	oldest, noticed time.Time // the time of the first marker, and when the last was found; zero if there is none
	urgent          bool
}

// Step looks for new markers, and runs a pass if one is due. The records must be gone within maxLag.
func (p *Purger) Step(ctx context.Context, now time.Time, maxLag time.Duration) error {
	if from, revision := p.Log.ErasedOffset(), p.Log.Revision(); from != p.from || revision.Truncations != p.revision.Truncations {
		p.backlog = backlog{from: from, to: from, revision: revision}
	}
	if err := p.watch(ctx, now); err != nil {
		return err
	}
	if !p.noticed.IsZero() {
		quiet := now.Sub(p.noticed) >= gatherTime && now.Sub(p.lastPass) >= maxLag/2
		if !p.urgent && !quiet && now.Sub(p.oldest) < maxLag/2 {
			return nil
		}
		if err := p.pass(ctx); err != nil {
			return err
		}
		p.lastPass = now
	}
	p.Log.AdvanceErased(p.from, p.to, p.revision)
	p.backlog = backlog{from: p.to, to: p.to, revision: p.revision}
	return nil
}

func (p *Purger) watch(ctx context.Context, now time.Time) error {
	start := p.Log.StartOffset()
	emptied := p.watched && start > p.start && start == p.to // a standby may skip markers next
	p.start, p.watched = start, true
	if start > p.to || emptied { // the files may have the records of markers that were never seen
		p.urgent = p.urgent || p.to == 0 // a reset has forgotten which erasures were done
		p.to = start
		p.note(now, now)
	}
	for {
		set, next, err := p.erasures(ctx, p.to, math.MaxInt64)
		if err != nil {
			return err
		}
		p.to = next
		if set.Len() == 0 {
			return nil
		}
		p.note(time.UnixMilli(set.Oldest), now)
		p.urgent = p.urgent || set.Purge
		if set.Len() < record.MaxErasureKeys*64 { // otherwise the set may have been full
			return nil
		}
	}
}

func (p *Purger) note(marked, now time.Time) {
	if p.noticed.IsZero() || marked.Before(p.oldest) {
		p.oldest = marked
	}
	p.noticed = now
}

func (p *Purger) erasures(ctx context.Context, from, to int64) (*record.Erasures, int64, error) {
	return p.Replica.Erasures(ctx, max(from, p.Log.StartOffset()), to)
}

func (p *Purger) pass(ctx context.Context) error {
	if err := p.rewrite(ctx); err != nil {
		return err
	}
	return p.Wipe(ctx)
}

func (p *Purger) rewrite(ctx context.Context) error {
	select {
	case p.Slots <- struct{}{}:
		defer func() { <-p.Slots }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	for from := p.from; from < p.to; {
		set, next, err := p.erasures(ctx, from, p.to)
		if err == nil {
			err = p.Log.Erase(ctx, set, func(visit func(from, to int64)) error {
				return p.Replica.Suspects(ctx, set, p.Log.StartOffset(), next, visit)
			})
		}
		if err != nil {
			return err
		}
		if next == from { // the log was truncated, so the next Step starts again
			return plog.ErrUnstable
		}
		from = next
	}
	return nil
}
