package queue

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/server/shard"
)

// confirmLifetime is how long a check of the leadership is reused. A successor needs an election and
// two replicated writes before it can confirm an accept.
const confirmLifetime = 10 * time.Millisecond

// acquired is a record that a request has locked.
type acquired struct {
	located
	delivery.Item
	lease Lease
}

// Acquire locks the records that are available now, and returns them. It does not wait for more.
func (l *Leader) Acquire(ctx context.Context, id Partition, r AcquireRequest) ([]Delivery, error) {
	p, allowed, err := l.enterToDeliver(ctx, id, &r)
	if p == nil {
		return nil, err
	}
	defer p.leave()
	r.WholeBatches = false
	list := make([]acquired, 0, min(r.MaxRecords, p.state.Ready()))
	err = p.acquire(r, allowed, located.size, func(a acquired) { list = append(list, a) })
	if len(list) == 0 {
		return nil, err
	}
	deliveries := make([]Delivery, len(list))
	for i, a := range list {
		rec, err := p.decode(a.located)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", p, err)
		}
		deliveries[i] = Delivery{Record: rec, Count: a.Count, Lease: a.lease, Generation: p.origin.Generation, Redrives: a.Redrives, Alone: a.Alone}
	}
	return deliveries, nil
}

// AcquireBatches is Acquire for a Kafka consumer, which decodes the batches itself.
func (l *Leader) AcquireBatches(ctx context.Context, id Partition, r AcquireRequest) (Batches, error) {
	defer l.workers.add(id.Queue, r.Worker, l.o.Now)()
	p, allowed, err := l.enterToDeliver(ctx, id, &r)
	if p == nil {
		return Batches{}, err
	}
	defer p.leave()
	var selected batchSelection
	if err := p.acquire(r, allowed, selected.cost, selected.add); len(selected.runs) == 0 {
		return Batches{}, err
	}
	return Batches{Data: selected.encode(p.epoch), Runs: selected.runs}, nil
}

// enterToDeliver is enterConfirmed under the queue's rate limit.
func (l *Leader) enterToDeliver(ctx context.Context, id Partition, r *AcquireRequest) (*ledPartition, permits, error) {
	p, err := l.enterConfirmed(ctx, id, r.HoldsRecords)
	if p == nil {
		return nil, permits{}, err
	}
	allowed, err := p.takePermits(ctx, r)
	if allowed.left == 0 {
		return nil, allowed, err
	}
	return p, allowed, nil
}

// enterConfirmed is enter for a leader that has confirmed that it was not replaced: its successor may
// have stored accepts that it does not know. It returns nil if there is nothing to deliver.
func (l *Leader) enterConfirmed(ctx context.Context, id Partition, holdsRecords bool) (*ledPartition, error) {
	p, err := l.enter(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := p.refresh(); err != nil || !p.mayDeliver() || p.drained() || p.gate.Load().postpone(id) {
		p.leave()
		return nil, err
	}
	if p.recentlyConfirmed() {
		return p, nil
	}
	confirm := p.confirmLeadership
	if holdsRecords {
		confirm = p.startConfirming()
	}
	p.leave()
	if err := confirm(ctx); err != nil {
		return nil, err
	}
	if err := p.enter(); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *ledPartition) drained() bool {
	return p.state.Ready() == 0 && p.state.Next() >= p.end && !p.state.CanUnpark()
}

func (p *ledPartition) recentlyConfirmed() bool {
	at := p.confirmed.Load()
	return at != nil && time.Since(*at) < confirmLifetime
}

// confirmLeadership checks with the other replicas that this node has not been replaced. It may outlast ctx.
func (p *ledPartition) confirmLeadership(ctx context.Context) error {
	began := time.Now()
	offsets, err := p.l.o.Cluster.Local().Confirmed(ctx, p.logID())
	if err == nil && offsets.LeaderEpoch != p.epoch {
		err = errSuperseded
	}
	if err != nil {
		return p.unavailable("confirm the leader of", err)
	}
	p.confirmed.Store(&began)
	return nil
}

// startConfirming runs confirmLeadership in the background. It needs p.mu, and wait does not.
func (p *ledPartition) startConfirming() (wait func(context.Context) error) {
	result := make(chan error, 1)
	p.l.wg.Go(func() { result <- p.confirmLeadership(p.ctx) })
	return func(ctx context.Context) error {
		select {
		case err := <-result:
			return err
		case <-ctx.Done():
			return fmt.Errorf("confirm the leader of %s: %w: %w", p, shard.ErrLoading, context.Cause(ctx))
		}
	}
}

// acquire locks records in offset order, and passes them to take. cost returns the bytes that a record
// adds to the response. The error says why it could not continue.
func (p *ledPartition) acquire(r AcquireRequest, allowed permits, cost func(located) int, take func(acquired)) (err error) {
	if err := p.checkHandover(); err != nil {
		p.gate.Load().settle(p.id, allowed, false)
		return err
	}
	req := delivery.Request{
		Member: r.Member, MaxRecords: r.MaxRecords, Through: -1, Lock: r.Lock, Probe: r.Probe, ReturnOnExpiry: r.ReturnOnExpiry,
		Isolate: r.Isolate, Untried: r.Untried, Worker: workerName(r.Worker),
	}
	x := examination{ready: 1, through: -1, budget: acquireBudget}
	if r.Probe {
		x.ready = min(p.state.Ready()+1, probeLookahead) // find a record that has not failed yet
	}
	if r.MaxBytes <= 0 {
		r.MaxBytes = math.MaxInt
	}
	var previous *storedBatch
	taken, last := 0, int64(-1)
	p.unpark(&examination{ready: min(r.MaxRecords, allowed.left, lookahead)}) // together, so that they are in order
	for size, batchBytes := 0, 0; p.mayDeliver() && taken < allowed.left; x.ready = 1 {
		if err == nil && p.state.Ready() < x.ready && !req.Full(p.state.Next()) {
			err = p.examine(&x)
		}
		it, ok := p.state.Candidate(&req)
		if !ok || it.Offset < last && !r.Probe { // a Kafka consumer needs ascending offsets, and a recalled one may be lower
			break
		}
		next, found, readErr := p.locate(it)
		result := deliverRecord
		if found {
			result, readErr = p.refilter(it, next)
		}
		if found && readErr == nil && result == deliverRecord {
			var skipped bool
			if skipped, readErr = p.supersede(it, next); skipped {
				result = skipRecord
			}
		}
		if readErr != nil {
			p.state.NoteFailure(fmt.Sprintf("cannot read offset %d: %v", it.Offset, readErr))
			p.state.Postpone(it.Offset, p.now+int64(readRetry))
			break
		} else if !found {
			p.countLost(it.Offset, it.Offset+1)
			p.anticipateSweep(it.Offset)
			p.state.Missing(it.Offset)
			continue
		} else if result != deliverRecord || p.outdate(it, next) {
			if result == awaitRecord {
				p.state.Postpone(it.Offset, p.now+int64(readRetry))
			}
			if p.outOfTime(&x) {
				break
			}
			continue
		}
		if size += cost(next); size > r.MaxBytes && taken > 0 && cost(next) > 0 {
			break
		}
		if next.batch != nil && next.batch != previous {
			if batchBytes += len(next.batch.body); batchBytes > acquireBudget && taken > 0 {
				break
			}
		}
		a := acquired{next, it, Lease(p.state.Lock(&req, it.Offset))}
		if p.queue.Settings.MaxAge > 0 && next.batch != nil {
			p.state.NoteAge(next.summary(it.Offset))
		}
		if p.l.o.Tracer != nil && p.queue.Settings.Push == nil { // a webhook has a span of its own
			p.trace(&a)
		}
		take(a)
		taken, previous, last = taken+1, next.batch, it.Offset
		if r.WholeBatches && next.batch != nil {
			req.Through = next.batch.header.LastOffset()
		}
	}
	allowed.left -= taken
	p.gate.Load().settle(p.id, allowed, taken > 0)
	if taken < r.MaxRecords && err == nil {
		p.open = false // the result looks like the end, so leave wakes the watchers if it is not
	}
	return err
}
