package replica

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// A follower derives producers, idempotency keys and the fence from the batches that it copies. If the leader's
// log was trimmed or compacted, some of those batches are gone. The leader then sends its last snapshot of that
// state. The snapshot always covers the removed records (see updateRetentionLimit and trim), and no uncommitted
// ones. The follower resumes deriving the state when its log reaches the snapshot's offset.

// requiredState returns the offset of the snapshot that a follower fetching at from must install, or 0 if the
// batches suffice. last is the epoch of the follower's last batch, or -1 if it has none. The caller holds mu.
func (r *Replica) requiredState(from int64, last int32) int64 {
	saved := r.snap.saved
	begins := last < 0 && from > 0 && saved >= from
	compacted := r.st.Config().EverCompacted() && saved > from
	if begins || compacted {
		return saved
	}
	return 0
}

var errNoState = errors.New("no saved state can be read")

// SavedState returns the last snapshot of the producers, idempotency keys and fence, for a follower that
// needs it. If no snapshot is readable, it starts a new one and returns an error.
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

// TakeState installs the leader's snapshot of the producers, idempotency keys and fence, and makes it durable. A
// restart loses the snapshot only if it also loses the end of the log; the leader then sends the snapshot again.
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
		return nil // the local log is already past the snapshot's offset
	}
	r.opts.Logger.Info("taking the leader's saved state", "topic", r.opts.Topic,
		"partition", r.opts.ID.Partition, "offset", offset, "log_end", at, "epoch", epoch)
	// As a repair, the save cannot be overwritten by one of this replica's own snapshots.
	var unsaved error
	err = r.repair(epoch, func(context.Context) error {
		unsaved = r.log.SaveState(at, state)
		if unsaved == nil {
			r.setUnconfirmed(false)
		}
		return nil // a failed save has changed nothing, so the replica stays open
	})
	if unsaved != nil {
		return r.wrap("take the state of", unsaved)
	}
	return err
}

// emptyLog empties a log that ends where its leader's starts, so that they cannot be compared. An in-sync replica
// may be elected before the leader's snapshot arrives, so it keeps its own state until then. It is a repair.
func (r *Replica) emptyLog(ctx context.Context) error {
	return withStableWindow(func() error { return r.tryEmptyLog(ctx) })
}

func (r *Replica) tryEmptyLog(ctx context.Context) error {
	r.mu.Lock()
	end := r.log.EndOffset()
	keep := end > 0 && r.st.Complete() && r.st.HasDerived() && !r.st.Ahead() && r.log.FlushedOffset() == end
	r.unconfirmedState = keep
	var sn stateCopy
	if keep {
		sn = r.copyState()
		defer r.opts.Budget.release(sn.files)
	}
	r.mu.Unlock()
	if !keep {
		return r.log.Reset(ctx, end)
	}
	if err := r.encodeState(ctx, sn, true, func(state []byte) error { return r.log.SaveState(end, state) }); err != nil {
		return err
	}
	return r.log.Empty(ctx)
}

// dropUnconfirmedState precedes a response without a snapshot. A leader that has trimmed its log to this one's end would
// have sent one, unless its state there is empty.
func (r *Replica) dropUnconfirmedState(epoch int32, leaderStart int64) error {
	r.mu.Lock()
	drop := r.unconfirmedState && leaderStart >= r.log.EndOffset() && r.log.LastEpoch() < 0
	r.mu.Unlock()
	if !drop {
		return nil
	}
	return r.repair(epoch, func(ctx context.Context) error {
		r.setUnconfirmed(false)
		return r.log.Reset(ctx, r.log.EndOffset())
	})
}

func (r *Replica) setUnconfirmed(unconfirmed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unconfirmedState = unconfirmed
}

// After an unclean election, a snapshot from a former leader may describe lost records. It must be replaced on the disk
// before new records take their offsets, because a restart would load it and not replay those.

// saveEmptyState is the repair that replaces such a snapshot. It does not fail, so that a full disk cannot close the replica.
func (r *Replica) saveEmptyState(context.Context) error {
	end, empty := r.log.EndOffset(), partition.New(r.opts.Node, partition.DefaultConfig(), r.opts.Limits)
	if r.isStandby() && r.dropStatesBeyond(end) == nil { // After a cut, every replica must derive the state from its records.
		return nil
	}
	empty.ResetDerived(end)
	if err := r.log.SaveState(end, empty.Snapshot(r.earliest()).Encode()); err != nil {
		r.opts.Logger.Warn("partition state not saved", "topic", r.opts.Topic, "partition", r.opts.ID.Partition, "error", err)
	}
	return nil
}

// replaceLostState starts a new snapshot in the background, in case saveEmptyState could not. The caller holds mu.
func (r *Replica) replaceLostState() {
	r.replaceWindow(fileSet{})
	r.snap.saved = 0
	r.snapshotNow()
}

// dropStateBeforeLeading replaces a snapshot that is ahead of the log, if l elects this replica.
func (r *Replica) dropStateBeforeLeading(l *partition.Leadership) {
	r.mu.Lock()
	if !r.st.Ahead() || l.Leader != r.opts.Node || l.LeaderEpoch < r.st.LeaderEpoch() || r.repairing || r.down != nil || r.cut != nil {
		r.mu.Unlock()
		return
	}
	woken := r.beginRepair()
	r.mu.Unlock()
	woken.wake()
	_ = r.finishRepair(r.saveEmptyState) // requests report the error
}

// hasLostState reports whether a follower's next batch, h, shows that a snapshot received from a leader is invalid.
// That is so if the snapshot covers the batch's offsets, but the batch is from a later epoch. The caller holds mu.
func (r *Replica) hasLostState(h *record.Header) bool {
	return r.st.Ahead() && h.Count > 0 && h.LeaderEpoch > r.stateEpoch
}

// stateOffset returns the offset up to which an encoded snapshot covers the log.
func (r *Replica) stateOffset(state []byte) (int64, error) {
	st := partition.New(r.opts.Node, partition.DefaultConfig(), r.opts.Limits)
	if err := st.RestoreWith(state, nil); err != nil {
		return 0, err
	}
	return st.End(), nil
}

// truncate truncates the log. If a snapshot received from a leader covers offsets beyond the new end, an unclean
// election has lost committed records. The snapshot is then invalid, so the log is emptied, to be copied again.
func (r *Replica) truncate(ctx context.Context, to int64) error {
	if r.isStandby() {
		return r.truncateStandby(ctx, to)
	}
	if err := r.log.Truncate(ctx, to); err != nil {
		return err
	}
	end := r.log.EndOffset()
	if _, offset, err := r.lastState(end); err != nil || offset <= end {
		return err
	}
	return r.log.Reset(ctx, 0)
}

func (r *Replica) isStandby() bool {
	cfg := r.Config()
	return cfg.Mirrored && cfg.ReadOnly
}

// truncateStandby removes such a snapshot instead of the records: after a forced promotion, they cannot be copied again.
// The snapshot goes first, so that a crash cannot leave it behind.
func (r *Replica) truncateStandby(ctx context.Context, to int64) error {
	if err := r.dropStatesBeyond(to); err != nil {
		return err
	}
	if err := r.log.Truncate(ctx, to); err != nil {
		return err
	}
	return r.dropStatesBeyond(r.log.EndOffset()) // The log ends earlier if to is inside a batch.
}

func (r *Replica) dropStatesBeyond(end int64) error {
	for {
		savedAt, offset, err := r.lastState(end)
		if err != nil || offset <= end {
			return err
		}
		if err := r.log.DropStates(savedAt); err != nil {
			return err
		}
	}
}

// lastState finds the last snapshot that was saved up to end. It returns where that was saved, and the offset that it
// describes, which is higher if a leader has sent it. Both are 0 without a snapshot.
func (r *Replica) lastState(end int64) (savedAt, offset int64, _ error) {
	done := r.opts.Budget.beginLoad()
	savedAt, state, ok, err := r.log.LoadState(end)
	done()
	if err != nil || !ok {
		return 0, 0, err
	}
	offset, err = r.stateOffset(state)
	return savedAt, offset, err
}

// truncateFollower also empties the log if the truncation has removed the last snapshot, as after an unclean
// election. The batches that remain may not suffice, and only an empty log gets the leader's snapshot.
func (r *Replica) truncateFollower(ctx context.Context, to int64) error {
	r.mu.Lock()
	removes := r.snap.saved > to && !r.st.Mirrored() // the leader of a mirror's cut has lost its snapshot too
	r.mu.Unlock()
	if err := r.truncate(ctx, to); err != nil || !removes || r.log.StartOffset() == 0 {
		return err
	}
	done := r.opts.Budget.beginLoad()
	_, _, ok, err := r.log.LoadState(to)
	done()
	if err != nil || ok {
		return err
	}
	return r.log.Reset(ctx, 0)
}

// fillHoles inserts empty batches into the offset gaps that compaction has left, because a follower appends
// only contiguous batches. The result starts at offset from. Each inserted batch has the epoch of the batch
// after it. If batches is empty, the result fills the gap up to offset end, and its epoch is the argument last.
// next is the offset after the result.
func fillHoles(batches []byte, from, end int64, last int32) (_ []byte, next int64, _ error) {
	batches = clipHole(batches, from)
	next, whole := from, true
	for rest := batches; len(rest) > 0; {
		h, err := record.ParseHeader(rest)
		if err != nil {
			return nil, 0, err
		}
		if h.BaseOffset > next {
			whole = false
			break
		}
		next, rest = h.NextOffset(), rest[min(h.Size(), len(rest)):]
	}
	if whole && (len(batches) > 0 || from >= end) {
		return batches, next, nil
	}
	var out []byte
	next = from
	for rest := batches; len(rest) > 0; {
		batch, after, err := record.Split(rest)
		if err != nil {
			return nil, 0, fmt.Errorf("fill holes: %w", err)
		}
		h, err := record.ParseHeader(batch)
		if err != nil {
			return nil, 0, fmt.Errorf("fill holes: %w", err)
		}
		out = record.AppendHole(out, next, h.BaseOffset, h.LeaderEpoch)
		out = append(out, batch...)
		next, rest = h.NextOffset(), after
	}
	if len(batches) == 0 {
		out, next = record.AppendHole(out, next, end, last), end
	}
	return out, next, nil
}

// clipHole makes a first batch without records begin at offset from. Replicas merge their holes differently, so a
// follower's log can end inside a hole of its leader.
func clipHole(batches []byte, from int64) []byte {
	h, err := record.ParseHeader(batches)
	if err != nil || h.Count > 0 || h.BaseOffset >= from || h.Size() > len(batches) {
		return batches
	}
	appendHole := record.AppendHole
	if h.SourceGaps() {
		appendHole = record.AppendLost
	}
	return append(appendHole(nil, from, h.NextOffset(), h.LeaderEpoch), batches[h.Size():]...)
}
