package clusteradmin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/confirm"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/election"
)

// ElectPreferred moves the leadership of each partition to its first replica, if that is
// alive, in sync and not draining. An empty topic name selects all topics. It returns the
// number of leaders that changed.
func (a *Admin) ElectPreferred(ctx context.Context, topic string) (int, error) {
	cmd := &meta.ElectLeaders{Partition: -1}
	if topic != "" {
		e, err := a.cache.Topic(topic)
		if err != nil {
			return 0, err
		}
		cmd.TopicID = e.Topic.ID
	}
	n, err := a.ProposeInChunks(ctx, cmd)
	if err != nil {
		return n, fmt.Errorf("elect preferred leaders: %w", err)
	}
	return n, nil
}

// ElectLeader moves the leadership of one partition to its first replica, and waits until that
// is visible on this node. It returns meta.ErrNoElection if the replica already leads, or is
// down, out of sync or draining.
func (a *Admin) ElectLeader(ctx context.Context, topic string, p int32) error {
	e, part, err := a.cache.Partition(topic, p)
	if err != nil {
		return err
	}
	op := fmt.Sprintf("elect preferred leader of %s/%d", topic, p)
	cmd := &meta.ElectLeaders{TopicID: e.Topic.ID, Partition: p}
	if err = a.proposeHandover(ctx, op, cmd); errors.Is(err, meta.ErrNoElection) {
		a.awaitLatest(ctx, e, part) // the controller may have just elected it; let the caller see that
	}
	return err
}

// awaitLatest tries to wait until the cache has a partition's latest committed state.
func (a *Admin) awaitLatest(ctx context.Context, e *hosted.TopicEntry, p *hosted.PartitionEntry) {
	ctx, cancel := context.WithTimeout(ctx, confirm.Timeout)
	defer cancel()
	if a.meta.AwaitCommitted(ctx) != nil {
		return
	}
	var epoch int32
	a.meta.View(func(img *meta.Image) {
		if t, ok := img.TopicByID(e.Topic.ID); ok {
			epoch = t.Partitions[p.Number].PartitionEpoch
		}
	})
	_ = a.meta.AwaitCondition(ctx, func() bool { return p.State().PartitionEpoch >= epoch })
}

// Leave hands over this node's leaderships and removes it from all ISRs before a shutdown, and
// waits until the other nodes have seen that. If it fails, the controller does the same once
// it detects that the node is down.
func (a *Admin) Leave(ctx context.Context) error {
	cmd := &meta.FenceBroker{ID: a.o.Node, Epoch: a.nodes.Epoch()}
	for {
		a.replicas.Yield(ctx, cmd)
		res, err := a.meta.Propose(ctx, cmd)
		if err != nil {
			return err
		}
		if !res.More {
			return a.nodes.AwaitAllNodes(ctx, res.Index)
		}
	}
}

// UncleanPlan is what an unclean election would do.
type UncleanPlan struct {
	Leader domain.NodeID
	// Replicas are in the order of the assignment.
	Replicas []ReplicaLog
}

// ReplicaLog is one replica in an UncleanPlan.
type ReplicaLog struct {
	Node  domain.NodeID
	Alive bool
	// Complete is set if the replica had all committed records when it last ran.
	Complete bool
	// Known is set if the node has described its log in the fields below.
	Known      bool
	Start, End int64
	LastEpoch  int32 // -1 if it has no records
	// Truncated is the minimum number of offsets that the replica removes to follow the new leader.
	Truncated int64
}

// PlanUnclean describes what ElectUnclean would do, and returns the same errors. It changes nothing.
func (a *Admin) PlanUnclean(ctx context.Context, topic string, p int32, leader domain.NodeID) (UncleanPlan, error) {
	e, part, err := a.cache.Partition(topic, p)
	if err != nil {
		return UncleanPlan{}, err
	}
	s := part.State()
	query := forward.LogQuery{ID: domain.LogID(e.Topic.ID, p), LastEpoch: -1}
	peers, leader, err := a.chooseUnclean(ctx, query, s, leader)
	if err != nil {
		return UncleanPlan{}, fmt.Errorf("elect unclean leader of %s/%d: %w", topic, p, err)
	}
	plan := UncleanPlan{Leader: leader}
	chosen := peers[slices.Index(s.Replicas, leader)]
	for _, peer := range peers {
		r := ReplicaLog{Node: peer.Node, Alive: !a.meta.Fenced(peer.Node), Complete: peer.Complete}
		if l := peer.Log; l.Usable() {
			r.Known, r.Start, r.End, r.LastEpoch = true, l.Start, l.End, l.LastEpoch
			r.Truncated = a.truncatedBy(ctx, query, peer, chosen)
		}
		plan.Replicas = append(plan.Replicas, r)
	}
	return plan, nil
}

// chooseUnclean describes the replicas' logs, and checks the leader or, for 0, picks one.
func (a *Admin) chooseUnclean(ctx context.Context, query forward.LogQuery, s *meta.Partition, leader domain.NodeID,
) ([]election.Peer, domain.NodeID, error) {
	var restored meta.Result
	if a.meta.View(func(img *meta.Image) { restored = img.CheckRestored(query.ID.Topic, meta.ErrIneligibleReplica) }); restored.Code != 0 {
		return nil, 0, restored.Err()
	}
	if s.Leader != 0 {
		waiting := a.replicas.WaitingFor(query.ID.Topic, query.ID.Partition, s.LeaderEpoch)
		if len(waiting) == 0 {
			return nil, 0, fmt.Errorf("%w: node %d is already the leader", meta.ErrNoElection, s.Leader)
		}
		for _, n := range s.Replicas {
			switch {
			case n == s.Leader || a.meta.Fenced(n):
			case slices.Contains(waiting, n):
				return nil, 0, fmt.Errorf("%w: node %d is running, and node %d serves once it has compared their logs",
					meta.ErrNoElection, n, s.Leader)
			case s.Complete(n):
				return nil, 0, fmt.Errorf("%w: nodes %d and %d have all records, but are fewer than min.insync.replicas; lower it instead",
					meta.ErrNoElection, s.Leader, n)
			}
		}
	}
	peers := hosted.PeersOf(s, 0)
	requests := make([]hosted.LogRequest, len(peers))
	for i := range peers {
		requests[i] = hosted.LogRequest{Query: query, Peer: &peers[i]}
	}
	live := a.replicas.QueryLogs(ctx, requests)
	isLive := func(id domain.NodeID) bool { return live[id] != 0 }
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
				domain.ErrNoLeader, p.Node)
		}
	}
	if leader = election.Unclean(peers); leader == 0 {
		return nil, 0, fmt.Errorf("%w: the logs of all live replicas are corrupt", meta.ErrIneligibleReplica)
	}
	return peers, leader, nil
}

// truncatedBy returns how many offsets a replica has beyond the last epoch that it shares with a new leader. If the
// logs diverge in an earlier epoch, it loses more.
func (a *Admin) truncatedBy(ctx context.Context, query forward.LogQuery, replica, leader election.Peer) int64 {
	if replica.Node == leader.Node || !leader.Log.Usable() {
		return 0
	}
	own, common := *replica.Log, leader.Log.End
	if own.LastEpoch >= 0 && leader.Log.LastEpoch >= 0 {
		query.LastEpoch = min(own.LastEpoch, leader.Log.LastEpoch)
		a.replicas.QueryLogs(ctx, []hosted.LogRequest{{Query: query, Peer: &replica}, {Query: query, Peer: &leader}})
		common = min(common, replica.Log.Common.End, leader.Log.Common.End)
	}
	return max(own.End-max(common, own.Start), 0)
}

// ElectUnclean makes a live replica the leader of a partition that has none, or whose leader
// waits for offline replicas, even if its log is incomplete. Acknowledged records may be lost,
// so it logs a warning. Leader 0 selects the live replica with the highest epoch, then the
// longest log. It returns meta.ErrNoElection if the partition has a serving leader, and
// meta.ErrIneligibleReplica if there is no such live replica.
func (a *Admin) ElectUnclean(ctx context.Context, topic string, p int32, leader domain.NodeID) error {
	e, part, err := a.cache.Partition(topic, p)
	if err != nil {
		return err
	}
	op := fmt.Sprintf("elect unclean leader of %s/%d", topic, p)
	state := part.State()
	if leader == 0 || state.Leader != 0 {
		if _, leader, err = a.chooseUnclean(ctx, forward.LogQuery{ID: domain.LogID(e.Topic.ID, p)}, state, leader); err != nil {
			return fmt.Errorf("%s: %w", op, err)
		}
	}
	if state.Leader != 0 { // only a partition without a leader can have an unclean election
		demote := &meta.DemoteReplica{TopicID: e.Topic.ID, Partition: p, PartitionEpoch: state.PartitionEpoch, Broker: state.Leader}
		if err := a.meta.ProposeAndAwait(ctx, op, a.replicas.Demotion(demote)); err != nil {
			return err
		}
	}
	rewind := meta.RewindLog{Partition: p, PartitionEpoch: part.State().PartitionEpoch, Leader: leader}
	rewind.End, err = a.replicas.KeptEnd(ctx, e, p, leader)
	if err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	err = a.meta.ProposeAndAwait(ctx, op, a.replicas.UncleanElection(ctx, e, rewind))
	if err == nil {
		a.o.Logger.WarnContext(ctx, "unclean election: acknowledged records may be lost",
			"topic", topic, "partition", p, "leader", leader, "isr", state.ISR, "first_new_offset", rewind.End)
	}
	return err
}

// proposeHandover is ProposeAndAwait for a command that may replace the leader of one partition.
func (a *Admin) proposeHandover(ctx context.Context, op string, cmd meta.Command) error {
	for {
		a.replicas.Yield(ctx, cmd)
		res, err := a.meta.Propose(ctx, cmd)
		if err != nil {
			return fmt.Errorf("%s: %w", op, err)
		}
		if err := a.meta.AwaitIndex(ctx, res.Index); err != nil {
			return fmt.Errorf("%s: %w: %w", op, domain.ErrOutcomeUnknown, err)
		}
		if !res.More {
			return nil
		}
	}
}

// ProposeInChunks proposes a command again as long as its result has More set, and waits until
// the cache reflects it. It returns the number of changed partitions.
func (a *Admin) ProposeInChunks(ctx context.Context, cmd meta.Command) (changed int, err error) {
	var res meta.Result
	var last uint64 // the last index that changed partitions; only those reach the cache
	for more := true; more; more = res.More {
		a.replicas.Yield(ctx, cmd)
		if res, err = a.meta.Propose(ctx, cmd); err != nil {
			return changed, err
		}
		if changed += int(res.Changed); res.Changed > 0 {
			last = res.Index
		}
	}
	if err = a.meta.Await(ctx, res.Index); err == nil {
		err = a.meta.AwaitIndex(ctx, last)
	}
	if err != nil {
		return changed, fmt.Errorf("%w: %w", domain.ErrOutcomeUnknown, err)
	}
	return changed, nil
}
