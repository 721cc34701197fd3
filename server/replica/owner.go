package replica

import (
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

var _ plog.Owner = (*Replica)(nil)

// Seal is called by the store when a commit cycle starts: the open batch goes
// to the log.
func (r *Replica) Seal() {
	r.mu.Lock()
	r.dirty = true // nothing is held from here on
	r.seal()
	// A follower's fetcher was told when it appended.
	grown := r.grown && r.st.Role() == partition.RoleLeader
	r.dirty, r.grown = false, false
	r.mu.Unlock()
	if grown {
		r.grew()
	}
}

// Flushed is called by the store when a commit cycle has synced everything
// below end: it moves the watermark and opens the gates.
func (r *Replica) Flushed(end int64, c *plog.Cycle) {
	cycle := &partition.Cycle{
		ID: c.ID, Start: c.Start, SyncStart: c.SyncStart, End: c.End,
		Bytes: c.Bytes, Batches: c.Batches, Journal: c.Journal,
	}
	r.mu.Lock()
	bytes, woken := r.gates.flush(end, cycle)
	r.staged -= bytes
	r.rate.add(bytes, c.End.Sub(c.Start))
	advanced := r.st.Flushed(end)
	woken = append(woken, r.advanced(advanced)...)
	r.snapshotIfDue()
	follows := r.st.Role() != partition.RoleLeader
	r.mu.Unlock()
	woken.open()
	switch {
	case advanced:
		r.changed()
	case follows: // followers don't ask what their leader has synced
		r.grew()
	}
}

// changed tells everybody of a change.
func (r *Replica) changed() {
	r.subs.notify()
	r.watchers.notify()
}

// grew tells of staged or synced bytes.
func (r *Replica) grew() { r.watchers.notify() }

// advanced takes note of a watermark that moved, and returns what it opens.
func (r *Replica) advanced(moved bool) wake {
	if !moved {
		return nil
	}
	r.st.SetLogStart(r.log.LogStart())
	r.hintWatermark()
	r.snapshotIfDue() // of what was there at the start, if nothing is appended
	if r.held() {
		r.tell()
	}
	return r.gates.commit(r.st.HighWatermark())
}

// hintWatermark tells the log up to where it may compact and delete: not
// beyond the last snapshot, as long as there is something to remember.
func (r *Replica) hintWatermark() {
	hw := r.st.HighWatermark()
	if r.snap.saved < hw && r.st.HasDerived() {
		hw = r.snap.saved
	}
	stable := min(hw, r.st.LastStable())
	if hw < r.snap.saved {
		// The saved state, perhaps a leader's, no longer knows the transactions that
		// ended before it. Their markers may still be missing from this log.
		stable = r.snap.stable
	}
	if hw > r.snap.hinted || stable > r.snap.stable { // what derives from the log began above the last hint
		r.snap.hinted, r.snap.stable = max(hw, r.snap.hinted), max(stable, r.snap.stable)
		r.log.SetCommitted(r.snap.hinted, r.snap.stable)
	}
}

// snapshotIfDue starts a snapshot, or the timer of the next one.
func (r *Replica) snapshotIfDue() {
	s := &r.snap
	if s.taking || r.down != nil || r.st.Ahead() {
		return
	}
	if s.grown >= r.opts.SnapshotBytes {
		r.snapshotNow()
		return
	}
	if s.timer == nil && s.grown > 0 && r.st.HasDerived() {
		s.timer = time.AfterFunc(r.opts.SnapshotInterval, r.timedSnapshot)
	}
}

// Failed is called by the store when it is dead, for which the process will
// end, or when the log is deleted: nothing is acknowledged any more.
func (r *Replica) Failed(err error) {
	r.mu.Lock()
	r.down = fmt.Errorf("%w: the log failed: %w", partition.ErrClosed, err)
	r.snap.disarm()
	woken := r.failWaiters(err)
	r.mu.Unlock()
	woken.open()
	r.changed()
}

// failWaiters gives up every waiter.
func (r *Replica) failWaiters(err error) wake {
	woken := r.gates.fail(err)
	if r.pack.b != nil { // its records stay; who asks later waits at a new gate
		woken = append(woken, r.pack.gate.fail(err)...)
		r.pack.gate = &gate{}
	}
	r.staged = 0
	return woken
}

// rate follows the speed at which this partition's bytes get on disk.
type rate struct {
	bytesPerSecond float64
}

// add takes a cycle that synced n bytes of this partition.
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

// The bounds of a hint: less can't be told from a scheduler's delay, more
// would leave a disk idle that has recovered.
const (
	leastRetry = time.Millisecond
	mostRetry  = 5 * time.Second
)

// retryAfter is the time until n bytes will be on disk.
func (x *rate) retryAfter(n int64) time.Duration {
	if x.bytesPerSecond == 0 {
		return 100 * time.Millisecond
	}
	d := time.Duration(float64(n) / x.bytesPerSecond * float64(time.Second))
	return min(max(d, leastRetry), mostRetry)
}
