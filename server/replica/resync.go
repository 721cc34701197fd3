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
//
// A gap is not a removed tombstone. The gaps that the log had when this leader epoch
// began may hide one, so they stop a follower with older records. They do not concern
// a follower that began empty in this epoch, and they prove nothing about the tombstones
// around them. Within the epoch, only the leader's own compaction counts.

// errResync: the follower may have missed a tombstone or marker that is gone.
var errResync = errors.New("the follower must copy the log again")

// copyTimeoutMs is how long a follower without progress keeps tombstones from being removed.
const copyTimeoutMs = 60_000

// partialCopy is a follower that is catching up, in this leader epoch.
type partialCopy struct {
	brokerEpoch uint64
	fromEmpty   bool // all of its records came from this leader, in this epoch
	// base is LocalPurgedOffset at the time when its log was empty. What tombstones
	// below it deleted was gone by then, so the follower doesn't need them.
	base     int64
	offset   int64 // of its last fetch
	advanced int64 // when that last changed, by elapsedMs
}

// missed reports whether a follower whose log ends at offset may lack a tombstone or
// marker that is gone. Under mu.
func (r *Replica) missed(c partialCopy, offset int64) bool {
	return r.log.LocalPurgedOffset() > max(offset, c.base) || !c.fromEmpty && r.inherited > offset
}

// checkCopy returns errResync if a follower can't continue its log, and otherwise
// tracks its progress. Under mu.
func (r *Replica) checkCopy(now int64, f *partition.Fetch, lastEpoch int32) error {
	purged := r.log.LocalPurgedOffset()
	c, tracked := r.copies[f.Node]
	if f.Offset >= max(purged, r.inherited, r.st.HighWatermark()) {
		if tracked {
			delete(r.copies, f.Node)
			r.holdPurge(now)
		}
		return nil
	}
	switch {
	case lastEpoch < 0:
		c.fromEmpty, c.base = true, purged
	case c.brokerEpoch != f.BrokerEpoch: // a new process may have another disk
		c.fromEmpty, c.base = false, 0
	}
	if r.missed(c, f.Offset) {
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
	first, err := r.firstBatch(r.localStart(a.LogStart))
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
	if r.log.PurgedOffset() <= from {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.missed(r.copies[follower], from)
}

// holdPurge keeps the tombstones and markers that followers are about to copy. Under mu.
func (r *Replica) holdPurge(now int64) {
	limit := plog.NoPurgeLimit
	for _, c := range r.copies {
		if now-c.advanced < copyTimeoutMs {
			limit = min(limit, max(c.offset, c.base))
		}
	}
	r.log.LimitPurge(limit)
}

// forgetCopies ends the tracking with the leader epoch. Under mu.
func (r *Replica) forgetCopies() {
	r.copies = nil
	r.inherited = r.log.PurgedOffset()
	r.holdPurge(0)
}
