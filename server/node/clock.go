package node

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/server/internal/clustertime"
)

// keepClusterTime learns the cluster time before the node leads or serves anything, and follows it until peers.leave.
func (n *Node) keepClusterTime(start, running context.Context) {
	others := clustertime.Peers{Read: n.peers.cluster.ReadClock, Members: func() (int32, []int32, []int32) {
		s := n.raft.Status()
		return s.Leader, s.Voters, s.Learners
	}}
	n.clock.Learn(start, others, n.log)
	n.peers.wg.Go(func() { n.clock.Run(running, others) })
	n.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chronik_clock_offset_seconds", Help: "How far this node's clock is ahead of the median of the nodes' clocks. Negative if it is behind.",
	}, func() float64 { return n.clock.Differences()[n.cfg.NodeID].Seconds() }))
}
