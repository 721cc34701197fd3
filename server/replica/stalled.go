package replica

import (
	"errors"
	"slices"
	"time"
)

var errStalled = errors.New("the leader is shutting down, and its in-sync replicas have not confirmed the write")

// FailUncommitted fails the appends below offset end that are synced here but still wait for other replicas.
// They stay in the log, so their outcome is unknown. It returns the current log end. Call it periodically with
// its previous result, to fail the appends that have waited for a whole period.
func (r *Replica) FailUncommitted(end int64) (logEnd int64) {
	r.mu.Lock()
	if r.down == nil && r.batchHeld() { // the open batch would not be written before the high watermark moves
		r.releaseBatch()
	}
	logEnd = r.st.End()
	woken := r.gates.failUpTo(min(end, r.st.FlushedEnd()), errStalled, r.opts.Now())
	r.mu.Unlock()
	woken.wake()
	return logEnd
}

// failUpTo fails the requests that wait for offsets up to end. The log must be synced up to end.
func (x *gates) failUpTo(end int64, err error, now time.Time) (woken wakeups) {
	n := 0
	for ; n < len(x.q) && x.q[n].end <= end; n++ {
		woken = append(woken, x.q[n].fail(err, now)...)
	}
	x.q = slices.Delete(x.q, 0, n)
	x.synced = max(0, x.synced-n)
	return woken
}
