package replica

import (
	"errors"
	"slices"
)

var errStalled = errors.New("the leader is shutting down, and its in-sync replicas have not confirmed the write")

// FailUncommitted fails the appends below end that are on this node's disk and wait for other
// replicas. Their outcome is unknown: they stay in the log. It returns the end of the log, so that
// a later call can fail what has been waiting since this one.
func (r *Replica) FailUncommitted(end int64) (logEnd int64) {
	r.mu.Lock()
	if r.down == nil && r.held() { // the open batch would not be written before the high watermark moves
		r.tell()
	}
	logEnd = r.st.End()
	woken := r.gates.failUpTo(min(end, r.st.FlushedEnd()), errStalled)
	r.mu.Unlock()
	woken.open()
	return logEnd
}

// failUpTo is fail for the gates at or below an offset that is flushed.
func (x *gates) failUpTo(end int64, err error) (woken wake) {
	n := 0
	for ; n < len(x.q) && x.q[n].end <= end; n++ {
		woken = append(woken, x.q[n].fail(err)...)
	}
	x.q = slices.Delete(x.q, 0, n)
	x.synced = max(0, x.synced-n)
	return woken
}
