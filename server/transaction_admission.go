package server

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// Coordinators know the transactions that are open; *transactions.Front does.
type Coordinators interface {
	// Admit tells whether a producer's batch belongs to one, and the number of the
	// last that has ended.
	Admit(ctx context.Context, a txn.Admission) (record.TxnNumber, error)
	// Knows tells of each transaction that a partition holds open whether one of them
	// will end it. With an error nothing is known.
	Knows(ctx context.Context, open []txn.Open) ([]bool, error)
	// Orphaned counts one that none did.
	Orphaned()
}

// lobby holds the batches of transactional producers until their coordinator has
// said that the transaction is open. Each producer's stay in order; others pass.
type lobby struct {
	coordinators Coordinators // nil: there are none

	mu      sync.Mutex
	waiting map[seat][]*guest // in order; a producer of which a batch is judged has an entry, though it be empty

	rejected rejections // of idempotent producers, too
}

// seat is a producer in a partition.
type seat struct {
	id       plog.ID
	producer int64
}

// guest is a batch that waits.
type guest struct {
	ctx     context.Context
	r       partition.BatchAppend
	resolve func(partition.Appended, error)
}

// Coordinate tells the broker whom to ask for transactions. Call it before Start.
func (b *Broker) Coordinate(c Coordinators) { b.lobby.coordinators = c }

// beginTransactional appends a batch that is part of a transaction to a replica
// that this node leads.
func (b *Broker) beginTransactional(ctx context.Context, e *entry, rep *replica.Replica, r partition.BatchAppend,
) (*replica.Pending, error) {
	l, at := &b.lobby, seat{rep.ID(), r.Header.ProducerID}
	l.mu.Lock()
	if queue, busy := l.waiting[at]; busy {
		pending, g := b.newGuest(ctx, r)
		l.waiting[at] = append(queue, g)
		l.mu.Unlock()
		return pending, nil
	}
	l.mu.Unlock()
	pending, err := b.appendBatch(e, rep, r)
	if !errors.Is(err, partition.ErrUnconfirmed) {
		return pending, err
	}
	if l.coordinators == nil {
		return nil, partition.ErrTransactional
	}
	pending, g := b.newGuest(ctx, r)
	l.mu.Lock()
	queue, busy := l.waiting[at]
	if l.waiting == nil {
		l.waiting = map[seat][]*guest{}
	}
	l.waiting[at] = append(queue, g)
	l.mu.Unlock()
	if !busy {
		b.wg.Go(func() { b.admit(e, rep, at) })
	}
	return pending, nil
}

// newGuest waits until its client gives up, or the broker is closed.
func (b *Broker) newGuest(ctx context.Context, r partition.BatchAppend) (*replica.Pending, *guest) {
	pending, resolve := replica.NewRelayed()
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(b.ctx, cancel)
	return pending, &guest{ctx, r, func(a partition.Appended, err error) {
		resolve(a, err)
		stop()
		cancel()
	}}
}

// admit takes the batches of a producer one after the other, until none waits.
func (b *Broker) admit(e *entry, rep *replica.Replica, at seat) {
	l := &b.lobby
	for {
		l.mu.Lock()
		queue := l.waiting[at]
		if len(queue) == 0 {
			delete(l.waiting, at)
			l.mu.Unlock()
			return
		}
		g := queue[0]
		l.waiting[at] = queue[1:]
		l.mu.Unlock()
		pending, err := b.confirmed(g.ctx, e, rep, g.r)
		if err != nil {
			b.noteRejected(at.id, e.topic.Name, batchSequence(&g.r.Header), g.r.Header.Count, err) // before the next batch is checked
			g.resolve(partition.Appended{}, b.explain(e, at.id.Partition, err))
			continue
		}
		b.wg.Go(func() { g.resolve(pending.Wait(g.ctx)) })
	}
}

// confirmed appends a batch, and asks its transaction's coordinator as often as the
// partition wants to know: an end may come while he answers.
func (b *Broker) confirmed(ctx context.Context, e *entry, rep *replica.Replica, r partition.BatchAppend,
) (*replica.Pending, error) {
	for {
		pending, err := b.appendBatch(e, rep, r)
		if !errors.Is(err, partition.ErrUnconfirmed) {
			return pending, err
		}
		t := *r.Transaction
		number, err := b.lobby.coordinators.Admit(ctx, txn.Admission{
			ID: t.ID, ProducerID: r.Header.ProducerID, Epoch: r.Header.ProducerEpoch, Add: t.Fresh,
			Partitions: []txn.Partition{{Topic: e.topic.Name, Partition: rep.ID().Partition}},
		})
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNotAdmitted, err)
		}
		t.Number = &number
		r.Transaction = &t
	}
}
