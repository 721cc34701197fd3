package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// minFinalSnapshotBytes is how much must have been appended since the last snapshot for Close to save a
// new one. Replaying less than this is faster than saving.
const minFinalSnapshotBytes = 1 << 20

// snapshots tracks the snapshots of the producers, idempotency keys and fence, and the deletions that wait for them.
type snapshots struct {
	saved          int64 // the offset of the last saved snapshot, or 0
	retentionLimit int64 // the high watermark last passed to log.SetCommitted
	stable         int64 // the last stable offset last passed to log.SetCommitted
	bytesSince     int64 // bytes appended since the last snapshot
	running        bool  // snapshotAndTrim is running
	pendingTrim    int64 // the offset to trim to after the next snapshot, or 0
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

// derive rebuilds the producers, idempotency keys and fence from the last snapshot and the batches after
// it. It also returns the snapshot's offset, or 0 if there is none, and the number of bytes replayed.
func (r *Replica) derive(ctx context.Context) (st *partition.State, saved, bytesSince int64, err error) {
	for {
		start := r.log.StartOffset()
		st, saved, bytesSince, err = r.deriveFrom(ctx, start)
		// Retention may delete records before the replay has read them. It removes nothing that the state depends
		// on (see updateRetentionLimit), so retrying from the new start gives the same state.
		if !errors.Is(err, plog.ErrTrimmed) || r.log.StartOffset() <= start {
			return st, saved, bytesSince, err
		}
	}
}

func (r *Replica) deriveFrom(ctx context.Context, start int64) (st *partition.State, saved, bytesSince int64, err error) {
	st = partition.New(r.opts.Node, r.opts.Config, r.opts.Limits)
	end := r.log.EndOffset()
	from, state, ok, err := r.log.LoadState(end)
	if err != nil {
		return nil, 0, 0, fmt.Errorf("load state: %w", err)
	}
	if ok {
		// A snapshot received from a leader may cover offsets that this log has not reached yet.
		if err = st.Restore(state); err == nil && st.End() < from {
			err = fmt.Errorf("%w: snapshot of offset %d, saved as %d", partition.ErrSnapshot, st.End(), from)
		}
		if err != nil {
			return nil, 0, 0, fmt.Errorf("state at %d: %w", from, err)
		}
		saved = st.End()
	} else {
		st.ResetDerived(start)
	}
	now := r.latest()
	var reader record.Reader
	err = r.log.Scan(ctx, min(max(start, saved), end), func(batch []byte, h record.Header) error {
		bytesSince += int64(len(batch))
		return st.Replay(now, batch, &h, &reader, r.opts.MaxDecompressed)
	})
	if err != nil {
		return nil, 0, 0, fmt.Errorf("replay from %d: %w", max(start, saved), err)
	}
	st.Replayed(end)
	return st, saved, bytesSince, nil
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
	if r.snap.running || r.down != nil {
		r.mu.Unlock()
		return
	}
	r.snap.running = true
	r.wg.Add(1)
	r.mu.Unlock()
	r.snapshotAndTrim()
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
	r.mu.Lock()
	if r.st.Ahead() { // a snapshot received from the leader is newer, and already saved
		r.mu.Unlock()
		return nil
	}
	r.seal() // a snapshot must end at a batch boundary
	sn := r.st.Snapshot(r.earliest())
	r.snap.bytesSince = 0
	r.snap.stopTimer()
	var g *gate
	var passed <-chan struct{} = closedChan
	if sn.Offset() > r.st.HighWatermark() {
		g = r.gateAt(sn.Offset())
		passed = g.committedCh()
	}
	r.mu.Unlock()

	state := sn.Encode()
	if !wake.Wait(ctx, passed) {
		return context.Cause(ctx)
	}
	if g != nil && g.commitErr != nil {
		return fmt.Errorf("%w: %v", partition.ErrNotLeader, g.commitErr)
	}
	return r.save(sn.Offset(), state)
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
func (r *Replica) finalSnapshot() error {
	r.mu.Lock()
	if r.st.HighWatermark() < r.st.End() || r.snap.bytesSince < minFinalSnapshotBytes || r.st.Ahead() {
		r.mu.Unlock()
		return nil
	}
	sn := r.st.Snapshot(r.earliest())
	r.snap.bytesSince = 0
	r.mu.Unlock()
	return r.save(sn.Offset(), sn.Encode())
}
