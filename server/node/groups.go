package node

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
)

// groupLoadInterval is how long the metrics of an idle group can be missing after this node has become its coordinator.
const groupLoadInterval = 5 * time.Second

// newCoordinator makes the coordinator of the groups whose log this node leads.
func (n *Node) newCoordinator() *coordinator.Coordinator {
	delay := cmp.Or(n.cfg.GroupInitialDelay, -1) // to the group zero is "not said"
	initial := n.broker.InitialPartitions
	if n.o.Tuning.GroupsSkipAddedPartitions {
		initial = func(server.TopicID) int32 { return math.MaxInt32 }
	}
	metadata, _, _ := n.broker.Internals()
	return coordinator.New(coordinator.Options{
		Topics: n.broker, Logs: n.broker.LedLogs(), Node: n.cfg.NodeID, Now: n.o.Now, InitialPartitions: initial,
		Logger: n.log.With("part", "groups"), StoresKnownPartitions: n.broker.StoresKnownPartitions, MaxBytes: int64(n.cfg.ClientStateBytes),
		Group: group.Config{
			InitialDelay: delay, MinSession: n.cfg.GroupMinSessionTimeout, MaxSession: n.cfg.GroupMaxSessionTimeout,
			UpgradeForgetsOwners: n.o.Tuning.GroupUpgradeForgetsOwners,
		},
		LoadEvery:         groupLoadInterval,
		OffsetRetention:   n.cfg.GroupOffsetRetention,
		StoresMixedGroups: func() bool { return metadata.Allows(format.MixedGroups) },
		IsRestoring: func(id server.TopicID) bool {
			return metadata.RestoreInProgress() || metadata.RestoreState(id).Incomplete()
		},
		Rewinds: func(id server.TopicID) *domain.Rewinds {
			return n.broker.TopicLimits(server.Topic{ID: id}).Takeovers.Rewinds
		},
		WasRestored:   func(id server.TopicID) bool { return metadata.RestoreState(id) != 0 },
		MirroredSince: func(id string, topics []string) map[string]int64 { return n.mirrors.MirroredSince(id, topics) },
		SourceOffsets: func(ctx context.Context, id string, topics []string) (coordinator.SourceOffsets, error) {
			return n.mirrors.SourceOffsets(ctx, id, topics)
		},
		CopyStart:   func(t server.Topic, p int32) int64 { return n.mirrors.CopyStart(t, p) },
		DetachGroup: func(ctx context.Context, id string) error { return n.mirrors.DetachGroup(ctx, id) },
		IsQueue: func(name string) bool {
			_, exists := n.queues.Lookup(name)
			return exists
		},
	})
}

// groupFront takes the API's requests about any group.
func (n *Node) groupFront() *coordinator.Front {
	return &coordinator.Front{
		Coordinator: n.groups, Cluster: n.broker,
		Peer: func(id server.NodeID) coordinator.Peer { return n.peers.cluster.Leader(id) },
	}
}

// Groups accepts requests for any consumer group.
func (n *Node) Groups() *coordinator.Front { return n.groupFront() }
