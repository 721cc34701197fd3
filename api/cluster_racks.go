package api

import (
	"slices"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/server"
)

// addRacks adds the racks to the description of a cluster that has any.
func (s *Server) addRacks(out *gen.DescribeCluster200JSONResponse) {
	if s.ext.racks == nil {
		return
	}
	report := s.ext.racks.Racks()
	if len(report.Racks) == 0 {
		return
	}
	racks := make([]gen.Rack, len(report.Racks))
	for i, r := range report.Racks {
		racks[i] = gen.Rack{Name: r.Name, Nodes: r.Nodes, Voters: nonNil(r.Voters), HoldsQuorum: r.HoldsQuorum}
	}
	out.Racks, out.QuorumNeedsOneRack = &racks, &report.QuorumNeedsOneRack
	out.UnderSpreadPartitions, out.OneRackPartitions = new(int32(report.UnderSpreadPartitions)), new(int32(report.OneRackPartitions))
}

// markUnderSpread tells for each partition whether it is in fewer racks than it could be, by
// the rule of server.RackReport. It omits partitions that are being moved, because their
// replicas include both the old and the new ones.
func (s *Server) markUnderSpread(partitions []gen.Partition) {
	nodes := s.broker.Cluster().Nodes
	if !slices.ContainsFunc(nodes, func(n server.NodeInfo) bool { return n.Rack != "" }) {
		return
	}
	rackOf, all := make(map[server.NodeID]string, len(nodes)), make([]server.NodeID, len(nodes))
	for i := range nodes {
		rackOf[nodes[i].ID], all[i] = nodes[i].Rack, nodes[i].ID
	}
	available := countRacks(rackOf, all)
	for i := range partitions {
		if p := &partitions[i]; p.Target == nil {
			p.UnderSpread = new(countRacks(rackOf, p.Replicas) < min(len(p.Replicas), available))
		}
	}
}

// countRacks counts the racks of some nodes. A node without a rack is a rack of its own.
func countRacks(rackOf map[server.NodeID]string, nodes []server.NodeID) (n int) {
	for i, id := range nodes {
		if rackOf[id] == "" || !slices.ContainsFunc(nodes[:i], func(other server.NodeID) bool { return rackOf[other] == rackOf[id] }) {
			n++
		}
	}
	return n
}
