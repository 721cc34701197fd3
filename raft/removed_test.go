package raft

import (
	"errors"
	"maps"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/test/wait"
)

// withoutThird returns a cluster whose node 3 was removed while it was down, and its --peers.
func withoutThird(t *testing.T) (*testCluster, map[NodeID]string) {
	c := newTestCluster(t, 1, 2, 3)
	c.static(1, 2, 3)
	named(t, c.nodes[1].Node, "ours")
	c.converged()
	c.stop(3)
	if err := c.nodes[1].RemoveNode(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	synctest.Wait() // the controller's last messages must not reach the node's next process
	return c, maps.Clone(c.addrs)
}

func (c *testCluster) isMember(id NodeID) bool {
	s := c.nodes[c.leader()].Status()
	return slices.Contains(s.Voters, id) || slices.Contains(s.Learners, id)
}

func TestRemovedNodeIsRefused(t *testing.T) {
	for name, moves := range map[string]bool{"same address": false, "new address": true} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c, _ := withoutThird(t)
				if moves {
					c.addrs[3] = "moved:7070"
				}
				n := c.mustStart(3, nil, "")
				wantText(t, refused(t, n), errRemoved, "--rejoin")
				wantText(t, n.Waiting(), errRemoved)
				if c.stop(3); c.isMember(3) {
					t.Error("the removed node is a member again")
				}
			})
		})
	}
}

func TestRemovedNodeRejoins(t *testing.T) {
	for name, prepare := range map[string]func(*testing.T, *testCluster){
		"old directory": func(*testing.T, *testCluster) {},
		"empty directory": func(t *testing.T, c *testCluster) {
			if err := os.RemoveAll(c.nodeDir(3)); err != nil {
				t.Fatal(err)
			}
		},
		"controller that it never knew": func(t *testing.T, c *testCluster) {
			c.newAddr(4)
			waitReady(t, c.mustStart(4, nil, c.addrs[1]).Node)
			wait.Until(t, "node 4 leads", func() bool { return c.nodes[1].TransferController(t.Context(), 4) == nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c, peers := withoutThird(t)
				prepare(t, c)
				propose(t, c.nodes[1].Node, register(1))
				c.tune = func(o *Options) { o.Rejoin = true }
				n := c.mustStart(3, peers, "")
				waitReady(t, n.Node)
				propose(t, n.Node, register(3))
				if c.converged(); !c.isMember(3) {
					t.Error("node 3 is no member")
				}
			})
		})
	}
}

// Its broker is unregistered too, so even with Rejoin it must restart first.
func TestRunningNodeReportsThatItWasRemoved(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, 2, 3)
		c.static(1, 2, 3)
		c.newAddr(4)
		c.tune = func(o *Options) { o.Rejoin = true }
		learner := c.mustStart(4, nil, c.addrs[1])
		waitReady(t, learner.Node)
		if err := c.nodes[1].RemoveNode(t.Context(), 4); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "it reports the removal, and no controller", func() bool {
			return errors.Is(learner.Waiting(), errRemoved) && learner.Status().Leader == 0
		})
		wantText(t, learner.Waiting(), errRemoved, "stop node 4", "a restart adds it again")
	})
}

// Joining would displace the directory that now holds the node's replicas.
func TestReplacedDirectoryDoesNotRejoin(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, peers := withoutThird(t)
		c.newAddr(11)
		waitReady(t, c.startAs(11, 3, nil, c.addrs[1]).Node)
		c.tune = func(o *Options) { o.Rejoin = true }
		wantText(t, refused(t, c.mustStart(3, peers, "")), errReplaced, c.addrs[11])
	})
}

func TestCheckRemovedNeedsACurrentController(t *testing.T) {
	n := &Node{opts: Options{NodeID: 3}}
	n.ident.Store(&identity{cluster: "ours"})
	member := Status{RaftID: 33, Applied: 10, voters: []uint64{11}}
	for name, c := range map[string]struct {
		own        Status
		controller helloResponse
		removed    bool
	}{
		"removed":           {member, helloResponse{Cluster: "ours", Applied: 10}, true},
		"listed":            {member, helloResponse{Cluster: "ours", Applied: 10, Members: []meta.Member{{RaftID: 33, Node: 3}}}, false},
		"controller behind": {member, helloResponse{Cluster: "ours", Applied: 9}, false},
		"earlier release":   {member, helloResponse{Cluster: "ours"}, false},
		"another cluster":   {member, helloResponse{Applied: 10}, false},
		"first join":        {Status{RaftID: 33}, helloResponse{Cluster: "ours", Applied: 10}, false},
	} {
		if err := n.checkRemoved(c.own, c.controller); (err != nil) != c.removed {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The cluster shrinks from three nodes to one, and the controller is the second to go.
func TestDrainingControllerGivesUpTheOnlyVote(t *testing.T) {
	for name, early := range map[string]bool{"drained as the only voter": false, "drained as one of three": true} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newTestCluster(t, 1, 2, 3)
				c.static(1, 2, 3)
				first := c.nodes[1].Node
				propose(t, first, register(1))
				propose(t, first, register(2))
				votes := func(id NodeID) func() bool {
					return func() bool { return slices.Equal(first.Status().Voters, []NodeID{id}) }
				}
				remove := func(id NodeID) {
					c.stop(id)
					if err := first.RemoveNode(t.Context(), id); err != nil {
						t.Fatal(err)
					}
				}
				if err := first.TransferController(t.Context(), 2); err != nil {
					t.Fatal(err)
				}
				if !early {
					remove(3)
					wait.Until(t, "only node 2 votes", votes(2))
				}
				propose(t, first, &meta.DrainBroker{ID: 2, Draining: true})
				remove(3)
				wait.Until(t, "only node 1 votes", votes(1))
				remove(2)
			})
		})
	}
}

func TestOnlyVoterKeepsItsVote(t *testing.T) {
	for name, cause := range map[string]meta.Command{
		"the other node is slow": meta.SetHealth(2, meta.BrokerHealth{State: meta.SlowDisk}),
		"it still has a replica": &meta.CreateTopic{ID: topicID(1), Name: "t", Assignments: [][]NodeID{{1}}},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newTestCluster(t, 1, 2, 3)
				c.static(1, 2, 3)
				first := c.nodes[1].Node
				propose(t, first, register(1))
				propose(t, first, register(2))
				if err := first.TransferController(t.Context(), 1); err != nil {
					t.Fatal(err)
				}
				c.stop(3)
				if err := first.RemoveNode(t.Context(), 3); err != nil {
					t.Fatal(err)
				}
				wait.Until(t, "only node 1 votes", func() bool { return slices.Equal(first.Status().Voters, []NodeID{1}) })
				propose(t, first, cause)
				propose(t, first, &meta.DrainBroker{ID: 1, Draining: true})
				time.Sleep(20 * time.Second) // virtual, and longer than a handover
				if voters := first.Status().Voters; !slices.Equal(voters, []NodeID{1}) {
					t.Errorf("the voters are %v", voters)
				}
			})
		})
	}
}
