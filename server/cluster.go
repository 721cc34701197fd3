package server

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"


	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/telemetry"
)

// Cluster describes the cluster as this node knows it.
func (b *Broker) Cluster() ClusterInfo {
	status := b.meta.Status()
	info := ClusterInfo{
		NodeID: b.o.Node, Controller: status.Leader, AsOf: status.Alone, RaftTerm: status.Term,
		RaftCommit: status.Commit, RaftApplied: status.Applied, RaftLastIndex: status.LastIndex,
		RaftVoters: status.Voters, RaftLearners: status.Learners,
	}
	b.meta.View(func(img *meta.Image) {
		info.ClusterID = img.ClusterID()
		info.OfflinePartitions, info.UnderReplicatedPartitions = img.Health()
		for _, n := range img.Brokers() {
			has := img.Tally(n.ID)
			down, _ := img.DownSince(&n)
			info.Nodes = append(info.Nodes, NodeInfo{
				ID: n.ID, HTTP: n.HTTP, Kafka: n.Kafka, Peer: n.Peer, Alive: n.Live(), DownSince: down, Draining: n.Draining,
				Voter: slices.Contains(status.Voters, n.ID), Leaders: has.Leaders, Replicas: has.Replicas, Leaving: has.Leaving,
			})
		}
	})
	for i := range info.Nodes {
		info.Nodes[i].Listeners = b.addresses.of(info.Nodes[i].ID, b.nodeAddress).listeners
	}
	info.Topics, info.Partitions = b.counts()
	return info
}

// counts are the topics and partitions of the cluster.
func (b *Broker) counts() (topics, partitions int) {
	b.meta.View(func(img *meta.Image) { topics, partitions = img.Counts() })
	return topics, partitions
}

// Quorum is the metadata group as its controller sees it. ErrUnavailable if
// there is no controller that answers.
func (b *Broker) Quorum(ctx context.Context) (raft.Quorum, error) {
	q, err := b.meta.Quorum(ctx)
	return q, metadataError(err)
}

// Secret is the cluster's secret, which signs what nodes hand to clients and
// take back. Read-only.
func (b *Broker) Secret() (secret []byte) {
	b.meta.View(func(img *meta.Image) { secret = img.ClusterInfo().Secret })
	return secret
}

// loadTime bounds the question for other nodes' counters: who looks at rates
// asks anew every few seconds, and a node that is away must not hold that up.
const loadTime = time.Second

var _ forward.Loader = (*Local)(nil)

// Load implements forward.Loader.
func (l *Local) Load() telemetry.Load {
	load := l.b.o.Metrics.Load()
	load.Free, _ = l.b.store.Free()
	load.Full = l.b.store.DiskFull()
	return load
}

// NodeLoad is what one node has done; without Answered the rest is nothing.
type NodeLoad struct {
	Node     NodeID
	Answered bool
	telemetry.Load
}

// Load is what each node has done, in the order of their ids. All are asked at
// the same time; those that are fenced are not asked.
func (b *Broker) Load(ctx context.Context) []NodeLoad {
	ctx, cancel := context.WithTimeout(ctx, loadTime)
	defer cancel()
	var all []NodeLoad
	fenced := make(map[NodeID]bool)
	b.meta.View(func(img *meta.Image) {
		for _, n := range img.Brokers() {
			all = append(all, NodeLoad{Node: n.ID})
			fenced[n.ID] = n.Fenced
		}
	})
	slices.SortFunc(all, func(x, y NodeLoad) int { return cmp.Compare(x.Node, y.Node) })
	var wg sync.WaitGroup
	for i := range all {
		n := &all[i]
		if n.Node == b.o.Node {
			n.Load, n.Answered = b.Local().Load(), true
			continue
		}
		if b.peers == nil || fenced[n.Node] {
			continue
		}
		wg.Go(func() {
			load, err := b.peers.Leader(n.Node).Load(ctx)
			if err == nil { // else it is away: the answer says that
				n.Load, n.Answered = load, true
			}
		})
	}
	wg.Wait()
	return all
}
