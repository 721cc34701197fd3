package raft

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/chroniklog/chronik/raft/meta"
)

// slowDown makes each sync of a node take d.
func slowDown(t *testing.T, n *testNode, d time.Duration) {
	n.SetSyncTime(d)
	err := n.runOnLoop(func(c *Core) error {
		c.cfg.Hook = func(s Stage) error {
			if s == StageSave || s == StageFence || s == StageApply {
				time.Sleep(d)
			}
			return nil
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestQuorumWorksOnSlowDisks(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const sync = 2 * electionTicks * testTick
		c := newTestCluster(t, 1, 2, 3)
		c.static(1, 2, 3)
		first := c.leader()
		term := c.nodes[first].Status().Term
		for _, n := range c.nodes {
			slowDown(t, n, sync)
		}
		propose(t, c.nodes[first].Node, register(1))
		c.converged()
		if now := c.nodes[first].Status().Term; now != term {
			t.Fatalf("equally slow disks caused elections: term %d after %d", now, term)
		}

		// The only fast voter needs the slow one's vote, and then its responses.
		fast := c.nodes[first%3+1]
		slowDown(t, fast, 0)
		c.stop(first)
		propose(t, fast.Node, register(2))
		term = fast.Status().Term
		propose(t, fast.Node, register(3))
		if s := fast.Status(); s.Term != term {
			t.Errorf("the slow voter caused an election after term %d: %+v", term, s)
		}
	})
}

func TestSlowNodeKnowsTheNextControllerDuringAWrite(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, 2, 3)
		c.static(1, 2, 3)
		first := c.leader()
		slow, next := c.nodes[first], first%3+1
		c.converged()
		slowDown(t, slow, 2*time.Second)
		if err := c.nodes[next].TransferController(t.Context(), next); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * heartbeatTicks * testTick)
		if got := slow.LatestController(); got != next || slow.Status().Leader == next {
			t.Errorf("controller %d, want %d before the status has it: %+v", got, next, slow.Status())
		}
	})
}

func TestFailoverTakesTwoWritesOfASlowVoter(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const sync = 4 * electionTicks * testTick
		c := newTestCluster(t, 1, 2, 3)
		c.static(1, 2, 3)
		first := c.leader()
		fast, slow := c.nodes[first%3+1], (first+1)%3+1
		propose(t, fast.Node, register(slow))
		propose(t, fast.Node, meta.SetHealth(slow, meta.BrokerHealth{State: meta.SlowDisk}))
		c.converged()
		time.Sleep(2 * testTick)
		slowDown(t, c.nodes[slow], sync)
		term, began := fast.Status().Term, time.Now()
		gone := c.nodes[first].Status().RaftID
		c.stop(first)
		fast.Gone(gone)
		c.nodes[slow].Gone(gone)
		propose(t, fast.Node, register(first))
		if campaigns := fast.Status().Term - term; campaigns != 1 {
			t.Errorf("%d campaigns, want 1", campaigns)
		}
		if took := time.Since(began); took > 5*sync {
			t.Errorf("took %v, want two syncs of %v for the vote and two for the entries", took, sync)
		}
	})
}

func TestRepeatedResponsesAreSentOnce(t *testing.T) {
	distinct := []*pb.Message{
		{Type: pb.MsgHeartbeatResp.Enum()},
		{Type: pb.MsgHeartbeatResp.Enum(), Context: []byte("read")},
		{Type: pb.MsgAppResp.Enum()},
		{Type: pb.MsgAppResp.Enum(), Index: new(uint64(1))},
		{Type: pb.MsgAppResp.Enum(), Term: new(uint64(1))},
		{Type: pb.MsgAppResp.Enum(), To: new(uint64(1))},
	}
	others := []*pb.Message{{Type: pb.MsgAppResp.Enum(), Reject: new(true)}, {Type: pb.MsgApp.Enum()}, {Type: pb.MsgApp.Enum()}}
	if got := withoutRepeats(slices.Concat(distinct, distinct, others)); !slices.Equal(got, slices.Concat(distinct, others)) {
		t.Errorf("sent %v", got)
	}
}
