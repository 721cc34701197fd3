package server

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// Coordinators queries the transaction coordinators; *transactions.Front implements it.
type Coordinators interface {
	// Admit checks that a producer's batch belongs to an open transaction. It returns a number
	// that separates this transaction from the last one that ended.
	Admit(ctx context.Context, a txn.Admission) (record.TxnNumber, error)
	// Knows reports for each open transaction of a partition whether a coordinator will end it. On
	// error, the result is unknown.
	Knows(ctx context.Context, open []txn.Open) ([]bool, error)
	// Orphaned counts a transaction that was aborted because no coordinator knew it.
	Orphaned()
}

// admissionQueue holds the batches of transactional producers until their coordinator has
// confirmed that the transaction is open. It keeps each producer's batches in order, and does
// not delay other producers.
type admissionQueue struct {
	coordinators Coordinators // nil: there are none

	mu      sync.Mutex
	waiting map[producerPartition][]*waitingBatch // in order; present, even if empty, while admit runs for the producer

	rejected rejections // of idempotent producers, too
}

// producerPartition identifies a producer in a partition.
type producerPartition struct {
	id       plog.ID
	producer int64
}

// waitingBatch is a batch in the admissionQueue.
type waitingBatch struct {
	ctx     context.Context
	r       partition.BatchAppend
	resolve func(partition.Appended, error)
}

// Coordinate connects the broker to the transaction coordinators. Call it before Start.
func (b *Broker) Coordinate(c Coordinators) { b.admission.coordinators = c }

// beginTransactional appends a batch that is part of a transaction to a replica
// that this node leads.
func (b *Broker) beginTransactional(ctx context.Context, e *hosted.TopicEntry, rep *replica.Replica, r partition.BatchAppend,
) (*replica.Pending, error) {
	l, at := &b.admission, producerPartition{rep.ID(), r.Header.ProducerID}
	l.mu.Lock()
	if queue, busy := l.waiting[at]; busy {
		pending, g := b.newWaitingBatch(ctx, r)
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
	pending, g := b.newWaitingBatch(ctx, r)
	l.mu.Lock()
	queue, busy := l.waiting[at]
	if l.waiting == nil {
		l.waiting = map[producerPartition][]*waitingBatch{}
	}
	l.waiting[at] = append(queue, g)
	l.mu.Unlock()
	if !busy {
		b.wg.Go(func() { b.admit(e, rep, at) })
	}
	return pending, nil
}

// newWaitingBatch returns a batch whose context is canceled with the client's, or by Close.
func (b *Broker) newWaitingBatch(ctx context.Context, r partition.BatchAppend) (*replica.Pending, *waitingBatch) {
	pending, resolve := replica.NewTimedRelayed(b.o.Now)
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(b.ctx, cancel)
	return pending, &waitingBatch{ctx, r, func(a partition.Appended, err error) {
		resolve(a, err)
		stop()
		cancel()
	}}
}

// admit appends a producer's waiting batches in order, until none is left.
func (b *Broker) admit(e *hosted.TopicEntry, rep *replica.Replica, at producerPartition) {
	l := &b.admission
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
		pending, err := b.appendAdmitted(g.ctx, e, rep, g.r)
		if cause := rejectionOf(pending, err); cause != nil {
			b.noteRejected(at.id, e.Topic.Name, batchSequence(&g.r.Header), g.r.Header.Count, cause) // before the next batch is checked
		}
		if pending, err = b.confirmAppend(g.ctx, e, rep, pending, err); err != nil {
			g.resolve(partition.Appended{}, b.replicas.Explain(e, at.id.Partition, err))
			continue
		}
		b.wg.Go(func() { g.resolve(pending.Wait(g.ctx)) })
	}
}

// appendAdmitted appends a batch, and queries the coordinator whenever the partition requires
// it. That can happen repeatedly, because a marker may arrive during the query.
func (b *Broker) appendAdmitted(ctx context.Context, e *hosted.TopicEntry, rep *replica.Replica, r partition.BatchAppend,
) (*replica.Pending, error) {
	for {
		pending, err := b.appendBatch(e, rep, r)
		if !errors.Is(err, partition.ErrUnconfirmed) {
			return pending, err
		}
		t := *r.Transaction
		number, err := b.admission.coordinators.Admit(ctx, txn.Admission{
			ID: t.ID, ProducerID: r.Header.ProducerID, Epoch: r.Header.ProducerEpoch, Add: t.Fresh,
			Partitions: []txn.Partition{{Topic: e.Topic.Name, Partition: rep.ID().Partition}},
		})
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNotAdmitted, err)
		}
		t.Number = &number
		r.Transaction = &t
	}
}
