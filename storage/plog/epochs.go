package plog

import (
	"cmp"
	"slices"
	"sort"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
)

// epochStart is a leader epoch and the offset of its first batch.
type epochStart struct {
	epoch int32
	start int64
}

// epochs is a log's leader epoch history (KIP-101), ascending by both epoch and offset. Guarded by Log.mu.
type epochs []epochStart

// maxEpochs limits the length of the history. At the limit, the two oldest epochs are merged.
const maxEpochs = 1 << 16

// add records that epoch begins at start, unless the history already has that epoch or a later one.
func (e *epochs) add(epoch int32, start int64) {
	if n := len(*e); n > 0 && (*e)[n-1].epoch >= epoch {
		return
	}
	if len(*e) == maxEpochs {
		*e = append((*e)[:1], (*e)[2:]...)
	}
	*e = append(*e, epochStart{epoch, start})
}

// withDamaged lets each epoch begin with the damaged batches that name it.
func (e epochs) withDamaged(damaged []segment.Damage) (result epochs) {
	starts := slices.Clone(e)
	for _, d := range damaged {
		if next := e.at(d.To.Next); d.Header != nil && (next < 0 || d.Header.LeaderEpoch <= next) { // the header may be wrong
			starts = append(starts, epochStart{d.Header.LeaderEpoch, d.From.Next})
		}
	}
	slices.SortFunc(starts, func(a, b epochStart) int { return cmp.Compare(a.start, b.start) })
	for _, s := range starts {
		result.add(s.epoch, s.start)
	}
	return result
}

// cut drops the epochs that begin at or after end.
func (e *epochs) cut(end int64) {
	n := sort.Search(len(*e), func(i int) bool { return (*e)[i].start >= end })
	*e = (*e)[:n]
}

// trim drops the epochs that end at or below start.
func (e *epochs) trim(start int64) {
	n := 0
	for n+1 < len(*e) && (*e)[n+1].start <= start {
		n++
	}
	*e = (*e)[n:]
	if len(*e) > 0 {
		(*e)[0].start = max((*e)[0].start, start)
	}
}

// at returns the epoch that contains offset, or -1 if there is none.
func (e epochs) at(offset int64) int32 {
	i := sort.Search(len(e), func(i int) bool { return e[i].start > offset })
	if i == 0 {
		return -1
	}
	return e[i-1].epoch
}

// hole returns empty batches that span the offsets [from, to), one for each epoch. It
// returns as many as fit in maxBytes, but at least one unless the range is empty.
func (e epochs) hole(from, to int64, maxBytes int) (b []byte) {
	for from < to && (b == nil || len(b)+record.HeaderLen <= maxBytes) {
		i := sort.Search(len(e), func(i int) bool { return e[i].start > from })
		end := to
		if i < len(e) {
			end = min(to, e[i].start)
		}
		b = record.AppendHole(b, from, end, e.at(from))
		from = end
	}
	return b
}

// end implements Log.EpochEnd for a log with the offsets [start, logEnd).
func (e epochs) end(epoch int32, start, logEnd int64) (int32, int64) {
	n := len(e)
	switch {
	case n == 0 || epoch > e[n-1].epoch || epoch < 0:
		return -1, -1
	case epoch == e[n-1].epoch:
		return epoch, logEnd
	case epoch < e[0].epoch:
		return epoch, max(e[0].start, start)
	}
	i := sort.Search(n, func(i int) bool { return e[i].epoch > epoch })
	return e[i-1].epoch, e[i].start
}
