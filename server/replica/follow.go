package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// errRepair fails the callers that wait for a follower's log when that log is truncated.
var errRepair = errors.New("the log was truncated to match the leader")

// ErrGap means that the leader's batches do not start at the end of this log.
var ErrGap = errors.New("batches do not follow the end of the log")

// Position is where a follower's log ends.
type Position struct {
	LeaderEpoch int32
	Offset      int64 // the log end, including unsynced batches; the next offset to fetch
	Flushed     int64 // the end of the synced batches
	LastEpoch   int32 // the leader epoch of the last batch, or -1 if there is none
}

// Position returns where this follower's log ends. ok is false if there is nothing to fetch: the replica
// is closed, its log is being truncated or reset, this node is the leader, or there is no leader.
func (r *Replica) Position() (p Position, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.down != nil || r.repairing || r.st.Role() != partition.RoleFollower || r.st.Leader() == 0 {
		return Position{}, false
	}
	return Position{
		LeaderEpoch: r.st.LeaderEpoch(), Offset: r.log.EndOffset(),
		Flushed: r.log.FlushedOffset(), LastEpoch: r.log.LastEpoch(),
	}, true
}

// LiveSyncTime returns the typical time of a sync on this node, or 0 if a catch-up has no other writes to delay.
func (r *Replica) LiveSyncTime() time.Duration { return r.log.LiveSyncTime() }

// Follow appends the leader's batches, which it may retain, and adopts the leader's high watermark and log
// start. It blocks while too many bytes are unsynced. If a batch fails, those before it stay appended. The
// error is then partition.ErrStaleLeaderEpoch, ErrUnknownLeaderEpoch, ErrGap or that of a corrupt batch. With
// ErrDiskFull no batch is appended, but the log is still trimmed to the leader's log start.
func (r *Replica) Follow(ctx context.Context, epoch int32, a partition.FetchAnswer, batches []byte) error {
	if len(batches) > 0 && r.store.DiskExhausted() {
		return cmp.Or(r.Follow(ctx, epoch, a, nil), r.wrap("follow", partition.ErrDiskFull))
	}
	if err := r.dropUnconfirmedState(epoch, a.LogStart); err != nil {
		return err
	}
	r.log.ExpectBacklog(a.HighWatermark)
	for rest := batches; len(rest) > 0; {
		var (
			batch []byte
			err   error
		)
		if batch, rest, err = record.Split(rest); err == nil {
			err = record.CheckCRC(batch)
		}
		if err == nil {
			err = r.followBatch(ctx, epoch, batch)
		}
		if err != nil {
			return r.wrap("follow", err)
		}
	}
	r.mu.Lock()
	err := r.checkFollower(epoch)
	var woken wakeups
	moved := false
	if err == nil {
		moved = r.st.Followed(&a)
		woken = r.afterAdvance(moved)
	}
	trim := err == nil && a.LogStart > r.log.StartOffset() && a.LogStart <= r.log.EndOffset()
	if trim {
		r.snap.leaderStart = partition.EpochEnd{Epoch: epoch, End: a.LogStart}
	}
	if trim && (a.LogStart > r.st.HighWatermark() || r.snap.saved < a.LogStart && r.st.HasDerived()) {
		// The records to trim are not yet committed here, or not yet covered by a snapshot. An idle leader will not send
		// its log start again, so schedule the trim: it runs after a background snapshot, which waits for the commit.
		trim = false
		r.snap.pendingTrim = a.LogStart
		r.snapshotNow()
	}
	r.mu.Unlock()
	woken.wake()
	if err != nil {
		return r.wrap("follow", err)
	}
	if trim {
		err = r.trim(ctx, a.LogStart)
	}
	if moved || trim {
		r.notifyAll()
	}
	return err
}

func (r *Replica) checkFollower(epoch int32) error {
	if r.down != nil {
		return r.down
	}
	if r.repairing {
		return partition.ErrStaleLeaderEpoch
	}
	return r.st.Following(epoch)
}

func (r *Replica) followBatch(ctx context.Context, epoch int32, batch []byte) error {
	h, err := record.ParseHeader(batch)
	if err != nil {
		return err
	}
	var reader record.Reader
	now := r.latest()
	if partition.Marked(&h) {
		if err := r.opts.Budget.makeRoom(r); err != nil {
			return err
		}
	}
	for replaced := false; ; {
		r.mu.Lock()
		if partition.Marked(&h) {
			_, err = r.recall(now, partition.Query{})
		}
		if err := cmp.Or(r.checkFollower(epoch), err); err != nil {
			r.mu.Unlock()
			return err
		}
		end := r.log.EndOffset()
		if h.NextOffset() <= end { // the log already has this batch
			r.mu.Unlock()
			return nil
		}
		if h.BaseOffset != end {
			r.mu.Unlock()
			return fmt.Errorf("%w: batch at %d, the log ends at %d", ErrGap, h.BaseOffset, end)
		}
		if r.staged > 0 && r.staged+int64(len(batch)) > r.opts.StagedBytes {
			synced := r.gates.at(end).flushedCh()
			r.mu.Unlock()
			select {
			case <-synced:
				continue
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
		if r.hasLostState(&h) && !replaced {
			r.mu.Unlock()
			if err := r.repair(epoch, r.saveEmptyState); err != nil {
				return err
			}
			replaced = true
			continue
		} else if r.hasLostState(&h) {
			r.st.ForgetAhead()
			r.replaceLostState()
		}
		err := r.st.Replay(now, batch, &h, &reader, r.opts.MaxDecompressed)
		if err == nil {
			r.append(batch, &gate{})
		}
		first := err == nil && r.setDirty()
		r.mu.Unlock()
		if first {
			r.log.MarkDirty()
		}
		r.notifyWatchers()
		return err
	}
}

// Diverged truncates the log to where it diverges from the leader's. d is the last epoch that both logs
// may share, with its end offset on the leader. The follower then fetches from its new Position.
func (r *Replica) Diverged(_ context.Context, epoch int32, d partition.EpochEnd) error {
	return r.repair(epoch, func(ctx context.Context) error {
		end := r.log.EndOffset()
		to := partition.TruncateTo(d, r.epochEnd(d.Epoch), end)
		if d.Epoch < 0 && d.End > 0 && d.End >= r.log.StartOffset() && d.End <= end {
			to = d.End // the leader's log is empty and starts there
		}
		if to < r.log.StartOffset() {
			// The logs diverge below this log's start, which only an unclean election can cause. The new
			// leader reuses offsets that were trimmed here, so copy its whole log.
			r.opts.Logger.Warn("copying a log anew that parts from its leader's below its start", "topic", r.opts.Topic,
				"partition", r.opts.ID.Partition, "start", r.log.StartOffset(), "end", end, "epoch", epoch)
			return r.log.Reset(ctx, 0)
		}
		if to == end && end == r.log.StartOffset() {
			// The log is empty, and only its epoch history diverges. That is cleared too.
			return r.emptyLog(ctx)
		}
		r.opts.Logger.Info("truncating a diverged log", "topic", r.opts.Topic, "partition", r.opts.ID.Partition,
			"from", end, "to", to, "epoch", epoch)
		return r.truncateFollower(ctx, to)
	})
}

// Reset empties a log that ends below its leader's start, and restarts it at offset start.
func (r *Replica) Reset(_ context.Context, epoch int32, start int64) error {
	return r.repair(epoch, func(ctx context.Context) error {
		r.opts.Logger.Warn("resetting a log that its leader's does not reach back to",
			"topic", r.opts.Topic, "partition", r.opts.ID.Partition,
			"end", r.log.EndOffset(), "start", start, "epoch", epoch)
		if start == r.log.EndOffset() {
			return r.emptyLog(ctx)
		}
		return r.log.Reset(ctx, start)
	})
}

// repair truncates or resets a follower's log by calling cut, and then rebuilds the producers, idempotency keys
// and fence. Meanwhile Apply defers new metadata, so that the replica cannot become leader during a truncation.
// cut runs without the lock and gets the replica's own context, so only Close can interrupt it.
func (r *Replica) repair(epoch int32, cut func(context.Context) error) error {
	r.mu.Lock()
	if err := r.checkFollower(epoch); err != nil {
		r.mu.Unlock()
		return r.wrap("repair", err)
	}
	woken := r.beginRepair()
	r.mu.Unlock()
	woken.wake()
	return r.finishRepair(cut)
}

// beginRepair must be followed by finishRepair. The caller holds mu, and has checked that the replica is open.
func (r *Replica) beginRepair() wakeups {
	r.repairing = true
	r.staged = 0
	// Cancel a pending trim, because its offsets may be reused for other records.
	r.snap.pendingTrim, r.snap.leaderStart = 0, partition.EpochEnd{}
	r.wg.Add(1) // holding mu with down == nil guarantees that Close is not waiting yet
	return r.gates.fail(errRepair, r.opts.Now())
}

func (r *Replica) finishRepair(cut func(context.Context) error) error {
	defer r.wg.Done()
	r.awaitSave()
	err := cut(r.ctx)
	var d derived
	if err == nil {
		r.verifyKeyIndex()
		d, err = r.derive(r.ctx)
	}
	r.mu.Lock()
	if err == nil {
		r.st.Adopt(d.st)
		r.replaceWindow(d.files)
		r.st.Truncated(r.log.EndOffset())
		r.reportDiscardedAcks()
		r.st.SetLogStart(r.log.StartOffset())
		r.st.Flushed(r.log.FlushedOffset()) // the store does not call Flushed for a log that was reset
		r.snap.saved, r.snap.bytesSince = d.saved, d.bytesSince
		// After an unclean election, the log can be truncated below the high watermark. The records that replace the
		// lost ones are not committed yet, and a transaction that has lost its marker is open again.
		r.snap.retentionLimit, r.snap.stable = min(r.snap.retentionLimit, r.log.EndOffset()), min(r.snap.stable, r.st.LastStable())
		r.log.SetCommitted(r.snap.retentionLimit, r.snap.stable)
		r.updateRetentionLimit()
	} else {
		r.down = fmt.Errorf("%w: the log was truncated, but its state is unknown: %w", partition.ErrClosed, err)
	}
	r.repairing = false
	deferred := r.deferred
	r.deferred = nil
	r.mu.Unlock()
	if deferred != nil {
		r.Apply(*deferred)
	}
	r.notifyAll()
	if err != nil {
		return r.wrap("repair", err)
	}
	_ = r.opts.Budget.makeRoom(r) // a failure is logged, and the next batch with a key reports it
	return nil
}

// epochEnd returns the log's largest epoch that is at most epoch, and the offset at which that epoch ends.
func (r *Replica) epochEnd(epoch int32) partition.EpochEnd {
	last := r.log.LastEpoch()
	if last < 0 || epoch > last {
		return partition.EpochEnd{Epoch: last, End: r.log.EndOffset()}
	}
	found, end := r.log.EpochEnd(epoch)
	return partition.EpochEnd{Epoch: found, End: end}
}

// verifiableEpochEnd is epochEnd for a follower whose log ends at offset, with a last batch of the given epoch. If
// this leader no longer stores that batch, it can compare the epoch only with that of its own first record. If the
// two differ, the logs cannot be shown to match. The result is then epoch -1, so the follower counts as diverged.
func (r *Replica) verifiableEpochEnd(offset int64, epoch int32) partition.EpochEnd {
	if start := r.log.StartOffset(); offset <= start {
		first := r.log.EpochAt(start)
		if first < 0 {
			first = r.log.LastEpoch()
		}
		if first != epoch {
			return partition.EpochEnd{Epoch: -1, End: -1}
		}
	}
	return r.epochEnd(epoch)
}

// Fetched records a follower's position, and reports whether the follower's log is a prefix of this
// leader's. lastEpoch is the epoch of the follower's last batch, or -1 if it has none.
func (r *Replica) Fetched(f partition.Fetch, lastEpoch int32) (partition.FetchAnswer, error) {
	a, err := r.fetched(f, lastEpoch)
	if errors.Is(err, errResync) {
		return r.resync(&f, a)
	}
	if errors.Is(err, partition.ErrOffsetBeyondEnd) && lastEpoch < 0 {
		// The follower's log is empty and starts beyond this log's end, at an earlier leader's log start.
		return a, &partition.OffsetTrimmedError{Offset: f.Offset, LogStart: a.LogStart}
	}
	trimmed := errors.Is(err, partition.ErrOffsetTrimmed)
	if !trimmed && (err != nil || lastEpoch >= 0 || f.Offset == 0) {
		return a, err
	}
	// The follower's log is empty or about to be reset. It copies whole batches, so it must start at a
	// batch boundary of this log, which may be below this log's start.
	from := f.Offset
	if trimmed {
		from = r.localStart(a.LogStart)
	}
	first, err := r.batchStart(from)
	switch {
	case err != nil:
		return a, err
	case f.Offset == first && !trimmed:
		return a, nil
	case f.Offset == first && lastEpoch < 0:
		f.Offset = from
		return r.fetched(f, lastEpoch)
	}
	a.LogStart = first
	return a, &partition.OffsetTrimmedError{Offset: f.Offset, LogStart: first}
}

// batchStart returns the base offset of the batch that contains offset, or offset if none does.
func (r *Replica) batchStart(offset int64) (int64, error) {
	b, err := r.log.Read(offset, r.log.EndOffset(), 1)
	if err != nil {
		return 0, r.wrap("read for a follower", err)
	}
	if len(b) == 0 {
		return offset, nil
	}
	h, err := record.ParseHeader(b)
	return min(offset, h.BaseOffset), err
}

func (r *Replica) fetched(f partition.Fetch, lastEpoch int32) (partition.FetchAnswer, error) {
	now := r.elapsedMs()
	r.mu.Lock()
	r.st.SetLogStart(r.log.StartOffset())
	owed := r.requiredState(f.Offset, lastEpoch)
	if owed > 0 && lastEpoch < 0 && f.StateUnconfirmed {
		f.Flushed = 0 // an empty copy of an entirely trimmed log must not join the ISR without the snapshot
	}
	a, err := r.st.Fetched(now, &f, lastEpoch, r.verifiableEpochEnd(f.Offset, lastEpoch))
	woken := r.afterAdvance(a.Advanced)
	if err == nil {
		r.propose(now)
		a.Owed = owed
	}
	if err == nil && a.Diverging == nil {
		err = r.checkCopy(now, &f, lastEpoch)
	}
	r.mu.Unlock()
	woken.wake()
	if a.Advanced {
		r.notifyAll()
	}
	return a, err
}

// Staged returns whole batches from offset from, including unsynced ones, for a follower whose position
// Fetched has accepted. The bytes are read-only, and empty if the follower is caught up. It returns
// partition.ErrNotLeader unless this node leads in the given epoch.
func (r *Replica) Staged(epoch int32, from int64, maxBytes int) ([]byte, partition.FetchAnswer, error) {
	r.mu.Lock()
	err := r.st.Leading(epoch)
	offs := r.localOffsets()
	start, end := r.localStart(offs.LogStart), r.log.EndOffset()
	traces, compacted := r.tracedFrom(epoch, from), r.st.Config().EverCompacted()
	r.mu.Unlock()
	a := partition.FetchAnswer{HighWatermark: offs.HighWatermark, LogStart: offs.LogStart}
	switch {
	case err != nil:
		return nil, a, err
	case max(from, start) >= end || maxBytes <= 0:
		return nil, a, nil
	}
	// This log may start inside a batch. Then send that whole batch: Fetched made the follower fetch from its base offset.
	batches, err := r.log.Read(max(from, start), end, maxBytes)
	if err == nil && from < start {
		err = checkBatchStart(batches, from, start, &a)
	}
	if err == nil {
		batches, a.Next, err = fillHoles(batches, from, end, r.log.LastEpoch())
	}
	if err != nil {
		return nil, a, r.wrap("read for a follower", err)
	}
	if compacted { // after the read, because a snapshot precedes the compaction that it covers
		r.mu.Lock()
		a.Owed = r.requiredState(from, epoch)
		r.mu.Unlock()
	}
	a.Traced, a.More = tracedIn(traces, batches), a.Next < end
	return batches, a, nil
}

// checkBatchStart checks a read for a follower whose log ends at from, below this log's start. The first batch must
// begin exactly at from. Otherwise a trim has overtaken the follower, which must restart its log at a.LogStart.
func checkBatchStart(batches []byte, from, start int64, a *partition.FetchAnswer) error {
	first := start
	if len(batches) > 0 {
		h, err := record.ParseHeader(batches)
		if err != nil {
			return err
		}
		first = min(first, h.BaseOffset)
	}
	if first == from {
		return nil
	}
	a.LogStart = first
	return &partition.OffsetTrimmedError{Offset: from, LogStart: first}
}
