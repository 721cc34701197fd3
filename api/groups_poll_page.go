package api

import (
	"context"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/timerpool"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// groupPage is the answer to a poll: records of the partitions of a seat.
type groupPage struct {
	s       *Server
	p       *pollParams
	seat    *coordinator.Seat
	out     *response.Writer
	license license // to belong to the group
	feed    *feed   // all of the seat's partitions
	runs    []run   // of records, in their order
	from    []int64 // what was committed of each when it was read, by span
	left    int64   // records
	room    int64   // bytes
	quota   int64   // records that one turn may still take
	started bool    // a record was written
	skipped error   // why partitions are passed over; nil: none is
	// unplaced is why the latest records of some partitions can't begin; nil: all have.
	unplaced error
	// throttled is how much longer than the poll's wait the quota is overdrawn; nothing was read then.
	throttled time.Duration
}

func newGroupPage(s *Server, w http.ResponseWriter, p *pollParams, seat *coordinator.Seat) *groupPage {
	setReadHeaders(w.Header())
	g := &groupPage{
		s: s, p: p, seat: seat, out: s.newResponse(w, response.JSON), left: p.limit, room: p.maxBytes,
		feed: &feed{
			s: s, isolation: partition.ReadCommitted, several: true, group: p.group, payer: s.account(middleware.Identity(w), p.spender),
		},
		license: license{
			who: middleware.Identity(w), op: auth.Read, on: auth.Resource{Type: auth.Group, Name: p.group},
		},
	}
	b := append(g.out.Buf.B, `{"member":`...)
	b = recordjson.AppendText(b, p.member)
	if seat.Generation > 0 {
		b = append(b, `,"generation":`...)
		b = strconv.AppendInt(b, int64(seat.Generation), 10)
	}
	b = append(b, `,"assignment":[`...)
	for i := range seat.Assigned {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendAssigned(b, &seat.Assigned[i])
	}
	g.out.Buf.B = append(b, `],"records":[`...)
	return g
}

func appendAssigned(b []byte, a *coordinator.Assigned) []byte {
	b = append(b, `{"topic":`...)
	b = recordjson.AppendText(b, a.Topic)
	b = append(b, `,"partition":`...)
	b = strconv.AppendInt(b, int64(a.Partition), 10)
	if a.Offset >= 0 {
		b = append(b, `,"offset":`...)
		b = strconv.AppendInt(b, a.Offset, 10)
	}
	return append(b, '}')
}

// release gives back what the page holds.
func (g *groupPage) release() {
	g.feed.close()
	g.out.Release()
}

// open prepares the reading. A topic that was made anew is read from its start:
// all of it is new to a group that has read the one before. Where the group has
// committed nothing and the member wants the latest records, it begins at the
// end, or at the time that the member names. Such places are committed: the records
// that come until the next poll must not be passed over. Where a place can't be
// asked for now, a later poll begins.
func (g *groupPage) open(ctx context.Context) error {
	var begin []coordinator.Committed
	byTopic := make(map[string]*source)
	for i := range g.seat.Assigned {
		a := &g.seat.Assigned[i]
		src := byTopic[a.Topic]
		if src == nil {
			t, err := g.s.broker.Topic(a.Topic)
			if err != nil {
				continue // deleted: the next generation will not have it
			}
			src = &source{
				topic: t, limits: g.s.broker.TopicLimits(t),
				license: license{who: g.license.who, op: auth.Read, on: aTopic(t.Name)},
			}
			byTopic[a.Topic] = src
			g.feed.sources = append(g.feed.sources, src)
		}
		if a.Partition < 0 || a.Partition >= src.topic.Partitions {
			continue
		}
		sp := span{source: src, partition: a.Partition, end: noEnd, floating: true}
		begins := true
		switch {
		case a.Offset >= 0 && a.TopicID != ([16]byte{}) && a.TopicID != [16]byte(src.topic.ID):
			a.Offset = 0 // it was of an earlier topic of that name
		case a.Offset < 0 && (g.p.latest || g.p.since >= 0):
			start, err := g.start(ctx, &sp)
			if err != nil && !retryable(err) {
				return err
			}
			if err != nil {
				g.unplaced = err
				continue
			}
			a.Offset = start
		default:
			begins = false
		}
		if sp.next = max(a.Offset, 0); begins {
			begin = append(begin, committed(&sp, a.Offset))
		}
		g.feed.spans, g.from = append(g.feed.spans, sp), append(g.from, a.Offset)
	}
	if n := len(g.feed.spans); n > 0 { // another one first each time: one that has more than a page must not hold up the others
		g.feed.turn = rand.IntN(n)
	}
	if len(begin) == 0 {
		if len(g.feed.spans) > 0 {
			return nil
		}
		return g.unplaced // nothing can be read
	}
	return g.s.groups.Commit(server.IgnoreWrites(ctx), coordinator.Committer{
		Group: g.p.group, MemberID: g.p.member, Generation: g.seat.Generation,
	}, begin)
}

// start is where a partition begins for the group: at its end, or at the first
// record that is not older than the member wants.
func (g *groupPage) start(ctx context.Context, sp *span) (int64, error) {
	if g.s.leaderless(sp.topic.Name, sp.partition) {
		return 0, server.ErrNoLeader
	}
	o, err := g.s.broker.Offsets(ctx, sp.topic.Name, sp.partition)
	if err != nil || g.p.latest {
		return g.feed.visible(&o), err
	}
	offset, _, ok, err := g.feed.firstSince(ctx, sp, 0, g.p.since)
	if err != nil || ok {
		return offset, err
	}
	return g.feed.visible(&o), nil
}

func committed(sp *span, offset int64) coordinator.Committed {
	return coordinator.Committed{
		TopicPartition: group.TopicPartition{Topic: sp.topic.Name, Partition: sp.partition},
		Commit:         group.Commit{Offset: offset, LeaderEpoch: -1, TopicID: sp.topic.ID},
	}
}

// emit implements emitter.
func (g *groupPage) emit(sp *span, r *record.Record) bool {
	before := len(g.out.Buf.B)
	b := g.out.Buf.B
	if g.started {
		b = append(b, ',')
	}
	b = g.feed.appendRecord(b, sp, r, g.p.embed)
	g.out.Buf.B = b
	g.started = true
	g.note(sp, r.Offset)
	g.left--
	g.quota--
	g.room -= int64(len(b) - before)
	if len(b) >= response.FlushSize {
		g.out.Drain()
	}
	return g.left > 0 && g.room > 0 && g.quota > 0 && g.out.Err == nil
}

// gather takes records until the page is full or nothing is left. Partitions
// share the page, as those of a topic do. One that can't be read for now does
// not hold up the others.
func (g *groupPage) gather(ctx context.Context) error {
	g.skipped = nil
	f := g.feed
	f.turnPage()
	for i := range f.spans {
		sp := &f.spans[i]
		if sp.end = noEnd; g.s.leaderless(sp.topic.Name, sp.partition) {
			g.skip(sp, server.ErrNoLeader)
		}
	}
	var deal shares
	for f.wet() > 0 && g.left > 0 && g.room > 0 && g.out.Err == nil && ctx.Err() == nil {
		g.quota = deal.next(g.left, f.wet())
		_, n, err := f.round(ctx, int(min(g.room, readChunk)), g)
		if err != nil && n == 0 && (f.rewind(err) || g.pass(f.last(), err)) {
			continue
		}
		if err != nil || n == 0 {
			return err
		}
	}
	return nil
}

// run are records of a partition that follow each other there and in the page.
type run struct {
	sp          *span
	from, count int64
}

// note adds a record to the runs.
func (g *groupPage) note(sp *span, offset int64) {
	if n := len(g.runs); n > 0 && g.runs[n-1].sp == sp && g.runs[n-1].from+g.runs[n-1].count == offset {
		g.runs[n-1].count++
		return
	}
	g.runs = append(g.runs, run{sp, offset, 1})
}

// again gives first what the member was given before and has not done, in that order.
// What can't be read for now comes later.
func (g *groupPage) again(ctx context.Context) {
	for _, r := range g.p.again {
		was := &g.p.given[r.At]
		i := slices.IndexFunc(g.feed.spans, func(sp span) bool {
			return sp.partition == was.Partition && sp.topic.ID == server.TopicID(was.Topic)
		})
		if i < 0 {
			continue // it is another member's
		}
		sp := &g.feed.spans[i]
		sp.end = r.From + r.Count
		for !sp.done() && g.left > 0 && g.room > 0 && !g.s.leaderless(sp.topic.Name, sp.partition) {
			g.quota = g.left
			if n, err := g.feed.pull(ctx, sp, readChunk, g); n == 0 || err != nil {
				break
			}
		}
		sp.end = noEnd
	}
}

// enough tells whether the page need not wait for more.
func (g *groupPage) enough() bool {
	return g.started && (g.left <= 0 || g.room <= 0 || g.p.maxBytes-g.room >= g.p.minBytes)
}

// passOver commits what a page without records has passed behind the group's
// offsets: compacted records, fences. Nobody can acknowledge those, and the
// group would seem to lag for ever.
func (g *groupPage) passOver(ctx context.Context) error {
	var list []coordinator.Committed
	for i := range g.feed.spans {
		if sp := &g.feed.spans[i]; g.from[i] >= 0 && sp.next > g.from[i] {
			list = append(list, committed(sp, sp.next))
		}
	}
	if len(list) == 0 {
		return nil
	}
	err := g.s.groups.Commit(server.IgnoreWrites(ctx), coordinator.Committer{
		Group: g.p.group, MemberID: g.p.member, Generation: g.seat.Generation,
	}, list)
	if err != nil {
		return err
	}
	for i := range g.feed.spans { // the ack of records that this poll still waits for starts here
		if g.from[i] >= 0 {
			g.from[i] = max(g.from[i], g.feed.spans[i].next)
		}
	}
	return nil
}

// leaderless tells whether nobody leads a partition: a read would wait for a
// leader, which may be long.
func (s *Server) leaderless(topic string, p int32) bool {
	info, err := s.broker.PartitionState(topic, p)
	return err == nil && info.Leader == 0
}

// skip leaves a partition out of the page.
func (g *groupPage) skip(sp *span, why error) { sp.end, g.skipped = sp.next, why }

// pass leaves out a partition whose error may pass.
func (g *groupPage) pass(sp *span, err error) bool {
	if !retryable(err) {
		return false
	}
	g.skip(sp, err)
	return true
}

func retryable(err error) bool {
	prob, _ := problem.From(err)
	return prob.Retryable
}

// last is the span that round has looked at.
func (f *feed) last() *span { return &f.spans[(f.turn+len(f.spans)-1)%len(f.spans)] }

// rewind starts a partition over whose log ends before the committed offset:
// the topic was deleted and created anew.
func (f *feed) rewind(err error) bool {
	sp := f.last()
	if _, beyond := beyondEnd(err); !beyond || sp.next == 0 {
		return false
	}
	sp.next, sp.floating = 0, true
	return true
}

// readable tells whether some partition has something to read; those that
// can't be asked for now are passed over.
func (g *groupPage) readable(ctx context.Context) (bool, error) {
	for i := range g.feed.spans {
		sp := &g.feed.spans[i]
		if g.s.leaderless(sp.topic.Name, sp.partition) {
			continue
		}
		o, err := g.s.broker.Offsets(ctx, sp.topic.Name, sp.partition)
		if err == nil && g.feed.visible(&o) > sp.next {
			return true, nil
		}
		if err != nil && !g.pass(sp, err) {
			return false, err
		}
	}
	return false, nil
}

// await waits until something is readable and returns true, or false when the
// time is up, the client has gone or the node drains. errSeatMoved: the group
// has another generation.
func (g *groupPage) await(ctx context.Context, d time.Duration, moved <-chan struct{}) (bool, error) {
	if d <= 0 {
		return false, nil
	}
	if err := g.feed.watch(); err != nil {
		return false, err
	}
	t := timerpool.Get(d)
	defer timerpool.Put(t)
	for {
		if ok, err := g.readable(ctx); ok || err != nil {
			return ok, err
		}
		if err := g.feed.licensed(); err != nil {
			return false, err
		}
		if err := g.license.holds(g.s); err != nil {
			return false, err
		}
		select {
		case <-g.feed.wake:
		case <-moved:
			return false, errSeatMoved
		case <-t.C:
			return false, nil
		case <-ctx.Done():
			return false, nil
		case <-g.s.broker.Draining():
			return false, nil
		}
	}
}

// finish ends the answer.
func (g *groupPage) finish() {
	b := append(g.out.Buf.B, ']')
	if g.started {
		b = append(b, `,"ack":"`...)
		b = append(b, g.ack()...)
		b = append(b, '"')
	}
	if g.throttled > 0 {
		b = append(b, `,"retry_after_ms":`...)
		b = strconv.AppendInt(b, (g.throttled + time.Millisecond - 1).Milliseconds(), 10)
	}
	g.out.Buf.B = append(b, "}\n"...)
	g.out.Finish()
}

// ack is the token that acknowledges the page.
func (g *groupPage) ack() string {
	a := group.Ack{Group: g.p.group, MemberID: g.p.member, Generation: g.seat.Generation}
	at := make(map[*span]int)
	for i := range g.feed.spans {
		if sp := &g.feed.spans[i]; sp.gave {
			at[sp] = len(a.Next)
			a.Next = append(a.Next, group.Next{Topic: sp.topic.ID, Partition: sp.partition, From: g.from[i], Offset: sp.next})
		}
	}
	if o, ok := g.s.groups.(interface{ OrderedAcks() bool }); ok && o.OrderedAcks() {
		for _, r := range g.runs {
			a.Runs = append(a.Runs, group.Run{At: at[r.sp], From: r.from, Count: r.count})
		}
	}
	return a.Token(g.s.groups.Secret())
}
