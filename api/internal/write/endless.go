package write

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

// The client of an endless upload, such as "tail -F | curl -T -", cannot send its lines again. So the node retries
// them through a failover, and reads no faster meanwhile. A retry after an unknown outcome must not store a line
// twice, so the node writes such an upload with idempotent producers of its own.

const (
	// holdPause is the time between the retries of a node that has lost contact with the cluster.
	holdPause = 100 * time.Millisecond
	// A new producer id may need the controller. An upload waits borrowTimeout for it, and then continues without one
	// for borrowInterval.
	borrowTimeout  = 3 * time.Second
	borrowInterval = 30 * time.Second
	// A partition recognizes only the last five batches of a producer, and so few in flight would slow an
	// upload down. Its batches therefore use several producers in turn.
	ownProducers = 8
	maxInFlight  = 5 * ownProducers
)

// errAfterRejection replaces the sequence gap that follows a rejected batch. It is temporary, so it ends the upload.
var errAfterRejection = fmt.Errorf("%w: the line was not stored, because an earlier batch of the upload was rejected", server.ErrNoLeader)

// endlessBody is the state of a body of unknown length.
type endlessBody struct {
	// The Batcher's queues share these fields.
	open     atomic.Bool // more lines may arrive
	stored   atomic.Bool // an append has succeeded
	failed   atomic.Bool // an append has failed temporarily, which ends the upload
	draining <-chan struct{}

	producers  []partition.ProducerSeq // complete once it has ownProducers elements
	releases   []func()
	nextBorrow time.Time
}

// ownSequences is the position of an upload's own producers in one partition.
type ownSequences struct {
	next [ownProducers]int32
	turn int
}

// holds reports whether a failed append is retried for a whole Writer.Timeout. An upload that has not stored
// anything or has been read completely fails promptly instead, so that its client can use another node.
func (e *endlessBody) holds() bool {
	if e == nil || !e.open.Load() || !e.stored.Load() || e.failed.Load() {
		return false
	}
	select {
	case <-e.draining:
		return false
	default:
		return true
	}
}

// settle takes the final error of an append, and returns the error to report.
func (e *endlessBody) settle(op *appendOp, err error) error {
	if e == nil {
		return err
	}
	if op.ownProducer {
		op.appended.Duplicate = false // the client has sent the lines only once
		if errors.Is(err, partition.ErrSequenceGap) {
			err = errAfterRejection
		}
	}
	if err == nil {
		e.stored.Store(true)
	} else if temporary(err) {
		e.failed.Store(true)
	}
	return err
}

// awaitRetry is Broker.AwaitLeader, except that it outlasts a cut of this node while the upload is held.
func (q *sendQueue) awaitRetry(ctx context.Context) bool {
	if q.w.Broker.AwaitLeader(ctx) {
		return true
	}
	if !q.endless.holds() {
		return false
	}
	pause(ctx, holdPause)
	return ctx.Err() == nil
}

// BodyContinues reports that a body of unknown length has not ended with the next chunk. draining is
// closed when the node shuts down.
func (b *Batcher) BodyContinues(draining <-chan struct{}) {
	if !b.endless.open.Load() {
		b.endless.draining = draining
		b.endless.open.Store(true)
	}
}

// BodyEnded reports that no more lines will arrive.
func (b *Batcher) BodyEnded() { b.endless.open.Store(false) }

// Close follows the last result of a stream.
func (b *Batcher) Close() {
	for _, release := range b.endless.releases {
		release()
	}
}

// useOwnProducer gives the open batch of a partition the next sequence of one of the upload's producers, if it needs that.
func (b *Batcher) useOwnProducer(p *partitionBatch) bool {
	if len(b.endless.producers) < ownProducers && !b.borrowProducers(p.queue.partition) {
		return false
	}
	producer, seq := b.endless.producers[p.own.turn], &p.own.next[p.own.turn]
	p.builder.SetProducer(producer.ID, producer.Epoch, *seq)
	*seq = nextSequence(*seq, p.builder.Count())
	p.own.turn = (p.own.turn + 1) % ownProducers
	return true
}

// borrowProducers skips the uploads that are idempotent already. It also skips those with conditions or weaker acks, in
// which a rejected or lost batch would leave a gap in the sequence.
func (b *Batcher) borrowProducers(number int32) bool {
	e, req, pool := &b.endless, b.req, b.w.Broker.producers
	plain := req.IdempotencyKey == "" && req.Producer == nil && req.Acks == partition.AcksAll && req.Cond == partition.NoConditions
	if !e.open.Load() || !plain || pool == nil || time.Now().Before(e.nextBorrow) {
		return false
	}
	// The outcome at the only replica is unknown only if this node stops.
	if leader, _ := b.w.Broker.Leader(req.Topic.Name, number); leader.Here && req.Topic.ReplicationFactor == 1 {
		return false
	}
	ctx, cancel := context.WithTimeout(server.IgnoreWrites(b.ctx), borrowTimeout)
	defer cancel()
	for len(e.producers) < ownProducers {
		producer, release, err := pool.BorrowProducer(ctx)
		if err != nil {
			e.nextBorrow = time.Now().Add(borrowInterval)
			return false
		}
		e.producers, e.releases = append(e.producers, producer), append(e.releases, release)
	}
	return true
}

// nextSequence wraps as Kafka's sequence numbers do.
func nextSequence(seq int32, count int) int32 {
	return int32((int64(seq) + int64(count)) & (1<<31 - 1))
}
