package replica

import (
	"errors"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// Compaction removes (purges) tombstones and transaction markers after delete.retention.ms. A follower
// whose log ends before a purged one would keep the deleted or aborted records forever, so it empties its
// log and copies the leader's again. Meanwhile the leader stops purging, or a large copy might never
// finish.
//
// A gap in this log's offsets may hide a tombstone that an earlier leader purged. So the gaps that existed
// when this leader epoch began make a follower that ends below them start over, unless its log was empty
// in this epoch. Such a gap does not prove that other tombstones below it are gone. Within the epoch, only
// purges by this leader's own compaction make a follower start over.

// errResync means that the follower may have missed a tombstone or transaction marker that compaction has removed.
var errResync = errors.New("the follower must copy the log again")

// copyTimeoutMs is how long a follower that makes no progress can keep compaction from removing tombstones.
const copyTimeoutMs = 60_000

// partialCopy tracks a follower that is catching up in this leader epoch.
type partialCopy struct {
	brokerEpoch uint64
	fromEmpty   bool // the follower got all of its records from this leader, in this epoch
	// base is the offset below which the leader had removed tombstones (LocalPurgedOffset) when the follower's log was
	// empty. The follower does not need those tombstones, because the records that they deleted were already gone.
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

// MissedPurge reports whether the batches just read at from may lack a tombstone or marker that the
// follower needs. The check in Fetched is not enough, because compaction can run after it.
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
