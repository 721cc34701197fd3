package queue

import (
	"context"
	"math"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/broker/dispatch"
)

const (
	// progressInterval is how often the progress over skipped records is stored, if nothing else is.
	progressInterval = 2 * time.Second
	// Idle partitions share one such write per idleProgressShare, but each has one per maxProgressInterval.
	idleProgressShare   = 30 * time.Millisecond
	maxProgressInterval = time.Minute
)

// watchMatches subscribes to the records that the current filter may select, if it requires a value.
func (p *ledPartition) watchMatches() {
	p.unwatchMatches()
	if p.stopped == nil && p.filter != nil && !p.queue.Settings.Paused { // a paused queue skips nothing
		req := server.MatchRequest{Topic: p.topic, TopicID: p.id.TopicID, Partition: p.id.Index, Isolation: p.isolation(), Wake: p.logChanged}
		req.Trimmed = func() { p.rests.Store(0) }                       // see progressDue
		req.Query.Where, _ = p.shared.where.get(p.queue.Settings.Where) // the filter reports an error
		if newDecoder, own := p.l.o.FilterDecoder, p.topic; newDecoder != nil {
			req.NewDecoder = func(ctx context.Context) dispatch.Decoder {
				return newDecoder(ctx, func(_ auth.Operation, topic string) bool { return topic == own })
			}
		}
		p.matches = p.l.logs.WatchMatches(req)
	}
	if p.matches != nil {
		p.l.dispatched.Add(1)
	}
	_ = p.watchLog() // the partition stops if its topic is gone
}

func (p *ledPartition) unwatchMatches() {
	if p.matches != nil {
		p.matches.Close()
		p.l.dispatched.Add(-1)
	}
	p.matches, p.idle = nil, false
}

// passUnmatched skips the records that the dispatcher has ruled out, without reading them.
func (p *ledPartition) passUnmatched() {
	if p.matches == nil {
		return
	}
	passed := p.matches.Pass(p.state.Next(), math.MaxInt64, p.epoch)
	p.idle = passed.Parked
	if passed.Next == p.state.Next() {
		return
	}
	if q, _ := p.l.catalog.Lookup(p.id.Queue); q != p.queue { // the records may be newer than a change of the filter
		p.idle = false
		return
	}
	if p.l.o.Mutation.PassesMatches && !passed.Parked {
		passed.Next++
	}
	p.state.SkipTo(passed.Next)
	p.end = max(p.end, passed.Next)
	p.scan.skipped += uint64(passed.Records)
	p.scan.failed += uint64(passed.Failed)
	p.scan.health.notePassed(&passed, p.now)
}

// mayRest reports whether sweeps have nothing urgent to do until the dispatcher reports a record.
func (p *ledPartition) mayRest() bool {
	if !p.idle || p.retention > 0 && p.retention < maxProgressInterval {
		return false
	}
	_, unfinished := p.state.NextUnfinished(0)
	return !unfinished && !p.erasure.possible // The dispatcher does not report markers.
}

// progressDue reports whether to store the progress over skipped records. The next leader reads
// those that are not stored again, and counts them as expired if retention has deleted them.
func (p *ledPartition) progressDue() bool {
	age, stored := time.Since(p.scan.storedAt), p.scan.storedNext
	switch {
	case age < progressInterval:
		return false
	case !p.idle, age >= min(time.Duration(p.l.dispatched.Load())*idleProgressShare, maxProgressInterval):
		return true
	case p.retention > 0 && age >= p.retention/4:
		return true
	}
	return p.logStart > 0 && stored-p.logStart < p.state.Next()-stored // the log's start is closer than its end
}
