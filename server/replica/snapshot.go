package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// minFinalSnapshotBytes is how much must have been appended since the last snapshot for Close to save a
// new one. Replaying less than this is faster than saving.
const minFinalSnapshotBytes = 1 << 20

// closeReserve is the time before the deadline of Close from which no snapshot of a spilled window starts. Those
// snapshots take turns, and many of them would leave no time for the rest of a shutdown.
const closeReserve = 5 * time.Second

// snapshots tracks the snapshots of the producers, idempotency keys and fence, and the deletions that wait for them.
type snapshots struct {
	saved          int64 // the offset of the last saved snapshot, or 0
	retentionLimit int64 // the high watermark last passed to log.SetCommitted
	stable         int64 // the last stable offset last passed to log.SetCommitted
	bytesSince     int64 // bytes appended since the last snapshot
	running        bool  // snapshotAndTrim is running
	pendingTrim    int64 // the offset to trim to after the next snapshot, or 0
	postponed      int   // intervals by which the timed snapshot is overdue
	timer          *time.Timer
	nextSave       chan struct{} // is closed when a snapshot is saved; nil if nobody waits
	// leaderStart is the last trim that this follower learned of: the leader's log start offset and epoch. If this
	// replica is elected before it has trimmed its own log, it still hides the records below that offset.
	leaderStart partition.EpochEnd
}

func (s *snapshots) stopTimer() {
	if s.timer != nil {
		s.timer.Stop()
		s.timer = nil
	}
}

// snapshotNow starts a snapshot in the background, unless one is running. The caller holds mu.
func (r *Replica) snapshotNow() {
	if r.snap.running || r.down != nil {
		return
	}
	r.snap.running = true
	r.wg.Add(1)
	r.opts.Go(r.snapshotAndTrim)
}

// SaveSnapshot saves a snapshot now if the last one is outdated and so holds back retention and compaction.
func (r *Replica) SaveSnapshot(ctx context.Context) error {
	r.mu.Lock()
	due := r.down == nil && r.snap.saved < r.st.End() && r.st.HasDerived()
	if due {
		r.wg.Add(1) // holding mu with down == nil guarantees that Close is not waiting yet
		defer r.wg.Done()
	}
	r.mu.Unlock()
	if !due {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	return r.snapshot(ctx)
}

var _ plog.Snapshotter = (*Replica)(nil)

// RequestSnapshot implements plog.Snapshotter.
func (r *Replica) RequestSnapshot() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.down != nil || r.repairing || r.snap.retentionLimit >= r.st.HighWatermark() {
		return nil
	}
	if r.snap.nextSave == nil {
		r.snap.nextSave = make(chan struct{})
	}
	r.snapshotNow()
	return r.snap.nextSave
}

// timedSnapshot saves a snapshot when SnapshotInterval has elapsed. It runs on the timer's goroutine.
func (r *Replica) timedSnapshot() {
	r.mu.Lock()
	r.snap.timer = nil
	if r.snap.running || r.down != nil || r.postponeSnapshot() {
		r.mu.Unlock()
		return
	}
	r.snap.running = true
	r.wg.Add(1)
	r.mu.Unlock()
	r.snapshotAndTrim()
}

// postponeSnapshot restarts the timer if a snapshot would rewrite a large window to spare a restart a short replay.
// Retention and compaction do not depend on the timer; see RequestSnapshot. The caller holds mu.
func (r *Replica) postponeSnapshot() bool {
	const maxIntervals = 12
	if r.snap.bytesSince >= minFinalSnapshotBytes || r.window.files.size() < minFinalSnapshotBytes || r.snap.postponed+1 >= maxIntervals {
		return false
	}
	r.snap.postponed++
	r.snapshotIfDue()
	return true
}

// snapshotAndTrim saves a snapshot, and then performs the trims that were waiting for it.
func (r *Replica) snapshotAndTrim() {
	defer r.wg.Done()
	err := r.snapshot(r.ctx)
	for to := int64(0); err == nil && r.nextTrim(&to); {
		err = r.trim(r.ctx, to) // takes another snapshot if the last one is too old
		r.notifyAll()
	}
	if err == nil {
		return
	}
	r.mu.Lock()
	r.snap.running = false
	r.mu.Unlock()
	if r.ctx.Err() == nil && !errors.Is(err, partition.ErrNotLeader) {
		r.opts.Logger.Warn("partition state not saved",
			"topic", r.opts.Topic, "partition", r.opts.ID.Partition, "error", err)
	}
}

// nextTrim moves the pending trim offset to *to, and reports whether that trim is still needed. If not, it
// clears snap.running, so that the next snapshot can start.
func (r *Replica) nextTrim(to *int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	*to, r.snap.pendingTrim = r.snap.pendingTrim, 0
	r.snap.running = *to > r.log.StartOffset() && r.down == nil && !r.repairing
	return r.snap.running
}

// snapshot copies the producers, idempotency keys and fence, waits until the log end is committed, and saves the copy.
func (r *Replica) snapshot(ctx context.Context) error {
	return withStableWindow(func() error { return r.trySnapshot(ctx) })
}

func (r *Replica) trySnapshot(ctx context.Context) error {
	r.mu.Lock()
	if r.st.Ahead() { // a snapshot received from the leader is newer, and already saved
		r.mu.Unlock()
		return nil
	}
	r.seal() // a snapshot must end at a batch boundary
	sn := r.copyState()
	defer r.opts.Budget.release(sn.files)
	r.snap.bytesSince, r.snap.postponed = 0, 0
	r.snap.stopTimer()
	var g *gate
	var passed <-chan struct{} = closedChan
	if sn.Offset() > r.st.HighWatermark() {
		g = r.gateAt(sn.Offset())
		passed = g.committedCh()
	}
	r.mu.Unlock()

	if !wake.Wait(ctx, passed) {
		return context.Cause(ctx)
	}
	if g != nil && g.commitErr != nil {
		return fmt.Errorf("%w: %v", partition.ErrNotLeader, g.commitErr)
	}
	return r.saveCopy(ctx, sn)
}

// saveCopy saves nothing once a repair has begun, because that may save a newer snapshot or change the log.
func (r *Replica) saveCopy(ctx context.Context, sn stateCopy) error {
	return r.encodeState(ctx, sn, false, func(state []byte) error {
		r.saveMu.Lock()
		defer r.saveMu.Unlock()
		r.mu.Lock()
		repairing, replaced := r.repairing, r.window != sn.window
		r.mu.Unlock()
		switch {
		case repairing:
			return fmt.Errorf("%w: %w", partition.ErrNotLeader, errRepair)
		case replaced:
			return errWindowChanged
		}
		return r.save(sn.Offset(), state)
	})
}

// awaitSave waits for a saveCopy that has passed its checks.
func (r *Replica) awaitSave() {
	r.saveMu.Lock()
	defer r.saveMu.Unlock()
}

func (r *Replica) save(offset int64, state []byte) error {
	if err := r.log.SaveState(offset, state); err != nil {
		return fmt.Errorf("save state at %d: %w", offset, err)
	}
	r.mu.Lock()
	r.snap.saved = max(r.snap.saved, offset)
	r.updateRetentionLimit()
	if r.snap.nextSave != nil {
		close(r.snap.nextSave)
		r.snap.nextSave = nil
	}
	r.mu.Unlock()
	return nil
}

// finalSnapshot saves a snapshot during Close, if the whole log is committed and replaying it would be slow.
func (r *Replica) finalSnapshot(ctx context.Context) error {
	r.mu.Lock()
	if r.st.HighWatermark() < r.st.End() || r.snap.bytesSince < minFinalSnapshotBytes || r.st.Ahead() {
		r.mu.Unlock()
		return nil
	}
	sn := r.copyState()
	defer r.opts.Budget.release(sn.files)
	r.snap.bytesSince = 0
	r.mu.Unlock()
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-closeReserve))
		defer cancel()
	}
	err := r.saveCopy(ctx, sn)
	if errors.Is(err, errNotRebuilt) || errors.Is(err, errWindowChanged) || errors.Is(err, errRepair) || errors.Is(err, context.DeadlineExceeded) {
		return nil // the next Open replays the log instead
	}
	return err
}
