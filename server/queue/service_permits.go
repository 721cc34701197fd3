package queue

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/queue/internal/pace"
	"github.com/chroniklog/chronik/server/shard"
)

// permitTimeout limits a request for permits, which delays a worker.
const permitTimeout = 500 * time.Millisecond

// permitRequest asks the controller to allow deliveries of a queue with a rate limit.
type permitRequest struct {
	Queue queueRef
	Node  server.NodeID
	Want  int
	Rank  int `json:",omitempty"` // see Settings.Rank
}

type permitResponse struct {
	Granted int
	Wait    time.Duration // until the node should ask again; 0: at any time
}

// limiters has the rate limits of all queues while this node is the controller. They are not stored.
type limiters struct {
	mu      sync.Mutex
	term    uint64                     // of the controller, in which they were created
	byQueue map[queueRef]*pace.Limiter // without Generation
}

func (s *Service) requestPermits(ctx context.Context, q *Queue, rank, want int) (permitResponse, error) {
	controller := s.entries.Controller()
	if controller == 0 {
		return permitResponse{}, fmt.Errorf("%w: the cluster has no controller", shard.ErrUnavailable)
	}
	response, err := s.router.Send(ctx, controller, &controlRequest{Permits: &permitRequest{refOf(q), s.o.Node, want, rank}}, permitTimeout)
	if err != nil {
		return permitResponse{}, err
	}
	if response.Permits == nil {
		return permitResponse{}, fmt.Errorf("%w: the response has no permits", forward.ErrMalformed)
	}
	return *response.Permits, nil
}

func (s *Service) servePermits(ctx context.Context, r *permitRequest) (*permitResponse, error) {
	if r.Want <= 0 {
		return nil, fmt.Errorf("%w: a request for %d permits", forward.ErrMalformed, r.Want)
	}
	if s.entries.Controller() != s.o.Node {
		return nil, fmt.Errorf("%w: node %d is not the controller", shard.ErrUnavailable, s.o.Node)
	}
	q, err := s.resolve(ctx, r.Queue)
	if err != nil {
		return nil, err
	}
	limit := q.Settings.RateLimit
	if limit == nil { // one of the two nodes is about to apply a change
		return &permitResponse{Wait: pace.MinWait}, nil
	}
	s.limiters.mu.Lock()
	defer s.limiters.mu.Unlock()
	if term := s.entries.ControllerTerm(); term != s.limiters.term {
		clear(s.limiters.byQueue) // another controller may have granted what they have accumulated
		s.limiters.term = term
	}
	key := queueRef{Name: q.Name, ID: q.ID}
	if s.limiters.byQueue[key] == nil {
		s.limiters.byQueue[key] = new(pace.Limiter)
	}
	granted, wait := s.limiters.byQueue[key].TakeRanked(s.o.Now(), limit.rate(), int32(r.Node), r.Rank, r.Want)
	return &permitResponse{granted, wait}, nil
}

func (r *RateLimit) rate() pace.Rate { return pace.NewRate(r.Deliveries, r.Period) }

// dropLimiters forgets the queues that no longer have a rate limit.
func (s *Service) dropLimiters() {
	s.limiters.mu.Lock()
	defer s.limiters.mu.Unlock()
	maps.DeleteFunc(s.limiters.byQueue, func(key queueRef, _ *pace.Limiter) bool {
		q, err := s.lookupID(key.Name, key.ID)
		return err != nil || q.Settings.RateLimit == nil
	})
}
