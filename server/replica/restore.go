package replica

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// Point describes a log at one moment, for a backup.
type Point struct {
	LogStart, End int64
	LeaderEpoch   int32 // no batch below End has a later epoch
	// State is the encoded derived state (producers, idempotency keys, the fence) at End, or nil if it is
	// empty. After trimming or compaction, it cannot be rebuilt from the batches alone.
	State []byte
}

// Point returns the leader's current log end once it is committed, so the records below it are final.
func (r *Replica) Point(ctx context.Context) (p Point, err error) {
	err = withStableWindow(func() (err error) {
		p, err = r.tryPoint(ctx)
		return err
	})
	return p, err
}

func (r *Replica) tryPoint(ctx context.Context) (Point, error) {
	r.mu.Lock()
	if err := r.checkLeader(); err != nil {
		r.mu.Unlock()
		return Point{}, r.wrap("find the end of", err)
	}
	r.seal() // End must be a batch boundary
	p := Point{LogStart: r.offsets().LogStart, End: r.st.End(), LeaderEpoch: r.st.LeaderEpoch()}
	var sn stateCopy
	if r.st.HasDerived() {
		sn = r.copyState()
		defer r.opts.Budget.release(sn.files)
	}
	var g *gate
	var passed <-chan struct{} = closedChan
	if p.End > r.st.HighWatermark() {
		g = r.gateAt(p.End)
		passed = g.committedCh()
	}
	r.mu.Unlock()
	if !wake.Wait(ctx, passed) {
		return Point{}, r.wrap("find the end of", context.Cause(ctx))
	}
	if g != nil && g.commitErr != nil {
		return Point{}, r.wrap("find the end of", fmt.Errorf("%w: %v", partition.ErrNotLeader, g.commitErr))
	}
	if sn.Snapshot == nil {
		return p, nil
	}
	if err := r.encodeState(ctx, sn, false, func(state []byte) error { p.State = state; return nil }); err != nil {
		return Point{}, r.wrap("copy the state of", err)
	}
	return p, nil
}

// checkLeader returns nil if the replica is open and leads. The caller holds mu.
func (r *Replica) checkLeader() error {
	if r.down != nil {
		return r.down
	}
	return r.st.Leading(r.st.LeaderEpoch())
}

// BeginRestore prepares an empty log to receive a backup's batches from offset start, and installs the backup's
// state, which may be nil. It returns the log end. A repeated call keeps the log, so an interrupted restore can
// resume there. The partition must be in the given epoch and have no leader. Otherwise the error is
// partition.ErrStaleLeaderEpoch or ErrUnknownLeaderEpoch.
func (r *Replica) BeginRestore(ctx context.Context, epoch int32, start int64, state []byte) (end int64, err error) {
	if end, err = r.restoreEnd(epoch); err != nil {
		return 0, err
	}
	switch {
	case end > 0 && end < start:
		return 0, r.wrap("restore", &partition.OffsetConflictError{Expected: start, Current: end})
	case end < start:
		if err := r.repair(epoch, func(ctx context.Context) error { return r.log.Reset(ctx, start) }); err != nil {
			return 0, err
		}
	}
	if len(state) > 0 {
		if err := r.TakeState(ctx, epoch, state); err != nil {
			return 0, err
		}
	}
	return r.restoreEnd(epoch)
}

// Restore appends a backup's batches as Follow does, and returns the log end once they are synced. It
// skips batches that the log already has, and returns a partition.OffsetConflictError if they start beyond
// its end.
func (r *Replica) Restore(ctx context.Context, epoch int32, batches []byte) (end int64, err error) {
	if err := r.noteCopied(batches); err != nil {
		return 0, err
	}
	if end, err = r.restoreEnd(epoch); err != nil {
		return 0, err
	}
	if h, err := record.ParseHeader(batches); err != nil {
		return 0, r.wrap("restore", err)
	} else if h.BaseOffset > end {
		return 0, r.wrap("restore", &partition.OffsetConflictError{Expected: h.BaseOffset, Current: end})
	}
	// Pass no high watermark, so that nothing is compacted or deleted before a leader is elected.
	if err := r.Follow(ctx, epoch, partition.FetchAnswer{}, batches); err != nil {
		return 0, err
	}
	r.mu.Lock()
	end = r.log.EndOffset()
	var g *gate
	var synced <-chan struct{} = closedChan
	if end > r.st.FlushedEnd() {
		g = r.gates.at(end)
		synced = g.flushedCh()
	}
	r.mu.Unlock()
	if !wake.Wait(ctx, synced) {
		return 0, r.wrap("restore", fmt.Errorf("%w: %v", partition.ErrOutcomeUnknown, context.Cause(ctx)))
	}
	if g != nil && g.flushErr != nil {
		return 0, r.wrap("restore", fmt.Errorf("%w: %v", partition.ErrOutcomeUnknown, g.flushErr))
	}
	return end, nil
}

// TrimRestored deletes the local records that are in tiered storage, while the partition is being restored.
func (r *Replica) TrimRestored(ctx context.Context, epoch int32) error {
	if _, err := r.restoreEnd(epoch); err != nil {
		return err
	}
	remote, _ := r.Remote()
	before := min(remote.End(), r.log.FlushedOffset())
	if before <= r.log.StartOffset() {
		return nil
	}
	// Restored batches are final, so the snapshot does not wait for a high watermark.
	err := withStableWindow(func() error {
		r.mu.Lock()
		if !r.st.HasDerived() || r.snap.saved >= before {
			r.mu.Unlock()
			return nil
		}
		sn := r.copyState()
		r.mu.Unlock()
		defer r.opts.Budget.release(sn.files)
		return r.saveCopy(ctx, sn)
	})
	if err != nil {
		return r.wrap("restore", err)
	}
	return r.trim(ctx, before)
}

// restoreEnd returns the log end, after checking that the partition is in epoch and has no leader.
func (r *Replica) restoreEnd(epoch int32) (int64, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := r.checkFollower(epoch)
	if err == nil && r.st.Leader() != 0 {
		err = partition.ErrStaleLeaderEpoch
	}
	if err != nil {
		return 0, r.wrap("restore", err)
	}
	return r.log.EndOffset(), nil
}
