package read

import (
	"context"
	"math"
	"slices"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

// Open finds the start and end of a read in each partition. Several topics must be sorted
// by name, and Options.Partition must exist.
func (e *Engine) Open(ctx context.Context, opts Options, topics ...server.Topic) (*Reader, error) {
	r := e.newReader(opts)
	if opts.Keys { // a listing reads past open transactions; the key index selects the committed records
		r.opts.Isolation = partition.ReadUncommitted
		r.keys = &keyListing{perFetch: math.MaxInt, last: map[string]int64{}, latest: map[int64]bool{}}
	}
	for _, t := range topics {
		if ts := r.addTopic(t); opts.Scope != OnePartition {
			r.addPartitions(ts, 0, t.Partitions)
		}
	}
	switch {
	case opts.Scope == OnePartition:
		r.parts = []partitionState{{topicState: r.topics[0], partition: opts.Partition, end: NoLimit}}
		if opts.End != Unset {
			r.parts[0].end = opts.End
		}
	case len(r.parts) <= MaxPartitions:
	case opts.Live || opts.Scope == SeveralTopics:
		return nil, r.tooManyPartitions()
	default:
		if r.timePos = new(timePosition); !opts.Keys {
			r.opts.Order = max(opts.Order, OldestFirst)
		}
	}
	if opts.Cursor == "" && opts.Offset > 0 && opts.AsOf > 0 {
		if opts.AsOf < r.topics[0].limits.Takeovers.Restored {
			return nil, &Error{Err: ErrTopicRecreated, Topic: topics[0].Name}
		}
		r.opts.Offset = r.resume(r.topics[0], opts.Partition, opts.AsOf, opts.Offset)
	}
	if err := r.placeKey(ctx); err != nil {
		return nil, err
	}
	err := r.seek(ctx)
	if err == nil {
		err = r.findStreams(ctx)
	}
	if err == nil && r.takeover != 0 { // the topics were not looked up at the same moment
		err = r.followRewinds()
	}
	for i := range r.parts {
		r.parts[i].schemasKnownTo = r.parts[i].offsets.HighWatermark
	}
	return r, err
}

func (e *Engine) newReader(opts Options) *Reader {
	return &Reader{engine: e, opts: opts, recordsLeft: opts.MaxRecords, bytesLeft: opts.MaxBytes}
}

func (r *Reader) addTopic(t server.Topic) *topicState {
	ts := &topicState{topic: t, limits: r.engine.Broker.TopicLimits(t)}
	r.takeover = max(r.takeover, ts.limits.Takeovers.Latest())
	r.topics = append(r.topics, ts)
	return ts
}

func (r *Reader) addPartitions(ts *topicState, from, to int32) {
	r.parts = slices.Grow(r.parts, int(to-from))
	for p := from; p < to; p++ {
		r.parts = append(r.parts, partitionState{topicState: ts, partition: p, end: NoLimit, autoReset: true})
	}
}

func (r *Reader) tooManyPartitions() error {
	if r.opts.Scope == SeveralTopics {
		return &Error{Err: ErrTooManyPartitions}
	}
	return &Error{Err: ErrTooManyPartitions, Topic: r.topics[0].topic.Name, Partitions: r.topics[0].topic.Partitions}
}

// seek positions every partition by the options and the cursor.
func (r *Reader) seek(ctx context.Context) (err error) {
	var at *cursor
	if r.opts.Cursor != "" {
		if at, err = parseCursor(r.opts.Cursor); err != nil {
			return err
		}
		if err := r.catchUp(ctx, at); err != nil {
			return err
		}
		at.dropLostPartitions(r)
		if err := at.check(r); err != nil {
			return err
		}
		if err := at.resumeAfterRewinds(r); err != nil {
			return err
		}
		if r.opts.Scope != OnePartition {
			r.turn = at.first
		}
		if r.opts.Reconnect && at.recordsLeft != NoLimit {
			r.opts.MaxRecords, r.recordsLeft = at.recordsLeft, at.recordsLeft
		}
	}
	r.unpark(at)
	newest := r.opts.Order == NewestFirst
	if (r.opts.Keys || r.timePos != nil || newest) && (at == nil || at.extra == nil) {
		b := r.engine.Broker.cursors
		r.version1 = b != nil && !b.ExtendedCursors()
	}
	if err := r.confirmAll(ctx); err != nil {
		return err
	}
	// A page also reports the offsets of partitions that it does not reach.
	if at != nil || newest || r.opts.Offset < 0 {
		if err := r.refreshAll(ctx); err != nil {
			return err
		}
	}
	if (at == nil || newest) && r.opts.Offset < 0 && r.opts.Time >= 0 {
		r.prefetchTimes(ctx, func(int) (from, ts int64) { return 0, r.opts.Time })
	}
	for i := range r.parts {
		ps := &r.parts[i]
		if ps.skipped && (at == nil || newest) {
			continue
		}
		if at == nil || newest { // NewestFirst stops at the start, so it needs that on every page
			if err := r.moveToStart(ctx, ps); err != nil {
				return err
			}
			continue
		}
		next, index := at.offsetOf(ps)
		if at.keys && !r.opts.Keys && i == at.first { // a key that was listed and then deleted is a change too
			next = min(next, at.changesFrom)
		}
		ps.next, ps.autoReset = next, index < 0 || next == 0 && ps.mayHaveBeenSkipped()
	}
	if at == nil && r.topics[0].homes != nil && r.opts.Tail > 0 {
		if err := r.seekKeyTail(ctx); err != nil {
			return err
		}
	}
	if r.opts.Keys {
		r.seekKeys(at)
		return nil
	}
	until := r.opts.Until
	if r.timePos == nil {
		r.restoreFloors(at)
	} else if until, err = r.seekTimePosition(ctx, at); err != nil {
		return err
	}
	if err := r.endAtTime(ctx, until); err != nil {
		return err
	}
	if err := r.seekOrdered(ctx, at); err != nil {
		return err
	}
	if r.opts.Order != RoundRobin && (r.opts.Scope != OnePartition || newest) {
		r.merge = newMerge(r)
	}
	return nil
}

// seekStart moves a partition to the start that the options name.
func (r *Reader) seekStart(ctx context.Context, ps *partitionState) error {
	if r.opts.Offset < 0 {
		if err := r.refresh(ctx, ps); err != nil {
			return err
		}
	}
	return r.moveToStart(ctx, ps)
}

// moveToStart is seekStart for a partition whose offsets are current.
func (r *Reader) moveToStart(ctx context.Context, ps *partitionState) (err error) {
	if r.opts.Offset >= 0 {
		ps.next = r.opts.Offset
		return nil
	}
	ps.autoReset = true
	switch {
	case r.opts.Time >= 0:
		ps.next, err = r.offsetAtTime(ctx, ps, r.opts.Time)
	case r.opts.Tail >= 0:
		ps.next = max(ps.offsets.LogStart, r.visibleEnd(ps)-r.opts.Tail)
	case r.opts.Latest:
		ps.next = r.visibleEnd(ps)
	default:
		ps.next = ps.offsets.LogStart
	}
	return err
}

// seekOrdered moves the partitions to the cursor's timePosition, and reverses them for NewestFirst.
func (r *Reader) seekOrdered(ctx context.Context, at *cursor) (err error) {
	newest := r.opts.Order == NewestFirst
	if r.timePos == nil && !newest || at != nil && at.extra != nil && r.wide != nil && r.wide.exact {
		return nil
	}
	if at != nil && at.timePos != nil {
		r.prefetchTimes(ctx, func(i int) (from, ts int64) {
			if _, ok := r.parkedOffset(i); ok {
				return 0, Unset
			}
			_, ts = r.afterTimePosition(&r.parts[i])
			return 0, ts
		})
	}
	for i := range r.parts {
		ps := &r.parts[i]
		next := r.visibleEnd(ps)
		switch {
		case at == nil:
		case at.timePos != nil:
			if next, err = r.resumeAtTimePosition(ctx, i); err != nil {
				return err
			}
		default:
			next, _ = at.offsetOf(ps) // 0 for a new partition, whose records are newer than those already read
		}
		switch {
		case newest:
			ps.reverse, ps.floor, ps.next = true, ps.next, min(next, ps.end, r.visibleEnd(ps))
			ps.end = NoLimit
		case at != nil:
			ps.next, ps.autoReset = max(ps.next, next), true
		}
	}
	return r.verifyOffsets(ctx)
}

// endAtTime ends each partition before its first record, from the start on, that is not
// older than until. Without such a record it ends at the tail, unless until is in the future.
func (r *Reader) endAtTime(ctx context.Context, until int64) error {
	if until < 0 {
		return nil
	}
	r.closed = true
	past := until <= r.engine.Now().UnixMilli()
	if err := r.refreshAll(ctx); err != nil {
		return err
	}
	r.prefetchTimes(ctx, func(i int) (from, ts int64) { return r.parts[i].next, until })
	for i := range r.parts {
		ps := &r.parts[i]
		if ps.skipped {
			continue
		}
		first, _, ok, err := r.firstSince(ctx, ps, ps.next, until)
		switch {
		case err != nil:
			return err
		case ok:
			ps.end = min(ps.end, first)
		case past:
			ps.end = min(ps.end, r.visibleEnd(ps))
		}
	}
	return nil
}
