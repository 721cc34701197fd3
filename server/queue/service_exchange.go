package queue

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
)

const (
	// serveTimeout limits a leader's work on one request. callTimeout is longer, so that the
	// sender still gets the results of the partitions that were available.
	serveTimeout = 4 * time.Second
	callTimeout  = 5 * time.Second
	// partitionsParallel limits the partitions that one request works on at a time.
	partitionsParallel = 32
)

// queueRef names a queue in a message between nodes.
type queueRef struct {
	Name string
	ID   ID
	// Generation is that of the definition for which the sender has checked permissions.
	Generation uint32
}

func refOf(q *Queue) queueRef { return queueRef{q.Name, q.ID, q.Generation} }

// exchange asks a node to apply acknowledgements, and then to lock records. Either may be absent.
type exchange struct {
	queue queueRef
	acks  []partitionAcks
	want  demand
}

func newExchange(q *Queue, acks []partitionAcks, want demand) exchange {
	return exchange{refOf(q), acks, want}
}

type exchangeResponse struct {
	acks  []ackResults // one for each of exchange.acks
	parts []lockedRecords
	err   error // why no record could be locked
}

// ackResults has either an error of the partition, or the result of each acknowledgement.
type ackResults struct {
	err  error
	each []error
}

// resolve returns a definition that is at least as new as the sender's.
func (s *Service) resolve(ctx context.Context, ref queueRef) (*Queue, error) {
	if q, err := s.lookupID(ref.Name, ref.ID); err == nil && q.Generation >= ref.Generation {
		return q, nil
	}
	if _, err := s.latest(ctx, ref.Name); err != nil {
		return nil, err
	}
	return s.lookupID(ref.Name, ref.ID)
}

// exchangeWith makes one attempt on one node, which may be this one. It fails only if there is no response.
func (s *Service) exchangeWith(ctx context.Context, node server.NodeID, x exchange) (exchangeResponse, error) {
	switch node {
	case 0:
		return exchangeResponse{}, server.ErrNoLeader
	case s.o.Node:
		return s.serveExchange(ctx, x), nil
	}
	if s.o.Cluster.Silent(node) {
		return exchangeResponse{}, noResponse(node)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	b, err := s.o.Peers.Send(ctx, node, x.encode(s.exchangeFormat()))
	if err != nil {
		return exchangeResponse{}, err
	}
	response, err := decodeExchangeResponse(b)
	if err == nil && !response.matches(x) {
		err = fmt.Errorf("%w: the results do not match the acknowledgements", forward.ErrMalformed)
	}
	return response, err
}

// exchangeFormat returns the latest that all nodes know.
func (s *Service) exchangeFormat() byte {
	switch {
	case s.entries.Allows(format.JobControls):
		return controlsFormat
	case s.entries.Allows(format.JobLimits):
		return extendedFormat
	}
	return exchangeFormat
}

func (r *exchangeResponse) matches(x exchange) bool {
	if len(r.acks) != len(x.acks) {
		return false
	}
	for i, results := range r.acks {
		if results.err == nil && len(results.each) != len(x.acks[i].acks) {
			return false
		}
	}
	return true
}

// nodeFailure turns the error of a call between nodes into one that clients understand.
func nodeFailure(node server.NodeID, err error) error {
	if node == 0 || errors.Is(err, context.Canceled) || errors.Is(err, noResponse(node)) {
		return err
	}
	return fmt.Errorf("%w (%v)", noResponse(node), err)
}

func (s *Service) acquireAt(ctx context.Context, node server.NodeID, x exchange) ([]lockedRecords, error) {
	response, err := s.exchangeWith(ctx, node, x)
	if err != nil {
		return nil, nodeFailure(node, err)
	}
	return response.parts, response.err
}

// serveExchange locks records while the acknowledgements are being stored.
func (s *Service) serveExchange(ctx context.Context, x exchange) exchangeResponse {
	limited, cancel := context.WithTimeout(ctx, serveTimeout)
	defer cancel()
	response := exchangeResponse{acks: make([]ackResults, len(x.acks))}
	q, err := s.resolve(limited, x.queue)
	if err != nil {
		for i := range response.acks {
			response.acks[i].err = err
		}
		response.err = err
		return response
	}

	pending := make([]*PendingAcks, len(x.acks))
	forEachPartition(len(x.acks), func(i int) {
		g := &x.acks[i]
		pending[i], response.acks[i].err = s.leader.acknowledge(limited, Partition{q.Name, g.topicID, g.index}, "", g.acks, true)
	})
	if x.want.records > 0 {
		a := s.use(q.Name, q.ID)
		response.parts, response.err = a.ready(x.want.lane).acquire(limited, x.queue.Generation, x.want)
		s.done(a)
	}
	kept := s.hold(q, x.want, s.o.Node, response.parts)
	for i := range pending {
		if results := &response.acks[i]; results.err == nil {
			if results.each, err = pending[i].Wait(limited); err != nil {
				results.err = fmt.Errorf("%w: %v", server.ErrOutcomeUnknown, err)
			}
		}
	}
	response.parts = kept()

	// The Leader finds a queue by name, so the records could be those of its successor.
	if _, err = s.lookupID(q.Name, q.ID); err == nil {
		err = ctx.Err()
	}
	if err != nil {
		if successor, ok := s.Lookup(q.Name); ok {
			s.giveBack(successor, s.o.Node, response.parts...)
		}
		response.parts, response.err = nil, err
	}
	return response
}

// forEachPartition calls f concurrently, because the Leader may have to load a partition's state.
func forEachPartition(n int, f func(i int)) {
	if n == 1 {
		f(0)
		return
	}
	var g errgroup.Group
	g.SetLimit(partitionsParallel)
	for i := range n {
		g.Go(func() error { f(i); return nil })
	}
	_ = g.Wait()
}
