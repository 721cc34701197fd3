package plog

import (
	"math"
	"slices"

	"github.com/chroniklog/chronik/storage/record"
)

// NoPurgeLimit lets compaction remove every tombstone and marker that has expired.
const NoPurgeLimit int64 = math.MaxInt64

// PurgedOffset is the offset below which tombstones or transaction markers may have been
// removed, here or in the log that this one was replicated from. A follower whose log
// ends below it cannot resume from this log, because it would miss those deletions.
//
// It is only an upper bound, because every appended batch with gaps raises it.
// Tombstones below it may still exist, together with the records that they delete.
func (l *Log) PurgedOffset() int64 { return l.purged.Load() }

// LocalPurgedOffset is the offset after the last tombstone or transaction marker that
// this log's own compaction has removed since the store was opened. Gaps in appended
// batches do not count. No tombstone or marker below it has records left to delete.
func (l *Log) LocalPurgedOffset() int64 { return l.localPurged.Load() }

// LimitPurge makes compaction keep the tombstones and markers from offset on, because a
// follower has yet to replicate them. It applies from the next pass on and is not persisted.
func (l *Log) LimitPurge(offset int64) { l.purgeLimit.Store(offset) }

// PersistPurgedOffsets sets whether checkpoints record each log's PurgedOffset, which needs checkpoint
// version 4. If it is off, a restart estimates that offset as the end of the last segment with offset gaps.
// The default is true only if the checkpoint that Open found has version 4.
func (s *Store) PersistPurgedOffsets(persist bool) { s.savePurged.Store(persist) }

// omitPurged adapts an entry to checkpoint versions that lack the Purged field. If Purged is above the compacted range,
// it marks the last segment that starts below Purged as Sparse, from which estimatePurged can estimate it.
func (e *logEntry) omitPurged() {
	if e.Purged > e.Cleaned {
		for i, seg := range slices.Backward(e.Segs) {
			if seg.Base < e.Purged {
				e.Segs[i].Sparse = true
				break
			}
		}
	}
	e.Purged = e.Cleaned
}

// estimatePurged sets Purged, which old checkpoint versions lack, to the end of the last segment with offset gaps. The
// estimate is capped at the high watermark, so that it never makes an in-sync follower discard its log.
func (e *logEntry) estimatePurged() {
	for _, seg := range e.Segs {
		if seg.Sparse {
			e.Purged = max(e.Purged, min(seg.End.Next, e.HW))
		}
	}
}

// notePurged raises PurgedOffset to at least offset. The caller holds l.mu.
func (l *Log) notePurged(offset int64) { l.purged.Store(max(l.purged.Load(), offset)) }

// hasGaps reports whether a batch has offsets without a record, which may have been tombstones.
func hasGaps(h *record.Header) bool { return h.Count <= h.LastOffsetDelta }
