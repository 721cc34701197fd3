package raft

import (
	"syscall"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/test/wait"
)

// Followers that are told that the leader is down (Core.Gone) elect a new leader within a few ticks,
// without waiting for the election timeout.
func TestGoneLeaderIsReplaced(t *testing.T) {
	for seed := range uint64(20) {
		cryptotest.SetGlobalRandom(t, seed)
		s := newSimulation(t, seed, 1, 2, 3)
		s.register()
		old := s.leader()
		old.down = true
		for _, id := range s.ids() {
			if c := s.cores[id]; !c.down {
				c.Gone(old.cfg.ID)
			}
		}
		for range graceTicks {
			if s.leader() != nil {
				t.Fatalf("seed %d: elected before all could know", seed)
			}
			s.step()
		}
		if s.leader() == nil {
			t.Fatalf("seed %d: no leader after %d ticks", seed, graceTicks)
		}
		s.settle()
	}
}

// A new leader is elected even if only one follower notices that the leader is down, and that follower has
// the highest raft id, which makes it the last to campaign.
func TestGoneLeaderIsNoticedByOne(t *testing.T) {
	for seed := range uint64(20) {
		cryptotest.SetGlobalRandom(t, seed)
		s := newSimulation(t, seed, 1, 2, 3)
		s.register()
		old := s.leader()
		old.down = true
		ids := s.ids()
		last := s.cores[ids[len(ids)-1]]
		if last == old {
			last = s.cores[ids[len(ids)-2]]
		}
		last.Gone(old.cfg.ID)
		for i := 0; s.leader() == nil; i++ {
			if i > 3*electionTicks {
				t.Fatalf("seed %d: no leader", seed)
			}
			s.step()
		}
		s.settle()
	}
}

// A live leader is not deposed by a follower that wrongly considers it down.
func TestGoneIsNoProof(t *testing.T) {
	for seed := range uint64(20) {
		cryptotest.SetGlobalRandom(t, seed)
		s := newSimulation(t, seed, 1, 2, 3)
		s.register()
		leader := s.leader()
		term := leader.State().Term
		for i := range 60 {
			for _, id := range s.ids() {
				if c := s.cores[id]; i%5 == 0 && c != leader {
					c.Gone(leader.cfg.ID)
					break // only one follower, always the same, reports the leader as down
				}
			}
			s.step()
		}
		if s.leader() != leader || leader.State().Term != term {
			t.Fatalf("seed %d: the leader was deposed", seed)
		}
		s.settle()
	}
}

// If the leader's address refuses connections, the followers elect a new leader before the election timeout.
func TestRefusedConnectionsStartAnElection(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, 2, 3)
		c.downErr = syscall.ECONNREFUSED
		c.static(1, 2, 3)
		time.Sleep(2 * linkPause) // wait out the reconnect backoff after dials that failed during startup
		old := c.leader()
		c.stop(old)
		time.Sleep((electionTicks - heartbeatTicks - 1) * testTick)
		for id, n := range c.nodes {
			if lead := n.Status().Leader; lead == 0 || lead == old {
				t.Errorf("node %d has leader %d after node %d stopped", id, lead, old)
			}
		}
	})
}

// No refused connection tells the learner, and it has no election timeout.
func TestLearnerForgetsAStoppedController(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, 2, 3)
		c.static(1, 2, 3)
		c.newAddr(4)
		learner := c.mustStart(4, nil, c.addrs[1])
		waitReady(t, learner.Node)
		for id := range NodeID(3) {
			c.stop(id + 1)
		}
		wait.Until(t, "the learner knows no controller", func() bool { return learner.Status().Leader == 0 })
	})
}

func TestLearnerKeepsASlowController(t *testing.T) {
	voters := []uint64{11, 22, 33}
	from := func(id uint64, leader NodeID) []helloResponse {
		return []helloResponse{{Self: meta.Member{RaftID: id}, Leader: leader, Electors: voters}}
	}
	for name, c := range map[string]struct {
		own       uint64
		responses []helloResponse
		lost      bool
	}{
		"nobody responds":            {44, nil, true},
		"a voter has lost it too":    {44, from(22, 0), true},
		"another learner follows it": {44, from(55, 1), true},
		"a voter follows it":         {44, from(22, 1), false},
		"this node is a voter":       {33, nil, false},
	} {
		if got := hasLostController(Status{RaftID: c.own, leader: 11, voters: voters}, c.responses); got != c.lost {
			t.Errorf("%s: %v", name, got)
		}
	}
}
