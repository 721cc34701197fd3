package read

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/storage/record"
)

// Partitions take turns, and a turn is one fetch of about the size that the page still needs. So a
// page costs the same for any number of partitions, and the rotation continues from page to page.
//
// If a page ends inside a batch, the turn continues on the next page, but only to the end of that
// batch. A read therefore has one unfinished batch (see batchRest) instead of one per partition,
// and no partition keeps the turn for more than a page and a batch, however fast it is written.
//
// A cursor stores whose turn it is. A group derives it from the partition that it committed last:
// the turn moves only when records are acknowledged, so a lost response skips no partition's turn.

// assumedRecordBytes is the stored size of a record until a fetch has measured it. It is about
// three times the JSON of an empty record, which limits what a wrong guess wastes.
const assumedRecordBytes = 300

// fetchSize estimates the stored size of the records that the read still needs.
func (r *Reader) fetchSize() int {
	each := int64(assumedRecordBytes)
	if r.fetchedRecords > 0 {
		each = r.fetchedBytes/r.fetchedRecords + 1
		each += each / 8 // a little too much costs less than another fetch
	}
	return int(max(min(min(r.recordsLeft-r.roundEnd, FetchBytes)*each, r.bytesLeft, FetchBytes), 1))
}

// sharesPage reports whether the page is divided equally among the partitions. A client may repeat
// a read of the latest records without a cursor, so no later page would reach the other partitions.
func (r *Reader) sharesPage() bool {
	return r.opts.Cursor == "" && (r.opts.Tail >= 0 || r.opts.Time >= 0) && r.group == nil && r.merge == nil && r.keys == nil
}

// activePartitions counts the partitions that may have records for the page.
func (r *Reader) activePartitions() (n int64) {
	for i := range r.parts {
		if !r.parts[i].exhausted {
			n++
		}
	}
	return n
}

// fairShare divides a page's records equally among the active partitions. It divides the
// rest again when one of them is exhausted, or all have had a turn.
type fairShare struct{ size, turns, among int64 }

func (s *fairShare) next(left, active int64) int64 {
	if s.turns == 0 || active != s.among {
		s.turns, s.among = active, active
		s.size = max(left/max(active, 1), 1)
	}
	s.turns--
	return min(s.size, left)
}

// withinTurn returns the fetched batches that belong to the partition's current turn.
func (r *Reader) withinTurn(ps *partitionState, batches []byte) []byte {
	if !r.resumable || len(r.parts) == 1 {
		return batches
	}
	switch h, err := record.ParseHeader(batches); {
	case err != nil: // there are none, or decode reports the error
	case h.BaseOffset < ps.next && ps.next < h.NextOffset():
		return batches[:min(h.Size(), len(batches))]
	case r.restOnly:
		return nil
	}
	return batches
}

// atTail reports whether the known offsets make a fetch unnecessary for this page.
func (r *Reader) atTail(ps *partitionState) bool {
	return r.paged && r.resumable && ps.refreshed() && ps.next == r.visibleEnd(ps) && ps.next >= ps.offsets.LogStart &&
		ps.offsets.HighWatermark >= ps.minWatermark && !r.mayLag(ps)
}

// listEnds runs when a poll has reached the end of a partition. Others are then likely to have few records too,
// and one call per leader shows how many. Those that it cannot reach are fetched in their turn.
func (g *GroupReader) listEnds(ctx context.Context) {
	if g.listed {
		return
	}
	g.listed = true
	g.reader.tryRefresh(ctx, func(ps *partitionState) bool { return !ps.exhausted && !ps.refreshed() })
}

// findTurn gives the turn to the partition after the one that was committed last.
func (g *GroupReader) findTurn(seat *coordinator.Seat) {
	r := g.reader
	last := slices.IndexFunc(r.parts, func(ps partitionState) bool {
		return ps.partition == seat.LastCommitted.Partition && ps.topic.Name == seat.LastCommitted.Topic
	})
	switch {
	case len(r.parts) == 1:
	case last >= 0:
		r.turn, g.previous = (last+1)%len(r.parts), &r.parts[last]
	case slices.ContainsFunc(seat.Assigned, func(a coordinator.Assigned) bool { return a.Offset >= 0 }):
		r.turn = rand.IntN(len(r.parts)) // an older coordinator does not name the partition
	}
}

// finishTurn delivers the rest of the batch that the previous poll has ended in, if it has. That
// poll may have gone to another node, so without a known boundary only a fetch can tell.
func (g *GroupReader) finishTurn(ctx context.Context) {
	r, ps := g.reader, g.previous
	if g.previous = nil; ps == nil || r.Full() || r.engine.rests.isBoundary(r.logKey(ps), ps.next) || !g.available(ps) {
		return
	}
	r.restOnly = true
	if _, err := r.readPartition(ctx, ps, 1, g.member); err != nil {
		g.tolerate(ps, err)
	}
	r.restOnly = false
}
