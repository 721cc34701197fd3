package replica

import (
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

var _ plog.Owner = (*Replica)(nil)

// Seal passes the open batch to the log. The store calls it at the start of each commit cycle (group commit).
func (r *Replica) Seal() {
	r.mu.Lock()
	r.dirty = true // the current commit cycle writes the batch, so seal must not request another cycle
	r.seal()
	announce := r.takeUnannounced()
	r.dirty = false
	r.mu.Unlock()
	if announce {
		r.notifyWatchers()
	}
}

// Flushed advances the high watermark and wakes the requests that wait for the sync or the commit. The
// store calls it when a commit cycle (group commit) has synced all offsets below end.
func (r *Replica) Flushed(end int64, c *plog.Cycle) {
	cycle := &partition.Cycle{
		ID: c.ID, Start: c.Start, SyncStart: c.SyncStart, End: c.End,
		Bytes: c.Bytes, Batches: c.Batches, Journal: c.Journal,
	}
	r.mu.Lock()
	bytes, woken := r.gates.flush(end, cycle, r.opts.Now())
	r.staged -= bytes
	r.rate.add(bytes, c.End.Sub(c.Start))
	advanced := r.st.Flushed(end)
	woken = append(woken, r.afterAdvance(advanced)...)
	woken = append(woken, r.acknowledgeSynced()...)
	r.snapshotIfDue()
	follows := r.st.Role() != partition.RoleLeader
	r.mu.Unlock()
	woken.wake()
	switch {
	case advanced:
		r.notifyAll()
	case follows: // only a follower reports its synced offset to another node
		r.notifyWatchers()
	}
}

// notifyAll notifies both readers (Subscribe) and replication (Watch) of a change. The caller must not hold mu.
func (r *Replica) notifyAll() {
	r.subs.notify()
	r.watchers.notify()
}

// notifyWatchers tells replication about appended or synced batches. The caller must not hold mu.
func (r *Replica) notifyWatchers() { r.watchers.notify() }

// afterAdvance does the work that follows an advance of the high watermark, if moved is true. The caller
// holds mu, and wakes the returned waiters after releasing it.
func (r *Replica) afterAdvance(moved bool) wakeups {
	if !moved {
		return nil
	}
	r.st.SetLogStart(r.log.StartOffset())
	r.updateRetentionLimit()
	r.forgetCommittedAcks()
	r.snapshotIfDue() // batches that Open replayed need a snapshot too, even if nothing more is appended
	if r.batchHeld() {
		r.releaseBatch()
	}
	return r.gates.commit(r.st.HighWatermark(), r.opts.Now())
}

// updateRetentionLimit sets the offset up to which the log may compact and delete, normally the high watermark.
// If there are producers, idempotency keys or a fence, a restart rebuilds them from the records after the last
// snapshot. Those records must stay, so the limit is then at most the snapshot's offset.
func (r *Replica) updateRetentionLimit() {
	hw := r.st.HighWatermark()
	if r.snap.saved < hw && r.st.HasDerived() {
		hw = r.snap.saved
	}
	stable := min(hw, r.st.LastStable())
	if hw < r.snap.saved {
		// The snapshot is ahead of the high watermark, as one from the leader can be. It may count a transaction as
		// ended although this log does not have its commit or abort marker yet. So compaction must not advance.
		stable = r.snap.stable
	}
	// The limits never need lowering: a producer or key that is newer than they are has no records below them.
	if hw > r.snap.retentionLimit || stable > r.snap.stable {
		r.snap.retentionLimit, r.snap.stable = max(hw, r.snap.retentionLimit), max(stable, r.snap.stable)
		r.log.SetCommitted(r.snap.retentionLimit, r.snap.stable)
	}
}

// snapshotIfDue starts a snapshot if SnapshotBytes were appended since the last one, and otherwise sets a timer.
func (r *Replica) snapshotIfDue() {
	s := &r.snap
	if s.running || r.down != nil || r.st.Ahead() {
		return
	}
	if s.bytesSince >= r.opts.SnapshotBytes {
		r.snapshotNow()
		return
	}
	if s.timer == nil && s.bytesSince > 0 && r.st.HasDerived() {
		s.timer = time.AfterFunc(r.opts.SnapshotInterval, r.timedSnapshot)
	}
}

// Failed stops all acknowledgments. The store calls it when the log is deleted, or after a fatal error
// that will end the process.
func (r *Replica) Failed(err error) {
	r.mu.Lock()
	r.down = fmt.Errorf("%w: the log failed: %w", partition.ErrClosed, err)
	r.snap.stopTimer()
	woken := r.failWaiters(err)
	r.mu.Unlock()
	woken.wake()
	r.notifyAll()
}

func (r *Replica) failWaiters(err error) wakeups {
	woken := r.gates.fail(err, r.opts.Now())
	if r.pack.b != nil { // the open batch keeps its records; later requests must not wait on its failed gate
		woken = append(woken, r.pack.gate.fail(err, r.opts.Now())...)
		r.pack.gate = &gate{}
	}
	r.staged = 0
	return woken
}

// rate is a moving average of how fast this partition's bytes are synced.
type rate struct {
	bytesPerSecond float64
}

// add records a commit cycle that synced n bytes of this partition.
func (x *rate) add(n int64, took time.Duration) {
	if n <= 0 || took <= 0 {
		return
	}
	v := float64(n) / took.Seconds()
	if x.bytesPerSecond == 0 {
		x.bytesPerSecond = v
		return
	}
	x.bytesPerSecond += (v - x.bytesPerSecond) / 8
}

// These limit ThrottledError.RetryAfter. A shorter delay is below the scheduler's precision, and a longer
// one would leave a recovered disk idle.
const (
	minRetryAfter = time.Millisecond
	maxRetryAfter = 5 * time.Second
)

// retryAfter estimates how long it takes to sync n bytes.
func (x *rate) retryAfter(n int64) time.Duration {
	if x.bytesPerSecond == 0 {
		return 100 * time.Millisecond
	}
	d := time.Duration(float64(n) / x.bytesPerSecond * float64(time.Second))
	return min(max(d, minRetryAfter), maxRetryAfter)
}
