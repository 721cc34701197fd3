package queue

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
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
	p, err := l.enterToDeliver(ctx, id)
	if p == nil {
		return nil, err
	}
	defer p.leave()
	r.WholeBatches = false
	list, err := p.acquire(r, func(next, _ located) int { return next.size() })
	if len(list) == 0 {
		return nil, err
	}
	deliveries := make([]Delivery, len(list))
	for i, a := range list {
		rec, err := p.decode(a.located)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", p, err)
		}
		deliveries[i] = Delivery{Record: rec, Count: a.Count, Lease: a.lease, Generation: p.origin.Generation, Redrives: a.Redrives}
	}
	return deliveries, nil
}

// AcquireBatches is Acquire for a Kafka consumer, which decodes the batches itself.
func (l *Leader) AcquireBatches(ctx context.Context, id Partition, r AcquireRequest) (Batches, error) {
	p, err := l.enterToDeliver(ctx, id)
	if p == nil {
		return Batches{}, err
	}
	defer p.leave()
	list, err := p.acquire(r, func(next, previous located) int {
		switch {
		case next.batch == nil:
			return record.HeaderLen + next.size()
		case sameBatch(next, previous):
			return 0
		}
		return next.batch.header.Size()
	})
	if len(list) == 0 {
		return Batches{}, err
	}
	data, err := p.encodeBatches(list)
	return Batches{Data: data, Runs: runsOf(list)}, err
}

// enterToDeliver is enter for a leader that has confirmed that it was not replaced: its successor may
// have stored accepts that it does not know. It returns nil if there is nothing to deliver.
func (l *Leader) enterToDeliver(ctx context.Context, id Partition) (*ledPartition, error) {
	p, err := l.enter(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := p.refresh(); err != nil || !p.mayDeliver() || p.state.Ready() == 0 && p.state.Next() >= p.end {
		p.leave()
		return nil, err
	}
	if p.recentlyConfirmed() {
		return p, nil
	}
	p.leave()
	if err := p.confirmLeadership(ctx); err != nil {
		return nil, err
	}
	if err := p.enter(); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *ledPartition) recentlyConfirmed() bool {
	at := p.confirmed.Load()
	return at != nil && time.Since(*at) < confirmLifetime
}

// confirmLeadership checks with the other replicas that this node has not been replaced.
func (p *ledPartition) confirmLeadership(ctx context.Context) error {
	began := time.Now()
	offsets, err := p.l.o.Broker.Local().Confirmed(ctx, plog.ID{Topic: p.id.TopicID, Partition: p.id.Index})
	if err == nil && offsets.LeaderEpoch != p.epoch {
		err = errSuperseded
	}
	if err != nil {
		return p.unavailable("confirm the leader of", err)
	}
	p.confirmed.Store(&began)
	return nil
}

// acquire locks records in offset order. cost returns the bytes that a record adds to the response.
// The error says why it could not continue.
func (p *ledPartition) acquire(r AcquireRequest, cost func(next, previous located) int) (list []acquired, err error) {
	req := delivery.Request{
		Member: r.Member, MaxRecords: r.MaxRecords, Through: -1, Lock: r.Lock, Probe: r.Probe, ReturnOnExpiry: r.ReturnOnExpiry,
	}
	x := examination{ready: 1, through: -1, budget: acquireBudget}
	if r.Probe {
		x.ready = min(p.state.Ready()+1, probeLookahead) // find a record that has not failed yet
	}
	if r.MaxBytes <= 0 {
		r.MaxBytes = math.MaxInt
	}
	var previous located
	for size, batchBytes := 0, 0; p.mayDeliver(); x.ready = 1 {
		if err == nil && p.state.Ready() < x.ready && !req.Full(p.state.Next()) {
			err = p.examine(&x)
		}
		it, ok := p.state.Candidate(&req)
		if !ok {
			break
		}
		next, found, readErr := p.locate(it)
		if readErr != nil {
			p.state.NoteFailure(fmt.Sprintf("cannot read offset %d: %v", it.Offset, readErr))
			p.state.Postpone(it.Offset, p.now+int64(readRetry))
			break
		} else if !found {
			p.state.Missing(it.Offset)
			continue
		}
		if size += cost(next, previous); size > r.MaxBytes && len(list) > 0 && cost(next, previous) > 0 {
			break
		}
		if next.batch != nil && next.batch != previous.batch {
			if batchBytes += len(next.batch.body); batchBytes > acquireBudget && len(list) > 0 {
				break
			}
		}
		if list == nil {
			list = make([]acquired, 0, min(r.MaxRecords, p.state.Ready()))
		}
		list, previous = append(list, acquired{next, it, Lease(p.state.Lock(&req, it.Offset))}), next
		if r.WholeBatches && next.batch != nil {
			req.Through = next.batch.header.LastOffset()
		}
	}
	if len(list) < r.MaxRecords && err == nil {
		p.open = false // the result looks like the end, so leave wakes the watchers if it is not
	}
	return list, err
}

func sameBatch(a, b located) bool {
	return a.batch != nil && b.batch != nil && a.batch.header.BaseOffset == b.batch.header.BaseOffset
}

func runsOf(list []acquired) (runs []Run) {
	for _, a := range list {
		if last := len(runs) - 1; last >= 0 && runs[last].Last+1 == a.Offset && runs[last].Count == a.Count {
			runs[last].Last = a.Offset
		} else {
			runs = append(runs, Run{First: a.Offset, Last: a.Offset, Count: a.Count})
		}
	}
	return runs
}

// encodeBatches returns batches that contain the records. A stored batch is sent as it is, unless the
// records are a small part of it. Consecutive batches of one read are not copied.
func (p *ledPartition) encodeBatches(list []acquired) (data []byte, err error) {
	const slack = 1 << 10 // a batch this small is never worth rebuilding
	// A stored batch could span the offset of a record that compaction has removed from it.
	rebuild := false
	for i := range list {
		rebuild = rebuild || list[i].batch == nil
	}
	var aliased *storedBatch // the first batch of data, while data is a part of its chunk
	for len(list) > 0 {
		b, n, size := list[0].batch, 1, list[0].size()
		for ; n < len(list) && sameBatch(list[n].located, list[0].located); n++ {
			size += list[n].size()
		}
		switch {
		case rebuild || b.header.Size() > 2*size+slack:
			if data, err = p.appendRebuilt(data, list[:n]); err != nil {
				return nil, err
			}
			aliased = nil
		case data == nil:
			data, aliased = b.raw(), b
		case aliased != nil && b.chunk == aliased.chunk && b.position == aliased.position+len(data):
			end := b.position + b.header.Size()
			data = b.chunk.data[aliased.position:end:end]
		default:
			data, aliased = append(data, b.raw()...), nil
		}
		list = list[n:]
	}
	return data, nil
}

// appendRebuilt appends a new batch with records of one stored batch.
func (p *ledPartition) appendRebuilt(data []byte, list []acquired) ([]byte, error) {
	builder := record.NewBuilder(record.CodecNone)
	builder.Reset(list[0].Offset, p.epoch)
	if b := list[0].batch; b != nil {
		builder.Reset(list[0].Offset, b.header.LeaderEpoch)
		if b.header.LogAppendTime() {
			builder.SetAppendTime(b.header.MaxTimestamp)
		}
	}
	for _, a := range list {
		r, err := p.decode(a.located)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", p, err)
		}
		builder.AppendAt(r.Offset, r.Timestamp, r.Key, r.Value, r.Headers)
	}
	return builder.Build(data), nil
}
