package read

import (
	"context"
	"errors"
	"time"

	"github.com/chroniklog/chronik/api/internal/budget"
)

// afterFirstMatch is how long the page of a search continues after its first match.
const afterFirstMatch = 2 * time.Second

// PageSink is a Sink that may buffer its output.
type PageSink interface {
	Sink
	// EndRound is called between rounds, when a search holds no CPU slot, so it may block
	// on the client. It returns false if the sink has failed.
	EndRound() bool
	// Idle is called before a wait for records.
	Idle()
}

// ReadPage delivers what is available, up to the limits. If that is nothing, or less than
// MinBytes, it waits for more for up to Options.Wait. Records may precede an error.
func (r *Reader) ReadPage(ctx context.Context, to PageSink) error {
	if err := r.awaitPage(ctx, to); err != nil || ctx.Err() != nil {
		return err
	}
	return r.findPassedErasures(ctx)
}

func (r *Reader) awaitPage(ctx context.Context, to PageSink) error {
	deadline := r.engine.Now().Add(r.opts.Wait)
	for {
		if complete, err := r.fillPage(ctx, to); complete || err != nil || r.Done() || r.Closed() {
			return err
		}
		to.Idle()
		if readable, err := r.Await(ctx, deadline.Sub(r.engine.Now())); !readable || err != nil {
			return err
		}
	}
}

// fillPage delivers records until the page is full or all partitions are exhausted. complete
// is false if the page should wait for more. turn.go explains which partitions it reads.
func (r *Reader) fillPage(ctx context.Context, to PageSink) (complete bool, err error) {
	r.paged, r.resumable = true, r.search == nil
	for i := range r.parts {
		r.parts[i].exhausted = r.caughtUp(i)
	}
	stop := r.engine.Now().Add(r.engine.Scans.pageTime)
	for fair := (fairShare{}); !r.Full(); {
		if ctx.Err() != nil {
			return true, nil
		}
		if r.sharesPage() {
			r.roundEnd = r.recordsLeft - fair.next(r.recordsLeft, r.activePartitions())
		}
		if r.keys != nil {
			r.keys.perFetch = int(r.recordsLeft) + keysReadAhead
		}
		selective, size, hadRecords := r.search != nil || r.merge != nil, FetchBytes, r.hasDelivered()
		if !selective { // everything that is fetched is delivered
			size = r.fetchSize()
		}
		index, n, err := r.round(ctx, size, to)
		switch {
		case err != nil && n == 0 && r.group != nil && !errors.Is(err, budget.ErrFull):
			r.group.tolerate(&r.parts[index], err)
			continue
		case err != nil:
			return false, err
		case n == 0 && !r.progressed:
			return r.hasDelivered() && r.opts.MaxBytes-r.bytesLeft >= r.opts.MinBytes, nil
		case !to.EndRound():
			return true, nil
		case !selective:
			continue
		}
		now := r.engine.Now()
		if n > 0 && !hadRecords {
			stop = now.Add(afterFirstMatch)
		}
		if r.search != nil && !now.Before(stop) || r.engine.Draining() {
			return true, nil
		}
		if r.recordsLeft <= 0 && r.keys != nil {
			return true, r.skipToNextKey(ctx)
		}
	}
	return true, nil
}

func (r *Reader) hasDelivered() bool { return r.recordsLeft < r.opts.MaxRecords }
