package queue

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/server/queue/internal/result"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/storage/record"
)

// In a queue that keeps results, an accept takes effect only after its result is durable. So no failover and no backup
// has an accepted job without its result. Until then the job stays locked, and the leader retries the write.

const (
	// resultTimeout limits an attempt to write results. Their locks last for twice as long.
	resultTimeout = 5 * time.Second
	// resultBatchBytes is where a batch of results is closed.
	resultBatchBytes = 512 << 10
	// While a node has maxPendingResults bytes to write, a partition that has ownPendingResults takes no further accepts.
	maxPendingResults = 64 << 20
	ownPendingResults = 256 << 10
)

// pendingResult is an accept whose result is not durable yet.
type pendingResult struct {
	result.Result
	offset  int64
	ack     delivery.Ack // a repeated accept replaces it
	round   *resultRound
	expired bool // the accept has become invalid; it is final once the round is done
}

// resultRound is the results that share a write.
type resultRound struct {
	list     []*pendingResult
	byOffset map[int64]*pendingResult
	bytes    int64
	done     chan struct{}
	state    *writeRound // that stores their accepts; set before done is closed
}

// find returns the valid accept of an offset, or nil. The round may be nil.
func (r *resultRound) find(offset int64) *pendingResult {
	if r == nil || r.byOffset[offset] == nil || r.byOffset[offset].expired {
		return nil
	}
	return r.byOffset[offset]
}

// pendingResults belongs to a ledPartition.
type pendingResults struct {
	writing, upcoming *resultRound
	source, sequence  uint64 // see result.Result
	bytes             int64
	lastSize          int   // of the previous round
	failure           error // of the latest attempt; the partition delivers nothing until one succeeds
	encoder           result.Encoder
}

// latest returns the round that ends last, or nil.
func (r *pendingResults) latest() *resultRound { return cmp.Or(r.upcoming, r.writing) }

// awaitResults returns when the accepts of a round, which may be nil, are durable.
func (p *ledPartition) awaitResults(ctx context.Context, round *resultRound) error {
	if round == nil {
		return nil
	}
	if !wake.Wait(ctx, round.done) {
		p.mu.Lock()
		defer p.mu.Unlock()
		return fmt.Errorf("store results in %s: %w: %v", ResultTopic(p.id.Queue), shard.ErrUnavailable, cmp.Or(p.results.failure, context.Cause(ctx)))
	}
	return round.state.wait(ctx)
}

func (p *ledPartition) initResults() {
	p.results.source = delivery.HashKey(binary.BigEndian.AppendUint32(slices.Concat(p.queueID[:], p.id.TopicID[:]), p.origin.Generation))
	p.results.encoder.Prefix = result.KeyPrefix(p.topic, p.id.Index)
}

// checkResultMemory leaves the memory for results to the partitions that can write theirs.
func (p *ledPartition) checkResultMemory() error {
	if p.results.bytes > ownPendingResults && p.l.resultBytes.Load() > maxPendingResults {
		return fmt.Errorf("%s: %w: too many results wait to be stored", p, shard.ErrUnavailable)
	}
	return nil
}

// deferAccept returns nil if the accept needs no result, because it is invalid or its job is finished.
func (p *ledPartition) deferAccept(a *Ack) (*pendingResult, error) {
	ack, r := a.event(), &p.results
	it, ok := p.state.Reserve(ack, 2*resultTimeout)
	if !ok || p.l.o.Mutation.UnstoredResults {
		return nil, nil
	}
	if first := cmp.Or(r.upcoming.find(it.Offset), r.writing.find(it.Offset)); first != nil { // A second record could change a result that a client has read.
		first.ack = ack
		return first, nil
	}
	r.sequence++
	pending := &pendingResult{offset: it.Offset, ack: ack, Result: result.Result{
		Source: r.source, Order: result.Order{Redrives: uint16(it.Redrives), Session: p.session.Number, Sequence: r.sequence}, HasKey: it.HasKey,
		Error: strings.ToValidUTF8(a.Reason[:min(len(a.Reason), result.MaxErrorBytes)], ""),
	}}
	if pending.Error == "" {
		pending.Value = a.Value
	}
	if err := p.identify(it, &pending.Result); err != nil {
		return nil, p.unavailable("read", err)
	}
	if r.upcoming == nil {
		r.upcoming = &resultRound{done: make(chan struct{}), byOffset: make(map[int64]*pendingResult, r.lastSize), list: make([]*pendingResult, 0, r.lastSize)}
	}
	size := int64(len(a.Value))
	pending.round, r.upcoming.byOffset[it.Offset] = r.upcoming, pending
	r.upcoming.list = append(r.upcoming.list, pending)
	r.upcoming.bytes += size
	p.countResults(size)
	return pending, nil
}

func (p *ledPartition) countResults(bytes int64) {
	p.results.bytes += bytes
	p.l.resultBytes.Add(bytes)
}

// identify adds what a result needs from the record of its job.
func (p *ledPartition) identify(it delivery.Item, r *result.Result) error {
	at, found, err := p.locate(it)
	if !found {
		return err
	}
	if at.batch != nil {
		r.Timestamp = millis(at.summary(it.Offset).Timestamp)
	}
	if it.HasKey {
		rec, err := p.decode(at)
		r.Key = record.DigestOf(rec.Key)
		return err
	}
	return nil
}

// followResults is the part of leave that starts a write.
func (p *ledPartition) followResults() {
	if r := &p.results; r.writing == nil && r.upcoming != nil {
		round := r.upcoming
		r.writing, r.upcoming, r.lastSize = round, nil, len(round.list)
		p.l.wg.Go(func() { p.writeResults(round) })
	}
}

// writeResults stores a round, and applies its accepts. It gives up only if the partition stops.
func (p *ledPartition) writeResults(round *resultRound) {
	r := &p.results
	for attempt := 0; ; attempt++ {
		if attempt > 0 && !retry.Sleep(p.ctx, min(time.Duration(attempt)*retryPause, readRetry)) || p.enter() != nil {
			return
		}
		q, list := p.queue, p.reserveResults(round) // Jobs may have been canceled or erased since their accept.
		if attempt > 0 {
			p.reserveResults(r.upcoming)
		}
		p.leave()
		err := p.appendResults(q, list)
		if p.enter() != nil {
			return
		}
		if err != nil && r.failure == nil {
			p.l.o.Logger.Warn("a queue cannot store results, and delivers nothing until it can", "partition", p.String(), "error", err)
		}
		r.failure = err
		if err == nil {
			p.applyAccepts(round)
			p.leave()
			return
		}
		p.state.NoteFailure("cannot store results: " + err.Error())
		p.leave()
	}
}

// reserveResults extends the locks of a round, which may be nil, and returns the results whose accepts are still valid.
func (p *ledPartition) reserveResults(round *resultRound) (valid []*pendingResult) {
	if round == nil {
		return nil
	}
	valid = make([]*pendingResult, 0, len(round.list))
	for _, pending := range round.list {
		_, ok := p.state.Reserve(pending.ack, 2*resultTimeout)
		pending.expired = pending.expired || !ok
		if !pending.expired {
			valid = append(valid, pending)
		}
	}
	return valid
}

func (p *ledPartition) applyAccepts(round *resultRound) {
	r := &p.results
	for _, pending := range round.list {
		_ = p.recall(pending.ack.First, pending.ack.Last) // A record that stays parked makes the accept invalid.
		pending.expired = pending.expired || !p.state.Acknowledge(pending.ack)
	}
	p.countResults(-round.bytes)
	r.writing, round.state = nil, p.currentRound()
	close(round.done)
}

// abandonResults fails the accepts of a partition that stops.
func (p *ledPartition) abandonResults(cause error) {
	r := &p.results
	for _, round := range [...]*resultRound{r.writing, r.upcoming} {
		if round != nil {
			round.state = &writeRound{done: round.done}
			round.state.end(cause)
		}
	}
	p.countResults(-r.bytes)
	r.writing, r.upcoming = nil, nil
}

// appendResults starts all batches before it waits, so that they share a sync. It does not need p.mu.
func (p *ledPartition) appendResults(q *Queue, list []*pendingResult) error {
	if q.Settings.ResultTTL == 0 || len(list) == 0 { // Turning results off unblocks the queue.
		return nil
	}
	ctx, cancel := context.WithTimeout(p.ctx, resultTimeout)
	defer cancel()
	topic, err := p.l.catalog.openResultTopic(ctx, q)
	var appends []*replica.Pending
	builder, ok := p.l.resultBuilders.Get().(*record.Builder)
	if !ok {
		builder = record.NewBuilder(record.CodecNone)
	}
	defer p.l.resultBuilders.Put(builder)
	now := p.l.o.Now().UnixMilli()
	for err == nil && len(list) > 0 {
		for builder.Reset(0, 0); len(list) > 0 && builder.Len() < resultBatchBytes; list = list[1:] {
			p.results.encoder.Append(builder, now, list[0].offset, &list[0].Result)
		}
		a := partition.BatchAppend{Batch: builder.Build(nil), Acks: partition.AcksAll, Cond: partition.NoConditions}
		if a.Header, err = record.ParseHeader(a.Batch); err == nil {
			var pending *replica.Pending
			pending, err = p.l.catalog.broker.BeginBatch(ctx, topic.Name, 0, a)
			appends = append(appends, pending)
		}
	}
	for i := 0; err == nil && i < len(appends); i++ {
		_, err = appends[i].Wait(ctx)
	}
	return err
}
