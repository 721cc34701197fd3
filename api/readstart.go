package api

import (
	"context"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

// partitionFeed makes the feed of a read of one partition.
func (s *Server) partitionFeed(ctx context.Context, p *readParams, t server.Topic, number int32) (*feed, error) {
	if number >= t.Partitions {
		return nil, problem.UnknownPartition(t.Name, number, t.Partitions)
	}
	f := s.newFeed(p, t)
	sp := span{source: f.sources[0], partition: number, end: noEnd}
	if p.end >= 0 {
		sp.end = p.end
	}
	f.spans = append(f.spans, sp)
	return f, f.begin(ctx, p)
}

// topicFeed makes the feed of a read of all partitions.
func (s *Server) topicFeed(ctx context.Context, p *readParams, t server.Topic) (*feed, error) {
	f := s.newFeed(p, t)
	f.whole = true
	if t.Partitions > maxMerged {
		if p.live() {
			return nil, f.tooMany()
		}
		if f.mark = new(mark); !f.keys {
			f.order = max(f.order, orderTime)
		}
	}
	f.addSpans(f.sources[0], 0, t.Partitions)
	return f, f.begin(ctx, p)
}

// topicsFeed makes the feed of a read of several topics, which are in the order of
// their names.
func (s *Server) topicsFeed(ctx context.Context, p *readParams, topics []server.Topic) (*feed, error) {
	f := s.newFeed(p, topics...)
	f.whole, f.several = true, true
	for _, src := range f.sources {
		f.addSpans(src, 0, src.topic.Partitions)
	}
	if len(f.spans) > maxMerged {
		return nil, f.tooMany()
	}
	return f, f.begin(ctx, p)
}

// begin puts each span where the read begins, or goes on, and where it ends.
func (f *feed) begin(ctx context.Context, p *readParams) error {
	var at *cursor
	if p.cursor != "" {
		c, err := parseCursor(p.resume, p.cursor)
		if err == nil {
			err = c.fits(p.resume, f)
		}
		if err == nil {
			err = c.ordered(p.resume, f)
		}
		if err != nil {
			return err
		}
		if at = &c; f.whole {
			f.turn = c.first
		}
		if p.resume == lastEventID {
			f.resumed = at
		}
	}
	newest := f.order == orderNewest
	if (f.keys || f.mark != nil || newest) && (at == nil || at.extra == nil) {
		f.version1 = f.s.mixedCluster()
	}
	for i := range f.spans {
		sp := &f.spans[i]
		if err := f.confirmSpan(ctx, p, sp); err != nil {
			return err
		}
		if at == nil || newest { // whose start is where it ends
			if err := f.startAt(ctx, p, sp); err != nil {
				return err
			}
			continue
		}
		next, known := at.next(sp)
		if at.keys && !f.keys && i == at.first { // what was listed, and deleted since, is a change too
			next = min(next, at.began)
		}
		sp.next, sp.floating = next, !known
	}
	if at != nil || newest { // the page tells all offsets, also those it does not come to
		if _, err := f.readable(ctx); err != nil {
			return err
		}
	}
	if f.keys {
		f.beginKeys(at)
		return nil
	}
	until := p.until
	if f.mark != nil {
		var err error
		if until, err = f.beginMark(ctx, p, at); err != nil {
			return err
		}
	} else {
		f.keepFloors(p, at)
	}
	if err := f.endBefore(ctx, until); err != nil {
		return err
	}
	if err := f.goOn(ctx, at); err != nil {
		return err
	}
	if f.order != orderTurns && (f.whole || newest) {
		f.merge = newMerge(f)
	}
	return nil
}

// goOn puts spans where a mark says, and turns those round that are read towards
// their start.
func (f *feed) goOn(ctx context.Context, at *cursor) error {
	newest := f.order == orderNewest
	if f.mark == nil && !newest || at != nil && at.extra != nil && f.wide != nil && f.wide.exact {
		return nil
	}
	for i := range f.spans {
		sp := &f.spans[i]
		next := f.visible(&sp.offsets)
		switch {
		case at == nil:
		case at.mark != nil:
			var err error
			if next, err = f.placeOf(ctx, sp); err != nil {
				return err
			}
		default:
			next, _ = at.next(sp) // 0 if the topic has got it since: newer than what was read
		}
		switch {
		case newest:
			sp.back, sp.floor, sp.next = true, sp.next, min(next, sp.end, f.visible(&sp.offsets))
			sp.end = noEnd
		case at != nil:
			sp.next, sp.floating = max(sp.next, next), true
		}
	}
	return f.checkPlaces(ctx)
}

// endBefore ends each span before the first record from its start on that is not older
// than until; negative: nothing is left out. Where there is none yet, what comes from
// now on is not older either, unless until is still to come.
func (f *feed) endBefore(ctx context.Context, until int64) error {
	if until < 0 {
		return nil
	}
	f.closed = true
	passed := until <= f.s.now().UnixMilli()
	for i := range f.spans {
		sp := &f.spans[i]
		if err := f.refresh(ctx, sp); err != nil {
			return err
		}
		first, _, ok, err := f.firstSince(ctx, sp, sp.next, until)
		switch {
		case err != nil:
			return err
		case ok:
			sp.end = min(sp.end, first)
		case passed:
			sp.end = min(sp.end, f.visible(&sp.offsets))
		}
	}
	return nil
}

func (s *Server) newFeed(p *readParams, topics ...server.Topic) *feed {
	f := &feed{s: s, isolation: p.isolation, clamp: p.clamp, order: p.order, keys: p.listsKeys(), finite: !p.live()}
	if f.keys { // a listing reads past open transactions; the key index selects the committed records
		f.isolation = partition.ReadUncommitted
	}
	for _, t := range topics {
		f.sources = append(f.sources, &source{topic: t, limits: s.broker.TopicLimits(t)})
	}
	return f
}

// tooMany refuses to follow more partitions than a cursor has room for.
func (f *feed) tooMany() error {
	if f.several {
		return problem.New(problem.CodeInvalidPartitions, "the topics have more than %d partitions in total: read fewer topics, "+
			"or use a consumer group (POST /v1/groups/{group}/poll)", maxMerged)
	}
	t := &f.sources[0].topic
	return problem.New(problem.CodeInvalidPartitions,
		"topic %s has %d partitions, and one request can follow at most %d: use a consumer group (POST /v1/groups/{group}/poll)",
		t.Name, t.Partitions, maxMerged)
}

// startAt sets the offset that a span starts at.
func (f *feed) startAt(ctx context.Context, p *readParams, sp *span) error {
	if p.offset >= 0 {
		sp.next = p.offset
		return nil
	}
	if err := f.refresh(ctx, sp); err != nil {
		return err
	}
	o := sp.offsets
	sp.floating = true
	switch {
	case p.timestamp >= 0:
		offset, _, ok, err := f.firstSince(ctx, sp, 0, p.timestamp)
		if err != nil {
			return err
		}
		if sp.next = f.visible(&o); ok {
			sp.next = offset
		}
	case p.tail >= 0:
		sp.next = max(o.LogStart, f.visible(&o)-p.tail)
	case p.from == fromLatest:
		sp.next = f.visible(&o)
	default:
		sp.next = o.LogStart
	}
	return nil
}
