package write

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

// sendQueue holds the appends of one request to one partition. It pipelines them, and still
// keeps their order: whatever follows an append that must be retried is held until that retry
// is in flight. If an append finally fails with a temporary error, nothing after it is stored,
// so that the client's retry keeps the order too.
//
// An append follows one that is in flight only if it cannot be stored without it. Both are
// pinned to one leader between two yields. If that is this node, it has already accepted the
// first. Another node checks a partition.Link, and one that cannot gets one append at a time.
//
// One goroutine calls add, and one, which may be another, calls wait in the same order.
type sendQueue struct {
	w         *Writer
	topic     string
	partition int32
	streaming bool         // see Batcher
	endless   *endlessBody // nil unless the queue is a Batcher's

	mu   sync.Mutex
	open []*appendOp // sent or held, in order, until wait returns
	// retries counts the appends that had to be sent again. A later append that was sent
	// before such a retry may have been rejected because of the gap.
	retries int
	// stopped is the error of all appends after a temporary failure. Only wait sets it.
	stopped error
	// burst limits how many held appends are sent together, unless it is 0. It restarts at 1
	// after a rejection and then doubles, because a rejection wastes the appends behind it.
	burst int
	// checked is how many of the first open appends canSend has passed under checkedPin.
	checked     int
	checkedPin  partition.Pin
	producers   []ownProducer // that the upload has used in this partition
	throttledAt time.Time     // when the first batch of a producer was last throttled
}

// sendFunc begins an attempt, which only the pinned leader may accept.
type sendFunc func(partition.Pin, partition.Link) (*replica.Pending, error)

// appendOp is one append with all of its attempts. It may hold many records.
type appendOp struct {
	partition int32
	pending   *replica.Pending
	appended  partition.Appended
	err       error
	complete  bool       // appended and err are final
	spans     []appendOp // of appended.Lines, see Result.Wait

	queue      *sendQueue // nil if it was rejected before it could be sent
	send       sendFunc
	idempotent bool           // see retryable
	own        *ownBatch      // nil unless it has one of the upload's own producers
	held       bool           // it is not sent yet, or must be sent again
	retried    bool           // an earlier attempt has failed
	pin        partition.Pin  // of the last attempt
	link       partition.Link // of the last attempt
	sentAt     int            // sendQueue.retries at the last attempt
	unknownErr error          // of an earlier attempt whose outcome is unknown
}

// maxRechecked is the number of open appends up to which canSend checks all of them every
// time. With more, that would take quadratic time, so it checks each once: a failure that it
// misses is like one whose response is still in flight.
const maxRechecked = 64

// maxBurst keeps sendQueue.burst from overflowing.
const maxBurst = 1 << 20

// add sends an append, or holds it.
func (q *sendQueue) add(op *appendOp) {
	op.queue = q
	leader, _ := q.w.Broker.Leader(q.topic, q.partition) // if the topic is deleted, the append reports it
	q.mu.Lock()
	held := q.stopped != nil || op.own != nil && len(q.open) >= maxInFlight || !q.canSend(&leader)
	op.held = held
	if !held {
		q.address(op, &leader, q.lastUnconfirmed())
	}
	q.open = append(q.open, op)
	q.mu.Unlock()
	if held {
		return
	}
	pending, err := op.send(op.pin, op.link)
	q.mu.Lock()
	op.pending, op.err = pending, err
	q.mu.Unlock()
}

// lastUnconfirmed returns the link id of the last open append, or 0 if that has succeeded.
func (q *sendQueue) lastUnconfirmed() int64 {
	if len(q.open) == 0 {
		return 0
	}
	last := q.open[len(q.open)-1]
	if last.ready() && last.lastErr() == nil {
		return 0
	}
	return last.link.ID
}

// address prepares the next attempt of op, which follows the one with the link id after.
func (q *sendQueue) address(op *appendOp, leader *server.Leader, after int64) {
	q.number(op)
	op.held, op.sentAt, op.pin, op.link = false, q.retries, leader.Pin(), partition.Link{}
	if leader.ChecksLinks {
		op.link = partition.Link{ID: rand.Int64() | 1, After: after}
	}
}

// mayPrecede reports whether another append may be sent to leader before op, which was sent, is complete.
func (op *appendOp) mayPrecede(leader *server.Leader) bool {
	if op.ready() {
		return !op.blocksQueue()
	}
	if op.own != nil && op.own.afterGap { // the leader accepts its link before it rejects it
		return false
	}
	return leader.Proven && op.pin == leader.Pin() && (leader.Here || op.link.ID != 0)
}

// blocksQueue reports whether the last attempt has failed in such a way that the node or the client may send op again.
func (op *appendOp) blocksQueue() bool {
	err := op.lastErr()
	return temporary(err) || err != nil && op.unknownErr != nil
}

// canSend reports whether a new append cannot overtake an open one.
func (q *sendQueue) canSend(leader *server.Leader) bool {
	if len(q.open) <= maxRechecked || !leader.Proven || q.checkedPin != leader.Pin() {
		q.checked, q.checkedPin = 0, leader.Pin()
	}
	for ; q.checked < len(q.open); q.checked++ {
		if op := q.open[q.checked]; op.held || !op.mayPrecede(leader) {
			return false
		}
	}
	return true
}

// wait completes op, the first open append. It retries until ctx ends or retryTimeout,
// which starts at the first failure, has elapsed.
func (q *sendQueue) wait(ctx context.Context, op *appendOp) {
	retry, err := q.attempt(ctx, op)
	if retry && q.stopped == nil {
		timeout := q.w.retryTimeout(err, op.idempotent)
		if q.endless.holds() {
			timeout = max(timeout, q.w.Timeout)
		}
		server.Retry(ctx, timeout, q.awaitRetry, func() bool {
			q.mu.Lock()
			q.hold(op, err)
			q.mu.Unlock()
			retry, err = q.attempt(ctx, op)
			return retry
		})
	}
	if err != nil && op.unknownErr != nil && !errors.Is(err, partition.ErrOutcomeUnknown) {
		err = fmt.Errorf("%w: a retry failed with: %v", op.unknownErr, err) // the earlier attempt may still be applied
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	err = q.advanceProducer(op, err)
	q.endless.settle(err)
	op.err, op.held = err, false
	q.open[0], q.open = nil, q.open[1:]
	q.checked = max(q.checked-1, 0)
	if err != nil {
		q.burst = 1
	}
	if q.stopped == nil && temporary(err) && !q.w.StoresAfterFailure {
		q.stopped = notSent(err)
	}
	if q.stopped == nil && ctx.Err() == nil {
		q.sendHeld() // now, because the caller may wait for other partitions first
	}
}

// attempt is deliver, and reports whether the error is one that a failover causes.
func (q *sendQueue) attempt(ctx context.Context, op *appendOp) (retry bool, err error) {
	err = q.deliver(ctx, op)
	// A new leader lacks in-sync replicas only until its followers have found it.
	if retryable(err, op.idempotent) || op.retried && errors.Is(err, partition.ErrNotEnoughReplicas) {
		return true, err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return op.sentAt < q.retries && (errors.Is(err, partition.ErrSequenceGap) || errors.Is(err, partition.ErrOffsetConflict)), err
}

// deliver sends op if it is held, and waits for the response. It sends op again if another
// node has rejected it because of its predecessor or, in a stream, for lack of room.
func (q *sendQueue) deliver(ctx context.Context, op *appendOp) (err error) {
	for try := 0; ; try++ {
		switch {
		case op.held && q.stopped != nil:
			return q.stopped
		case op.held && ctx.Err() != nil:
			return fmt.Errorf("%w: the request timed out or was canceled before a leader was elected: %v",
				server.ErrNoLeader, context.Cause(ctx))
		case op.held:
			q.mu.Lock()
			q.sendHeld()
			q.mu.Unlock()
		}
		err = op.err
		if err == nil {
			op.appended, err = q.w.await(ctx, op.pending)
		} else if !op.lacksProducerMemory(err) {
			return err
		}
		throttled, ok := errors.AsType[*partition.ThrottledError](err)
		noRoom := ok && !op.brokenLink(err)
		if !ok || noRoom && (!q.streaming || q.stopped != nil || try >= ThrottleTries) {
			return err
		}
		q.mu.Lock()
		q.hold(op, err)
		if noRoom {
			q.burst = 1
			q.noteThrottled(op, err)
		}
		q.mu.Unlock()
		if try > 0 { // the first rejection may be old by now
			pause(ctx, throttled.RetryAfter)
		}
	}
}

// hold schedules a retry of an append that failed with err. The caller holds mu.
func (q *sendQueue) hold(op *appendOp, err error) {
	if outcomeUnknown(err) {
		op.unknownErr = err
	}
	op.held, op.retried = true, true
	q.retries++
	q.checked = 0
}

// sendHeld sends the first open append if it is held, and as many later ones as their order
// allows. The caller holds mu.
func (q *sendQueue) sendHeld() {
	if len(q.open) == 0 || !q.open[0].held {
		return
	}
	leader, _ := q.w.Broker.Leader(q.topic, q.partition)
	ops := q.open
	if q.burst > 0 {
		ops, q.burst = ops[:min(q.burst, len(ops))], min(2*q.burst, maxBurst)
	}
	var after int64
	for i, op := range ops {
		if op.own != nil && i >= maxInFlight {
			return
		}
		switch done := op.ready(); { // read once, and first: the response may arrive at any time
		case op.held:
		case done && op.needsRetry():
			q.hold(op, op.lastErr())
		case !done || op.blocksQueue():
			return
		default:
			continue
		}
		q.address(op, &leader, after)
		op.pending, op.err = op.send(op.pin, op.link)
		if !op.mayPrecede(&leader) {
			return
		}
		after = op.link.ID
	}
}

// ready reports whether the last attempt has its response.
func (op *appendOp) ready() bool {
	switch {
	case op.held:
		return false
	case op.err != nil:
		return true
	case op.pending == nil: // add is sending it
		return false
	}
	select {
	case <-op.pending.Done():
		return true
	default:
		return false
	}
}

func (op *appendOp) needsRetry() bool {
	err := op.lastErr()
	return retryable(err, op.idempotent) || op.brokenLink(err)
}

// brokenLink reports whether err means that the leader had not accepted the predecessor of op.
func (op *appendOp) brokenLink(err error) bool {
	throttled, ok := errors.AsType[*partition.ThrottledError](err)
	return ok && throttled.RetryAfter == 0 && op.link.After != 0
}

// lastErr is the error of the last attempt, or nil while that is in flight.
func (op *appendOp) lastErr() error {
	if op.err != nil || !op.ready() {
		return op.err
	}
	_, err := op.pending.Wait(context.Background()) // does not block
	return err
}

// wait makes the result final. It may be called again.
func (op *appendOp) wait(ctx context.Context) {
	if op.complete { // no write: another goroutine may be reading a shared Rejected result
		return
	}
	if op.complete = true; op.queue != nil {
		op.queue.wait(ctx, op)
	}
}
