package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
)

// maxReceiveRecords limits ReceiveRequest.MaxRecords.
const maxReceiveRecords = 10_000

const (
	// maxReceiveBytes leaves room for one more record of the largest size in a message between nodes.
	maxReceiveBytes = 6 << 20
	// slowNode is how long a request waits for one node before it also tries the next.
	slowNode = 500 * time.Millisecond
	// minTrustingWait is the shortest wait that leaves time for a watch to report a record. A
	// request with a shorter one also asks the idle nodes.
	minTrustingWait = 100 * time.Millisecond
	// cutOffCheck is how often a waiting request checks whether its node is cut off.
	cutOffCheck = time.Second
)

// ReceiveRequest asks for records from any partition of a queue.
type ReceiveRequest struct {
	// Acks are applied first. They are durable when Receive returns.
	Acks       []ReceiptAck
	MaxRecords int
	MaxBytes   int           // the last record may exceed it
	Wait       time.Duration // for the first record
	Lock       time.Duration // 0: the queue's
	Isolate    bool          // the worker handles Delivery.Alone
	Worker     string        // see AcquireRequest.Worker
}

// Received is a locked record with the receipt that acknowledges it.
type Received struct {
	Delivery
	Topic     string
	Partition int32
	Receipt   string
	Timeout   time.Duration // the queue's
	// KeepsResult means that the queue stores the Value of an accept.
	KeepsResult bool
}

// Receive locks records of the topics of q, for which the caller has checked permissions. acks
// is as for Ack, and is also valid with an error. Cancelling ctx ends the wait with its error.
//
// The wait ends early, without records, if the node shuts down or a topic is added to the queue.
// A partition that is unavailable causes an error only if no other has records. A request with
// acknowledgements leaves that error to the next one, so that their results are not delayed.
func (s *Service) Receive(ctx context.Context, q *Queue, r ReceiveRequest) (records []Received, acks []error, err error) {
	a := s.use(q.Name, q.ID)
	defer s.done(a)
	defer s.leader.workers.add(q.Name, r.Worker, s.o.Now)()
	want := demand{
		records: min(max(r.MaxRecords, 1), maxReceiveRecords), bytes: min(cmp.Or(max(r.MaxBytes, 0), maxReceiveBytes), maxReceiveBytes),
		lock: r.Lock, recheck: r.Wait < minTrustingWait, isolate: r.Isolate && s.entries.Allows(format.JobLimits), worker: workerName(r.Worker),
	}
	c := &receiveCall{s: s, receivers: a.receivers, collection: newCollection(q, want), deadline: time.Now().Add(r.Wait)}
	if len(r.Acks) > 0 {
		c.hasAcks = true
		acks = c.acknowledge(ctx, r.Acks)
	}
	err = c.run(ctx)
	a.receivers.leave()
	c.abandonCalls()
	if err = cmp.Or(err, ctx.Err()); err != nil {
		for i, part := range c.parts {
			s.giveBack(q, c.sources[i].node, part)
		}
		return nil, acks, err
	}
	return c.received(), acks, nil
}

// receiveCall is one call of Receive.
type receiveCall struct {
	collection
	s         *Service
	receivers *receivers
	deadline  time.Time
	hasAcks   bool
	sources   []*queueLeader // of each of parts

	calls   []*queueLeader // in flight
	replies chan nodeReply // nil before the first of them
	ended   chan struct{}  // closed when nobody reads replies any more

	// The outcome of the current round.
	responded bool
	failures  map[*queueLeader]error // nil stands for the partitions without a leader
}

type nodeReply struct {
	from  *queueLeader
	parts []lockedRecords
	err   error
}

// acknowledge applies acks and tries one node while they are being stored. If that node has acks
// too, both travel in one message, so that it applies them first.
func (c *receiveCall) acknowledge(ctx context.Context, acks []ReceiptAck) []error {
	results, groups := c.s.groupAcks(c.queue, acks)
	byNode := c.s.acksByLeader(groups)
	order, _ := c.receivers.candidates(c.want.recheck)
	var wg sync.WaitGroup
	var first *queueLeader
	if len(order) > 0 && !order[0].wasIdle {
		first = order[0].queueLeader
	}
	for node, groups := range byNode {
		if first == nil || node != first.node {
			wg.Go(func() { _, _ = c.s.acknowledgeAt(ctx, c.queue, node, groups, demand{}) })
		}
	}
	switch {
	case first == nil:
		wg.Wait()
		return results
	case len(byNode[first.node]) > 0:
		want := c.want
		want.lane = first.lane
		parts, err := c.s.acknowledgeAt(ctx, c.queue, first.node, byNode[first.node], want)
		c.handle(nodeReply{first, parts, err})
	default:
		c.ask(ctx, first, false)
	}
	if len(byNode) == 1 && len(byNode[first.node]) > 0 { // no other node to wait for
		return results
	}
	kept := c.s.hold(c.queue, c.want, first.node, c.parts)
	wg.Wait()
	if kept() == nil {
		c.collection, c.sources = newCollection(c.queue, c.want), nil
	}
	return results
}

// run collects records until it has some, or until the request must end.
func (c *receiveCall) run(ctx context.Context) error {
	var giveUp time.Time // set when the wait has ended with a failure
	for !c.full() {
		generation, extended, err := c.checkQueue()
		if err != nil || extended {
			return err
		}
		c.round(ctx)
		if !c.empty() {
			return nil
		}
		all, unconfirmed := c.checkLeaders(ctx)
		if all {
			return fmt.Errorf("receive from queue %q: %w", c.queue.Name, unconfirmed)
		}
		if time.Now().Before(c.deadline) && c.wait(ctx, generation) {
			continue
		}
		for len(c.calls) > 0 && c.empty() && !c.stopped(ctx) {
			c.awaitReply(ctx, nil)
		}
		failure := cmp.Or(c.failure(), unconfirmed)
		switch {
		case !c.empty() || failure == nil || c.responded && c.hasAcks || c.stopped(ctx):
			return nil
		case giveUp.IsZero():
			giveUp = time.Now().Add(server.FailoverTime)
		case time.Now().After(giveUp):
			return fmt.Errorf("receive from queue %q: %w", c.queue.Name, failure)
		}
		c.want.recheck = true
		c.s.o.Cluster.AwaitLeader(ctx)
	}
	return nil
}

// setFailure records the outcome of a call to a node. nil replaces an earlier failure.
func (c *receiveCall) setFailure(l *queueLeader, err error) {
	if err == nil {
		delete(c.failures, l)
		return
	}
	if c.failures == nil {
		c.failures = map[*queueLeader]error{}
	}
	c.failures[l] = err
}

// failure returns a reason why the current round may have missed records, or nil.
func (c *receiveCall) failure() error {
	for _, err := range c.failures {
		if c.responded || len(c.failures) > 1 {
			return partlyUnavailable(err)
		}
		return err
	}
	return c.receivers.checkSilent()
}

// partlyUnavailable is retryable whatever the cause, because workers must keep serving the other partitions.
func partlyUnavailable(cause error) error {
	if errors.Is(cause, server.ErrNoLeader) {
		return cause
	}
	return unavailableError("a partition of the queue is unavailable: " + cause.Error())
}

// checkLeaders returns an error if this node is cut off and might miss the new records of a
// partition, so that the client moves to another node. all means that this is true of every partition.
func (c *receiveCall) checkLeaders(ctx context.Context) (all bool, failure error) {
	b := c.s.o.Cluster
	if !b.CutOff() {
		return false, nil
	}
	confirmed := false
	for p := range c.s.partitionsOf(c.queue) {
		err := b.CheckLeader(ctx, p.topic.Name, p.Index)
		confirmed, failure = confirmed || err == nil, cmp.Or(err, failure)
		if confirmed && failure != nil {
			return false, failure
		}
	}
	return failure != nil, failure
}

func (c *receiveCall) stopped(ctx context.Context) bool {
	return ctx.Err() != nil || wake.Closed(c.s.o.Cluster.Draining()) || c.s.ctx.Err() != nil
}

// checkQueue returns the queue's current generation, and whether it has a topic that the caller
// has not checked permissions for.
func (c *receiveCall) checkQueue() (generation uint32, extended bool, err error) {
	q, err := c.s.lookupID(c.queue.Name, c.queue.ID)
	if err := cmp.Or(err, c.s.availability().readOnly); err != nil {
		return 0, false, err
	}
	if q.Generation != c.queue.Generation {
		for _, sub := range q.Subscriptions {
			extended = extended || sub.Generation > c.queue.Generation
		}
	}
	return q.Generation, extended, nil
}

// round asks each node that may have records, until the response is full.
func (c *receiveCall) round(ctx context.Context) {
	order, err := c.receivers.candidates(c.want.recheck)
	c.responded = false
	clear(c.failures)
	c.setFailure(nil, err)
	for _, l := range order {
		switch {
		case c.done() || ctx.Err() != nil:
			return
		case slices.Contains(c.sources, l.queueLeader):
		case slices.Contains(c.calls, l.queueLeader):
			c.setSlow(l.queueLeader)
		case !l.wasIdle || c.want.recheck && c.empty():
			c.ask(ctx, l.queueLeader, !slices.ContainsFunc(order, func(other candidate) bool { return other.node != l.node }))
		case l.hadFailed:
			c.setFailure(l.queueLeader, noResponse(l.node))
		default:
			c.responded = true
		}
	}
}

func noResponse(node server.NodeID) error {
	return unavailableError(fmt.Sprintf("node %d leads a partition of the queue, but does not respond to this node; retry at another node", node))
}

// unavailableError is handled like server.ErrNoLeader, but has its own text, because the partition may have a leader.
type unavailableError string

func (e unavailableError) Error() string { return string(e) }
func (unavailableError) Unwrap() error   { return server.ErrNoLeader }

func (c *receiveCall) setSlow(l *queueLeader) {
	err := noResponse(l.node)
	c.setFailure(l, err)
	c.receivers.setIdle(l, err)
}

// ask requests records from a node. If the node is slow, it returns with the call still in flight.
func (c *receiveCall) ask(ctx context.Context, l *queueLeader, only bool) {
	s, request := c.s, newExchange(c.queue, nil, c.remaining())
	request.want.lane = l.lane
	if only && l.node == s.o.Node && c.empty() {
		parts, err := s.acquireAt(ctx, l.node, request)
		c.handle(nodeReply{l, parts, err})
		return
	}
	if c.replies == nil {
		c.replies, c.ended = make(chan nodeReply), make(chan struct{})
	}
	q, replies, ended := c.queue, c.replies, c.ended
	started := s.spawn(func() {
		// The call outlives a canceled request, because only its response says what to give back.
		parts, err := s.acquireAt(s.ctx, l.node, request)
		for overdue := time.After(request.want.maxHold(q)); ; parts = nil {
			select {
			case replies <- nodeReply{l, parts, err}:
				return
			case <-ended:
				s.giveBack(q, l.node, parts...)
				return
			case <-overdue: // the request still waits for its acknowledgements
				s.giveBack(q, l.node, parts...)
			}
		}
	})
	if !started {
		return
	}
	c.calls = append(c.calls, l)
	timeout := slowNode
	if !c.empty() {
		timeout = min(timeout, time.Until(c.holdUntil))
	}
	slow := time.NewTimer(timeout)
	defer slow.Stop()
	for slices.Contains(c.calls, l) && ctx.Err() == nil {
		if !c.awaitReply(ctx, slow.C) {
			c.setSlow(l)
			return
		}
	}
}

// awaitReply handles the next reply, if one arrives before ctx is done. It returns false after the timeout.
func (c *receiveCall) awaitReply(ctx context.Context, timeout <-chan time.Time) bool {
	select {
	case reply := <-c.replies:
		c.handle(reply)
	case <-timeout:
		return false
	case <-ctx.Done():
	}
	return true
}

func (c *receiveCall) handle(r nodeReply) {
	c.calls = slices.DeleteFunc(c.calls, func(l *queueLeader) bool { return l == r.from })
	switch {
	case errors.Is(r.err, context.Canceled):
	case r.err != nil:
		c.setFailure(r.from, r.err)
		c.receivers.setIdle(r.from, r.err)
	case len(r.parts) == 0:
		c.responded = true
		c.setFailure(r.from, nil)
		c.receivers.setIdle(r.from, nil)
	case c.add(r.parts...):
		for range r.parts {
			c.sources = append(c.sources, r.from)
		}
	default: // that node comes first in a later request
		c.s.giveBack(c.queue, r.from.node, r.parts...)
	}
}

// wait blocks until another round may find records. It returns false if the wait is over.
func (c *receiveCall) wait(ctx context.Context, generation uint32) bool {
	if c.stopped(ctx) {
		return false
	}
	c.want.recheck = false
	place, woken := c.receivers.enqueue(generation)
	if place == nil {
		return true
	}
	defer c.receivers.dequeue(place)
	timeout := time.NewTimer(time.Until(c.deadline))
	defer timeout.Stop()
	select {
	case <-woken:
		return true
	case reply := <-c.replies:
		c.handle(reply)
		return true
	case <-c.s.cutOff.Next():
		return true
	case <-timeout.C:
	case <-ctx.Done():
	case <-c.s.o.Cluster.Draining():
	case <-c.s.ctx.Done():
	}
	return false
}

func (c *receiveCall) abandonCalls() {
	if c.ended != nil {
		close(c.ended)
	}
}

func (c *receiveCall) received() []Received {
	if c.empty() {
		return nil
	}
	signer := c.s.takeSigner()
	defer c.s.signers.Put(signer)
	settings := &c.queue.Settings
	if q, err := c.s.lookupID(c.queue.Name, c.queue.ID); err == nil { // it may have changed during the wait
		settings = &q.Settings
	}
	records := make([]Received, 0, c.records)
	for _, part := range c.parts {
		for _, d := range part.deliveries {
			text := signer.encode(c.queue.ID, receipt{part.topicID, part.index, d.Generation, d.Offset, d.Lease})
			records = append(records, Received{
				Delivery: d, Topic: part.topic, Partition: part.index, Receipt: text, Timeout: settings.Timeout, KeepsResult: settings.ResultTTL > 0,
			})
		}
	}
	return records
}
