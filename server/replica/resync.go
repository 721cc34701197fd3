package replica

import (
	"errors"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// Compaction removes (purges) tombstones and transaction markers after delete.retention.ms. A follower that has
// not copied one by then would keep the deleted or aborted records forever. So it empties its log and starts
// over. The leader does not purge what that follower has yet to copy, or a large copy might never finish.
//
// An earlier leader may also have purged tombstones, which shows here only as gaps in the offsets. So a
// follower also starts over if its log ends below a gap that existed when this leader epoch began. A follower
// whose log was empty in this epoch is exempt, because all its records come from this leader.

// errResync means that the follower may have missed a tombstone or transaction marker that compaction has removed.
var errResync = errors.New("the follower must copy the log again")

// copyTimeoutMs is how long a follower that makes no progress can keep compaction from removing tombstones.
const copyTimeoutMs = 60_000

// partialCopy tracks a follower that is catching up in this leader epoch.
type partialCopy struct {
	brokerEpoch uint64
	fromEmpty   bool // the follower got all of its records from this leader, in this epoch
	// base is the leader's LocalPurgedOffset at the time when the follower's log was empty. The follower needs no
	// tombstone below base, because it never received the records that those tombstones deleted.
	base       int64
	offset     int64 // the offset of the follower's last fetch
	progressed int64 // when offset last changed, in milliseconds on the monotonic clock (elapsedMs)
}

// mayLackTombstone reports whether a follower whose log ends at offset may have missed a tombstone or
// transaction marker that compaction has removed. The caller holds mu.
func (r *Replica) mayLackTombstone(c partialCopy, offset int64) bool {
	return r.log.LocalPurgedOffset() > max(offset, c.base) || !c.fromEmpty && r.inheritedPurge > offset
}

// checkCopy returns errResync if a follower must copy the log again, and otherwise tracks its progress.
// The caller holds mu.
func (r *Replica) checkCopy(now int64, f *partition.Fetch, lastEpoch int32) error {
	purged := r.log.LocalPurgedOffset()
	c, tracked := r.copies[f.Node]
	if f.Offset >= max(purged, r.inheritedPurge, r.st.HighWatermark()) {
		if tracked {
			delete(r.copies, f.Node)
			r.holdPurge(now)
		}
		return nil
	}
	switch {
	case lastEpoch < 0:
		c.fromEmpty, c.base = true, purged
	case c.brokerEpoch != f.BrokerEpoch: // the follower has restarted, possibly with another disk
		c.fromEmpty, c.base = false, 0
	}
	if r.mayLackTombstone(c, f.Offset) {
		return errResync
	}
	if r.copies == nil {
		r.copies = map[int32]partialCopy{}
	}
	if !tracked || c.offset != f.Offset {
		c.progressed = now
	}
	c.brokerEpoch, c.offset = f.BrokerEpoch, f.Offset
	r.copies[f.Node] = c
	r.holdPurge(now)
	return nil
}

// resync returns the fetch response that makes a follower empty its log.
func (r *Replica) resync(f *partition.Fetch, a partition.FetchAnswer) (partition.FetchAnswer, error) {
	first, err := r.batchStart(r.localStart(a.LogStart))
	if err != nil {
		return a, err
	}
	r.opts.Logger.Warn("a follower missed tombstones or transaction markers that have expired; it copies the log again",
		"topic", r.opts.Topic, "partition", r.opts.ID.Partition, "follower", f.Node, "offset", f.Offset)
	a.LogStart = first
	return a, &partition.OffsetTrimmedError{Offset: f.Offset, LogStart: first}
}

// MissedPurge reports whether compaction may have removed a tombstone or marker that the follower needs from the
// batches just read at offset from. Fetched checks this too, but compaction can run between Fetched and the read.
func (r *Replica) MissedPurge(follower int32, from int64) bool {
	if r.log.PurgedOffset() <= from {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mayLackTombstone(r.copies[follower], from)
}

// holdPurge keeps compaction from removing tombstones and markers that followers must still copy. The caller holds mu.
func (r *Replica) holdPurge(now int64) {
	limit := plog.NoPurgeLimit
	for _, c := range r.copies {
		if now-c.progressed < copyTimeoutMs {
			limit = min(limit, max(c.offset, c.base))
		}
	}
	r.log.LimitPurge(limit)
}

// forgetCopies resets the tracking of followers when the leadership changes. The caller holds mu.
func (r *Replica) forgetCopies() {
	r.copies = nil
	r.inheritedPurge = r.log.PurgedOffset()
	r.holdPurge(0)
}
