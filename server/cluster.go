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

// Cluster describes the cluster from this node's metadata.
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
			rack, _ := img.Rack(n.ID)
			info.Nodes = append(info.Nodes, NodeInfo{
				ID: n.ID, HTTP: n.HTTP, Kafka: n.Kafka, Peer: n.Peer, Alive: n.Live(), DownSince: down, Draining: n.Draining, Rack: rack,
				Voter: slices.Contains(status.Voters, n.ID), Leaders: has.Leaders, Replicas: has.Replicas, Leaving: has.Leaving,
			})
		}
	})
	for i := range info.Nodes {
		info.Nodes[i].Listeners = b.addresses.of(info.Nodes[i].ID, b.nodeAddress).listeners
	}
	info.OfflinePartitions += b.countWaiting()
	info.Topics, info.Partitions = b.counts()
	return info
}

// counts returns the number of topics and partitions in the cluster.
func (b *Broker) counts() (topics, partitions int) {
	b.meta.View(func(img *meta.Image) { topics, partitions = img.Counts() })
	return topics, partitions
}

// Quorum returns the controller's view of the metadata group, or ErrUnavailable if no
// controller responds.
func (b *Broker) Quorum(ctx context.Context) (raft.Quorum, error) {
	q, err := b.meta.Quorum(ctx)
	return q, metadataError(err)
}

// Secret returns the key that signs the values that nodes give to clients and accept back. The
// caller must not modify it.
func (b *Broker) Secret() (secret []byte) {
	b.meta.View(func(img *meta.Image) { secret = img.ClusterInfo().Secret })
	return secret
}

// loadTimeout limits the request for other nodes' counters. Clients poll them every few
// seconds, and an unreachable node must not delay that.
const loadTimeout = time.Second

var _ forward.Loader = (*Local)(nil)

// Load implements forward.Loader.
func (l *Local) Load() telemetry.Load {
	load := l.b.o.Metrics.Load()
	load.Free, _ = l.b.store.Free()
	load.Full = l.b.store.DiskFull()
	return load
}

// NodeLoad holds the counters of one node. They are zero unless Answered is set.
type NodeLoad struct {
	Node     NodeID
	Answered bool
	telemetry.Load
}

// Load returns the counters of every node, sorted by id. It queries all nodes that are not
// fenced, concurrently.
func (b *Broker) Load(ctx context.Context) []NodeLoad {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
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
			if err == nil { // otherwise Answered stays false
				n.Load, n.Answered = load, true
			}
		})
	}
	wg.Wait()
	return all
}
