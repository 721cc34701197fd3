package raft

import (
	"testing"
	"time"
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
