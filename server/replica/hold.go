package replica

import (
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/partition"
)

// Followers get a record only when its batch is closed. Each batch costs every replica CPU time and a share of a
// sync, so a busy leader collects records until the previous batch is committed. That wait must not add a round trip
// or a sync where those are slow, so it has a limit. A quiet node does not wait at all, and neither does a node whose
// syncs are so slow that its commit cycles overlap.

const (
	// maxHoldMs limits how long the open batch of a replicated partition collects records.
	maxHoldMs = 5
	// A node is quiet while it gets at most quietRecords single records for replicated partitions in arrivalWindowMs.
	arrivalWindowMs = 16
	quietRecords    = 32
)

// Arrivals measures the rate of single records on a node. The zero value is ready to use. Share one among all replicas.
type Arrivals struct {
	window    atomic.Int64 // the number of the current window
	count     atomic.Int32 // of its records
	busyUntil atomic.Int64 // the last window in which the node counts as busy
}

// add counts a record at a time in milliseconds, and reports whether the node is quiet. Concurrent calls may lose counts.
func (a *Arrivals) add(ms int64) (quiet bool) {
	if a == nil {
		return false
	}
	window := ms / arrivalWindowMs
	if a.window.Load() != window {
		a.window.Store(window)
		a.count.Store(0)
	}
	if a.count.Add(1) == quietRecords+1 {
		a.busyUntil.Store(window + 1)
	}
	until := a.busyUntil.Load()
	return until != window && until != window+1
}

// scheduleWrite decides when the record that was just staged is written and sent to the followers. It reports
// whether the caller must request a commit cycle; see setDirty. The caller holds mu.
func (r *Replica) scheduleWrite(now moment, acks partition.Acks) (first bool) {
	p := &r.pack
	if acks != partition.AcksAll || p.b == nil || len(r.st.ISR()) < 2 {
		return r.setDirty()
	}
	if r.opts.Arrivals.add(now.wall) || now.elapsed-p.opened.elapsed >= maxHoldMs {
		first = r.setDirty()
		r.seal()
		return first
	}
	held := p.base > r.st.HighWatermark() && !r.store.OverlapsCycles()
	if p.stopDeadline == nil && r.opts.After != nil && (held || r.log.LiveSyncTime() >= maxHoldMs*time.Millisecond) {
		base := p.base
		p.stopDeadline = r.opts.After(maxHoldMs*time.Millisecond, func() { r.sealOverdue(base) })
	}
	return !held && r.setDirty()
}

// sealOverdue closes the batch that begins at offset base, if it is still open.
func (r *Replica) sealOverdue(base int64) {
	r.mu.Lock()
	if r.down == nil && r.pack.b != nil && r.pack.base == base {
		r.seal()
	}
	announce := r.takeUnannounced()
	r.mu.Unlock()
	if announce {
		r.notifyWatchers()
	}
}

func (p *pack) cancelDeadline() {
	if p.stopDeadline != nil {
		p.stopDeadline()
		p.stopDeadline = nil
	}
}

// takeUnannounced reports whether the caller must notify replication of new batches, after releasing mu. On a
// follower, followBatch has done that.
func (r *Replica) takeUnannounced() bool {
	announce := r.unannounced && r.st.Role() == partition.RoleLeader
	r.unannounced = false
	return announce
}

// batchHeld reports whether the open batch's write is delayed until the high watermark advances.
func (r *Replica) batchHeld() bool { return r.pack.b != nil && !r.dirty }

// releaseBatch asks the store to write the held batch. Calling MarkDirty under mu is safe, because it does not call
// the replica.
func (r *Replica) releaseBatch() {
	r.dirty = true
	r.log.MarkDirty()
}
