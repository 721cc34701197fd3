package write

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

// sendQueue holds the appends of one request to one partition. It pipelines them, and still
// keeps their order when the leader changes: whatever follows an append that must be retried
// is held until that retry is in flight.
//
// Once a leader has accepted an append, it accepts all later ones until it is replaced or
// yields. Before that, it may reject one and accept the next. So only one append is in
// flight until the leader is proven, and each is pinned to one leader between two yields.
//
// One goroutine calls add, and one, which may be another, calls wait in the same order.
type sendQueue struct {
	w         *Writer
	topic     string
	partition int32

	mu   sync.Mutex
	open []*appendOp // sent or held, in order, until wait returns
	// retries counts the appends that had to be sent again. A later append that was sent
	// before such a retry may have been rejected because of the gap.
	retries int
	// noLeader is set if the previous append timed out waiting for a leader. The next one
	// is then tried only once.
	noLeader bool
	// checked is how many of the first open appends canSend has passed under checkedPin.
	checked    int
	checkedPin partition.Pin
}

// sendFunc begins an attempt, which only the pinned leader may accept.
type sendFunc func(partition.Pin) (*replica.Pending, error)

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
	idempotent bool          // see retryable
	held       bool          // it is not sent yet, or must be sent again
	retried    bool          // an earlier attempt has failed
	pin        partition.Pin // of the last attempt
	sentAt     int           // sendQueue.retries at the last attempt
	unknownErr error         // of an earlier attempt whose outcome is unknown
}

// maxRechecked is the number of open appends up to which canSend checks all of them every
// time. With more, that would take quadratic time, so it checks each once: a failure that it
// misses is like one whose response is still in flight.
const maxRechecked = 64

// add sends an append, or holds it.
func (q *sendQueue) add(op *appendOp) {
	op.queue = q
	leader, _ := q.w.Broker.Leader(q.topic, q.partition) // if the topic is deleted, the append reports it
	q.mu.Lock()
	held := !q.canSend(&leader)
	op.held, op.pin, op.sentAt = held, leader.Pin(), q.retries
	q.open = append(q.open, op)
	q.mu.Unlock()
	if held {
		return
	}
	pending, err := op.send(leader.Pin())
	q.mu.Lock()
	op.pending, op.err = pending, err
	q.mu.Unlock()
}

// canSend reports whether a new append cannot overtake an open one. None may be held or
// need a retry, and those in flight must have gone to the current leader, which is proven.
func (q *sendQueue) canSend(leader *server.Leader) bool {
	if len(q.open) <= maxRechecked || !leader.Proven || q.checkedPin != leader.Pin() {
		q.checked, q.checkedPin = 0, leader.Pin()
	}
	for ; q.checked < len(q.open); q.checked++ {
		op := q.open[q.checked]
		switch done := op.ready(); { // read once, and first: the response may arrive at any time
		case op.held, done && op.needsRetry():
			return false
		case !done && !(leader.Proven && op.pin == leader.Pin()):
			return false
		}
	}
	return true
}

// wait completes op, the first open append. It retries until ctx ends or retryTimeout,
// which starts at the first failure, has elapsed.
func (q *sendQueue) wait(ctx context.Context, op *appendOp) {
	retry, err := q.attempt(ctx, op)
	if retry && !q.noLeader {
		server.Retry(ctx, q.w.retryTimeout(err, op.idempotent), q.w.Broker.AwaitLeader, func() bool {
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
	op.err, op.held = err, false
	q.open[0], q.open = nil, q.open[1:]
	q.checked = max(q.checked-1, 0)
	q.noLeader = retry
}

// attempt sends op if it is held and ctx has not ended, and waits for the response.
func (q *sendQueue) attempt(ctx context.Context, op *appendOp) (retry bool, err error) {
	if op.held && ctx.Err() != nil {
		return true, fmt.Errorf("%w: the request timed out or was canceled before a leader was elected: %v",
			server.ErrNoLeader, context.Cause(ctx))
	}
	q.sendHeld(op)
	if err = op.err; err == nil {
		op.appended, err = q.w.await(ctx, op.pending)
	}
	// A new leader lacks in-sync replicas only until its followers have found it.
	if retryable(err, op.idempotent) || op.retried && errors.Is(err, partition.ErrNotEnoughReplicas) {
		return true, err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return op.sentAt < q.retries && (errors.Is(err, partition.ErrSequenceGap) || errors.Is(err, partition.ErrOffsetConflict)), err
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

// sendHeld sends the first open append if it is held, and as many later ones as their order allows.
func (q *sendQueue) sendHeld(first *appendOp) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !first.held {
		return
	}
	leader, _ := q.w.Broker.Leader(q.topic, q.partition)
	for _, op := range q.open {
		switch done := op.ready(); {
		case op.held:
		case !done:
			return
		case op.needsRetry():
			q.hold(op, op.lastErr())
		default:
			continue
		}
		op.held, op.sentAt, op.pin = false, q.retries, leader.Pin()
		op.pending, op.err = op.send(op.pin)
		if done := op.ready(); done && op.needsRetry() || !done && !leader.Proven {
			return
		}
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

func (op *appendOp) needsRetry() bool { return retryable(op.lastErr(), op.idempotent) }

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
