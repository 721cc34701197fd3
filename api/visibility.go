package api

import (
	"slices"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

// may reports whether an operation is allowed, for decisions that only shape a response.
// A negative result is not a denial.
func (s *Server) may(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	return s.security == nil || who != nil && s.security.AllowedQuietly(who, op, on)
}

// countVisible limits the topic, partition and replica counts to the topics that the
// caller may describe. Describe on the cluster shows the totals, as the metrics do.
// The health counts stay cluster-wide: an alert on them must not go silent.
func (s *Server) countVisible(who *auth.Identity, info *server.ClusterInfo) {
	if s.may(who, auth.Describe, auth.TheCluster()) {
		return
	}
	info.Topics, info.Partitions, info.Nodes = 0, 0, slices.Clone(info.Nodes)
	nodes := make(map[server.NodeID]*server.NodeInfo, len(info.Nodes))
	for i := range info.Nodes {
		n := &info.Nodes[i]
		n.Leaders, n.Replicas, n.Leaving = 0, 0, 0
		nodes[n.ID] = n
	}
	for after, more := "", true; more; {
		var page []server.Topic
		page, more = s.topicsFor(who, "", after, s.limits.MaxPage)
		for _, t := range page {
			after = t.Name
			info.Topics++
			info.Partitions += int(t.Partitions)
			s.countReplicas(t, nodes)
		}
	}
}

// countReplicas adds a topic's partitions to the counts of their nodes.
func (s *Server) countReplicas(t server.Topic, nodes map[server.NodeID]*server.NodeInfo) {
	for p := range t.Partitions {
		state, err := s.broker.PartitionState(t.Name, p)
		if err != nil {
			return // deleted since it was listed
		}
		for _, id := range state.Replicas {
			n := nodes[id]
			if n == nil {
				continue
			}
			n.Replicas++
			if id == state.Leader {
				n.Leaders++
			}
			if len(state.Target) > 0 && !slices.Contains(state.Target, id) {
				n.Leaving++
			}
		}
	}
}
