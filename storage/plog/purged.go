package plog

import (
	"math"
	"slices"
)

// NoPurgeLimit lets compaction remove every tombstone and marker that has expired.
const NoPurgeLimit int64 = math.MaxInt64

// PurgedOffset is the offset below which tombstones or transaction markers may have been
// removed, here or in the log that this one was replicated from. A follower whose log
// ends below it cannot resume from this log, because it would miss those deletions.
//
// The offset is only an upper bound: an appended batch with offset gaps raises it, although the gaps need not
// have been tombstones. So tombstones below it may still exist, together with the records that they delete.
// The gaps of a batch with record.MarkSourceGaps do not count, because no replica ever had those records.
func (l *Log) PurgedOffset() int64 { return l.purged.Load() }

// LocalPurgedOffset is the offset after the last tombstone or transaction marker that this log's own
// compaction has removed since Open. Unlike PurgedOffset, it ignores offset gaps in appended batches.
// Below this offset, the log no longer has any record that a tombstone deleted or a marker aborted.
func (l *Log) LocalPurgedOffset() int64 { return l.localPurged.Load() }

// LimitPurge makes compaction keep the tombstones and markers from offset on, because a
// follower has yet to replicate them. It applies from the next pass on and is not persisted.
func (l *Log) LimitPurge(offset int64) { l.purgeLimit.Store(offset) }

// PausePurge makes compaction keep all tombstones and markers, from its next pass until resume is called.
func (l *Log) PausePurge() (resume func()) {
	l.purgePauses.Add(1)
	return func() { l.purgePauses.Add(-1) }
}

// PersistPurgedOffsets sets whether checkpoints record each log's PurgedOffset, which needs checkpoint
// version 4. If they do not, recovery estimates the offset as the end of the last segment with offset
// gaps. The setting starts as true if Open found a checkpoint of version 4 or later, and as false otherwise.
func (s *Store) PersistPurgedOffsets(persist bool) { s.savePurged.Store(persist) }

// omitPurged prepares an entry for checkpoint versions that lack the Purged field. Recovery then estimates
// Purged from the last Sparse segment (see estimatePurged). If Purged is above the compacted range,
// omitPurged marks the last segment that starts below Purged as Sparse, so that the estimate is high enough.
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

// estimatePurged fills in Purged for old checkpoint versions, using the end of the last segment with
// offset gaps. A follower that ends below Purged must discard its log. To spare in-sync followers, the
// estimate never exceeds the high watermark.
func (e *logEntry) estimatePurged() {
	for _, seg := range e.Segs {
		if seg.Sparse {
			e.Purged = max(e.Purged, min(seg.End.Next, e.HW))
		}
	}
}

// notePurged raises PurgedOffset to at least offset. The caller holds l.mu.
func (l *Log) notePurged(offset int64) { l.purged.Store(max(l.purged.Load(), offset)) }

// GapsEnd returns an offset above which no batch lacks records, whether this replica or its leader has removed them.
func (l *Log) GapsEnd() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	end := l.purged.Load()
	for _, seg := range l.segs {
		if seg.Sparse || seg.SourceGaps {
			end = max(end, seg.End.Next)
		}
	}
	for _, b := range l.tail.batches() {
		if b.sourceGaps {
			end = max(end, b.next)
		}
	}
	return end
}
