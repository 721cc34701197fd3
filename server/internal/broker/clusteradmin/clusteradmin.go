// Package clusteradmin describes the cluster, drains and removes nodes, changes their configs,
// reassigns partitions and elects leaders.
package clusteradmin

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/nodes"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/telemetry"
)

// Replicas is what an Admin needs from *hosted.Replicas.
type Replicas interface {
	MinISR(e *hosted.TopicEntry, s *meta.Partition) int
	Partition(ctx context.Context, topic string, p int32) (domain.PartitionInfo, error)
	Yield(ctx context.Context, cmd meta.Command)
	QueryLogs(ctx context.Context, requests []hosted.LogRequest) (epochs map[domain.NodeID]uint64)
	Demotion(d *meta.DemoteReplica) meta.Command
	UncleanElection(ctx context.Context, e *hosted.TopicEntry, c meta.RewindLog) meta.Command
	KeptEnd(ctx context.Context, e *hosted.TopicEntry, p int32, leader domain.NodeID) (int64, error)
	WaitingFor(topic domain.TopicID, p int32, leaderEpoch int32) []domain.NodeID
	CountWaiting() int
	Serving(ctx context.Context, e *hosted.TopicEntry, p *hosted.PartitionEntry) bool
	MovingBytes(leaving domain.NodeID) int64
	LocalLoad() telemetry.Load
	DiskUse() forward.DiskUse
}

// Admin administers the cluster from any node.
type Admin struct {
	o        *domain.Options
	meta     *metalog.Log
	cache    *hosted.Cache
	nodes    *nodes.Set
	replicas Replicas
}

// New returns an Admin.
func New(o *domain.Options, log *metalog.Log, cache *hosted.Cache, ns *nodes.Set, replicas Replicas) *Admin {
	return &Admin{o: o, meta: log, cache: cache, nodes: ns, replicas: replicas}
}

// Cluster describes the cluster from this node's metadata.
func (a *Admin) Cluster() domain.ClusterInfo {
	status := a.meta.Status()
	info := domain.ClusterInfo{
		NodeID: a.o.Node, Controller: status.Leader, AsOf: status.Alone, RaftTerm: status.Term,
		RaftCommit: status.Commit, RaftApplied: status.Applied, RaftLastIndex: status.LastIndex,
		RaftVoters: status.Voters, RaftLearners: status.Learners,
	}
	a.meta.View(func(img *meta.Image) {
		info.ClusterID, info.ReadOnly = img.ClusterID(), readonly.Of(img).Reason()
		info.OfflinePartitions, info.UnderReplicatedPartitions = img.Health()
		for _, n := range img.Brokers() {
			has := img.Tally(n.ID)
			down, _ := img.DownSince(&n)
			rack, _ := img.Rack(n.ID)
			health := img.BrokerHealth(n.ID)
			info.Nodes = append(info.Nodes, domain.NodeInfo{
				ID: n.ID, HTTP: n.HTTP, Kafka: n.Kafka, Peer: n.Peer, Alive: n.Live(), DownSince: down, Draining: n.Draining, Rack: rack,
				Voter: slices.Contains(status.Voters, n.ID), Leaders: has.Leaders, Replicas: has.Replicas, Leaving: has.Leaving,
				Health: health.State.String(), HealthReason: health.Reason,
			})
		}
	})
	for i := range info.Nodes {
		info.Nodes[i].Listeners = a.nodes.AddressOf(info.Nodes[i].ID).Listeners
	}
	info.OfflinePartitions += a.replicas.CountWaiting()
	info.Topics, info.Partitions = a.meta.Counts()
	return info
}

// Quorum returns the controller's view of the metadata group, or ErrUnavailable if no controller responds.
func (a *Admin) Quorum(ctx context.Context) (raft.Quorum, error) {
	q, err := a.meta.Quorum(ctx)
	return q, metalog.Translate(err)
}

// loadTimeout limits the request for other nodes' counters. Clients poll them every few
// seconds, and an unreachable node must not delay that.
const loadTimeout = time.Second

// NodeLoad holds the counters of one node. They are zero unless Answered is set.
type NodeLoad struct {
	Node     domain.NodeID
	Answered bool
	telemetry.Load
	// Disk is zero unless DiskKnown is set. A node of 0.4.0 does not report it.
	Disk      forward.DiskUse
	DiskKnown bool
}

// Load returns the counters and the disk use of every node, sorted by id. It queries all unfenced nodes concurrently.
func (a *Admin) Load(ctx context.Context) []NodeLoad { return a.load(ctx, true) }

// Counters is Load without the disk use, for which each node visits all of its logs.
func (a *Admin) Counters(ctx context.Context) []NodeLoad { return a.load(ctx, false) }

func (a *Admin) load(ctx context.Context, withDisk bool) []NodeLoad {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	var brokers []meta.Broker
	a.meta.View(func(img *meta.Image) { brokers = img.Brokers() })
	all := make([]NodeLoad, len(brokers))
	var wg sync.WaitGroup
	for i, broker := range brokers {
		n := &all[i]
		n.Node = broker.ID
		if n.Node == a.o.Node {
			n.Load, n.Answered = a.replicas.LocalLoad(), true
			if withDisk {
				n.Disk, n.DiskKnown = a.replicas.DiskUse(), true
			}
			continue
		}
		if a.nodes.Peers == nil || broker.Fenced {
			continue
		}
		wg.Go(func() {
			peer := a.nodes.Peers.Leader(n.Node)
			load, err := peer.Load(ctx)
			if err != nil {
				return // Answered stays false
			}
			n.Load, n.Answered = load, true
			if !withDisk {
				return
			}
			if disk, err := peer.DiskUse(ctx); err == nil {
				n.Disk, n.DiskKnown = disk, true
			}
		})
	}
	wg.Wait()
	return all
}
