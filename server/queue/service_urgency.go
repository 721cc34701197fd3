package queue

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/server"
)

// Each node sends the webhooks of the partitions that it leads. For a priority to hold in the whole cluster, a node asks
// the leaders of earlier topics before it sends records of a later topic.

// urgencyTimeout limits that question. A node that does not respond holds nothing back.
const urgencyTimeout = 200 * time.Millisecond

type urgencyRequest struct {
	Queue queueRef
	Rank  int
}

// serveUrgency reports whether this node could send a record with a lower rank, once it has room for a request.
func (s *Service) serveUrgency(r *urgencyRequest) bool {
	q, err := s.lookupID(r.Queue.Name, r.Queue.ID)
	if err != nil || s.o.PushStatus != nil && s.o.PushStatus(q.Name).Probing {
		return false
	}
	for p := range s.partitionsOf(q) {
		if p.leader.Here && q.Settings.Rank(p.topic.Name) < r.Rank && s.leader.lookup(p.Partition).hasDeliverable() {
			return true
		}
	}
	return false
}

// hasDeliverable is false for a partition that is nil or not loaded, and for a partition that no dispatcher watches.
// A dispatcher stops watching a partition while it cannot acquire records there, and when it ends.
func (p *ledPartition) hasDeliverable() bool {
	if p == nil || !p.isLoaded() || !p.l.watchers.has(p.id) || p.enter() != nil {
		return false
	}
	defer p.leave()
	if p.state.Ready() == 0 && p.refresh() == nil {
		p.examineInBackground(1)
	}
	return p.mayDeliver() && p.state.Ready() > 0
}

// OutrankedElsewhere reports whether another node has webhooks to send whose Settings.Rank is below rank,
// and whether a node has failed to respond.
func (s *Service) OutrankedElsewhere(ctx context.Context, q *Queue, rank int) (outranked, failed bool) {
	asked := map[server.NodeID]bool{0: true, s.o.Node: true}
	for p := range s.partitionsOf(q) {
		node := p.leader.Node
		if asked[node] || q.Settings.Rank(p.topic.Name) >= rank || s.o.Cluster.Silent(node) {
			continue
		}
		asked[node] = true
		response, err := s.router.Send(ctx, node, &controlRequest{Urgency: &urgencyRequest{refOf(q), rank}}, urgencyTimeout)
		if err == nil && response.Ready {
			return true, failed
		}
		failed = failed || err != nil
	}
	return false, failed
}
