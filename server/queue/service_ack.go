package queue

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
)

// maxAcks limits the acknowledgements of a message between nodes. Requests have far fewer.
const maxAcks = 10_000

// ReceiptAck acknowledges the record of a receipt.
type ReceiptAck struct {
	Receipt string
	Outcome
}

// partitionAcks are the acknowledgements of one partition.
type partitionAcks struct {
	topicID server.TopicID
	index   int32
	acks    []Ack
}

// ackGroup sends the outcome of each of its acks to results[positions[i]].
type ackGroup struct {
	partitionAcks
	results      []error
	positions    []int
	maybeApplied bool
}

func (g *ackGroup) fail(err error) {
	for _, at := range g.positions {
		g.results[at] = err
	}
}

// Ack applies acknowledgements and waits until they are durable. The result of each is nil,
// ErrLockExpired, ErrInvalidReceipt, ErrBeyondRetention, or the reason why its partition is unavailable.
func (s *Service) Ack(ctx context.Context, q *Queue, acks []ReceiptAck) []error {
	results, groups := s.groupAcks(q, acks)
	forEachNode(s.acksByLeader(groups), func(node server.NodeID, groups []*ackGroup) {
		_, _ = s.acknowledgeAt(ctx, q, node, groups, demand{})
	})
	return results
}

// forEachNode calls f concurrently, and waits.
func forEachNode[T any](byNode map[server.NodeID]T, f func(server.NodeID, T)) {
	var wg sync.WaitGroup
	for node, v := range byNode {
		if len(byNode) == 1 {
			f(node, v)
		} else {
			wg.Go(func() { f(node, v) })
		}
	}
	wg.Wait()
}

// groupAcks verifies the receipts. results has the errors of those that are in no group.
func (s *Service) groupAcks(q *Queue, acks []ReceiptAck) (results []error, groups []*ackGroup) {
	signer := s.takeSigner()
	defer s.signers.Put(signer)
	results = make([]error, len(acks))
	byPartition := map[Partition]*ackGroup{}
	for i, ack := range acks {
		r, err := signer.decode(q.ID, ack.Receipt)
		if err != nil {
			results[i] = err
			continue
		}
		key := Partition{TopicID: r.topic, Index: r.partition}
		g := byPartition[key]
		if g == nil {
			if results[i] = s.checkSubscribed(q, r.topic); results[i] != nil {
				continue
			}
			g = &ackGroup{partitionAcks: partitionAcks{topicID: r.topic, index: r.partition}, results: results}
			if len(groups) == 0 { // Most requests are for one partition.
				g.acks, g.positions = make([]Ack, 0, len(acks)), make([]int, 0, len(acks))
			}
			byPartition[key], groups = g, append(groups, g)
		}
		ack.Traceback = delivery.StoredTraceback(ack.Traceback)
		g.acks = append(g.acks, Ack{First: r.offset, Last: r.offset, Lease: r.lease, Generation: r.generation, Outcome: ack.Outcome})
		g.positions = append(g.positions, i)
	}
	return results, groups
}

func topicRemoved() error {
	return fmt.Errorf("%w: the record's topic was deleted or removed from the queue", ErrLockExpired)
}

func (s *Service) checkSubscribed(q *Queue, topic server.TopicID) error {
	t, err := s.o.Cluster.TopicByID(topic)
	if _, subscribed := q.Subscriptions[t.Name]; err != nil || !subscribed {
		return topicRemoved()
	}
	return nil
}

// acksByLeader puts the partitions without a leader under node 0, and omits those of deleted topics.
func (s *Service) acksByLeader(groups []*ackGroup) map[server.NodeID][]*ackGroup {
	byNode := map[server.NodeID][]*ackGroup{}
	for _, g := range groups {
		t, err := s.o.Cluster.TopicByID(g.topicID)
		if err != nil {
			g.fail(topicRemoved())
			continue
		}
		leader, _ := s.o.Cluster.Leader(t.Name, g.index) // a partition that this node does not know yet has none
		byNode[leader.Node] = append(byNode[leader.Node], g)
	}
	return byNode
}

// acknowledgeAt sends groups to a node, and follows their partitions through a failover. The first
// attempt also asks for records, which are its result.
func (s *Service) acknowledgeAt(ctx context.Context, q *Queue, node server.NodeID, groups []*ackGroup, want demand,
) ([]lockedRecords, error) {
	// A worker that disconnects has still done its work.
	failed, response := s.tryAcks(context.WithoutCancel(ctx), q, node, groups, want)
	if len(failed) == 0 {
		return response.parts, response.err
	}
	kept := s.hold(q, want, node, response.parts)
	s.retryAcks(ctx, q, failed)
	return kept(), response.err
}

// retryAcks follows the partitions of groups through a failover.
func (s *Service) retryAcks(ctx context.Context, q *Queue, failed []*ackGroup) {
	ctx, cancel := context.WithTimeout(ctx, server.FailoverTime)
	defer cancel()
	for len(failed) > 0 && s.o.Cluster.AwaitLeader(ctx) {
		byNode := s.acksByLeader(failed)
		failed = nil
		var mu sync.Mutex
		forEachNode(byNode, func(node server.NodeID, groups []*ackGroup) {
			again, _ := s.tryAcks(ctx, q, node, groups, demand{})
			mu.Lock()
			defer mu.Unlock()
			failed = append(failed, again...)
		})
	}
}

// tryAcks makes one attempt, and returns the groups for which another one may succeed.
func (s *Service) tryAcks(ctx context.Context, q *Queue, node server.NodeID, groups []*ackGroup, want demand,
) (failed []*ackGroup, response exchangeResponse) {
	acks := make([]partitionAcks, len(groups))
	for i, g := range groups {
		acks[i] = g.partitionAcks
	}
	response, err := s.exchangeWith(ctx, node, newExchange(q, acks, want))
	if err != nil {
		response.err = nodeFailure(node, err)
	}
	for i, g := range groups {
		result := ackResults{err: response.err}
		if err == nil {
			result = response.acks[i]
		} else if errors.Is(err, peer.ErrLost) || !errors.Is(err, forward.ErrUnreachable) && node != 0 {
			g.maybeApplied = true
		}
		g.maybeApplied = g.maybeApplied || errors.Is(result.err, server.ErrOutcomeUnknown)
		switch {
		case result.err == nil:
			for j, at := range g.positions {
				g.results[at] = result.each[j]
			}
		case errors.Is(result.err, ErrNotSubscribed):
			g.fail(topicRemoved())
		case errors.Is(result.err, ErrUnknownQueue), errors.Is(result.err, partition.ErrReadOnly) && !g.maybeApplied:
			g.fail(result.err)
		case g.maybeApplied:
			g.fail(fmt.Errorf("%w: send the acknowledgement again: %v", server.ErrOutcomeUnknown, result.err))
			failed = append(failed, g)
		default:
			g.fail(result.err)
			failed = append(failed, g)
		}
	}
	return failed, response
}

// hold gives records back unless kept is called within maxHold. kept then returns nil instead of them.
func (s *Service) hold(q *Queue, want demand, node server.NodeID, parts []lockedRecords) (kept func() []lockedRecords) {
	if len(parts) == 0 {
		return func() []lockedRecords { return nil }
	}
	timer := time.AfterFunc(want.maxHold(q), func() { s.giveBack(q, node, parts...) })
	return func() []lockedRecords {
		if timer.Stop() {
			return parts
		}
		return nil
	}
}

// giveBack unlocks records that no worker has seen, without counting the delivery. If that fails,
// their locks expire. It follows a change of the leader, which may have stored the locks.
func (s *Service) giveBack(q *Queue, node server.NodeID, parts ...lockedRecords) {
	if len(parts) == 0 {
		return
	}
	groups := make([]*ackGroup, len(parts))
	for i, part := range parts {
		groups[i] = &ackGroup{partitionAcks: partitionAcks{topicID: part.topicID, index: part.index}}
		for _, d := range part.deliveries {
			groups[i].acks = append(groups[i].acks,
				Ack{First: d.Offset, Last: d.Offset, Lease: d.Lease, Generation: d.Generation, Outcome: Outcome{Action: Return}})
		}
	}
	s.spawn(func() { s.sendAcks(q, node, groups) })
}

// AckLeases sends acknowledgements that Leader.Acknowledge has not taken to the partition's leader. It returns when they
// are durable, or after the time for a failover. If it fails, their locks expire.
func (s *Service) AckLeases(q *Queue, id Partition, acks []Ack) {
	s.sendAcks(q, s.o.Node, []*ackGroup{{partitionAcks: partitionAcks{id.TopicID, id.Index, acks}}})
}

// sendAcks is for groups whose results are not needed. It tries node first.
func (s *Service) sendAcks(q *Queue, node server.NodeID, groups []*ackGroup) {
	if failed, _ := s.tryAcks(s.ctx, q, node, groups, demand{}); len(failed) > 0 {
		s.retryAcks(s.ctx, q, failed)
	}
}
