package read

import (
	"time"

	"github.com/chroniklog/chronik/server"
)

// passInterval limits how old the positions in the cursor of a record are, in partitions without a match.
const passInterval = 100 * time.Millisecond

// matchWatch is the subscription of a search that only its possible matches wake.
type matchWatch struct {
	*server.MatchWatch      // nil: every change wakes it
	parked             bool // as of the last pass
}

// watchMatches returns nil if the read needs every change of the partition.
func (r *Reader) watchMatches(ps *partitionState, changed func()) *server.MatchWatch {
	b := r.engine.Broker.matches
	if b == nil || r.search == nil || r.keys != nil || r.group != nil || r.timePos != nil || ps.reverse {
		return nil
	}
	return b.WatchMatches(server.MatchRequest{
		Topic: ps.topic.Name, TopicID: ps.topic.ID, Partition: ps.partition, Isolation: r.opts.Isolation, Query: r.opts.Query, Wake: changed,
	})
}

// PassUnmatched moves a search past the records that have not woken it. Call it between rounds, before
// reporting the position.
func (r *Reader) PassUnmatched() {
	if r.changes == nil {
		return
	}
	for i := range r.changes.matches {
		r.pass(i)
	}
}

// pass is PassUnmatched for one partition. It must precede a read there, because retention may have deleted those records.
func (r *Reader) pass(index int) {
	if index >= len(r.changes.matches) || r.merge != nil {
		return
	}
	w, ps := &r.changes.matches[index], &r.parts[index]
	if w.MatchWatch == nil || ps.done() {
		return
	}
	p := w.Pass(ps.next, ps.end, ps.offsets.LeaderEpoch)
	ps.next, w.parked = p.Next, p.Parked
	o := &ps.offsets // the reader may have seen newer ones
	o.LogStart, o.LogEnd = max(o.LogStart, p.Offsets.LogStart), max(o.LogEnd, p.Offsets.LogEnd)
	o.HighWatermark, o.LastStable = max(o.HighWatermark, p.Offsets.HighWatermark), max(o.LastStable, p.Offsets.LastStable)
	if !r.opts.Query.HasKey { // as with the key index, other keys do not count as scanned
		r.search.Records += p.Records
	}
	if p.Failed > 0 {
		r.search.countFailure(ps.topic.Name, ps.partition, p.FailedAt, p.Cause)
		r.search.Failed += p.Failed - 1
	}
	if r.follow != nil {
		r.follow.offsets.update(r, index)
	}
}

// parked reports whether a partition needs no read until it is marked.
func (s *subscription) parked(index int) bool {
	return index < len(s.matches) && s.matches[index].parked
}
