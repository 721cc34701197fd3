package replica

import (
	"time"

	"github.com/chroniklog/chronik/server/partition"
)

// LookUpUpload returns what the partition's deduplication index holds for the bulk upload with this key.
func (r *Replica) LookUpUpload(key partition.ScopedKey) (partition.UploadInfo, error) {
	return lookUpWindow(r, partition.UploadQuery(key), func(now int64) partition.UploadInfo { return r.st.DescribeUpload(now, key) })
}

// LookUpLines returns which lines (records) of a bulk upload are known to be stored here, from line number first on.
func (r *Replica) LookUpLines(key partition.ScopedKey, first int64) (partition.LineSet, error) {
	return lookUpWindow(r, partition.LinesQuery(key, first), func(now int64) partition.LineSet { return r.st.UploadLines(now, key, first) })
}

// DescribeUpload is LookUpUpload for a replica without a Budget, where it cannot fail.
func (r *Replica) DescribeUpload(key partition.ScopedKey) partition.UploadInfo {
	info, _ := r.LookUpUpload(key)
	return info
}

// UploadLines is LookUpLines for a replica without a Budget, where it cannot fail.
func (r *Replica) UploadLines(key partition.ScopedKey, first int64) partition.LineSet {
	lines, _ := r.LookUpLines(key, first)
	return lines
}

// IdempotencyWindow returns how far back in time the partition still detects the retry of any Idempotency-Key.
func (r *Replica) IdempotencyWindow() time.Duration {
	now := r.earliest()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.IdempotencyWindow(now)
}
