package replica

import (
	"time"

	"github.com/chroniklog/chronik/server/partition"
)

// keepNew reduces a batch of an upload to its new lines, and returns the keys of those.
// It decodes the batch under mu, which happens only where a retry meets the end of
// an earlier attempt or a gap in it.
func (r *Replica) keepNew(a *partition.BatchAppend, lines *partition.LineResults) ([]partition.BatchKey, error) {
	if err := a.KeepNew(lines, r.opts.MaxDecompressed); err != nil || !r.st.IndexesKeys() {
		return nil, err
	}
	return r.hashKeys(a.Batch)
}

// DescribeUpload reports what the partition remembers of an upload.
func (r *Replica) DescribeUpload(key partition.ScopedKey) partition.UploadInfo {
	now := r.earliest()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.DescribeUpload(now, key)
}

// UploadLines reports which lines of an upload the partition remembers, from first on.
func (r *Replica) UploadLines(key partition.ScopedKey, first int64) partition.LineSet {
	now := r.earliest()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.UploadLines(now, key, first)
}

// IdempotencyWindow is how far back the partition remembers every Idempotency-Key.
func (r *Replica) IdempotencyWindow() time.Duration {
	now := r.earliest()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.IdempotencyWindow(now)
}
