package repair

import (
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// span is the offsets from From to To-1.
type span struct{ From, To int64 }

// Copy is what another log has from some offset on. Its JSON form is sent between nodes.
type Copy struct {
	Batches []byte `json:"batches,omitempty"`
	// Compacted and Purged are the log's CompactedOffset and PurgedOffset.
	Compacted int64 `json:"compacted,omitempty"`
	Purged    int64 `json:"purged,omitempty"`
	// Skip, if there are no batches, is the first higher offset that the log may be able to read, or 0.
	Skip int64 `json:"skip,omitempty"`
	// Damaged is set if the log has any damage.
	Damaged bool `json:"damaged,omitempty"`
	// Pending is set if the read has failed, but may succeed once the node has examined its own damage.
	Pending bool `json:"pending,omitempty"`
}

// history is what a damaged log knows about its batches without reading them.
type history interface {
	StartOffset() int64
	EpochAt(offset int64) int32
	EpochEnd(epoch int32) (found int32, end int64)
	CompactedOffset() int64
	PurgedOffset() int64
}

// usable returns the batches of a copy that can replace the damaged offsets from the offset at on. They are
// contiguous, and end at next, which equals at if there are none.
//
// Compaction makes logs differ. A copy that lacks a tombstone must not replace one that has yet to delete its key's
// older records here. A copy that has such older records must not bring them back if the tombstone is gone here.
// A copy with the size of the damaged bytes was compacted like them.
func usable(log history, d plog.Damage, at int64, c Copy) (batches []byte, next int64) {
	type batch struct {
		record.Header
		b []byte
	}
	var list []batch
	var size int64
	for rest := c.Batches; len(rest) > 0; {
		b, after, err := record.Split(rest)
		if err != nil || record.CheckCRC(b) != nil {
			break
		}
		h, _ := record.ParseHeader(b) // CheckCRC has parsed it
		rest = after
		if h.NextOffset() <= at {
			continue
		}
		if h.LeaderEpoch != log.EpochAt(max(h.BaseOffset, at, log.StartOffset())) {
			break
		}
		list = append(list, batch{h, b})
		if h.BaseOffset >= d.To {
			break
		}
		size += int64(len(b))
	}
	same := at == d.From && size == d.Bytes
	mayOmit := same || c.Purged <= at || log.CompactedOffset() >= d.To
	mayAdd := same || log.PurgedOffset() <= at || c.Compacted >= log.PurgedOffset()
	next = at
	for _, b := range list {
		if gapEnd := min(b.BaseOffset, d.To); gapEnd > next {
			if !mayOmit {
				break
			}
			batches, next = record.AppendHole(batches, next, gapEnd, log.EpochAt(next)), gapEnd
		}
		end := min(b.NextOffset(), d.To)
		switch {
		case next == d.To, b.CompactionGaps() && !mayOmit:
			return batches, next
		case b.Count == 0 && b.SourceGaps():
			batches = record.AppendLost(batches, next, end, b.LeaderEpoch)
		case b.Count == 0:
			batches = record.AppendHole(batches, next, end, b.LeaderEpoch)
		case !mayAdd, b.NextOffset() > d.To, b.BaseOffset < next && (next > log.StartOffset() || b.BaseOffset < d.From):
			return batches, next
		default:
			batches = append(batches, b.b...)
		}
		next = end
	}
	return batches, next
}
