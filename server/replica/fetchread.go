package replica

import (
	"cmp"
	"context"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// ReadWithAborted is like Read with partition.ReadCommitted, but works as Kafka's Fetch does: it keeps aborted
// batches, and lists their transactions. A Log without a ReadWithAborted method filters them out and lists none.
func (r *Replica) ReadWithAborted(from int64, maxBytes int) ([]byte, []plog.AbortedTransaction, partition.Offsets, error) {
	return r.ReadWithAbortedContext(r.ctx, from, maxBytes)
}

// ReadWithAbortedContext is ReadWithAborted with a context; see ReadContext.
func (r *Replica) ReadWithAbortedContext(ctx context.Context, from int64, maxBytes int) ([]byte, []plog.AbortedTransaction, partition.Offsets, error) {
	limit, offs, err := r.readable(from, partition.ReadCommitted)
	if err != nil || from >= limit {
		return nil, nil, offs, err
	}
	batches, aborted, err := r.readLog(ctx, from, limit, maxBytes, listAborted)
	if err != nil {
		return nil, nil, offs, r.readError(from, err)
	}
	return batches, aborted, offs, nil
}

// FenceOffset returns the offset of the control record that last set the fence token, or partition.NoOffset.
func (r *Replica) FenceOffset() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, offset := r.st.Fence()
	return offset
}

// Fence returns the leader's fence token and FenceOffset. The errors are those of TailKnown.
func (r *Replica) Fence() (token string, offset int64, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	token, offset = r.st.Fence()
	return token, offset, cmp.Or(r.down, r.st.TailKnown())
}

// FollowersWith returns the in-sync followers that can serve a read at offset, the most caught-up first.
func (r *Replica) FollowersWith(offset int64) []int32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if local := r.localOffsets().LogStart; offset >= r.logStart(local) {
		offset = max(offset, local)
	}
	return r.st.FollowersWith(offset)
}

// FollowerOffsets returns Offsets, and reports whether this replica may serve ReadAsFollower.
func (r *Replica) FollowerOffsets() (_ partition.Offsets, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.offsets(), r.servesAsFollower()
}

// FollowerEpochEnd serves OffsetForLeaderEpoch on an in-sync follower, as LeaderEpochEnd does on the leader.
func (r *Replica) FollowerEpochEnd(epoch int32) (partition.EpochEnd, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.servesAsFollower() {
		return partition.EpochEnd{}, &partition.NotLeaderError{Leader: r.st.Leader(), Epoch: r.st.LeaderEpoch()}
	}
	return r.epochEndForReader(epoch), nil
}

// servesAsFollower reports whether this replica may serve follower reads. The caller holds mu.
func (r *Replica) servesAsFollower() bool {
	return r.down == nil && !r.repairing && r.st.FollowerReadable() == nil
}
