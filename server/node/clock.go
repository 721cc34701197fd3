package node

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/server/internal/clustertime"
)

func (n *Node) clockPeers() clustertime.Peers {
	return clustertime.Peers{Read: n.peers.cluster.ReadClock, Members: func() (int32, []int32, []int32) {
		s := n.raft.Status()
		return s.Leader, s.Voters, s.Learners
	}}
}

// keepClusterTime follows the cluster time until ctx is done. peers.leave waits for that.
func (n *Node) keepClusterTime(ctx context.Context) {
	n.peers.wg.Go(func() { n.clock.Run(ctx, n.clockPeers()) })
	n.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chronik_clock_offset_seconds", Help: "How far this node's clock is ahead of the median of the nodes' clocks. Negative if it is behind.",
	}, func() float64 { return n.clock.Differences()[n.cfg.NodeID].Seconds() }))
}
