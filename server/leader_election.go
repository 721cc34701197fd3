package server

import (
	"context"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/election"
)

// UncleanPlan is what an unclean election would do.
type UncleanPlan struct {
	Leader NodeID
	// Replicas are in the order of the assignment.
	Replicas []ReplicaLog
}

// ReplicaLog is one replica in an UncleanPlan.
type ReplicaLog struct {
	Node  NodeID
	Alive bool
	// Complete: it had all committed records when it last ran.
	Complete bool
	// Known: the node has described its log in the fields below.
	Known      bool
	Start, End int64
	LastEpoch  int32 // -1 if it has no records
	// Truncated is the least number of offsets that it removes to follow the new leader.
	Truncated int64
}

// PlanUnclean describes the election that ElectUnclean would hold, and changes nothing.
// It fails as that would.
func (b *Broker) PlanUnclean(ctx context.Context, topic string, p int32, leader NodeID) (UncleanPlan, error) {
	e, part, err := b.dir.part(topic, p)
	if err != nil {
		return UncleanPlan{}, err
	}
	s := part.state.Load()
	query := forward.LogQuery{ID: logID(e.topic.ID, p), LastEpoch: -1}
	peers, leader, err := b.chooseUnclean(ctx, query, s, leader)
	if err != nil {
		return UncleanPlan{}, fmt.Errorf("elect unclean leader of %s/%d: %w", topic, p, err)
	}
	plan := UncleanPlan{Leader: leader}
	chosen := peers[slices.Index(s.Replicas, leader)]
	for _, peer := range peers {
		r := ReplicaLog{Node: peer.Node, Alive: !b.fenced(peer.Node), Complete: peer.Complete}
		if l := peer.Log; l.Usable() {
			r.Known, r.Start, r.End, r.LastEpoch = true, l.Start, l.End, l.LastEpoch
			r.Truncated = b.truncatedBy(ctx, query, peer, chosen)
		}
		plan.Replicas = append(plan.Replicas, r)
	}
	return plan, nil
}

// chooseUnclean describes the replicas' logs, and checks the leader or, for 0, picks one.
func (b *Broker) chooseUnclean(ctx context.Context, query forward.LogQuery, s *meta.Partition, leader NodeID,
) ([]election.Peer, NodeID, error) {
	if s.Leader != 0 {
		return nil, 0, fmt.Errorf("%w: node %d is already the leader", meta.ErrNoElection, s.Leader)
	}
	peers := peersOf(s, 0)
	requests := make([]logRequest, len(peers))
	for i := range peers {
		requests[i] = logRequest{query, &peers[i]}
	}
	live := b.queryLogs(ctx, requests)
	isLive := func(id NodeID) bool { return live[id] != 0 }
	switch {
	case leader != 0 && !(isLive(leader) && slices.Contains(s.Replicas, leader)):
		return nil, 0, fmt.Errorf("%w: node %d is not a live replica", meta.ErrIneligibleReplica, leader)
	case leader != 0:
		return peers, leader, nil
	case !slices.ContainsFunc(s.Replicas, isLive):
		return nil, 0, fmt.Errorf("%w: all replicas %v are down", meta.ErrIneligibleReplica, s.Replicas)
	}
	for _, p := range peers {
		if isLive(p.Node) && !p.Responded {
			return nil, 0, fmt.Errorf("%w: node %d did not report its log, which may be the longest; retry, or specify the leader",
				ErrNoLeader, p.Node)
		}
	}
	if leader = election.Unclean(peers); leader == 0 {
		return nil, 0, fmt.Errorf("%w: the logs of all live replicas are corrupt", meta.ErrIneligibleReplica)
	}
	return peers, leader, nil
}

// truncatedBy is how many offsets a replica has beyond the last epoch that it shares
// with a new leader. If the logs part in an earlier epoch, it loses more.
func (b *Broker) truncatedBy(ctx context.Context, query forward.LogQuery, replica, leader election.Peer) int64 {
	if replica.Node == leader.Node || !leader.Log.Usable() {
		return 0
	}
	own, common := *replica.Log, leader.Log.End
	if own.LastEpoch >= 0 && leader.Log.LastEpoch >= 0 {
		query.LastEpoch = min(own.LastEpoch, leader.Log.LastEpoch)
		b.queryLogs(ctx, []logRequest{{query, &replica}, {query, &leader}})
		common = min(common, replica.Log.Common.End, leader.Log.Common.End)
	}
	return max(own.End-max(common, own.Start), 0)
}

// ElectUnclean makes a live replica lead a partition that has no leader,
// whatever its log lacks: acknowledged records may be lost, and the operator
// who asks for it accepts that. Leader 0 takes the live replica with the highest
// epoch, then the longest log. It is logged as a warning. meta.ErrNoElection if the
// partition has a leader, meta.ErrIneligibleReplica if there is no such live replica.
func (b *Broker) ElectUnclean(ctx context.Context, topic string, p int32, leader NodeID) error {
	e, part, err := b.dir.part(topic, p)
	if err != nil {
		return err
	}
	op := fmt.Sprintf("elect unclean leader of %s/%d", topic, p)
	state := part.state.Load()
	if leader == 0 {
		if _, leader, err = b.chooseUnclean(ctx, forward.LogQuery{ID: logID(e.topic.ID, p)}, state, 0); err != nil {
			return fmt.Errorf("%s: %w", op, err)
		}
	}
	err = b.change(ctx, op, &meta.ElectLeaders{TopicID: e.topic.ID, Partition: p, Unclean: true, Leader: leader})
	if err == nil {
		b.o.Logger.WarnContext(ctx, "unclean election: acknowledged records may be lost",
			"topic", topic, "partition", p, "leader", leader, "isr", state.ISR)
	}
	return err
}
