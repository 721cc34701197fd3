package replica

import (
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/partition"
)

// A record with acks=leader is acknowledged after the local sync, so a change of leader can discard it. To
// limit that loss, the acknowledgment also needs evidence that this node still leads: the node's lease, or
// else the record's commit. The records that are discarded nevertheless are counted.

// maxUncommittedAcks limits the ranges in Replica.uncommittedAcks. Beyond it, the last range grows, and
// may then include records that were not acknowledged.
const maxUncommittedAcks = 1024

// offsetRange is the offsets from first up to, but not including, end.
type offsetRange struct{ first, end int64 }

// leaderAck is what the requests with acks=leader of one batch wait for.
type leaderAck struct {
	records int64
	done    chan struct{}
	// The fields below are set before done is closed.
	settled bool
	at      time.Time
	err     error
}

// awaitLeaderAck adds the records of a request to those that wait at g.
func (g *gate) awaitLeaderAck(records int64) *leaderAck {
	if g.ack == nil {
		g.ack = &leaderAck{done: make(chan struct{})}
	}
	g.ack.records += records
	return g.ack
}

// awaitsAck reports whether requests with acks=leader wait at g.
func (g *gate) awaitsAck() bool { return g.ack != nil && !g.ack.settled }

// settleAck sets the result of those requests, and returns the channel to close, or nil.
func (g *gate) settleAck(err error, now time.Time) chan struct{} {
	if !g.awaitsAck() {
		return nil
	}
	g.ack.settled, g.ack.at, g.ack.err = true, now, err
	return g.ack.done
}

// acknowledgeSynced acknowledges the synced records with acks=leader, unless another node may have been
// elected. The caller holds mu.
func (r *Replica) acknowledgeSynced() (woken wakeups) {
	x := &r.gates
	if !x.unacknowledged || !r.opts.Leased() && len(r.st.Electable()) > 0 {
		return nil
	}
	x.unacknowledged = false
	now, kept := r.opts.Now(), 0
	for _, g := range x.q[:x.synced] {
		if g.awaitsAck() {
			woken.add(g.settleAck(nil, now))
			r.noteUncommittedAck(offsetRange{g.end - g.ack.records, g.end})
		}
		if g.committed != nil {
			x.q[kept] = g
			kept++
		}
	}
	x.q = slices.Delete(x.q, kept, x.synced)
	x.synced = kept
	return woken
}

func (r *Replica) noteUncommittedAck(acked offsetRange) {
	n := len(r.uncommittedAcks)
	if n > 0 && (r.uncommittedAcks[n-1].end == acked.first || n == maxUncommittedAcks) {
		r.uncommittedAcks[n-1].end = acked.end
		return
	}
	r.uncommittedAcks = append(r.uncommittedAcks, acked)
}

// forgetCommittedAcks follows an advance of the high watermark. The caller holds mu.
func (r *Replica) forgetCommittedAcks() {
	hw, n := r.st.HighWatermark(), 0
	for n < len(r.uncommittedAcks) && r.uncommittedAcks[n].end <= hw {
		n++
	}
	r.uncommittedAcks = slices.Delete(r.uncommittedAcks, 0, n)
	if len(r.uncommittedAcks) > 0 {
		r.uncommittedAcks[0].first = max(r.uncommittedAcks[0].first, hw)
	}
}

// reportDiscardedAcks follows a truncation of the log. The caller holds mu.
func (r *Replica) reportDiscardedAcks() {
	end, discarded := r.log.EndOffset(), int64(0)
	for i := range r.uncommittedAcks {
		acked := &r.uncommittedAcks[i]
		kept := min(acked.end, max(acked.first, end))
		discarded += acked.end - kept
		acked.end = kept
	}
	r.uncommittedAcks = slices.DeleteFunc(r.uncommittedAcks, func(acked offsetRange) bool { return acked.first == acked.end })
	if discarded == 0 {
		return
	}
	r.opts.Logger.Warn("discarded acknowledged records that the new leader does not have; write with acks=all to prevent this",
		"topic", r.opts.Topic, "partition", r.opts.ID.Partition, "records", discarded, "offset", end)
	r.opts.OnDiscarded(discarded)
}

// FailAppends fails every request that waits for this leader's disk or followers. The records stay in the
// log, so their outcome is unknown.
func (r *Replica) FailAppends(cause error) {
	var woken wakeups
	r.mu.Lock()
	if r.down == nil && r.st.Role() == partition.RoleLeader {
		woken = r.failWaiters(cause)
	}
	r.mu.Unlock()
	woken.wake()
}
