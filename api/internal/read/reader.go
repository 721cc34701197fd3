package read

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/search"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/record"
)

// Sink receives the records of a read.
type Sink interface {
	// Emit takes a record, which is valid until the Reader decodes another. The Reader's
	// position is already past it. size counts against Options.MaxBytes, and more is false
	// to end the round.
	Emit(topic string, partition int32, rec *record.Record) (size int, more bool)
}

// Reader is one read in progress. It is not safe for concurrent use.
type Reader struct {
	takeover int64 // see rewind.go
	engine   *Engine
	opts     Options
	topics   []*topicState
	parts    []partitionState
	turn     int  // index in parts of the partition to read next
	paged    bool // a round skips exhausted partitions
	closed   bool // the read has an end time, so new partitions do not join
	cut      bool // the key was erased during the read, or its tail is short and may have lost records

	topicsVersion uint64 // of the broker, at the last checkTopics

	recordsLeft, bytesLeft int64
	progressed             bool
	gaps                   []Gap
	onGap                  func()
	lost                   map[Gap]bool // see reportLost

	// The state of turn.go.
	resumable                    bool  // the read has a record limit and no filter, so another is likely to continue it
	restOnly                     bool  // only finish the batch that the position is in
	midBatch                     bool  // the last readPartition has left records of a batch to the next page
	batchEnd                     int64 // the offset after the batch that it has read last
	markerMayFollow              bool  // that batch is transactional, and the next one is unknown
	fetchedBytes, fetchedRecords int64
	roundEnd                     int64 // a round ends when recordsLeft is down to this, see sharesPage

	// The state of the other modes; nil or zero when a mode is off.
	search *searchState
	keys   *keyListing
	merge  *merge
	group  *GroupReader

	// For a merge that may span several pages (merge_parked.go).
	resumed *parkedMerge // of the previous page, during Open; may be nil

	// What the cursor holds besides an offset for each partition.
	timePos  *timePosition // replaces the offsets in a wide topic
	wide     *wideCursor   // nil: the cursor has only timePos
	floors   bool          // the floor of each partition
	version1 bool          // the cluster is mixed: neither wide, floors nor a keySweep

	uncharged  int // quota cost of the records delivered since the last charge
	quotaDelay time.Duration

	ahead     readAhead
	holds     holdings
	admission admission
	loan      *server.Loan // of the last FetchBatches

	decoder record.Reader
	rec     record.Record
	trace   *telemetry.Receive // set during readPartition, if the request is sampled

	changes  *subscription // nil until the first wait
	timer    *time.Timer   // reused by every wait for records
	follow   *following    // nil until a live stream is idle
	encoder  Encoder       // see ShareEncoding
	slowPart int           // the index after that of the last partition with a slow fetch
}

// topicState is what the partitions of one topic share.
type topicState struct {
	topic  server.Topic
	limits server.TopicLimits
	filter *search.Filter

	// The state of stream.go.
	homes   []int32 // the partitions that the topic has mapped the key to, the oldest first
	streams map[int32]*keyStream
}

// partitionState is the progress of a read in one partition.
type partitionState struct {
	*topicState
	partition int32
	offsets   partition.Offsets // as last reported by the leader

	next     int64 // the offset to read
	end      int64 // exclusive, or NoLimit
	savedEnd int64 // end before StopAtTail
	missed   bool  // next has moved past a Gap
	reverse  bool  // the read moves toward floor, and the next record is before next
	floor    int64

	minWatermark int64 // a leader must know this high watermark before it serves the read
	trustedEpoch int32 // leaders of lower epochs have reported their true high watermark

	// autoReset is set if the engine chose next (earliest, a tail, a new partition): if a trim
	// passes it, it moves to the log start without an error. The first fetch clears it.
	autoReset      bool
	reportGap      bool  // such a move is a Gap, because next came from a cursor
	skipped        bool  // it is offline, and a read by key does without it
	exhausted      bool  // it had no records for the current page
	delivered      bool  // at least one record
	lowest, oldest int64 // the lowest offset and timestamp of those records
	checkedTo      int64 // the key's erasures below this offset were known when the read began

	schemasKnownTo int64 // search: the records below it were written before the decoder's last Refresh
	scanTo         int64 // read by key: fetches below it return the records of all keys, see forwardIterator.denseEnd

	prefetched  *server.TimeLookup // for the next firstSince
	preloadedTo int64

	changesFrom int64 // key listing: the end of the log when the listing reached this partition
	committed   int64 // group: the committed offset; negative: none
	unread      int64 // group: the first offset that it has not passed; negative: unknown
}

func (ps *partitionState) done() bool {
	if ps.skipped {
		return true
	}
	if ps.reverse {
		return ps.next <= ps.floor
	}
	return ps.next >= ps.end
}

// visibleEnd is the end of the log under the read's isolation level.
func (r *Reader) visibleEnd(ps *partitionState) int64 {
	if r.opts.Isolation == partition.ReadCommitted {
		return ps.offsets.LastStable
	}
	return ps.offsets.HighWatermark
}

// Next delivers one round of n records, which an error may follow. index is the Position
// that they came from, or -1 for a merge. If n is 0 and Progressed is false, no partition has
// a record now. Each round starts at the next partition, so a busy one cannot starve the others.
func (r *Reader) Next(ctx context.Context, to Sink) (index, n int, err error) {
	if r.opts.Live && r.merge == nil && r.keys == nil { // a stream that stays behind never calls Idle
		if err := r.checkTopics(); err != nil {
			return 0, 0, err
		}
	}
	switch r.resumable = r.follow == nil && r.search == nil && r.opts.MaxRecords != NoLimit; {
	case r.follow != nil:
		return r.nextChanged(ctx, to)
	case r.resumable && r.merge == nil:
		return r.round(ctx, r.fetchSize(), to)
	}
	return r.round(ctx, FetchBytes, to)
}

func (r *Reader) round(ctx context.Context, maxBytes int, to Sink) (index, n int, err error) {
	if ok, err := r.admitKeyRead(ctx); !ok || !r.search.resume(ctx) {
		r.progressed = true
		return 0, 0, err
	}
	if r.merge != nil {
		n, err = r.metered(ctx, func() (n int, err error) {
			n, r.progressed, err = r.merge.round(ctx, to)
			return n, err
		})
		if n > 0 || err != nil || r.progressed || r.opts.Order == NewestFirst {
			return -1, n, err
		}
		if r.timePos != nil { // only the merge advances it
			r.merge.restart()
			return -1, 0, nil
		}
		r.merge = nil // caught up: new records are delivered as they arrive
	}
	for r.search != nil && len(r.search.first) > 0 {
		index = r.search.first[0]
		if n, err = r.readPartition(ctx, &r.parts[index], maxBytes, to); n > 0 || err != nil || r.progressed {
			return index, n, err
		}
		r.search.first = r.search.first[1:]
	}
	if r.keys != nil {
		return r.nextKeys(ctx, maxBytes, to)
	}
	for range r.parts {
		index = r.turn
		r.turn = (r.turn + 1) % len(r.parts)
		ps := &r.parts[index]
		if ps.exhausted = ps.exhausted || r.atTail(ps) || r.group != nil && !r.group.available(ps); ps.exhausted {
			continue
		}
		if n, err = r.readPartition(ctx, ps, maxBytes, to); r.midBatch {
			r.turn = index
		}
		if r.group != nil && n > 0 && err == nil && !r.Full() && ps.next >= r.visibleEnd(ps) {
			r.group.listEnds(ctx)
		}
		if n > 0 || err != nil || r.progressed {
			return index, n, err
		}
		if ps.exhausted = r.paged; r.group != nil {
			r.group.listEnds(ctx)
		}
	}
	return index, 0, nil
}

// deliver emits a record and counts it against all limits. It returns false to end the round.
func (r *Reader) deliver(to Sink, ps *partitionState, rec *record.Record) bool {
	if r.opts.Quota != nil {
		r.uncharged += r.opts.Quota.Cost(rec)
	}
	if r.trace != nil {
		r.trace.Record(rec)
	}
	if r.group != nil {
		r.group.noteRun(ps, rec.Offset)
	}
	if !ps.delivered {
		ps.delivered, ps.lowest, ps.oldest = true, rec.Offset, rec.Timestamp
	}
	ps.lowest, ps.oldest = min(ps.lowest, rec.Offset), min(ps.oldest, rec.Timestamp)
	r.recordsLeft--
	size, more := to.Emit(ps.topic.Name, ps.partition, rec)
	r.bytesLeft -= int64(size)
	r.holds.emitted += size
	return more && !r.Full() && r.recordsLeft > r.roundEnd && !r.search.roundIsOver() &&
		(r.opts.PauseBytes == 0 || r.uncharged < r.opts.PauseBytes)
}

// metered runs decode, under a search's CPU limit if there is one, and charges what it has delivered.
func (r *Reader) metered(ctx context.Context, decode func() (int, error)) (int, error) {
	switch d := r.opts.Decoder; {
	case d != nil && r.search != nil: // see refreshSchemas
		d.Continue()
	case d != nil:
		d.Refresh()
	}
	n, err := r.search.run(ctx, decode)
	if r.uncharged > 0 {
		r.quotaDelay, r.uncharged = r.opts.Quota.Charge(r.uncharged), 0
	}
	return n, err
}

// TakeQuotaDelay returns how long a stream must pause before its next round, and resets that.
func (r *Reader) TakeQuotaDelay() (d time.Duration) {
	d, r.quotaDelay = r.quotaDelay, 0
	return d
}

// Progressed reports whether the last round moved past records without delivering any, as a
// search does. There may be more.
func (r *Reader) Progressed() bool { return r.progressed }

// Full reports whether MaxRecords or MaxBytes is reached.
func (r *Reader) Full() bool { return r.recordsLeft <= 0 || r.bytesLeft <= 0 }

// Done reports whether every partition has reached its end offset.
func (r *Reader) Done() bool {
	for i := range r.parts {
		if !r.parts[i].done() {
			return false
		}
	}
	return true
}

// Remaining is the number of offsets that are still to be read.
func (r *Reader) Remaining() (n int64) {
	for i := range r.parts {
		switch ps := &r.parts[i]; {
		case ps.exhausted, ps.skipped, r.opts.Keys && i < r.turn: // the rest holds no record, or was written since
		case ps.reverse:
			n += max(ps.next-max(ps.floor, ps.offsets.LogStart), 0)
		case !ps.done() && (r.opts.Keys && i == r.turn || r.mayLag(ps)): // the log may be longer than ps.offsets says
			n += max(min(ps.end, r.visibleEnd(ps))-ps.next, 1)
		default:
			n += max(min(ps.end, r.visibleEnd(ps))-ps.next, 0)
		}
	}
	return n
}

// Position is where a read continues in one partition.
type Position struct {
	Topic     string
	Partition int32
	Next      int64
	Offsets   partition.Offsets
}

// Positions is the number of partitions that have a Position. It is 0 for a topic with more
// than MaxPartitions, whose position is a time.
func (r *Reader) Positions() int {
	if r.timePos != nil {
		return 0
	}
	return len(r.parts)
}

// Position returns the position with the given index.
func (r *Reader) Position(index int) Position {
	ps := &r.parts[index]
	return Position{ps.topic.Name, ps.partition, ps.next, ps.offsets}
}

// Gap is a range of offsets that was deleted before the read reached it. After a rewind it is empty, and
// RewoundFrom is the position from which the read has moved back.
type Gap struct {
	Topic          string
	Partition      int32
	From, LogStart int64
	Damaged        bool // the records were lost to damage, and LogStart is only the end of the range
	RewoundFrom    int64
}

// TakeGaps returns the gaps found since the last call.
func (r *Reader) TakeGaps() (gaps []Gap) {
	gaps, r.gaps = r.gaps, nil
	return gaps
}

// OnGap calls notify for each new gap, before the records after it are delivered.
func (r *Reader) OnGap(notify func()) { r.onGap = notify }

func (r *Reader) addGap(ps *partitionState, from int64) {
	ps.missed = true
	r.gaps = append(r.gaps, Gap{Topic: ps.topic.Name, Partition: ps.partition, From: from, LogStart: ps.next})
	if r.onGap != nil {
		r.onGap()
	}
}
