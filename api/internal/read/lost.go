package read

import (
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/record"
)

// reportLost adds a Gap for the lost records at the start of a fetch. It ends the batches before any later lost
// records, so that a read is told of them only when it is about to pass them.
func (r *Reader) reportLost(ps *partitionState, batches []byte) []byte {
	losses := r.engine.Broker.TopicLimits(ps.topic).Losses
	if len(losses) == 0 {
		return batches
	}
	gaps, size := lostAtStart(losses, ps.partition, batches, ps.next, ps.end)
	for _, gap := range gaps {
		gap.Topic = ps.topic.Name
		if r.lost[gap] { // a read may fetch the same offsets again
			continue
		} else if r.lost == nil {
			r.lost = map[Gap]bool{}
		}
		r.lost[gap], r.gaps, ps.missed = true, append(r.gaps, gap), true
		if r.onGap != nil {
			r.onGap()
		}
	}
	return batches[:size]
}

// lostAtStart returns the lost offsets between from and end that precede the first record of batches, and
// the size of the batches before the next lost offset.
func lostAtStart(losses server.Losses, p int32, batches []byte, from, end int64) (gaps []Gap, size int) {
	// note handles a range without records, and reports whether the batches must end before it.
	note := func(from, to int64, afterRecord bool) (cut bool) {
		for {
			first, next, ok := losses.Overlap(p, from, min(to, end))
			if !ok || afterRecord {
				return ok
			}
			if n := len(gaps) - 1; n >= 0 && gaps[n].LogStart == first {
				gaps[n].LogStart = next
			} else {
				gaps = append(gaps, Gap{Partition: p, From: first, LogStart: next, Damaged: true})
			}
			from = next
		}
	}
	for afterRecord := false; size < len(batches); {
		h, err := record.ParseHeader(batches[size:])
		if err != nil || size+h.Size() > len(batches) {
			return gaps, len(batches) // the caller reports it
		}
		hasRecords, emptyTo := h.Count > 0 && !h.Control(), h.NextOffset()
		if hasRecords {
			emptyTo = h.BaseOffset
		}
		if note(from, emptyTo, afterRecord) {
			break
		}
		afterRecord = afterRecord || hasRecords && h.NextOffset() > from
		from, size = max(from, h.NextOffset()), size+h.Size()
	}
	return gaps, size
}
