package raft

import (
	"sync/atomic"
	"time"

	etcd "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/chroniklog/chronik/raft/meta"
)

// The event loop sends nothing while it writes, so a disk whose syncs approach the election timeout looks like a
// failed node. That is wanted only where faster voters can replace a slow leader. This file keeps a quorum working
// that needs a slow disk. It changes only timing, which raft's safety does not depend on.

const (
	// syncsPerTimeout is how many syncs fit into an election timeout: the three of a round, and a spare one.
	syncsPerTimeout = 4
	// maxStretch limits the factor by which an election timeout grows.
	maxStretch = 16
	// maxWriteTime is how long a follower responds to heartbeats during one round. After that, its disk counts as hung.
	maxWriteTime = 10 * time.Second
)

// SetSyncTime tells the node how long a sync currently takes on its disk. The node gives its leader the time that it
// would need itself, so equally slow voters keep their leader, and a slow voter campaigns last.
func (n *Node) SetSyncTime(d time.Duration) {
	n.clock.diskStretch.Store(int64(syncsPerTimeout * d / (electionTicks * n.opts.Tick)))
}

// electionClock stretches the election timeout by skipping ticks.
type electionClock struct {
	diskStretch atomic.Int64 // ticks to skip for each one that counts

	skipped   int64
	lead      uint64 // raft id of the last known leader
	term      uint64 // of the last campaign
	campaigns int    // since a leader was last known
}

// due reports whether a tick counts. A leader's always do, because they also time its heartbeats.
func (c *electionClock) due(st State, needsSlowVoter func(State) bool) bool {
	if st.Lead != etcd.None {
		c.lead, c.campaigns = st.Lead, 0
	}
	stretch := 1 + c.diskStretch.Load()
	switch st.Role {
	case etcd.StateLeader:
		return true
	case etcd.StateCandidate:
		if c.term != st.Term {
			c.term = st.Term
			c.campaigns++
		}
		// A majority granted the pre-vote, so a campaign that timed out probably waited for a vote to be synced.
		for i := 1; i < c.campaigns && stretch < maxStretch; i++ {
			stretch *= 4
		}
		if needsSlowVoter(st) { // another campaign would discard the vote that is being synced
			stretch = maxStretch
		}
	}
	c.skipped++
	if c.skipped < min(stretch, maxStretch) {
		return false
	}
	c.skipped = 0
	return true
}

// needsSlowVoter reports whether this node needs a voter with a slow disk to replace the last leader.
func (n *Node) needsSlowVoter(st State) bool {
	img, voters := n.core.Image(), st.Conf.GetVoters()
	var fast, slow int
	for _, id := range voters {
		b, _ := img.Broker(n.nodeOf(id))
		switch {
		case id == n.core.cfg.ID:
			fast++
		case id == n.clock.lead || b.Fenced:
		case img.BrokerHealth(b.ID).State == meta.SlowDisk:
			slow++
		default:
			fast++
		}
	}
	return fast <= len(voters)/2 && fast+slow > len(voters)/2
}

// gatherEntries delays a slow follower's next write by about an eighth of a sync. The leader's next entries often
// follow within milliseconds, and would otherwise wait for all syncs of this round.
func (n *Node) gatherEntries() {
	if stretch := min(n.clock.diskStretch.Load(), maxStretch); stretch > 0 && n.appended {
		n.beginRound() // a new leader sends further entries only after a response to its heartbeat
		time.Sleep(time.Duration(stretch) * n.opts.Tick / 3)
		n.round.Store(nil)
		n.drain()
	}
	n.appended = false
}

// withoutRepeats omits the responses that equal an earlier one. Hundreds accumulate during a slow round. They would
// fill the transport's queue, which then drops the last message: the one that acknowledges the new entries.
func withoutRepeats(msgs []*pb.Message) []*pb.Message {
	type response struct {
		kind            pb.MessageType
		to, term, index uint64
		context         string
	}
	seen := map[response]bool{}
	kept := make([]*pb.Message, 0, len(msgs))
	for _, m := range msgs {
		if kind := m.GetType(); kind == pb.MsgHeartbeatResp || kind == pb.MsgAppResp && !m.GetReject() {
			r := response{kind, m.GetTo(), m.GetTerm(), m.GetIndex(), string(m.GetContext())}
			if seen[r] {
				continue
			}
			seen[r] = true
		}
		kept = append(kept, m)
	}
	return kept
}

// round describes a call of Core.Process or the wait before it, during which the term and the leader cannot change.
type round struct {
	began            time.Time
	self, lead, term uint64
	heard            atomic.Uint64 // raft id of the leader whose heartbeat arrived last during the round
}

func (n *Node) beginRound() *round {
	st := n.core.State()
	r := &round{began: time.Now(), self: n.core.cfg.ID, lead: st.Lead, term: st.Term}
	n.round.Store(r)
	return r
}

// process runs one round of the core.
func (n *Node) process() error {
	n.gatherEntries()
	r := n.beginRound()
	defer n.round.Store(nil)
	if err := n.core.Process(); err != nil {
		return err
	}
	n.opts.Metrics.Round(time.Since(r.began))
	return nil
}

// respondDuringWrite responds to the leader's heartbeat while the event loop waits for the disk, so that the leader
// keeps its quorum. The response acknowledges no entry and confirms no read.
func (n *Node) respondDuringWrite(m *pb.Message) {
	r := n.round.Load()
	if r == nil || m.GetType() != pb.MsgHeartbeat || m.GetTo() != r.self || m.GetTerm() < r.term {
		return
	}
	r.heard.Store(m.GetFrom())
	if m.GetFrom() != r.lead || m.GetTerm() != r.term {
		return
	}
	if took := time.Since(r.began); took > n.opts.Tick && took < maxWriteTime {
		n.opts.Transport.Send(&pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: new(r.self), To: new(r.lead), Term: new(r.term)})
	}
}

// LatestController returns the node whose heartbeats wait for the event loop, or else Status.Leader. On a slow disk,
// the status shows a new controller only after that has fenced this node for its silence.
func (n *Node) LatestController() NodeID {
	id := n.Status().Leader
	if r := n.round.Load(); r != nil {
		n.View(func(img *meta.Image) {
			if m, ok := img.Member(r.heard.Load()); ok {
				id = m.Node
			}
		})
	}
	return id
}
