package queue

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/server"
)

// Each node sends the webhooks of the partitions that it leads. For a priority to hold in the whole cluster, a node asks
// the leaders of earlier topics before it sends records of a later topic.

// urgencyTimeout limits that question. A node that does not respond holds nothing back.
const urgencyTimeout = 100 * time.Millisecond

type urgencyRequest struct {
	Queue ID
	Rank  int
}

// ReportUrgency makes hasEarlier answer the OutrankedElsewhere of other nodes, until stop is called. It must not block.
func (s *Service) ReportUrgency(id ID, hasEarlier func(rank int) bool) (stop func()) {
	s.urgencies.Store(id, &hasEarlier)
	return func() { s.urgencies.CompareAndDelete(id, &hasEarlier) }
}

func (s *Service) serveUrgency(r *urgencyRequest) bool {
	hasEarlier, ok := s.urgencies.Load(r.Queue)
	return ok && (*hasEarlier.(*func(int) bool))(r.Rank)
}

// OutrankedElsewhere reports whether another node has webhooks to send whose Settings.Rank is below rank.
func (s *Service) OutrankedElsewhere(ctx context.Context, q *Queue, rank int) bool {
	asked := map[server.NodeID]bool{0: true, s.o.Node: true}
	for p := range s.partitionsOf(q) {
		node := p.leader.Node
		if asked[node] || q.Settings.Rank(p.topic.Name) >= rank || s.o.Cluster.Silent(node) {
			continue
		}
		asked[node] = true
		response, err := s.router.Send(ctx, node, &controlRequest{Urgency: &urgencyRequest{q.ID, rank}}, urgencyTimeout)
		if err == nil && response.Ready {
			return true
		}
	}
	return false
}
