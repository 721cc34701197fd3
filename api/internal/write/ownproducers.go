package write

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/record"
)

// The retry of an endless upload after an unknown outcome must not store a line twice, so the node writes
// such an upload with idempotent producers of its own. A batch gets its sequence only when it is sent,
// so that a rejected batch leaves no gap.

const (
	// New producer ids may need the controller. An upload waits borrowTimeout for them, and then continues
	// without them for borrowInterval.
	borrowTimeout  = 3 * time.Second
	borrowInterval = 30 * time.Second
	// A partition forgets an idle producer after a day. The margin covers the delay of the last response.
	producerKnownFor = 24*time.Hour - time.Minute
	// A partition recognizes only the last five batches of a producer. An upload with more batches in flight
	// uses more producers, each of which costs memory in the partition.
	batchesPerProducer = 5
	maxInFlight        = batchesPerProducer * server.BorrowedProducers
	unassigned         = -1
)

// errAfterRejection replaces a sequence gap, which remains if a batch is rejected while the outcome of a later
// batch is unknown. It is temporary, so it ends the upload.
var errAfterRejection = fmt.Errorf("%w: the line was not stored, because an earlier batch of the upload was rejected", server.ErrNoLeader)

// borrowedIDs are the producer ids of an upload. They do not change once release is set.
type borrowedIDs struct {
	first      partition.ProducerSeq
	release    func()
	nextBorrow time.Time
}

// ownProducer is the state of one of an upload's producers in one partition.
type ownProducer struct {
	next     int32     // the sequence that follows its completed batches
	storedAt time.Time // when the partition last stored one of its batches
}

// known reports whether the partition has the state of p, so that p needs no further memory.
func (p *ownProducer) known() bool { return time.Since(p.storedAt) < producerKnownFor }

// ownBatch is the position of a batch in the sequence of a producer.
type ownBatch struct {
	records  int
	producer int // an index of sendQueue.producers, or unassigned
	seq      int32
	afterGap bool // it has kept its sequence, although an earlier batch has given up its own
}

// borrowProducers reports whether the upload has producer ids. It skips the uploads that are idempotent already, and
// the uploads with conditions or weaker acks, in which a rejected or lost batch would leave a gap in the sequence.
func (b *Batcher) borrowProducers(number int32) bool {
	ids, req, pool := &b.endless.ids, b.req, b.w.Broker.producers
	if ids.release != nil {
		return true
	}
	plain := req.IdempotencyKey == "" && req.Producer == nil && req.Acks == partition.AcksAll && req.Cond == partition.NoConditions
	if !b.endless.open.Load() || !plain || pool == nil || time.Now().Before(ids.nextBorrow) {
		return false
	}
	// The outcome at the only replica is unknown only if this node stops.
	if leader, _ := b.w.Broker.Leader(req.Topic.Name, number); leader.Here && req.Topic.ReplicationFactor == 1 {
		return false
	}
	ctx, cancel := context.WithTimeout(server.IgnoreWrites(b.ctx), borrowTimeout)
	defer cancel()
	ids.first, ids.release, _ = pool.BorrowProducers(ctx) // without ids, an unknown outcome ends the upload
	if ids.release == nil && ctx.Err() != nil {
		ids.nextBorrow = time.Now().Add(borrowInterval)
	}
	return ids.release != nil
}

// number gives op the sequence that follows the earlier batches of its producer. If one of those batches is
// rejected later, so is op, because of its link. A batch that may have been stored keeps its sequence. The caller holds mu.
func (q *sendQueue) number(op *appendOp) {
	if op.own == nil {
		return
	}
	var batches [server.BorrowedProducers]int
	var next [server.BorrowedProducers]int32
	for i, p := range q.producers {
		next[i] = p.next
	}
	for _, earlier := range q.open {
		if earlier == op {
			break
		}
		if own := earlier.own; own != nil && own.producer != unassigned && !earlier.rejected() {
			batches[own.producer]++
			next[own.producer] = nextSequence(own.seq, own.records)
		}
	}
	if op.unknownErr != nil {
		op.own.afterGap = op.own.seq != next[op.own.producer]
		return
	}
	if op.own.producer == unassigned {
		op.own.producer = slices.IndexFunc(batches[:], func(n int) bool { return n < batchesPerProducer }) // see maxInFlight
	}
	if op.own.producer == len(q.producers) {
		q.producers = append(q.producers, ownProducer{})
	}
	op.own.seq = next[op.own.producer]
	if !q.producers[op.own.producer].known() && !q.hasRoomForProducer() {
		op.own, op.idempotent = nil, false
	}
}

// hasRoomForProducer reports whether the upload may add the state of another producer to the partition.
// If this node is the leader, asking first avoids the wait for a throttled partition.
func (q *sendQueue) hasRoomForProducer() bool {
	return time.Since(q.throttledAt) > borrowInterval && q.w.Broker.producers.ProducerRatio() < partition.BorrowedShare
}

// rejected reports whether op is not stored and is not sent again, so that another batch can take its sequence.
func (op *appendOp) rejected() bool {
	err := op.lastErr()
	return err != nil && !op.blocksQueue() && !errors.Is(err, partition.ErrSequenceGap)
}

// noteThrottled assumes that a leader that throttles a new producer lacks the memory for it, because
// a forwarded error does not tell the reason. The caller holds mu.
func (q *sendQueue) noteThrottled(op *appendOp, err error) {
	if op.lacksProducerMemory(err) {
		q.producers[op.own.producer].storedAt = time.Time{}
	}
	if op.own != nil && !q.producers[op.own.producer].known() {
		q.throttledAt = time.Now()
	}
}

// lacksProducerMemory reports whether err means that this node, as the leader, has rejected the upload's own producer.
// Waiting would not help, but op can be sent without the producer, unless an earlier attempt may be stored.
func (op *appendOp) lacksProducerMemory(err error) bool {
	_, limit := errors.AsType[*replica.ProducerLimitError](err)
	return limit && op.own != nil
}

// advanceProducer takes the final error of the first open append, and returns the error to report. The caller holds mu.
func (q *sendQueue) advanceProducer(op *appendOp, err error) error {
	if op.own == nil || op.own.producer == unassigned || op.rejected() {
		return err
	}
	p := &q.producers[op.own.producer]
	p.next = nextSequence(op.own.seq, op.own.records)
	if err == nil {
		p.storedAt = time.Now()
	}
	op.appended.Duplicate = false // the client has sent the lines only once
	if errors.Is(err, partition.ErrSequenceGap) {
		return errAfterRejection
	}
	return err
}

// setProducer writes the position of op into its batch.
func (q *sendQueue) setProducer(op *appendOp, batch []byte) {
	if first := q.endless.ids.first; op.own != nil {
		record.SetProducer(batch, first.ID+int64(op.own.producer), first.Epoch, op.own.seq)
	} else {
		record.SetProducer(batch, record.NoProducerID, -1, -1)
	}
}

// nextSequence wraps as Kafka's sequence numbers do.
func nextSequence(seq int32, count int) int32 {
	return int32((int64(seq) + int64(count)) & (1<<31 - 1))
}
