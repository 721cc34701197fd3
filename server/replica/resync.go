package replica

import (
	"errors"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// Compaction removes tombstones and transaction markers after delete.retention.ms. A
// follower whose log ends before one of them would keep the deleted or aborted records
// forever, so it empties its log and copies the leader's again. While it copies, the
// leader removes no more of them, or a large copy might never finish.

// errResync: the follower may have missed a tombstone or marker that is gone.
var errResync = errors.New("the follower must copy the log again")

// copyTimeoutMs is how long a follower without progress keeps tombstones from being removed.
const copyTimeoutMs = 60_000

// purgedLog is a Log that tells where it has removed tombstones; *plog.Log is one.
type purgedLog interface {
	PurgedOffset() int64
	LimitPurge(offset int64)
}

// partialCopy is a follower that is catching up, in this leader epoch.
type partialCopy struct {
	brokerEpoch uint64
	// base is the purged offset at the time when its log was empty. What tombstones
	// below it deleted was gone by then, so the follower doesn't need them.
	base     int64
	offset   int64 // of its last fetch
	advanced int64 // when that last changed, by elapsedMs
}

// checkCopy returns errResync if a follower can't continue its log, and otherwise
// tracks its progress. Under mu.
func (r *Replica) checkCopy(now int64, f *partition.Fetch, lastEpoch int32) error {
	log, ok := r.log.(purgedLog)
	if !ok {
		return nil
	}
	purged := log.PurgedOffset()
	c, tracked := r.copies[f.Node]
	if f.Offset >= max(purged, r.st.HighWatermark()) {
		if tracked {
			delete(r.copies, f.Node)
			r.holdPurge(now)
		}
		return nil
	}
	switch {
	case lastEpoch < 0:
		c.base = purged
	case c.brokerEpoch != f.BrokerEpoch: // a new process may have another disk
		c.base = 0
	}
	if purged > max(f.Offset, c.base) {
		return errResync
	}
	if r.copies == nil {
		r.copies = map[int32]partialCopy{}
	}
	if !tracked || c.offset != f.Offset {
		c.advanced = now
	}
	c.brokerEpoch, c.offset = f.BrokerEpoch, f.Offset
	r.copies[f.Node] = c
	r.holdPurge(now)
	return nil
}

// resync is the response that makes a follower empty its log.
func (r *Replica) resync(f *partition.Fetch, a partition.FetchAnswer) (partition.FetchAnswer, error) {
	first, err := r.firstBatch(a.LogStart)
	if err != nil {
		return a, err
	}
	r.opts.Logger.Warn("a follower missed tombstones or transaction markers that have expired; it copies the log again",
		"topic", r.opts.Topic, "partition", r.opts.ID.Partition, "follower", f.Node, "offset", f.Offset)
	a.LogStart = first
	return a, &partition.OffsetTrimmedError{Offset: f.Offset, LogStart: first}
}

// MissedPurge reports whether batches that were just read from an offset may lack a
// tombstone or marker that the follower needs. Compaction can run after Fetched.
func (r *Replica) MissedPurge(follower int32, from int64) bool {
	log, ok := r.log.(purgedLog)
	if !ok || log.PurgedOffset() <= from {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return log.PurgedOffset() > r.copies[follower].base
}

// holdPurge keeps the tombstones and markers that followers are about to copy. Under mu.
func (r *Replica) holdPurge(now int64) {
	log, ok := r.log.(purgedLog)
	if !ok {
		return
	}
	limit := plog.NoPurgeLimit
	for _, c := range r.copies {
		if now-c.advanced < copyTimeoutMs {
			limit = min(limit, max(c.offset, c.base))
		}
	}
	log.LimitPurge(limit)
}

// forgetCopies ends the tracking with the leader epoch. Under mu.
func (r *Replica) forgetCopies() {
	r.copies = nil
	r.holdPurge(0)
}
