package raft

import (
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/test/wait"
)

// refused waits until the cluster permanently rejects the node's attempt to join, and returns the reason.
func refused(t *testing.T, n *testNode) error {
	t.Helper()
	select {
	case err := <-n.Refused():
		return err
	case <-n.Ready():
		t.Fatal("it was let in")
	case <-time.After(15 * time.Second):
		t.Fatalf("it was not refused; it waits for: %v", n.Waiting())
	}
	return nil
}

func wantText(t *testing.T, err error, want error, texts ...string) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("%v is not %v", err, want)
	}
	for _, text := range texts {
		if !strings.Contains(err.Error(), text) {
			t.Errorf("%v: it does not say %q", err, text)
		}
	}
}

// startAs starts a node that claims the node id id, but uses the address and data directory of test node at.
func (c *testCluster) startAs(at, id NodeID, peers map[NodeID]string, join string) *testNode {
	c.t.Helper()
	tune := c.tune
	defer func() { c.tune = tune }()
	c.tune = func(o *Options) {
		if tune != nil {
			tune(o)
		}
		o.NodeID = id
	}
	return c.mustStart(at, peers, join)
}

// A second process with the node id of a running member is rejected, whether it starts with an empty data
// directory or with a copy of the member's. The original member keeps running.
func TestNodeIDTaken(t *testing.T) { inVirtualTime(t, testNodeIDTaken) }

func testNodeIDTaken(t *testing.T) {
	c := newTestCluster(t, 1, 2, 3)
	c.static(1, 2, 3)
	propose(t, c.nodes[1].Node, register(1))
	peers := maps.Clone(c.addrs)
	c.newAddr(11)
	n := c.startAs(11, 2, nil, c.addrs[1])
	wantText(t, refused(t, n), ErrNodeIDTaken, c.addrs[2], "--node-id")
	c.stop(11)

	// Next, start a duplicate of node 2 on a copy of its data directory. Node 2 becomes the controller first, so that
	// stopping it for the copy forces an election. A new controller does not know yet which members are active.
	wait.Until(t, "node 2 leads", func() bool {
		_ = c.nodes[1].TransferController(t.Context(), 2)
		return c.leader() == 2
	})
	raftID := c.nodes[2].id().raftID
	c.stop(2)
	if err := os.RemoveAll(c.nodeDir(11)); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(c.nodeDir(11), os.DirFS(c.nodeDir(2))); err != nil {
		t.Fatal(err)
	}
	c.mustStart(2, peers, "")
	waitReady(t, c.nodes[2].Node)
	n = c.startAs(11, 2, peers, "")
	wantText(t, refused(t, n), ErrNodeIDTaken, c.addrs[2], "its own data directory")
	c.stop(11)

	propose(t, c.nodes[2].Node, topic(1, 1, 1))
	c.converged()
	c.nodes[1].View(func(m *meta.Image) {
		if got, _ := m.Member(raftID); got.Addr != c.addrs[2] || len(m.Members()) != 3 {
			t.Errorf("members: %+v", m.Members())
		}
	})
}

// While there is no controller, a node accepts a member's new address only if that member no longer
// responds at its old address.
func TestCopyIsNotTakenForAMovedMember(t *testing.T) {
	inVirtualTime(t, testCopyIsNotTakenForAMovedMember)
}

func testCopyIsNotTakenForAMovedMember(t *testing.T) {
	c := newTestCluster(t, 1, 2, 3, 4, 5)
	c.static(1, 2, 3, 4, 5)
	propose(t, c.nodes[1].Node, register(1))
	c.converged()
	c.stop(3)
	c.stop(4)
	c.stop(5)
	n, claim := c.nodes[1].Node, c.nodes[2].self()
	claim.Addr = c.addrs[4]
	believed := func() (moved bool) {
		wait.Until(t, "there is no controller", func() bool { return n.Status().Leader == 0 })
		n.handleHello(helloRequest{From: claim})
		if err := n.runOnLoop(func(*Core) error { _, moved = n.membership.moved[claim.RaftID]; return nil }); err != nil {
			t.Fatal(err)
		}
		return moved
	}
	if believed() {
		t.Fatal("a copy has replaced the running node")
	}
	c.stop(2)
	wait.Until(t, "the new address is accepted", believed)
}

// A new node whose --peers list includes a node of an unrelated, running cluster does not join that cluster.
func TestPeersOfAnotherCluster(t *testing.T) { inVirtualTime(t, testPeersOfAnotherCluster) }

func testPeersOfAnotherCluster(t *testing.T) {
	c := newTestCluster(t, 1, 2, 3)
	c.static(1, 2, 3)
	propose(t, c.nodes[1].Node, register(1))
	c.newAddr(11)
	c.newAddr(12)
	for name, peers := range map[string]map[NodeID]string{
		"a node that the cluster doesn't know": {4: c.addrs[11], 1: c.addrs[1], 5: c.addrs[12]},
		"another node at the address":          {4: c.addrs[11], 6: c.addrs[1], 5: c.addrs[12]},
	} {
		t.Log(name)
		n := c.startAs(11, 4, peers, "")
		wantText(t, refused(t, n), ErrForeign, c.addrs[1], "--peers", "--join")
		c.stop(11)
		if _, err := os.Stat(c.nodeDir(11) + "/" + logDir); !os.IsNotExist(err) {
			t.Errorf("it has a log: %v", err)
		}
	}
}

// A member whose --peers or --join flag points to a different cluster fails to start, unless the flag also
// lists a reachable node of the member's own cluster.
func TestDirectoryOfAnotherCluster(t *testing.T) { inVirtualTime(t, testDirectoryOfAnotherCluster) }

func testDirectoryOfAnotherCluster(t *testing.T) {
	c := newTestCluster(t, 1, 2, 3)
	c.static(1, 2, 3)
	named(t, c.nodes[1].Node, "ours")
	c.newAddr(11)
	other := c.startAs(11, 1, nil, "")
	waitReady(t, other.Node)
	named(t, other.Node, "theirs")
	wait.Until(t, "every node knows its cluster", func() bool {
		known := 0
		for _, n := range c.nodes {
			if n.ep.Identity().Cluster != "" {
				known++
			}
		}
		return known == 4
	})

	c.stop(3)
	_, err := c.start(3, nil, c.addrs[11])
	wantText(t, err, ErrForeign, c.addrs[11], "--join", "cluster theirs, not ours")
	_, err = c.start(3, map[NodeID]string{3: c.addrs[3], 1: c.addrs[11]}, "")
	wantText(t, err, ErrForeign, c.addrs[11], "--peers")
	n := c.mustStart(3, map[NodeID]string{3: c.addrs[3], 1: c.addrs[1], 2: c.addrs[11]}, "")
	waitReady(t, n.Node)
	c.stop(11)
	c.converged()
}

func named(t *testing.T, n *Node, cluster string) {
	t.Helper()
	propose(t, n, &meta.SetClusterInfo{ID: cluster, Secret: make([]byte, 32)})
}

func TestNotAmong(t *testing.T) {
	members := []meta.Member{{RaftID: 1, Node: 1}, {RaftID: 2, Node: 2}, {RaftID: 22, Node: 2}}
	peers := map[NodeID]string{1: "a", 2: "b", 3: "c", 4: "d"}
	if got := nonMembers(peers, members); !slices.Equal(got, []NodeID{3, 4}) {
		t.Errorf("%v", got)
	}
	if got := nonMembers(peers, nil); got != nil {
		t.Errorf("%v of a node that knows no members", got)
	}
}

// A member that is restored from an old copy of its data directory lacks entries that it has acknowledged.
// It stops with an error that explains how to recover.
func TestOlderDirectory(t *testing.T) { inVirtualTime(t, testOlderDirectory) }

func testOlderDirectory(t *testing.T) {
	c := newTestCluster(t, 1, 2, 3)
	c.static(1, 2, 3)
	propose(t, c.nodes[1].Node, register(1))
	wait.Until(t, "node 1 leads", func() bool {
		_ = c.nodes[1].TransferController(t.Context(), 1)
		return c.leader() == 1
	})
	c.stop(2)
	before := t.TempDir()
	if err := os.CopyFS(before, os.DirFS(c.nodeDir(2))); err != nil {
		t.Fatal(err)
	}
	peers := maps.Clone(c.addrs)
	waitReady(t, c.mustStart(2, peers, "").Node)
	for i := range 5 {
		propose(t, c.nodes[1].Node, topic(i+1, 1, 1))
	}
	c.converged()
	c.stop(2)
	if err := errors.Join(os.RemoveAll(c.nodeDir(2)), os.CopyFS(c.nodeDir(2), os.DirFS(before))); err != nil {
		t.Fatal(err)
	}
	n := c.mustStart(2, peers, "")
	wait.Until(t, "the node stops", func() bool { return n.fatal.Load() != nil })
	err := *n.fatal.Swap(nil)
	wantText(t, err, ErrCorrupt, "older copy", "--join")
}
