package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/election"
	"github.com/chroniklog/chronik/storage/plog"
)

// ElectPreferred moves the leadership of each partition to its first replica, if that is
// alive, in sync and not draining. An empty topic name selects all topics. It returns the
// number of leaders that changed.
func (b *Broker) ElectPreferred(ctx context.Context, topic string) (int, error) {
	cmd := &meta.ElectLeaders{Partition: -1}
	if topic != "" {
		e, err := b.cache.topic(topic)
		if err != nil {
			return 0, err
		}
		cmd.TopicID = e.topic.ID
	}
	n, err := b.proposeInChunks(ctx, cmd)
	if err != nil {
		return n, fmt.Errorf("elect preferred leaders: %w", err)
	}
	return n, nil
}

// ElectLeader moves the leadership of one partition to its first replica, and waits until that
// is visible on this node. It returns meta.ErrNoElection if the replica already leads, or is
// down, out of sync or draining.
func (b *Broker) ElectLeader(ctx context.Context, topic string, p int32) error {
	e, part, err := b.cache.partition(topic, p)
	if err != nil {
		return err
	}
	op := fmt.Sprintf("elect preferred leader of %s/%d", topic, p)
	cmd := &meta.ElectLeaders{TopicID: e.topic.ID, Partition: p}
	b.Yield(ctx, cmd)
	if err = b.proposeAndAwait(ctx, op, cmd); errors.Is(err, meta.ErrNoElection) {
		b.awaitLatest(ctx, e, part) // the controller may have just elected it; let the caller see that
	}
	return err
}

// awaitLatest tries to wait until the cache has a partition's latest committed state.
func (b *Broker) awaitLatest(ctx context.Context, e *topicEntry, p *partitionEntry) {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	if b.awaitCommitted(ctx) != nil {
		return
	}
	var epoch int32
	b.meta.View(func(img *meta.Image) {
		if t, ok := img.TopicByID(e.topic.ID); ok {
			epoch = t.Partitions[p.number].PartitionEpoch
		}
	})
	_ = b.cache.await(ctx, func() bool { return p.state.Load().PartitionEpoch >= epoch })
}

const (
	// yieldTimeout is how long a leader that is being replaced may take to finish the appends in flight.
	yieldTimeout = time.Second
	// yieldHold is how long it rejects new appends if it is not replaced. It covers yieldTimeout
	// and the time to commit a command.
	yieldHold = 3 * time.Second
)

// Yield implements forward.Leadership.
func (l *Local) Yield(ctx context.Context, ids []plog.ID) {
	ctx, cancel := context.WithTimeout(ctx, yieldTimeout)
	defer cancel()
	inFlight := make([]<-chan struct{}, 0, len(ids))
	for _, id := range ids {
		_, p, err := l.partition(id)
		if err != nil || p.state.Load().Leader != l.b.o.Node {
			continue
		}
		if r := p.replica.Load(); r != nil {
			inFlight = append(inFlight, r.Yield(yieldHold))
		}
	}
	for _, done := range inFlight {
		select {
		case <-done:
		case <-ctx.Done():
			return
		}
	}
}

// Yield lets the leaders that a command will replace finish their appends in flight, so that
// none of those has an unknown outcome. Call it just before proposing the command.
func (b *Broker) Yield(ctx context.Context, cmd meta.Command) {
	if b.peers == nil {
		return
	}
	var list []forward.Handover
	b.meta.View(func(img *meta.Image) {
		for _, h := range meta.Handovers(img, cmd) {
			list = append(list, forward.Handover{ID: logID(h.TopicID, h.Partition), Leader: h.Leader})
		}
	})
	ctx, cancel := context.WithTimeout(ctx, yieldTimeout+failoverPause)
	defer cancel()
	forward.Prepare(ctx, list, b.o.Node, b.Local(), b.peers.Leader)
}

// Leave hands over this node's leaderships and removes it from all ISRs before a shutdown, and
// waits until the other nodes have seen that. If it fails, the controller does the same once
// it detects that the node is down.
func (b *Broker) Leave(ctx context.Context) error {
	cmd := &meta.FenceBroker{ID: b.o.Node, Epoch: b.Epoch()}
	for {
		b.Yield(ctx, cmd)
		res, err := b.propose(ctx, cmd)
		if err != nil {
			return err
		}
		if !res.More {
			return b.awaitAllNodes(ctx, res.Index)
		}
	}
}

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

// PlanUnclean describes what ElectUnclean would do, and returns the same errors. It changes nothing.
func (b *Broker) PlanUnclean(ctx context.Context, topic string, p int32, leader NodeID) (UncleanPlan, error) {
	e, part, err := b.cache.partition(topic, p)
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
		waiting := b.WaitingFor(query.ID.Topic, query.ID.Partition, s.LeaderEpoch)
		if len(waiting) == 0 {
			return nil, 0, fmt.Errorf("%w: node %d is already the leader", meta.ErrNoElection, s.Leader)
		}
		for _, n := range s.Replicas {
			switch {
			case n == s.Leader || b.fenced(n):
			case slices.Contains(waiting, n):
				return nil, 0, fmt.Errorf("%w: node %d is running, and node %d serves once it has compared their logs",
					meta.ErrNoElection, n, s.Leader)
			case s.Complete(n):
				return nil, 0, fmt.Errorf("%w: nodes %d and %d have all records, but are fewer than min.insync.replicas; lower it instead",
					meta.ErrNoElection, s.Leader, n)
			}
		}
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

// ElectUnclean makes a live replica the leader of a partition that has none, or whose leader
// waits for offline replicas, even if its log is incomplete. Acknowledged records may be lost,
// so it logs a warning. Leader 0 selects the live replica with the highest epoch, then the
// longest log. It returns meta.ErrNoElection if the partition has a serving leader, and
// meta.ErrIneligibleReplica if there is no such live replica.
func (b *Broker) ElectUnclean(ctx context.Context, topic string, p int32, leader NodeID) error {
	e, part, err := b.cache.partition(topic, p)
	if err != nil {
		return err
	}
	op := fmt.Sprintf("elect unclean leader of %s/%d", topic, p)
	state := part.state.Load()
	if leader == 0 || state.Leader != 0 {
		if _, leader, err = b.chooseUnclean(ctx, forward.LogQuery{ID: logID(e.topic.ID, p)}, state, leader); err != nil {
			return fmt.Errorf("%s: %w", op, err)
		}
	}
	if state.Leader != 0 { // only a partition without a leader can have an unclean election
		demote := &meta.DemoteReplica{TopicID: e.topic.ID, Partition: p, PartitionEpoch: state.PartitionEpoch, Broker: state.Leader}
		if err := b.proposeAndAwait(ctx, op, b.demotion(demote)); err != nil {
			return err
		}
	}
	err = b.proposeAndAwait(ctx, op, &meta.ElectLeaders{TopicID: e.topic.ID, Partition: p, Unclean: true, Leader: leader})
	if err == nil {
		b.o.Logger.WarnContext(ctx, "unclean election: acknowledged records may be lost",
			"topic", topic, "partition", p, "leader", leader, "isr", state.ISR)
	}
	return err
}
