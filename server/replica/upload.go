package replica

import (
	"time"

	"github.com/chroniklog/chronik/server/partition"
)

// keepNew removes the records that the partition already has from a bulk upload's batch, and returns the
// keys of the others. It decodes the batch under mu, which is rare: only a retried batch that partly
// overlaps an earlier attempt needs it.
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
