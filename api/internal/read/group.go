package read

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
)

// Member is the group member that a GroupReader reads for.
type Member interface {
	PageSink
	// Commit commits offsets in the member's generation.
	Commit(context.Context, []coordinator.Committed) error
	// Retryable reports whether the member would retry after err.
	Retryable(err error) bool
}

// GroupReader reads one page from the partitions that are assigned to a group member. It
// skips a partition that is unavailable or damaged, which must not block the others.
type GroupReader struct {
	reader    *Reader
	id        string
	member    Member
	seatAsOf  int64
	runs      []run
	skipped   error
	unstarted error           // why Assign has left out a partition
	failed    error           // of the first partition that a retry will not help
	listed    bool            // listEnds has run
	previous  *partitionState // had the last turn of the previous poll; nil once that turn is finished
}

// run is a sequence of records that are adjacent both in their partition and in the page.
type run struct {
	ps          *partitionState
	from, count int64
}

// NewGroupReader returns a reader without partitions. Latest or Time in opts is the start
// of a partition that has no committed offset.
func (e *Engine) NewGroupReader(id string, member Member, opts Options) *GroupReader {
	opts.Live = true
	g := &GroupReader{reader: e.newReader(opts), id: id, member: member}
	g.reader.group, g.reader.paged, g.reader.resumable = g, true, true
	return g
}

// Close cancels the subscriptions.
func (g *GroupReader) Close() { g.reader.Close() }

// Assign adds the partitions at their committed offsets. A re-created topic is read from its
// start, because all of it is new to the group. A start at Latest or Time is committed
// immediately, so that records written before the next poll are not skipped. Otherwise the
// coordinator records the log start: what was deleted before the group's first poll is not a Gap.
//
// partial means that the start of some partition is left to a later poll.
func (g *GroupReader) Assign(ctx context.Context, seat *coordinator.Seat) (partial bool, err error) {
	r, topics := g.reader, make(map[string]*topicState)
	var starts []coordinator.Committed
	var ts *topicState
	unstarted, unrecorded := map[partitionKey]bool{}, map[partitionKey]bool{}
	r.parts = make([]partitionState, 0, len(seat.Assigned))
	for i, a := range seat.Assigned {
		if ts == nil || ts.topic.Name != a.Topic {
			ts = topics[a.Topic]
		}
		if ts == nil {
			t, err := r.engine.Broker.Topic(a.Topic)
			if err != nil {
				continue // deleted: the next generation will not have it
			}
			ts = r.addTopic(t)
			topics[a.Topic] = ts
		}
		if a.Partition < 0 || a.Partition >= ts.topic.Partitions {
			continue
		}
		ps := partitionState{topicState: ts, partition: a.Partition, end: NoLimit}
		switch {
		case a.TopicID != ([16]byte{}) && a.TopicID != [16]byte(ts.topic.ID): // an offset or a log start of a deleted topic
			ps.autoReset = true
			starts = append(starts, ps.commit())
		case a.Offset < 0 && (r.opts.Latest || r.opts.Time >= 0):
			unstarted[ps.key()] = true
		case i >= len(seat.Starts):
			ps.startAt(a.Offset, a.Offset)
		case seat.Starts[i] == coordinator.UnknownStart:
			ps.startAt(a.Offset, coordinator.UnknownStart)
			unrecorded[ps.key()] = true
		default:
			ps.startAt(a.Offset, max(a.Offset, seat.Starts[i]))
		}
		r.parts = append(r.parts, ps)
	}
	g.resumeSeat(seat)
	if len(unstarted) > 0 {
		found, err := g.findStarts(ctx, func(ps *partitionState) bool { return unstarted[ps.key()] })
		if err != nil {
			return false, err
		}
		starts = append(starts, found...)
	}
	if len(r.parts) == 0 {
		return false, g.unstarted
	}
	g.findTurn(seat)
	if len(starts) > 0 {
		err = g.member.Commit(ctx, starts)
	}
	if err == nil && len(unrecorded) > 0 {
		g.recordLogStarts(ctx, unrecorded)
	}
	return g.unstarted != nil, err
}

// startAt begins at unread, or at the log start if that is negative.
func (ps *partitionState) startAt(committed, unread int64) {
	ps.committed, ps.unread, ps.next, ps.autoReset = committed, unread, max(unread, 0), unread < 0
}

// maxRecordWait limits how long a poll retries the commit of log starts.
const maxRecordWait = time.Second

// recordLogStarts moves partitions to their log starts, and tries to record those. If a leader or the
// coordinator fails, the partition is still read if possible, and a later poll records its start.
func (g *GroupReader) recordLogStarts(ctx context.Context, partitions map[partitionKey]bool) {
	r := g.reader
	var starts []coordinator.Committed
	want := func(ps *partitionState) bool { return partitions[ps.key()] && !g.leaderless(ps) }
	if r.listsOffsets() {
		r.tryRefresh(ctx, want)
	} else {
		_ = r.refreshWhere(ctx, want, nil) // the fetch reports a lasting error
	}
	for i := range r.parts {
		if ps := &r.parts[i]; partitions[ps.key()] && ps.refreshed() {
			ps.startAt(ps.committed, ps.offsets.LogStart)
			start := ps.commit()
			start.Commit = coordinator.LogStart(ps.topic.ID, ps.next)
			starts = append(starts, start)
		}
	}
	if len(starts) > 0 {
		ctx, cancel := context.WithTimeout(ctx, maxRecordWait)
		defer cancel()
		_ = g.member.Commit(ctx, starts)
	}
}

// findStarts moves the partitions that want accepts to Latest or Time. It removes those that are unavailable.
func (g *GroupReader) findStarts(ctx context.Context, want func(*partitionState) bool) (starts []coordinator.Committed, _ error) {
	r := g.reader
	r.tryRefresh(ctx, want)
	r.prefetchTimes(ctx, func(i int) (from, ts int64) {
		if !r.parts[i].refreshed() {
			return 0, Unset
		}
		return 0, r.opts.Time
	})
	var kept []partitionState
	for _, ps := range r.parts {
		var err error
		switch {
		case !want(&ps):
			kept = append(kept, ps)
			continue
		case g.leaderless(&ps):
			err = server.ErrNoLeader
		case ps.refreshed():
			err = r.moveToStart(ctx, &ps)
		default:
			err = r.seekStart(ctx, &ps)
		}
		switch {
		case err == nil:
			ps.startAt(ps.next, ps.next)
			kept, starts = append(kept, ps), append(starts, ps.commit())
		case g.member.Retryable(err):
			g.unstarted = err
		default:
			return nil, err
		}
	}
	r.parts = kept
	return starts, nil
}

func (ps *partitionState) commit() coordinator.Committed {
	return coordinator.Committed{
		TopicPartition: group.TopicPartition{Topic: ps.topic.Name, Partition: ps.partition},
		Commit:         group.Commit{Offset: ps.next, LeaderEpoch: -1, TopicID: ps.topic.ID, AsOf: max(ps.limits.Takeovers.Rewinds.Latest(), group.BeforeRewinds)},
	}
}

func (g *GroupReader) leaderless(ps *partitionState) bool {
	return g.reader.engine.Leaderless(ps.topic.Name, ps.partition)
}

// available reports whether a partition has a leader, and skips it otherwise.
func (g *GroupReader) available(ps *partitionState) bool {
	if g.leaderless(ps) {
		ps.end, g.skipped = ps.next, server.ErrNoLeader
		return false
	}
	return true
}

// Redeliver delivers the unacknowledged runs of the previous page in their original order.
// Run.At is an index in partitions. Records that cannot be read now are left to Fill.
func (g *GroupReader) Redeliver(ctx context.Context, partitions []group.Next, runs []group.Run) {
	r := g.reader
	if len(partitions) > 1 {
		g.listEnds(ctx)
	}
	for _, run := range runs {
		was := &partitions[run.At]
		i := slices.IndexFunc(r.parts, func(ps partitionState) bool {
			return ps.partition == was.Partition && ps.topic.ID == server.TopicID(was.Topic)
		})
		if i < 0 {
			continue // assigned to another member now
		}
		ps := &r.parts[i]
		for ps.end = run.From + run.Count; !ps.done() && !r.Full() && !g.leaderless(ps); {
			if n, err := r.readPartition(ctx, ps, r.fetchSize(), g.member); n == 0 || err != nil {
				break
			}
		}
		ps.end = NoLimit
	}
}

// Fill delivers the records that are available now. complete is false if the page should wait for more.
func (g *GroupReader) Fill(ctx context.Context) (complete bool, err error) {
	g.skipped = nil
	for i := range g.reader.parts {
		g.reader.parts[i].end = NoLimit
	}
	g.finishTurn(ctx)
	complete, err = g.reader.fillPage(ctx, g.member)
	return complete, cmp.Or(err, g.failed)
}

// Skipped returns why a partition was skipped since the start of the last Fill, or nil.
func (g *GroupReader) Skipped() error { return g.skipped }

// Unstarted returns why Assign could not find the start of a partition, or nil.
func (g *GroupReader) Unstarted() error { return g.unstarted }

// tolerate lets the page continue after a read of ps has failed. Even a lasting error is returned
// only after the other partitions were read, because no ack would move the turn past this one.
func (g *GroupReader) tolerate(ps *partitionState, err error) {
	if _, beyond := errors.AsType[*server.OffsetBeyondEndError](err); beyond && ps.next != 0 {
		ps.next, ps.autoReset = 0, true // the topic was deleted and re-created
	} else if !g.skip(ps, err) {
		ps.end, g.failed = ps.next, cmp.Or(g.failed, err)
	}
}

// skip leaves a partition out of the page if its error is temporary.
func (g *GroupReader) skip(ps *partitionState, err error) bool {
	if !g.member.Retryable(err) {
		return false
	}
	ps.end, g.skipped = ps.next, err
	return true
}

// Await is Reader.Await. It returns ErrRebalanced when rebalanced is closed.
func (g *GroupReader) Await(ctx context.Context, timeout time.Duration, rebalanced <-chan struct{}) (bool, error) {
	for i := range g.reader.parts {
		if ps := &g.reader.parts[i]; ps.refreshed() && ps.next >= ps.offsets.LogStart {
			ps.autoReset = false // an empty partition has needed no fetch to find its start
		}
	}
	readable, err := g.reader.await(ctx, timeout, rebalanced, g.readable)
	if errors.Is(err, errRewound) { // the next seat has the new offsets
		err = ErrRebalanced
	}
	return readable, err
}

// readable refreshes the partitions that have changed. One that is unavailable stays marked.
func (g *GroupReader) readable(ctx context.Context) (readable bool, err error) {
	r, unavailable := g.reader, make(map[*partitionState]bool)
	changed := r.takeChanged()
	want := func(ps *partitionState) bool {
		if !changed(ps) && r.visibleEnd(ps) <= ps.next {
			return false
		}
		unavailable[ps] = g.leaderless(ps)
		return !unavailable[ps]
	}
	err = r.refreshWhere(ctx, want, func(ps *partitionState, err error) bool {
		unavailable[ps] = true
		return g.skip(ps, err)
	})
	if err != nil {
		return false, err
	}
	for i := range r.parts {
		if ps := &r.parts[i]; unavailable[ps] {
			r.changes.mark(i)
		} else if r.visibleEnd(ps) > ps.next {
			readable = true
		}
	}
	return readable, nil
}

// CommitPositions commits the offsets that an empty page has moved past, such as compacted
// records and fences. No client can acknowledge those, so the group would appear to lag forever.
// A Gap is left to an ack, so that it is reported again if the response is lost. So is a
// partition's first commit, which would stop a mirror from copying the group.
func (g *GroupReader) CommitPositions(ctx context.Context) error {
	var list []coordinator.Committed
	for i := range g.reader.parts {
		if ps := &g.reader.parts[i]; ps.committed >= 0 && ps.advanced() && !ps.missed {
			list = append(list, ps.commit())
			ps.committed, ps.unread = ps.next, ps.next // the ack of records that this poll still waits for starts here
		}
	}
	if len(list) == 0 {
		return nil
	}
	return g.member.Commit(ctx, list)
}

// advanced reports whether the poll has moved past the group's position.
func (ps *partitionState) advanced() bool { return ps.unread >= 0 && ps.next > ps.unread }

// TakeGaps is Reader.TakeGaps.
func (g *GroupReader) TakeGaps() []Gap { return g.reader.TakeGaps() }

func (g *GroupReader) noteRun(ps *partitionState, offset int64) {
	if n := len(g.runs); n > 0 && g.runs[n-1].ps == ps && g.runs[n-1].from+g.runs[n-1].count == offset {
		g.runs[n-1].count++
		return
	}
	g.runs = append(g.runs, run{ps, offset, 1})
}

// Delivered returns the contents of the page for its ack: the range of each partition, and
// the order of the records. It includes the partitions that have moved without a record, as far
// as an ack has room. Otherwise their markers would count as a Gap once retention deletes them.
func (g *GroupReader) Delivered() (partitions []group.Next, runs []group.Run) {
	index := make(map[*partitionState]int)
	var passed []group.Next
	for i := range g.reader.parts {
		switch ps := &g.reader.parts[i]; {
		case ps.delivered:
			index[ps] = len(partitions)
			partitions = append(partitions, ps.ackRange())
		case ps.missed || ps.advanced():
			passed = append(passed, ps.ackRange())
		}
	}
	partitions = append(partitions, passed[:min(len(passed), group.MaxAckPartitions-len(partitions))]...)
	for _, run := range g.runs {
		runs = append(runs, group.Run{At: index[run.ps], From: run.from, Count: run.count})
	}
	if len(runs) == 0 && len(partitions) > 0 {
		// Without a run, the order would count as unknown, and Ack.First would commit nothing.
		runs = []group.Run{{From: partitions[0].Offset}}
	}
	return partitions, runs
}

func (ps *partitionState) ackRange() group.Next {
	return group.Next{Topic: ps.topic.ID, Partition: ps.partition, From: ps.committed, Offset: ps.next}
}
