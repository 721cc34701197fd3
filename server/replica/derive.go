package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// derived is the state that a log's last snapshot and the batches after it yield.
type derived struct {
	st         *partition.State
	files      fileSet // the retained files with the entries that st has spilled
	saved      int64   // the snapshot's offset, or 0 if there is none
	bytesSince int64   // the bytes replayed
	spillErr   error   // the entries after a failed spill stay in memory, so that a full disk can still be trimmed
}

// derive rebuilds the producers, idempotency keys and fence.
func (r *Replica) derive(ctx context.Context) (derived, error) {
	for {
		start := r.log.StartOffset()
		d := derived{st: partition.New(r.opts.Node, r.opts.Config, r.opts.Limits)}
		err := r.deriveFrom(ctx, &d, start)
		if err == nil {
			return d, nil
		}
		r.opts.Budget.release(d.files)
		// Retention may delete records before the replay has read them. It removes nothing that the state depends
		// on (see updateRetentionLimit), so retrying from the new start gives the same state.
		if !errors.Is(err, plog.ErrTrimmed) || r.log.StartOffset() <= start {
			return derived{}, err
		}
	}
}

func (r *Replica) deriveFrom(ctx context.Context, d *derived, start int64) error {
	d.st.ResetDerived(start)
	done := r.opts.Budget.beginLoad()
	if b := r.opts.Budget; b != nil {
		b.replays.Add(1)
		defer b.replays.Add(-1)
	}
	end := r.log.EndOffset()
	err := r.loadSnapshot(d, end)
	done()
	if err != nil {
		return err
	}
	now := r.latest()
	var reader record.Reader
	var unknown error // of skipped damage that may have had any batches
	for at := min(max(start, d.saved), end); ; {
		err = r.log.Scan(ctx, at, func(batch []byte, h record.Header) error {
			at = h.NextOffset()
			d.bytesSince += int64(len(batch))
			defer r.spillDerived(d)
			return d.st.Replay(now, batch, &h, &reader, r.opts.MaxDecompressed)
		})
		open := len(d.st.OpenTransactions(1)) > 0
		if err == nil && open {
			err = unknown // the transaction may have begun there
		}
		if err == nil {
			d.st.Replayed(end)
			return nil
		}
		damage, ok := r.skippable(at, err)
		if !ok || open && damage.MayHaveMarkers() {
			return fmt.Errorf("replay from %d: %w", max(start, d.saved), err)
		} else if damage.MayHaveMarkers() {
			unknown = err
		}
		at = damage.To
	}
}

// skippable returns the damage that a replay may leave out after a read at an offset has failed.
func (r *Replica) skippable(at int64, err error) (plog.Damage, bool) {
	if errors.Is(err, plog.ErrCorrupt) && r.opts.Skippable != nil {
		for _, d := range r.opts.Skippable() {
			if d.From <= at && at < d.To {
				return d, true
			}
		}
	}
	return plog.Damage{}, false
}

func (r *Replica) loadSnapshot(d *derived, end int64) error {
	from, state, ok, err := r.log.LoadState(end)
	if err != nil {
		return fmt.Errorf("load state: %w", err)
	}
	if !ok {
		return nil
	}
	err = d.st.RestoreWith(state, func() { r.spillDerived(d) })
	// A snapshot received from a leader may cover offsets that this log has not reached yet.
	if err == nil && d.st.End() < from {
		err = fmt.Errorf("%w: snapshot of offset %d, saved as %d", partition.ErrSnapshot, d.st.End(), from)
	}
	if err != nil {
		return fmt.Errorf("state at %d: %w", from, err)
	}
	d.saved = d.st.End()
	return nil
}

// spillDerived keeps a state that is being derived within its share of the budget.
func (r *Replica) spillDerived(d *derived) {
	b := r.opts.Budget
	if b == nil || d.spillErr != nil || d.st.IdempotencyBytes() <= b.replayLimit() {
		return
	}
	sp := d.st.BeginSpill()
	var files fileSet
	files, d.spillErr = b.extend(d.files, sp)
	if d.spillErr != nil {
		return // the budget tries again once the replica uses the state, and logs the error
	}
	b.release(d.files)
	b.removeUnused()
	d.files = files
	d.st.EndSpill(sp)
	d.st.SetSpilled(files.summary())
}
