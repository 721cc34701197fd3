package replica

import (
	"time"

	"github.com/chroniklog/chronik/server/partition"
)

// keepNew filters a bulk upload's batch down to the records that the partition does not have yet, and returns their
// keys. Decoding the batch under mu is acceptable, because only a retry that partly overlaps stored records needs it.
func (r *Replica) keepNew(a *partition.BatchAppend, lines *partition.LineResults) ([]partition.BatchKey, error) {
	if err := a.KeepNew(lines, r.opts.MaxDecompressed); err != nil || !r.st.IndexesKeys() {
		return nil, err
	}
	return r.hashKeys(a.Batch)
}

// DescribeUpload returns what the partition's deduplication index holds for the bulk upload with this key.
func (r *Replica) DescribeUpload(key partition.ScopedKey) partition.UploadInfo {
	now := r.earliest()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.DescribeUpload(now, key)
}

// UploadLines returns which lines (records) of a bulk upload are known to be stored here, from line number first on.
func (r *Replica) UploadLines(key partition.ScopedKey, first int64) partition.LineSet {
	now := r.earliest()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.UploadLines(now, key, first)
}

// IdempotencyWindow returns how far back in time the partition still detects the retry of any Idempotency-Key.
func (r *Replica) IdempotencyWindow() time.Duration {
	now := r.earliest()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.IdempotencyWindow(now)
}
