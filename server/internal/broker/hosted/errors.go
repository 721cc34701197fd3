package hosted

import (
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// Explain adds to a partition's error what only the node knows: the leader's address, or why the replica closed.
func (h *Replicas) Explain(e *TopicEntry, p int32, err error) error {
	switch notLeader, isNotLeader := errors.AsType[*partition.NotLeaderError](err); {
	case errors.Is(err, domain.ErrOutcomeUnknown): // the errors below say that nothing was applied
	case isNotLeader && notLeader.Leader == 0 && notLeader.Resumed > 0:
		// Keep notLeader in the chain, because the sender of the append needs its resume count.
		return fmt.Errorf("%s/%d: %w: %w", e.Topic.Name, p, domain.ErrNoLeader, notLeader)
	case isNotLeader:
		if info := h.partitionInfo(e, e.Partitions[p]); len(info.WaitingFor) > 0 {
			return fmt.Errorf("%s/%d: %w: node %d has restarted and must compare its log with those on nodes %v; "+
				"start them, or run an unclean election", e.Topic.Name, p, domain.ErrNoLeader, info.Leader, info.WaitingFor)
		}
		return fmt.Errorf("%s/%d: %w", e.Topic.Name, p, h.LeaderError(notLeader.Leader))
	case errors.Is(err, partition.ErrClosed):
		return h.GoneError(e)
	case errors.Is(err, plog.ErrCorrupt):
		return explainDamage(e, e.Partitions[p], err)
	}
	return err
}

// errDamaged is the advice for damage that remains after an attempt to repair it.
var errDamaged = errors.New("no intact copy was found; run `chronik cluster recover --dry-run`")

// explainDamage makes a request wait, as for an election, while a copy of damaged records may still be found.
func explainDamage(e *TopicEntry, p *PartitionEntry, err error) error {
	switch {
	case !errors.Is(err, plog.ErrCorrupt), errors.Is(err, storestatus.ErrDamaged), errors.Is(err, errDamaged):
		return err
	case p.Repairing.Load():
		return fmt.Errorf("%s/%d: %w: its damaged log is being repaired", e.Topic.Name, p.Number, domain.ErrNoLeader)
	}
	return fmt.Errorf("%w: %w", err, errDamaged)
}

// LeaderError returns a NotLeaderError with the leader's address, or ErrNoLeader if leader is 0.
func (h *Replicas) LeaderError(leader domain.NodeID) error {
	if leader == 0 {
		return domain.ErrNoLeader
	}
	return &domain.NotLeaderError{Leader: leader, Addr: h.nodes.NodeAddress(leader).HTTP}
}

// GoneError returns the reason why a replica is closed: its topic was deleted, or the node is shutting down.
func (h *Replicas) GoneError(e *TopicEntry) error {
	if h.cache.TopicByID(e.Topic.ID) == nil {
		return fmt.Errorf("%w: %q was deleted", domain.ErrUnknownTopic, e.Topic.Name)
	}
	return domain.ErrShuttingDown
}

// RemoteError translates the error of a forwarded request for this node's client.
func (h *Replicas) RemoteError(e *TopicEntry, p int32, err error) error {
	switch {
	case err == nil:
		return nil
	case domain.LeaderMoved(err) && h.cache.TopicByID(e.Topic.ID) == nil:
		return h.GoneError(e)
	case errors.Is(err, plog.ErrCorrupt): // the leader has explained it
		return err
	case errors.Is(err, forward.ErrUnreachable):
		return fmt.Errorf("%s/%d: %w: %w", e.Topic.Name, p, domain.ErrNoLeader, err)
	case errors.Is(err, partition.ErrClosed), errors.Is(err, domain.ErrShuttingDown):
		// Only the leader is shutting down, so the client can wait here for the next one.
		return fmt.Errorf("%s/%d: %w: its leader is shutting down", e.Topic.Name, p, domain.ErrNoLeader)
	}
	return h.Explain(e, p, err)
}
