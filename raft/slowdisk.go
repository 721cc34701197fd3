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
	term      uint64 // of the last campaign
	campaigns int    // since a leader was last known
}

// due reports whether a tick counts. A leader's always do, because they also time its heartbeats.
func (c *electionClock) due(st State) bool {
	if st.Lead != etcd.None {
		c.campaigns = 0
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
	}
	c.skipped++
	if c.skipped < min(stretch, maxStretch) {
		return false
	}
	c.skipped = 0
	return true
}

// round describes a call of Core.Process, during which the term and the leader cannot change.
type round struct {
	began            time.Time
	self, lead, term uint64
	heard            atomic.Uint64 // raft id of the leader whose heartbeat arrived last during the round
}

// process runs one round of the core.
func (n *Node) process() error {
	st := n.core.State()
	r := &round{began: time.Now(), self: n.core.cfg.ID, lead: st.Lead, term: st.Term}
	n.round.Store(r)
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
