package hosted

import (
	"context"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/election"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
)

// UncleanElection completes the command that elects a replica whose log may be incomplete. A standby records no
// rewind, because it copies the same records again, and has the rewinds of its source.
func (h *Replicas) UncleanElection(ctx context.Context, e *TopicEntry, c meta.RewindLog) meta.Command {
	unrecorded := &meta.ElectLeaders{TopicID: e.Topic.ID, Partition: c.Partition, Unclean: true, Leader: c.Leader}
	if e.Limits.Standby || h.o.Mutation.ForgetsRewinds {
		return unrecorded
	}
	if !h.meta.AwaitAllowed(ctx, format.Rewinds) || !h.meta.AgreedOn(format.Rewinds) {
		h.o.Logger.WarnContext(ctx, "readers cannot notice a rewind until the upgrade is finalized; reset the groups and cursors that are beyond the first new offset",
			"topic", e.Topic.Name, "partition", c.Partition, "first_new_offset", c.End)
		return unrecorded
	}
	c.TopicID, c.MinID = e.Topic.ID, max(h.o.Now().UnixMilli(), e.Limits.Takeovers.Latest()+1)
	return &c
}

// LatestRewind returns the time of the latest takeover, rewind or restore that the cached topics have had, or 0.
func (h *Replicas) LatestRewind() int64 { return h.rewound.Load() }

// KeptEnd returns the offset below which an offline partition keeps its records if leader is elected.
func (h *Replicas) KeptEnd(ctx context.Context, e *TopicEntry, p int32, leader domain.NodeID) (int64, error) {
	id, peer := domain.LogID(e.Topic.ID, p), election.Peer{Node: leader}
	live := h.QueryLogs(ctx, []LogRequest{{Query: forward.LogQuery{ID: id}, Peer: &peer}})
	switch {
	case live[leader] == 0 || !slices.Contains(e.Partitions[p].State().Replicas, leader):
		return 0, fmt.Errorf("%w: node %d is not a live replica", meta.ErrIneligibleReplica, leader)
	case !peer.Responded:
		return 0, fmt.Errorf("%w: node %d did not report its log; retry", domain.ErrNoLeader, leader)
	}
	var remote remotelog.Range
	h.meta.View(func(img *meta.Image) { remote, _ = RemoteRangeIn(img, id) })
	return keptEnd(peer.Log, e.Limits.Takeovers.Rewinds, p, remote), nil
}

// keptEnd is the end of a log, without the records that an earlier rewind has replaced while the replica was down.
// A log that does not continue the records in tiered storage starts again after them.
func keptEnd(log *election.Log, history *domain.Rewinds, p int32, remote remotelog.Range) int64 {
	if !log.Usable() || !remote.Empty() && log.LastEpoch >= 0 && log.LastEpoch < remote.LastEpoch {
		return remote.End()
	}
	return max(history.Resume(history.AsOfEpoch(p, log.LastEpoch), p, log.End), remote.End())
}
