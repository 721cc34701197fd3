package raft

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	etcd "go.etcd.io/raft/v3"

	"github.com/chroniklog/chronik/raft/wire"
)

// A follower need not wait for an election timeout when the leader's process exits. It notices the exit
// because the leader's connections close and its address refuses new ones. A false alarm, caused by a
// firewall or an address change, is harmless. The follower cannot win an election while the other voters
// still hear from the leader, and it follows the leader again at the next heartbeat.

// graceTicks is how long a follower waits to campaign after it notices that the leader is down. The other
// voters need that time, because they grant no vote until they have noticed too. To avoid split votes, the
// voters take turns in the order of their raft ids, graceTicks apart.
const graceTicks = 2

// Gone notifies the core that the process of member id seems to have exited. If id is the leader, the core
// forgets that leader and schedules an early election. Voters campaign in the order of their raft ids.
func (c *Core) Gone(id uint64) {
	st := c.rn.BasicStatus()
	if c.err != nil || st.Lead != id || st.RaftState != etcd.StateFollower {
		return
	}
	_ = c.rn.ForgetLeader() // can't fail
	voters := slices.DeleteFunc(slices.Clone(c.conf.GetVoters()), func(v uint64) bool { return v == id })
	slices.Sort(voters)
	if rank := slices.Index(voters, c.cfg.ID); rank >= 0 {
		c.campaignIn = graceTicks * (rank + 1)
	}
}

// tickCampaign counts down to the early election that Gone scheduled when the leader's process exited. It
// cancels the election if a leader appears or this member stops being a follower.
func (c *Core) tickCampaign() {
	if c.campaignIn == 0 {
		return
	}
	if st := c.rn.BasicStatus(); st.Lead != etcd.None || st.RaftState != etcd.StateFollower {
		c.campaignIn = 0
		return
	}
	if c.campaignIn--; c.campaignIn == 0 {
		if err := c.rn.Campaign(); err != nil {
			c.cfg.Logger.Debug("campaign", "error", err)
		}
	}
}

// Gone implements Handler.
func (n *Node) Gone(id uint64) {
	select {
	case n.control <- func(c *Core) { c.Gone(id) }:
	default: // safe to drop: the election timeout also detects the failure
	}
}

const (
	// goneProbeInterval is the wait between dials to a member whose connection closed. One dial is not
	// enough, because an exiting process may close its connections before its listener.
	goneProbeInterval = 20 * time.Millisecond
	// goneProbeTimeout limits the probing. After that, the election timeout is about to expire anyway.
	goneProbeTimeout = 400 * time.Millisecond
)

// probeGone redials a member whose connection closed, to find out whether its process has exited.
func (l *link) probeGone() {
	ctx, cancel := context.WithTimeout(l.ctx, goneProbeTimeout)
	defer cancel()
	for ctx.Err() == nil {
		c, err := l.t.ep.Dial(ctx, l.member.Addr, wire.ClassControl,
			wire.Identity{Node: l.member.Node, Raft: l.member.RaftID})
		if err == nil {
			_ = c.Close()
			return
		}
		if l.reportIfGone(err) {
			return
		}
		sleep(ctx, goneProbeInterval)
	}
}

// reportIfGone calls Handler.Gone and returns true if the dial error is "connection refused".
func (l *link) reportIfGone(err error) bool {
	if !errors.Is(err, syscall.ECONNREFUSED) {
		return false
	}
	l.t.h.Gone(l.member.RaftID)
	return true
}
