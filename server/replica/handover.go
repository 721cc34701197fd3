package replica

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// A follower derives producers, idempotency keys and the fence from the batches that it copies. If the
// leader's log was trimmed or compacted, some of those batches are gone, so the leader sends its last
// saved state instead. That state covers every removed record (see updateRetentionLimit and trim) and only
// committed ones. It takes effect when the follower's log reaches its offset.

// requiredState returns the offset of the saved state that a follower fetching at from needs, or 0 if the
// batches suffice. last is the epoch of its last batch, or -1 if it has none. The caller holds mu.
func (r *Replica) requiredState(from int64, last int32) int64 {
	saved := r.snap.saved
	begins := last < 0 && from > 0 && saved >= from
	compacted := r.st.Config().Compact && saved > from
	if begins || compacted {
		return saved
	}
	return 0
}

// errNoState means that the leader has no readable saved state.
var errNoState = errors.New("no saved state can be read")

// SavedState returns the last saved state, for a follower that needs it. If no state is readable, it
// starts a new snapshot and returns an error.
func (r *Replica) SavedState() ([]byte, error) {
	_, state, ok, err := r.log.LoadState(math.MaxInt64)
	if err == nil && !ok {
		err = errNoState
		r.mu.Lock()
		r.snapshotNow()
		r.mu.Unlock()
	}
	if err != nil {
		return nil, r.wrap("hand over the state of", err)
	}
	return state, nil
}

// TakeState adopts the leader's saved state, which is durable on return. A restart loses it only together
// with the end of the log, and the follower then receives it again.
func (r *Replica) TakeState(_ context.Context, epoch int32, state []byte) error {
	offset, err := r.stateOffset(state)
	if err != nil {
		return r.wrap("take the state of", err)
	}
	r.mu.Lock()
	err = r.checkFollower(epoch)
	at := r.log.FlushedOffset()
	if err == nil && offset >= at {
		r.stateEpoch = epoch
	}
	r.mu.Unlock()
	if err != nil {
		return r.wrap("take the state of", err)
	}
	if offset < at {
		return nil // the local log is already past that state
	}
	r.opts.Logger.Info("taking the leader's saved state", "topic", r.opts.Topic,
		"partition", r.opts.ID.Partition, "offset", offset, "log_end", at, "epoch", epoch)
	// The state covers only committed records, so it stays valid if the leader changes during the save.
	if err := r.log.SaveState(at, state); err != nil {
		return r.wrap("take the state of", err)
	}
	return r.repair(epoch, func(context.Context) error { return nil })
}

// replaceLostState replaces a saved state that describes records lost in an unclean election. Neither a
// follower nor a restart may use that state. The caller holds mu.
func (r *Replica) replaceLostState() {
	r.snap.saved = 0
	r.snapshotNow()
}

// checkTakenState runs before a follower appends a batch. Records of a later epoch at offsets that the
// adopted state covers prove an unclean election, so the follower discards the state, as its leader has.
// The caller holds mu.
func (r *Replica) checkTakenState(h *record.Header) {
	if r.st.Ahead() && h.Count > 0 && h.LeaderEpoch > r.stateEpoch {
		r.st.ForgetAhead()
		r.replaceLostState()
	}
}

// stateOffset returns the offset up to which a saved state covers the log.
func (r *Replica) stateOffset(state []byte) (int64, error) {
	st := partition.New(r.opts.Node, partition.DefaultConfig(), r.opts.Limits)
	if err := st.Restore(state); err != nil {
		return 0, err
	}
	return st.End(), nil
}

// truncate truncates the log. If a state adopted from a leader covers offsets beyond the new end, an
// unclean election has lost committed records. The state is then invalid, so the log is emptied and copied
// again.
func (r *Replica) truncate(ctx context.Context, to int64) error {
	if err := r.log.Truncate(ctx, to); err != nil {
		return err
	}
	end := r.log.EndOffset()
	_, state, ok, err := r.log.LoadState(end)
	if err != nil || !ok {
		return err
	}
	if offset, err := r.stateOffset(state); err != nil || offset <= end {
		return err
	}
	return r.log.Reset(ctx, 0)
}

// fillHoles fills the offset gaps that compaction has left, starting at from, with empty batches, because
// a follower appends only contiguous batches. Each filler has the epoch of the batch after it. If batches
// is empty, the gap extends to end and has the epoch last.
func fillHoles(batches []byte, from, end int64, last int32) ([]byte, error) {
	next, whole := from, true
	for rest := batches; len(rest) > 0; {
		h, err := record.ParseHeader(rest)
		if err != nil {
			return nil, err
		}
		if h.BaseOffset > next {
			whole = false
			break
		}
		next, rest = h.NextOffset(), rest[min(h.Size(), len(rest)):]
	}
	if whole && (len(batches) > 0 || from >= end) {
		return batches, nil
	}
	var out []byte
	next = from
	for rest := batches; len(rest) > 0; {
		batch, after, err := record.Split(rest)
		if err != nil {
			return nil, fmt.Errorf("fill holes: %w", err)
		}
		h, err := record.ParseHeader(batch)
		if err != nil {
			return nil, fmt.Errorf("fill holes: %w", err)
		}
		out = record.AppendHole(out, next, h.BaseOffset, h.LeaderEpoch)
		out = append(out, batch...)
		next, rest = h.NextOffset(), after
	}
	if len(batches) == 0 {
		out = record.AppendHole(out, next, end, last)
	}
	return out, nil
}
