package raft

import (
	"errors"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/test/wait"
)

// founded starts a cluster of three voters, and waits until all have the same metadata.
func founded(t *testing.T) *testCluster {
	t.Helper()
	c := newTestCluster(t, 1, 2, 3)
	c.static(1, 2, 3)
	propose(t, c.nodes[1].Node, register(1))
	c.converged()
	return c
}

// Members that restart at new addresses find each other through --peers, and record the new addresses in
// the metadata log. This also works if only one member moves and there is no majority without it.
func TestMembersThatMoved(t *testing.T) { inVirtualTime(t, testMembersThatMoved) }

func testMembersThatMoved(t *testing.T) {
	c := founded(t)
	for _, moved := range [][]NodeID{{1, 2, 3}, {2}} {
		for id := range maps.Clone(c.nodes) {
			c.stop(id)
		}
		for _, id := range moved {
			c.newAddr(id)
		}
		up := []NodeID{1, 2, 3}
		if len(moved) == 1 {
			up = []NodeID{1, 2} // with node 3 down, a majority requires node 2 at its new address
		}
		for _, id := range up {
			c.mustStart(id, maps.Clone(c.addrs), "")
		}
		for _, id := range up {
			waitReady(t, c.nodes[id].Node)
		}
		wait.Until(t, "the new addresses in the metadata", func() bool {
			all := true
			c.nodes[1].View(func(m *meta.Image) {
				for _, member := range m.Members() {
					all = all && member.Addr == c.addrs[member.Node]
				}
			})
			return all
		})
		propose(t, c.nodes[2].Node, topic(len(up), 1, 1))
		c.converged()
	}
}

// The other members change their addresses while one node is down. After its restart, that node receives
// the controller's messages but cannot reply to the old address. It must then look up the new one.
func TestMemberHearsFromAMovedController(t *testing.T) {
	inVirtualTime(t, testMemberHearsFromAMovedController)
}

func testMemberHearsFromAMovedController(t *testing.T) {
	c := founded(t)
	for id := range maps.Clone(c.nodes) {
		c.stop(id)
	}
	for _, id := range []NodeID{1, 2} {
		c.newAddr(id)
		c.mustStart(id, maps.Clone(c.addrs), "")
	}
	for _, id := range []NodeID{1, 2} {
		waitReady(t, c.nodes[id].Node)
	}
	propose(t, c.nodes[2].Node, topic(1, 1, 1))
	c.mustStart(3, maps.Clone(c.addrs), "")
	waitReady(t, c.nodes[3].Node)
	c.converged()
}

// When a majority of the nodes have lost their logs, the nodes report ErrStranded with recovery instructions.
func TestLostMajorityIsSaid(t *testing.T) { inVirtualTime(t, testLostMajorityIsSaid) }

func testLostMajorityIsSaid(t *testing.T) {
	c := newTestCluster(t, 1, 2, 3)
	c.static(1, 2, 3)
	propose(t, c.nodes[1].Node, register(1))
	says := func(text string) {
		t.Helper()
		for _, n := range c.nodes {
			wait.Until(t, "the node reports that it is stranded", func() bool {
				err := n.Waiting()
				return errors.Is(err, ErrStranded) && strings.Contains(err.Error(), text)
			})
		}
	}
	empty := func(ids ...NodeID) {
		t.Helper()
		for _, id := range ids {
			c.stop(id)
		}
		for _, id := range ids {
			if err := os.RemoveAll(c.nodeDir(id)); err != nil {
				t.Fatal(err)
			}
			c.mustStart(id, maps.Clone(c.addrs), "")
		}
	}
	empty(1, 2)
	says("nodes 1, 2 have new data directories")
	empty(3)
	says("all nodes have new data directories")
}
