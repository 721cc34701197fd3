package server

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
	"github.com/chroniklog/chronik/server/internal/election"
	"github.com/chroniklog/chronik/server/internal/format"
	"github.com/chroniklog/chronik/server/internal/retry"
	"github.com/chroniklog/chronik/server/partition"
)

// A node may start with an older disk than it had, and its followers would truncate
// their logs to match. So a log that predates this process is unconfirmed until a leader
// has added it to the ISR, or it has been compared with the other replicas' logs. Before
// that, the node does not serve a partition that the metadata says it leads.
//
// The comparison needs another complete replica, however long that one is offline, unless
// the log is known not to be stale: from a clean shutdown (replica_shutdown.go), or because
// it has caught up with a complete replica as a follower.
//
// The leader that added it may itself have been stale. So until it has seen all replicas,
// a follower with a longer log challenges it, and it compares again.

const (
	// checkGrace is how long after its start a node waits for replicas that are offline,
	// if it does not require them.
	checkGrace = 5 * time.Second
	// checkPause is the wait between two attempts to compare a log.
	checkPause = 50 * time.Millisecond
	// checkIdlePause replaces it while only offline nodes are awaited. Their return ends it early.
	checkIdlePause = time.Second
)

// logCheck is the state of that check for one partition.
type logCheck struct {
	unconfirmed atomic.Bool
	// suspect: nothing has shown yet that the unconfirmed log is not from an older disk.
	suspect atomic.Bool
	// contestable: some replica has been neither compared nor in sync with this one since the start.
	contestable atomic.Bool
	// followed: a leader has reported its watermark to this process.
	followed atomic.Bool
	// committed is the highest watermark that a leader has reported for the unconfirmed log.
	committed atomic.Int64

	mu sync.Mutex // guards what follows
	// allowed is one more than the leader epoch in which the unconfirmed log may be served.
	allowed int64
	// ended is one more than an epoch in which it must not be any more: the leader has
	// stepped down in it, or asked for a successor.
	ended int64
	// compared have shown their logs, and can't challenge this one again.
	compared []NodeID
	// silent have challenged it, but have not responded with their logs. Their fetches are
	// rejected, so they truncate nothing, and they challenge again once they respond.
	silent []NodeID
	// challenged is when a follower last showed a longer log; zero once that is settled.
	challenged time.Time
	// wasComplete are the replicas that were complete in an earlier state, while the log was suspect.
	wasComplete []NodeID

	// Only checkLogs uses the rest.

	// reference is the log of a complete replica that a suspect follower is catching up with.
	reference *election.Log
	// required are the replicas that the leader last logged as awaited.
	required []NodeID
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
func (c *logCheck) noteState(node NodeID, was, is *meta.Partition) {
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
	// An operator's choice is not challenged either.
	if !c.unconfirmed.Load() && (len(is.ISR) == len(is.Replicas) || joined && was.Leader == 0 && is.Leader == node && !was.Complete(node)) {
		c.contestable.Store(false)
	}
}

// awaitsMember reports that an unconfirmed leader has not seen the log of an in-sync
// replica. No replica joins meanwhile: it would take a full ISR as proof of this log.
func (c *logCheck) awaitsMember(leader NodeID, s *meta.Partition) bool {
	if !c.unconfirmed.Load() || !c.contestable.Load() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(s.ISR, func(n NodeID) bool { return n != leader && !slices.Contains(c.compared, n) })
}

func (c *logCheck) noteCompared(node NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Contains(c.compared, node) {
		c.compared = append(c.compared, node)
	}
}

func (c *logCheck) silentNodes() []NodeID {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.silent), func(n NodeID) bool { return slices.Contains(c.compared, n) })
}

// noteResponse lets a silent replica challenge again.
func (c *logCheck) noteResponse(node NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.silent = slices.DeleteFunc(c.silent, func(n NodeID) bool { return n == node })
}

func (b *Broker) checkGrace() time.Duration { return cmp.Or(b.o.Tuning.LogCheckGrace, checkGrace) }

// queueCheck has a log compared if it is unconfirmed and this node is to lead it, or if it is
// suspect and this node could be elected.
func (b *Broker) queueCheck(e *topicEntry, p *partitionEntry) {
	if s := p.state.Load(); p.check.unconfirmed.Load() && s.Leader == b.o.Node || p.check.suspect.Load() && s.Complete(b.o.Node) {
		b.checks.add(e, p)
	}
}

// LogsCompared reports that the node has compared the logs that it had at its start, or has
// waited for the grace period.
func (b *Broker) LogsCompared() bool { return b.compared.Load() }

// checkLogs compares the logs of the queued partitions until Close.
func (b *Broker) checkLogs() {
	started := b.o.Now()
	pending := map[*partitionEntry]*topicEntry{}
	for {
		maps.Copy(pending, b.checks.take())
		expired := b.o.Now().Sub(started) > b.checkGrace()
		unfinished := b.checkRound(pending, expired)
		clear(pending)
		var waiting []waitingPartition
		idle := expired
		for _, c := range unfinished {
			pending[c.part] = c.entry
			required := b.noteRequired(c)
			if len(required) > 0 {
				waiting = append(waiting, waitingPartition{c.entry.topic.ID[:], c.part.number, c.state.LeaderEpoch, required})
			}
			idle = idle && len(required) > 0 && !slices.ContainsFunc(required, func(n NodeID) bool { return !b.fenced(n) })
		}
		published := b.publishWaiting(waiting)
		if expired || len(pending) == 0 {
			b.compared.Store(true)
		}
		var again <-chan time.Time
		if len(pending) > 0 || !published {
			retry.Sleep(b.ctx, checkPause)
			if again = time.After(checkIdlePause); !idle {
				signal(b.checks.wake)
			}
		}
		select {
		case <-b.checks.wake:
		case <-again:
		case <-b.ctx.Done():
			return
		}
	}
}

// noteRequired returns the replicas that a leader still waits for after the grace period, and
// logs them when they change.
func (b *Broker) noteRequired(c *comparison) []NodeID {
	if !c.Expired || c.state.Leader != b.o.Node {
		return nil
	}
	required := c.Required()
	if len(required) > 0 && !slices.Equal(required, c.part.check.required) {
		b.o.Logger.Warn("partition is offline until its log is compared with other replicas; start their nodes, or run an unclean election",
			"topic", c.entry.topic.Name, "partition", c.part.number, "log_end", c.Own.End, "waiting_for", required)
	}
	c.part.check.required = required
	return required
}

// comparison is one partition of a round.
type comparison struct {
	election.Comparison
	entry *topicEntry
	part  *partitionEntry
	state *meta.Partition

	finished bool
}

// checkRound compares logs once, and returns the comparisons that have to be repeated.
func (b *Broker) checkRound(parts map[*partitionEntry]*topicEntry, expired bool) (unfinished []*comparison) {
	var list []*comparison
	var requests []logRequest
	probes := map[*election.Peer]*partitionEntry{}
	for p, e := range parts {
		c := b.newComparison(e, p, expired)
		if c == nil {
			for _, node := range p.check.silentNodes() {
				peer := &election.Peer{Node: node}
				probes[peer] = p
				requests = append(requests, logRequest{forward.LogQuery{ID: logID(e.topic.ID, p.number)}, peer})
			}
			continue
		}
		list = append(list, c)
		for i := range c.Peers {
			query := forward.LogQuery{ID: logID(e.topic.ID, p.number), LastEpoch: c.Own.LastEpoch}
			requests = append(requests, logRequest{query, &c.Peers[i]})
		}
	}
	if len(list)+len(probes) == 0 {
		return nil
	}
	epochs := b.queryLogs(b.ctx, requests)
	for peer, p := range probes {
		if peer.Responded {
			p.check.noteResponse(peer.Node)
		}
	}
	var g errgroup.Group
	g.SetLimit(rolesParallel)
	for _, c := range list {
		g.Go(func() error { c.finished = b.conclude(c, epochs); return nil })
	}
	_ = g.Wait()
	b.cache.advance(0) // requests that wait for a leader try again
	return slices.DeleteFunc(list, func(c *comparison) bool { return c.finished })
}

// newComparison is nil if there is nothing to do. That of a follower which knows that
// it is incomplete has no peers.
func (b *Broker) newComparison(e *topicEntry, p *partitionEntry, expired bool) *comparison {
	s := p.state.Load()
	if e = b.cache.topicByID(e.topic.ID); e == nil || !p.check.unconfirmed.Load() || !s.Complete(b.o.Node) || p.corrupt.Load() {
		return nil
	}
	c := &comparison{entry: e, part: p, state: s}
	c.Own = *b.describeLog(p, forward.LogQuery{ID: logID(e.topic.ID, p.number)})
	c.Suspect = p.check.stillSuspect(&c.Own)
	switch {
	case s.Leader != b.o.Node && c.Own.Committed > c.Own.End:
		return c
	case s.Leader != b.o.Node && !c.Suspect, s.Leader == b.o.Node && p.check.mayLead(s):
		return nil
	}
	c.Peers, c.MinISR, c.Expired = peersOf(s, b.o.Node), b.minISR(e, s), expired
	c.OnlyISR = !b.agreedOn(format.EligibleReplicas)
	if p.check.followed.Load() { // it can serve reads alone
		c.MinISR = 0
	}
	p.check.mu.Lock()
	defer p.check.mu.Unlock()
	for i := range c.Peers {
		c.Peers[i].WasComplete = slices.Contains(p.check.wasComplete, c.Peers[i].Node)
	}
	if c.Challenged = !p.check.challenged.IsZero(); c.Challenged {
		c.Expired = b.o.Now().Sub(p.check.challenged) > b.checkGrace()
	}
	return c
}

// stillSuspect clears the suspicion once the log has caught up with its reference.
func (c *logCheck) stillSuspect(own *election.Log) bool {
	if c.reference != nil && !c.reference.Ahead(own) {
		c.suspect.Store(false)
	}
	return c.suspect.Load()
}

// conclude acts on a comparison, and reports whether it is finished.
func (b *Broker) conclude(c *comparison, epochs map[NodeID]uint64) (finished bool) {
	check := &c.part.check
	if c.state.Leader != b.o.Node && len(c.Peers) > 0 {
		// Under load the leader is always ahead, so the next round checks this reference again.
		check.reference = cmp.Or(c.Reference(), check.reference)
		return !check.stillSuspect(&c.Own)
	}
	action, successor := c.Decide()
	check.mu.Lock()
	ended := check.ended == int64(c.state.LeaderEpoch)+1
	check.mu.Unlock()
	switch {
	case action == election.Wait || c.part.state.Load() != c.state:
		return false
	case action == election.Resign:
		return b.demote(c, successor, epochs[successor])
	case ended:
		return b.demote(c, b.o.Node, b.Epoch())
	case action == election.Lead:
		check.allow(c)
		check.confirm()
	default:
		b.o.Logger.Warn("leading with a log that no other complete replica has confirmed since the restart",
			"topic", c.entry.topic.Name, "partition", c.part.number, "log_end", c.Own.End, "eligible", c.state.Eligible)
		check.allow(c)
		check.suspect.Store(false)
	}
	b.reapplyState(c.part)
	b.adoptLogStart(c)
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

// demote gives up this node's place in the ISR, or with itself as the successor gets a
// new leader epoch. It reports whether that was applied.
func (b *Broker) demote(c *comparison, successor NodeID, successorEpoch uint64) bool {
	check := &c.part.check
	cmd := b.demotion(&meta.DemoteReplica{
		TopicID: c.entry.topic.ID, Partition: c.part.number, PartitionEpoch: c.state.PartitionEpoch,
		Broker: b.o.Node, BrokerEpoch: b.Epoch(), Successor: successor, SuccessorEpoch: successorEpoch, Trim: c.missedTrim(successor),
	})
	check.mu.Lock()
	check.ended = int64(c.state.LeaderEpoch) + 1 // it may be applied even if it times out
	check.mu.Unlock()
	ctx, cancel := context.WithTimeout(b.ctx, roleRequestTimeout)
	defer cancel()
	if err := b.proposeAndAwait(ctx, "demote a replica", cmd); err != nil {
		b.o.Logger.Debug("a replica was not demoted yet", "topic", c.entry.topic.Name, "partition", c.part.number, "error", err)
		return false
	}
	if successor != b.o.Node {
		b.o.Logger.Warn("left the in-sync replicas: after the restart, another replica has records that this one lacks",
			"topic", c.entry.topic.Name, "partition", c.part.number, "log_end", c.Own.End, "successor", successor)
	}
	return true
}

// demotion is d, or the closest command that the cluster's version has.
func (b *Broker) demotion(d *meta.DemoteReplica) meta.Command {
	if !b.agreedOn(format.EligibleReplicas) {
		return &meta.LeaveISR{TopicID: d.TopicID, Partition: d.Partition, Broker: d.Broker, BrokerEpoch: d.BrokerEpoch}
	}
	return d
}

// adoptLogStart repeats a trim that this node's disk has lost. The other disk may be the
// stale one, so records of later epochs than it has are kept.
func (b *Broker) adoptLogStart(c *comparison) {
	start := c.Own.Start
	for _, p := range c.Peers {
		// An incomplete replica may be the only one to know the trim. Without an epoch, its start
		// could be from before an unclean election.
		if p.Log == nil || !p.Complete && (!c.Suspect || p.Log.LastEpoch < 0) {
			continue
		}
		end := c.Own.End
		if p.Log.LastEpoch >= 0 {
			query := forward.LogQuery{ID: logID(c.entry.topic.ID, c.part.number), LastEpoch: p.Log.LastEpoch}
			end = min(end, b.describeLog(c.part, query).Common.End)
		}
		start = max(start, min(p.Log.Start, end))
	}
	if start == c.Own.Start {
		return
	}
	b.wg.Go(func() {
		if err := b.local.Trimmed(b.ctx, logID(c.entry.topic.ID, c.part.number), start); err != nil && b.ctx.Err() == nil {
			b.o.Logger.Warn("a trim of the other replicas was not repeated", "topic", c.entry.topic.Name,
				"partition", c.part.number, "error", err)
		}
	})
}

// missedTrim is the trim that a successor missed while it was out of sync, or zero.
func (c *comparison) missedTrim(successor NodeID) meta.Trim {
	i := slices.IndexFunc(c.Peers, func(p election.Peer) bool { return p.Node == successor })
	if i < 0 || c.Own.Start <= c.Peers[i].Log.Start {
		return meta.Trim{}
	}
	return trimOf(c.Own.Start, c.Own.LastEpoch, c.state)
}

// challenge reports whether a follower that was not compared is ahead of the
// contestable log. The leader then steps down and compares again.
func (b *Broker) challenge(topic TopicID, p *partitionEntry, f *partition.Fetch, lastEpoch int32) bool {
	e, s, check := b.cache.topicByID(topic), p.state.Load(), &p.check
	if e == nil {
		return false
	}
	own := b.describeLog(p, forward.LogQuery{ID: logID(topic, p.number)})
	leads := s.Leader == b.o.Node && f.LeaderEpoch == s.LeaderEpoch && check.mayLead(s)
	if theirs := (election.Log{LastEpoch: lastEpoch, End: f.Offset}); !theirs.Ahead(own) || !b.agreedOn(format.EligibleReplicas) {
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
		b.checks.add(e, p)
		return true
	}
	check.silent = append(check.silent, f.Node)
	check.ended, check.allowed, check.challenged = int64(s.LeaderEpoch)+1, 0, b.o.Now()
	check.unconfirmed.Store(true)
	check.mu.Unlock()
	b.reapplyState(p)
	b.checks.add(e, p)
	return true
}

// Fetched implements replication.Led.
func (l leaderReplica) Fetched(f partition.Fetch, lastEpoch int32) (partition.FetchAnswer, error) {
	if l.part.check.contestable.Load() && l.b.challenge(l.topic, l.part, &f, lastEpoch) {
		return partition.FetchAnswer{}, partition.ErrNotLeader
	}
	return l.Replica.Fetched(f, lastEpoch)
}

// noteCommitted takes the watermark that a leader reports to an unconfirmed follower.
// A replica that counts as complete has everything below it, unless its disk is stale.
func (b *Broker) noteCommitted(e *topicEntry, p *partitionEntry, hw int64) {
	if !p.check.unconfirmed.Load() {
		return
	}
	p.check.followed.Store(true)
	if hw > p.check.committed.Load() {
		p.check.committed.Store(hw)
	}
	if log, ok := b.store.Log(logID(e.topic.ID, p.number)); ok && hw > log.EndOffset() && p.state.Load().Complete(b.o.Node) {
		b.checks.add(e, p)
	}
}
