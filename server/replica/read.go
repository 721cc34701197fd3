package replica

import (
	"context"
	"errors"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// Offsets returns this replica's offsets. A new leader's high watermark may be stale until it reaches the
// start of the leader's epoch, so check TailKnown before reporting it as the latest offset.
func (r *Replica) Offsets() partition.Offsets {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.offsets()
}

// offsets returns the offsets that readers see. The caller holds mu.
func (r *Replica) offsets() partition.Offsets {
	o := r.localOffsets()
	o.LogStart = r.logStart(o.LogStart)
	return o
}

// localOffsets returns the offsets without tiered storage, as followers see them. The caller holds mu.
func (r *Replica) localOffsets() partition.Offsets {
	r.st.SetLogStart(r.log.StartOffset())
	return r.st.Offsets()
}

// localStart returns the first offset that followers can fetch. That is the first stored offset, or logStart if
// it is higher. logStart is from localOffsets, and is higher while trimmed records await deletion.
func (r *Replica) localStart(logStart int64) int64 { return max(logStart, r.log.StartOffset()) }

// TailKnown returns nil if this node is the leader and its high watermark is up to date. Otherwise it
// returns partition.ErrNotLeader or ErrOffsetNotAvailable.
func (r *Replica) TailKnown() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.TailKnown()
}

// Read returns whole batches, starting with the one that contains offset from. It returns at most
// maxBytes, unless the first batch alone is larger. The bytes are read-only and stay valid. An empty
// result without an error means that no record is visible there yet. With ReadCommitted, aborted batches
// are replaced by batches without records.
//
// The errors are partition.ErrNotLeader, ErrOffsetTrimmed, ErrOffsetBeyondEnd, ErrOffsetNotAvailable,
// ErrClosed if the replica is closed and has no more records to read, and storage errors.
func (r *Replica) Read(from int64, maxBytes int, iso partition.Isolation) ([]byte, partition.Offsets, error) {
	return r.ReadContext(r.ctx, from, maxBytes, iso)
}

// ReadContext is like Read, but takes a context. As with the other methods whose names end in Context, a
// read of records that are stored on this node completes even if ctx is done.
func (r *Replica) ReadContext(ctx context.Context, from int64, maxBytes int, iso partition.Isolation) ([]byte, partition.Offsets, error) {
	limit, offs, err := r.readable(from, iso)
	if err != nil || from >= limit {
		return nil, offs, err
	}
	batches, _, err := r.readLog(ctx, from, limit, maxBytes, modeOf(iso, false))
	if err != nil {
		return nil, offs, r.readError(from, err)
	}
	return batches, offs, nil
}

type admissionKey struct{}

// WithAdmission returns a context for reads that call admit before they load a batch above their size limit from this
// node's disk; see plog.Log.ReadAdmitted. It must not be used for reads by key, or for reads whose results are shared.
func WithAdmission(ctx context.Context, admit func(size int) bool) context.Context {
	return context.WithValue(ctx, admissionKey{}, admit)
}

// readError converts the error of a failed read. It returns OffsetTrimmedError if the log start has moved past from.
func (r *Replica) readError(from int64, err error) error {
	if start := r.Offsets().LogStart; start > from {
		return &partition.OffsetTrimmedError{Offset: from, LogStart: start}
	}
	return r.wrapLocal("read", err)
}

// wrapLocal leaves an error of the object store as it is, because its text is long and the broker names the partition.
func (r *Replica) wrapLocal(op string, err error) error {
	if errors.Is(err, storestatus.ErrUnavailable) || errors.Is(err, storestatus.ErrDamaged) {
		return err
	}
	return r.wrap(op, err)
}

// readable validates a read at offset from, and returns the offset at which it must stop.
func (r *Replica) readable(from int64, iso partition.Isolation) (limit int64, offs partition.Offsets, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	limit, offs, err = r.checkStart(from, r.st.ReadEnd)
	if r.down != nil && err == nil && from >= limit {
		err = r.down // no more records will arrive, so the reader must stop waiting
	}
	if iso == partition.ReadCommitted {
		limit = min(limit, offs.LastStable)
	}
	return limit, offs, err
}

// Stream is like Read, for a caller that forwards the batches unchanged: a large range is read from disk
// while it is being sent. If the stream is nil, call Read, which returns the batches or the error.
func (r *Replica) Stream(from int64, maxBytes int, iso partition.Isolation) (*plog.Stream, partition.Offsets) {
	return r.StreamContext(r.ctx, from, maxBytes, iso)
}

// StreamContext equals Stream, because only records on this node are streamed.
func (r *Replica) StreamContext(_ context.Context, from int64, maxBytes int, iso partition.Isolation) (*plog.Stream, partition.Offsets) {
	limit, offs, err := r.readable(from, iso)
	if err != nil || from >= limit {
		return nil, offs
	}
	return r.log.Stream(from, limit, maxBytes, iso == partition.ReadCommitted), offs
}

// OffsetForTime finds the first record below the high watermark whose timestamp is ts (Unix milliseconds)
// or later; ok is false if there is none. A new leader that finds none returns
// partition.ErrOffsetNotAvailable until TailKnown succeeds. The other errors are those of Read.
func (r *Replica) OffsetForTime(ts int64) (offset, timestamp int64, ok bool, err error) {
	m, ok, err := r.FindTime(ts)
	return m.Offset, m.Timestamp, ok, err
}

// FindTime is like OffsetForTime, but also reports whether the record is known to be non-transactional data.
func (r *Replica) FindTime(ts int64) (m plog.TimeMatch, ok bool, err error) {
	return r.FindTimeContext(r.ctx, ts)
}

// FindTimeContext is FindTime with a context; see ReadContext.
func (r *Replica) FindTimeContext(ctx context.Context, ts int64) (m plog.TimeMatch, ok bool, err error) {
	r.mu.Lock()
	offs := r.localOffsets()
	_, err = r.st.ReadEnd(offs.LogStart)
	tail := r.st.TailKnown()
	r.mu.Unlock()
	if err != nil {
		return plog.TimeMatch{}, false, err
	}
	m, ok, err = r.findTime(ctx, ts, offs.HighWatermark)
	if err != nil {
		return plog.TimeMatch{}, false, r.wrapLocal("offset for time", err)
	}
	if !ok && tail != nil {
		return plog.TimeMatch{}, false, tail
	}
	return m, ok, nil
}

// Trim deletes the records below offset before, or all committed records if before is NoOffset. It returns the
// new log start once the deletion is durable. Only whole segments are removed from disk, and the first
// remaining batch may begin below the log start. Trim and Trimmed concern only the local log, not tiered storage.
func (r *Replica) Trim(ctx context.Context, before int64) (logStart int64, err error) {
	r.mu.Lock()
	offs := r.localOffsets()
	err = r.st.TailKnown()
	if before == partition.NoOffset {
		before = offs.HighWatermark
	}
	if err == nil && before > offs.HighWatermark {
		err = &partition.OffsetBeyondEndError{Offset: before, HighWatermark: offs.HighWatermark}
	}
	if r.down != nil {
		err = r.down
	}
	r.mu.Unlock()
	if err != nil || before <= offs.LogStart {
		return offs.LogStart, err
	}
	if err := r.trim(ctx, before); err != nil {
		return offs.LogStart, err
	}
	r.notifyAll()
	_, logStart = r.Remote()
	return logStart, nil
}

// Trimmed deletes the records below start on a follower after the leader has deleted them, so that they do not
// reappear if the follower is elected. It first waits until the follower's high watermark has reached start.
func (r *Replica) Trimmed(ctx context.Context, start int64) error {
	changed := make(chan struct{}, 1)
	cancel := r.Watch(func() { wake.Signal(changed) })
	defer cancel()
	for {
		r.mu.Lock()
		offs, down := r.localOffsets(), r.down
		r.mu.Unlock()
		switch {
		case offs.LogStart >= start:
			return nil
		case down != nil:
			return down
		case offs.HighWatermark >= start:
			if err := r.trim(ctx, start); err != nil {
				return err
			}
			r.notifyAll()
			return nil
		}
		if !wake.Wait(ctx, changed) {
			return r.wrap("trim as the leader did", context.Cause(ctx))
		}
	}
}

// trim removes the records below offset before. It first saves a snapshot of the partition state derived from them.
func (r *Replica) trim(ctx context.Context, before int64) error {
	r.mu.Lock()
	save := r.st.HasDerived() && r.snap.saved < before
	r.mu.Unlock()
	if save {
		if err := r.snapshot(ctx); err != nil {
			return r.wrap("snapshot before trim", err)
		}
	}
	if err := r.log.Trim(ctx, before); err != nil {
		return r.wrap("trim", err)
	}
	r.mu.Lock()
	r.st.SetLogStart(r.log.StartOffset())
	r.mu.Unlock()
	return nil
}

// LeaderEpochEnd serves OffsetForLeaderEpoch (KIP-320). It returns the log's largest epoch that is at most
// the requested one, and the offset after that epoch's last record. The current epoch ends at the log end,
// and a later one yields epoch -1. A non-leader returns partition.ErrNotLeader.
func (r *Replica) LeaderEpochEnd(epoch int32) (partition.EpochEnd, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.st.Leading(r.st.LeaderEpoch()); err != nil {
		return partition.EpochEnd{}, err
	}
	return r.epochEndForReader(epoch), nil
}

// epochEndForReader implements LeaderEpochEnd without checking that this node is the leader. The caller holds r.mu.
func (r *Replica) epochEndForReader(epoch int32) partition.EpochEnd {
	current, last := r.st.LeaderEpoch(), r.log.LastEpoch()
	found, end, ended := r.remote.EpochEnd(epoch)
	ended = ended && end <= r.log.StartOffset() && r.log.StartOffset() <= r.remote.End()
	switch {
	case epoch > current || epoch < 0:
		return partition.EpochEnd{Epoch: -1, End: -1}
	case epoch == current:
		return partition.EpochEnd{Epoch: epoch, End: r.log.EndOffset()}
	case ended:
		return partition.EpochEnd{Epoch: found, End: end}
	case last < 0: // the log has no epochs, so the requested one ended at the log start
		return partition.EpochEnd{Epoch: epoch, End: r.log.StartOffset()}
	}
	return r.epochEnd(epoch)
}

// EpochAt returns the leader epoch of the record at an offset, or -1 if there is no such record yet. A
// non-leader returns partition.ErrNotLeader.
func (r *Replica) EpochAt(offset int64) (int32, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.st.Leading(r.st.LeaderEpoch()); err != nil {
		return -1, err
	}
	if start := r.log.StartOffset(); offset < start && offset >= r.logStart(start) {
		return r.remote.EpochAt(offset), nil
	}
	return r.log.EpochAt(offset), nil
}

// OpenTransactions returns the partition's oldest open transactions, at most limit. A non-leader returns
// partition.ErrNotLeader.
func (r *Replica) OpenTransactions(limit int) ([]partition.OpenTransaction, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.st.Leading(r.st.LeaderEpoch()); err != nil {
		return nil, err
	}
	return r.st.OpenTransactions(limit), nil
}

// ActiveProducers returns the idempotent producers that the partition remembers. A non-leader returns
// partition.ErrNotLeader.
func (r *Replica) ActiveProducers() ([]partition.ActiveProducer, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.st.Leading(r.st.LeaderEpoch()); err != nil {
		return nil, err
	}
	return r.st.ActiveProducers(r.earliest()), nil
}

// Expiries lists the deletions that time-based retention may make by the time until (Unix milliseconds).
func (r *Replica) Expiries(until int64) []plog.Expiry { return r.log.Expiries(until) }

// Rewrites returns the number of segments that compaction has replaced since the log was opened.
func (r *Replica) Rewrites() uint64 { return r.log.Rewrites() }
