package hosted

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/election"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/partition"
)

// A node may restart with an older disk, and its followers would then truncate their logs to match. So a log that
// predates this process is unconfirmed until a leader has added it to the ISR, or it has been compared with the
// other replicas' logs. Until then, the node does not serve the partition as its leader.
//
// The comparison waits for another complete replica, without a timeout, unless the log is known not to be stale:
// after a clean shutdown (shutdown.go), or because it has caught up with a complete replica as a follower.
//
// The leader that added the log to the ISR may itself have been stale. So until this node has seen all replicas, a
// follower with a longer log challenges it, and the logs are compared again.

const (
	// checkGrace is how long a restarted node waits for offline replicas that it does not require.
	checkGrace = 5 * time.Second
	// checkPause is the wait between two attempts to compare a log.
	checkPause = 50 * time.Millisecond
	// checkIdlePause replaces checkPause while only offline nodes are awaited. It ends early if one returns.
	checkIdlePause = time.Second
)

// logCheck is the state of that check for one partition.
type logCheck struct {
	unconfirmed atomic.Bool
	// suspect is set while the unconfirmed log may be from an older disk.
	suspect atomic.Bool
	// contestable is set while some replica has been neither compared nor in sync with this one since the start.
	contestable atomic.Bool
	// followed is set once a leader has reported its high watermark to this process.
	followed atomic.Bool
	// committed is the largest high watermark that a leader has reported for the unconfirmed log.
	committed atomic.Int64

	mu sync.Mutex // guards what follows
	// allowed is one more than the leader epoch in which the unconfirmed log may be served.
	allowed int64
	// ended is one more than the last epoch in which this node has stepped down or proposed a successor. The log must
	// not be served again in that epoch.
	ended int64
	// compared are the replicas whose logs this node has seen. They cannot challenge it again.
	compared []domain.NodeID
	// silent are the replicas that have challenged this log but not yet described theirs. Their fetches are rejected, so
	// they truncate nothing. They can challenge again once they respond.
	silent []domain.NodeID
	// challenged is when a follower last showed a longer log. It is zero once the challenge is resolved.
	challenged time.Time
	// wasComplete are the replicas that were complete in an earlier state, while the log was suspect.
	wasComplete []domain.NodeID
	// cut limits committed before a leader epoch in which a standby truncates the log on purpose.
	cut partition.EpochEnd

	// Only checkLogs uses the rest.

	// reference is the log of a complete replica that a suspect follower is catching up with.
	reference *election.Log
	// required are the replicas that the leader last logged as awaited.
	required []domain.NodeID
}

// mayLead reports whether this node may serve a partition whose leader it is.
func (c *logCheck) mayLead(s *meta.Partition) bool {
	if !c.unconfirmed.Load() {
		return true
	}
	if len(s.Replicas) == 1 {
		c.confirm()
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.allowed == int64(s.LeaderEpoch)+1
}

func (c *logCheck) confirm() {
	c.unconfirmed.Store(false)
	c.suspect.Store(false)
	c.committed.Store(0)
}

// noteState confirms a log that a leader has added to the ISR, or that an operator or a
// resigning leader has elected although it was not complete.
func (c *logCheck) noteState(node domain.NodeID, was, is *meta.Partition) {
	joined := (was.Lost || !slices.Contains(was.ISR, node)) && !is.Lost && slices.Contains(is.ISR, node)
	if joined && is.Leader != 0 && (is.Leader != node || !was.Complete(node)) {
		c.confirm()
	}
	if c.suspect.Load() {
		c.mu.Lock()
		for _, n := range was.Replicas {
			if was.Complete(n) && !slices.Contains(c.wasComplete, n) {
				c.wasComplete = append(c.wasComplete, n)
			}
		}
		c.mu.Unlock()
	}
	// A leader that an operator has elected cannot be challenged either.
	if !c.unconfirmed.Load() && (len(is.ISR) == len(is.Replicas) || joined && was.Leader == 0 && is.Leader == node && !was.Complete(node)) {
		c.contestable.Store(false)
	}
}

// awaitsMember reports whether an unconfirmed leader has yet to see the log of an in-sync replica. No replica may
// join the ISR meanwhile, because a full ISR would count as confirmation of this log.
func (c *logCheck) awaitsMember(leader domain.NodeID, s *meta.Partition) bool {
	if !c.unconfirmed.Load() || !c.contestable.Load() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(s.ISR, func(n domain.NodeID) bool { return n != leader && !slices.Contains(c.compared, n) })
}

func (c *logCheck) noteCompared(node domain.NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Contains(c.compared, node) {
		c.compared = append(c.compared, node)
	}
}

func (c *logCheck) silentNodes() []domain.NodeID {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.silent), func(n domain.NodeID) bool { return slices.Contains(c.compared, n) })
}

// noteResponse lets a silent replica challenge again.
func (c *logCheck) noteResponse(node domain.NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.silent = slices.DeleteFunc(c.silent, func(n domain.NodeID) bool { return n == node })
}

func (h *Replicas) checkGrace() time.Duration { return cmp.Or(h.o.Tuning.LogCheckGrace, checkGrace) }

// queueCheck queues a comparison of an unconfirmed log that is to lead, or a suspect one that could be elected.
func (h *Replicas) queueCheck(e *TopicEntry, p *PartitionEntry) {
	if s := p.State(); p.check.unconfirmed.Load() && s.Leader == h.o.Node || p.check.suspect.Load() && s.Complete(h.o.Node) {
		h.checks.add(e, p)
	}
}

// LogsCompared reports whether the comparison of logs after a restart has finished or its grace period is over.
func (h *Replicas) LogsCompared() bool { return h.compared.Load() }

// checkLogs compares the logs of the queued partitions until Close.
func (h *Replicas) checkLogs() {
	started := h.o.Now()
	pending := map[*PartitionEntry]*TopicEntry{}
	for {
		maps.Copy(pending, h.checks.take())
		expired := h.o.Now().Sub(started) > h.checkGrace()
		unfinished := h.checkRound(pending, expired)
		clear(pending)
		var waiting []waitingPartition
		idle := expired
		for _, c := range unfinished {
			pending[c.part] = c.entry
			required := h.noteRequired(c)
			if len(required) > 0 {
				waiting = append(waiting, waitingPartition{c.entry.Topic.ID[:], c.part.Number, c.state.LeaderEpoch, required})
			}
			idle = idle && len(required) > 0 && !slices.ContainsFunc(required, func(n domain.NodeID) bool { return !h.meta.Fenced(n) })
		}
		published := h.publishWaiting(waiting)
		if expired || len(pending) == 0 {
			h.compared.Store(true)
		}
		var again <-chan time.Time
		if len(pending) > 0 || !published {
			retry.Sleep(h.ctx, checkPause)
			if again = time.After(checkIdlePause); !idle {
				wake.Signal(h.checks.wake)
			}
		}
		select {
		case <-h.checks.wake:
		case <-again:
		case <-h.ctx.Done():
			return
		}
	}
}

// noteRequired returns the replicas that a leader still waits for after the grace period, and
// logs them when they change.
func (h *Replicas) noteRequired(c *comparison) []domain.NodeID {
	if !c.Expired || c.state.Leader != h.o.Node {
		return nil
	}
	required := c.Required()
	if len(required) > 0 && !slices.Equal(required, c.part.check.required) {
		h.o.Logger.Warn("partition is offline until its log is compared with other replicas; start their nodes, or run an unclean election",
			"topic", c.entry.Topic.Name, "partition", c.part.Number, "log_end", c.Own.End, "waiting_for", required)
	}
	c.part.check.required = required
	return required
}

// comparison is the state of one partition during checkRound.
type comparison struct {
	election.Comparison
	entry *TopicEntry
	part  *PartitionEntry
	state *meta.Partition

	finished bool
	// demotion is the command that finishes the comparison, if it needs one.
	demotion *meta.DemoteReplica
}

// checkRound compares logs once, and returns the comparisons that have to be repeated.
func (h *Replicas) checkRound(parts map[*PartitionEntry]*TopicEntry, expired bool) (unfinished []*comparison) {
	var list []*comparison
	var requests []LogRequest
	probes := map[*election.Peer]*PartitionEntry{}
	for p, e := range parts {
		c := h.newComparison(e, p, expired)
		if c == nil {
			for _, node := range p.check.silentNodes() {
				peer := &election.Peer{Node: node}
				probes[peer] = p
				requests = append(requests, LogRequest{forward.LogQuery{ID: domain.LogID(e.Topic.ID, p.Number)}, peer})
			}
			continue
		}
		list = append(list, c)
		for i := range c.Peers {
			query := forward.LogQuery{ID: domain.LogID(e.Topic.ID, p.Number), LastEpoch: c.Own.LastEpoch}
			requests = append(requests, LogRequest{query, &c.Peers[i]})
		}
	}
	if len(list)+len(probes) == 0 {
		return nil
	}
	epochs := h.QueryLogs(h.ctx, requests)
	for peer, p := range probes {
		if peer.Responded {
			p.check.noteResponse(peer.Node)
		}
	}
	var g errgroup.Group
	g.SetLimit(rolesParallel)
	for _, c := range list {
		g.Go(func() error { c.finished = h.conclude(c, epochs); return nil })
	}
	_ = g.Wait()
	h.demote(slices.DeleteFunc(slices.Clone(list), func(c *comparison) bool { return c.demotion == nil }))
	h.meta.Advance(0) // requests that wait for a leader try again
	return slices.DeleteFunc(list, func(c *comparison) bool { return c.finished })
}

// newComparison returns nil if there is nothing to compare. For a follower that knows that it lacks committed
// records, the comparison has no peers.
func (h *Replicas) newComparison(e *TopicEntry, p *PartitionEntry, expired bool) *comparison {
	s := p.State()
	if e = h.cache.TopicByID(e.Topic.ID); e == nil || !p.check.unconfirmed.Load() || !s.Complete(h.o.Node) || p.corrupt.Load() {
		return nil
	}
	c := &comparison{entry: e, part: p, state: s}
	c.Own = *h.DescribeLog(p, forward.LogQuery{ID: domain.LogID(e.Topic.ID, p.Number)})
	c.Suspect = p.check.stillSuspect(&c.Own)
	switch {
	case s.Leader != h.o.Node && c.Own.Committed > c.Own.End:
		return c
	case s.Leader != h.o.Node && !c.Suspect, s.Leader == h.o.Node && p.check.mayLead(s):
		return nil
	}
	c.Peers, c.MinISR, c.Expired = PeersOf(s, h.o.Node), h.MinISR(e, s), expired
	c.OnlyISR = !h.meta.AgreedOn(format.EligibleReplicas)
	if p.check.followed.Load() { // this replica can serve reads without the others
		c.MinISR = 0
	}
	p.check.mu.Lock()
	defer p.check.mu.Unlock()
	for i := range c.Peers {
		c.Peers[i].WasComplete = slices.Contains(p.check.wasComplete, c.Peers[i].Node)
	}
	if c.Challenged = !p.check.challenged.IsZero(); c.Challenged {
		c.Expired = h.o.Now().Sub(p.check.challenged) > h.checkGrace()
	}
	return c
}

// stillSuspect reports whether the log is suspect. It clears that flag once the log has reached its reference.
func (c *logCheck) stillSuspect(own *election.Log) bool {
	if c.reference != nil && !c.reference.Ahead(own) {
		c.suspect.Store(false)
	}
	return c.suspect.Load()
}

// conclude acts on a comparison, and reports whether it is finished.
func (h *Replicas) conclude(c *comparison, epochs map[domain.NodeID]uint64) (finished bool) {
	check := &c.part.check
	if c.state.Leader != h.o.Node && len(c.Peers) > 0 {
		// Under load the leader is always ahead, so the next round checks this reference again.
		check.reference = cmp.Or(c.Reference(), check.reference)
		return !check.stillSuspect(&c.Own)
	}
	action, successor := c.Decide()
	check.mu.Lock()
	ended := check.ended == int64(c.state.LeaderEpoch)+1
	check.mu.Unlock()
	switch {
	case action == election.Wait || c.part.State() != c.state:
		return false
	case action == election.Resign:
		h.planDemotion(c, successor, epochs[successor])
		return false
	case ended:
		h.planDemotion(c, h.o.Node, h.nodes.Epoch())
		return false
	case action == election.Lead:
		check.allow(c)
		check.confirm()
	default:
		h.o.Logger.Warn("leading with a log that no other complete replica has confirmed since the restart",
			"topic", c.entry.Topic.Name, "partition", c.part.Number, "log_end", c.Own.End, "eligible", c.state.Eligible)
		check.allow(c)
		check.suspect.Store(false)
	}
	h.reapplyState(c.part)
	h.adoptLogStart(c)
	return true
}

// allow lets the unconfirmed log be served in the comparison's leader epoch.
func (c *logCheck) allow(by *comparison) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.allowed, c.challenged = int64(by.state.LeaderEpoch)+1, time.Time{}
	all := true
	for _, p := range by.Peers {
		if all = all && p.Responded; p.Responded && !slices.Contains(c.compared, p.Node) {
			c.compared = append(c.compared, p.Node)
		}
	}
	if all {
		c.contestable.Store(false)
	}
}

// planDemotion prepares to remove this node from the ISR, or to start a new leader epoch if successor is this node.
func (h *Replicas) planDemotion(c *comparison, successor domain.NodeID, successorEpoch uint64) {
	check := &c.part.check
	c.demotion = &meta.DemoteReplica{
		TopicID: c.entry.Topic.ID, Partition: c.part.Number, PartitionEpoch: c.state.PartitionEpoch,
		Broker: h.o.Node, BrokerEpoch: h.nodes.Epoch(), Successor: successor, SuccessorEpoch: successorEpoch, Trim: c.missedTrim(successor),
	}
	check.mu.Lock()
	check.ended = int64(c.state.LeaderEpoch) + 1 // it may be applied even if it times out
	check.mu.Unlock()
}

// demote proposes the comparisons' demotions together, and finishes those that were applied.
func (h *Replicas) demote(list []*comparison) {
	cmds := make([]meta.PartitionCommand, len(list))
	for i, c := range list {
		cmds[i] = h.Demotion(c.demotion).(meta.PartitionCommand)
	}
	errs := h.meta.ProposeEach(h.ctx, cmds, func(ctx context.Context, cmd meta.Command) (meta.Result, error) {
		ctx, cancel := context.WithTimeout(ctx, roleRequestTimeout)
		defer cancel()
		res, err := h.meta.Propose(ctx, cmd)
		if err != nil {
			return res, err
		}
		return res, h.meta.AwaitIndex(ctx, res.Index)
	})
	for i, c := range list {
		c.finished = errs[i] == nil
		if !c.finished {
			h.o.Logger.Debug("a replica was not demoted yet", "topic", c.entry.Topic.Name, "partition", c.part.Number, "error", errs[i])
		} else if successor := c.demotion.Successor; successor != h.o.Node {
			h.o.Logger.Warn("left the in-sync replicas: after the restart, another replica has records that this one lacks",
				"topic", c.entry.Topic.Name, "partition", c.part.Number, "log_end", c.Own.End, "successor", successor)
		}
	}
}

// Demotion returns d, or a LeaveISR command if the cluster's agreed version does not have d.
func (h *Replicas) Demotion(d *meta.DemoteReplica) meta.Command {
	if !h.meta.AgreedOn(format.EligibleReplicas) {
		return &meta.LeaveISR{TopicID: d.TopicID, Partition: d.Partition, Broker: d.Broker, BrokerEpoch: d.BrokerEpoch}
	}
	return d
}

// adoptLogStart repeats a trim that another replica has and this node's disk has lost. The other disk may be the
// stale one, so records of epochs after that replica's last one are kept.
func (h *Replicas) adoptLogStart(c *comparison) {
	start := c.Own.Start
	for _, p := range c.Peers {
		// An incomplete replica may be the only one to know the trim. Without an epoch, its start
		// could be from before an unclean election.
		if p.Log == nil || !p.Complete && (!c.Suspect || p.Log.LastEpoch < 0) {
			continue
		}
		end := c.Own.End
		if p.Log.LastEpoch >= 0 {
			query := forward.LogQuery{ID: domain.LogID(c.entry.Topic.ID, c.part.Number), LastEpoch: p.Log.LastEpoch}
			end = min(end, h.DescribeLog(c.part, query).Common.End)
		}
		start = max(start, min(p.Log.Start, end))
	}
	if start == c.Own.Start {
		return
	}
	h.wg.Go(func() {
		if err := h.Trimmed(h.ctx, domain.LogID(c.entry.Topic.ID, c.part.Number), start); err != nil && h.ctx.Err() == nil {
			h.o.Logger.Warn("a trim of the other replicas was not repeated", "topic", c.entry.Topic.Name,
				"partition", c.part.Number, "error", err)
		}
	})
}

// missedTrim is the trim that a successor missed while it was out of sync, or zero.
func (c *comparison) missedTrim(successor domain.NodeID) meta.Trim {
	i := slices.IndexFunc(c.Peers, func(p election.Peer) bool { return p.Node == successor })
	if i < 0 || c.Own.Start <= c.Peers[i].Log.Start {
		return meta.Trim{}
	}
	return TrimOf(c.Own.Start, c.Own.LastEpoch, c.state)
}

// challenge reports whether a follower that was not compared is ahead of the
// contestable log. The leader then steps down and compares again.
func (h *Replicas) challenge(topic domain.TopicID, p *PartitionEntry, f *partition.Fetch, lastEpoch int32) bool {
	e, s, check := h.cache.TopicByID(topic), p.State(), &p.check
	if e == nil {
		return false
	}
	own := h.DescribeLog(p, forward.LogQuery{ID: domain.LogID(topic, p.Number)})
	leads := s.Leader == h.o.Node && f.LeaderEpoch == s.LeaderEpoch && check.mayLead(s)
	if theirs := (election.Log{LastEpoch: lastEpoch, End: f.Offset}); !theirs.Ahead(own) || !h.meta.AgreedOn(format.EligibleReplicas) {
		if leads && check.unconfirmed.Load() {
			check.noteCompared(f.Node)
		}
		return false
	}
	if !leads {
		return true
	}
	check.mu.Lock()
	if slices.Contains(check.compared, f.Node) {
		check.mu.Unlock()
		return false
	}
	if slices.Contains(check.silent, f.Node) {
		check.mu.Unlock()
		h.checks.add(e, p)
		return true
	}
	check.silent = append(check.silent, f.Node)
	check.ended, check.allowed, check.challenged = int64(s.LeaderEpoch)+1, 0, h.o.Now()
	check.unconfirmed.Store(true)
	check.mu.Unlock()
	h.reapplyState(p)
	h.checks.add(e, p)
	return true
}

// Fetched implements replication.Led.
func (l leaderReplica) Fetched(f partition.Fetch, lastEpoch int32) (partition.FetchAnswer, error) {
	if l.part.check.contestable.Load() && l.h.challenge(l.topic, l.part, &f, lastEpoch) {
		return partition.FetchAnswer{}, partition.ErrNotLeader
	}
	return l.Replica.Fetched(f, lastEpoch)
}

// noteCommitted records the high watermark that a leader reports to an unconfirmed follower. A replica that counts
// as complete has every record below it, unless its disk is stale.
func (h *Replicas) noteCommitted(e *TopicEntry, p *PartitionEntry, hw int64) {
	if !p.check.unconfirmed.Load() {
		return
	}
	p.check.followed.Store(true)
	p.check.mu.Lock()
	if p.State().LeaderEpoch < p.check.cut.Epoch {
		hw = min(hw, p.check.cut.End)
	}
	if hw > p.check.committed.Load() {
		p.check.committed.Store(hw)
	}
	p.check.mu.Unlock()
	if log, ok := h.store.Log(domain.LogID(e.Topic.ID, p.Number)); ok && hw > log.EndOffset() && p.State().Complete(h.o.Node) {
		h.checks.add(e, p)
	}
}

// ExpectCut keeps a replica from taking its log for a stale one when a leader epoch truncates committed records.
func (p *PartitionEntry) ExpectCut(cut partition.EpochEnd) {
	p.check.mu.Lock()
	defer p.check.mu.Unlock()
	p.check.cut = cut
	p.check.committed.Store(min(p.check.committed.Load(), cut.End))
}
