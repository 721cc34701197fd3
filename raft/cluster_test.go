package raft

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/raft/wire"
	"github.com/chroniklog/chronik/test/wait"
)

const testTick = 20 * time.Millisecond

// testCluster runs nodes with real disks over an in-memory network. It needs the fake clock of inVirtualTime.
type testCluster struct {
	t     testing.TB
	dir   string
	addrs map[NodeID]string
	nodes map[NodeID]*testNode
	tune  func(*Options)
	// downErr is the error of dialing a stopped node. Unless it is ECONNREFUSED, followers detect a stopped
	// leader only by the election timeout.
	downErr error

	listeners sync.Map // address → the *pipeListener of the node that last started there
	nextPort  int
}

type testNode struct {
	*Node
	ep    *wire.Endpoint
	fatal atomic.Pointer[error]
}

// pipeListener accepts in-memory connections for a node, from the node's start until it stops.
type pipeListener struct {
	conns  chan net.Conn
	closed context.Context
	close  context.CancelFunc
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed.Done():
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func (l *pipeListener) Close() error {
	l.close()
	return nil
}

func (c *testCluster) listen(addr string) net.Listener {
	l := &pipeListener{conns: make(chan net.Conn)}
	l.closed, l.close = context.WithCancel(context.Background())
	c.listeners.Store(addr, l)
	return l
}

func (c *testCluster) dial(_ context.Context, addr string) (net.Conn, error) {
	if v, ok := c.listeners.Load(addr); ok {
		l := v.(*pipeListener)
		client, server := net.Pipe()
		select {
		case l.conns <- server:
			return client, nil
		case <-l.closed.Done():
		}
	}
	return nil, c.downErr
}

// newAddr gives a node an address that was not used before.
func (c *testCluster) newAddr(id NodeID) {
	c.nextPort++
	c.addrs[id] = fmt.Sprintf("pipe:%d", 7000+c.nextPort)
}

func newTestCluster(t testing.TB, ids ...NodeID) *testCluster {
	c := &testCluster{t: t, dir: t.TempDir(), addrs: map[NodeID]string{}, nodes: map[NodeID]*testNode{}}
	c.downErr = errors.New("the node is down")
	for _, id := range ids {
		c.newAddr(id)
	}
	t.Cleanup(func() {
		for id := range c.nodes {
			c.stop(id)
		}
	})
	return c
}

func (c *testCluster) nodeDir(id NodeID) string { return filepath.Join(c.dir, fmt.Sprint(id)) }

// start starts a node. peers lists the initial voters of a new cluster, and join is the address of an existing member.
func (c *testCluster) start(id NodeID, peers map[NodeID]string, join string) (*testNode, error) {
	c.t.Helper()
	n := &testNode{}
	log := slog.New(slog.NewTextHandler(testLog{c.t}, &slog.HandlerOptions{Level: slog.LevelInfo})).With("node", id)
	n.ep = wire.New(wire.Options{Listener: c.listen(c.addrs[id]), Dial: c.dial, Logger: log})
	tr := NewWireTransport(n.ep, log)
	n.ep.Serve()
	o := Options{
		Dir: c.nodeDir(id), NodeID: id, Addr: c.addrs[id], Peers: peers, Join: join, Transport: tr,
		Logger: log, Ballast: -1, MinFree: testMinFree(), Tick: testTick,
		Fatal: func(err error) { n.fatal.Store(&err) },
	}
	if c.tune != nil {
		c.tune(&o)
	}
	node, err := Open(context.Background(), o)
	if err != nil {
		return nil, errors.Join(err, n.ep.Close())
	}
	n.Node = node
	c.nodes[id] = n
	return n, nil
}

func (c *testCluster) mustStart(id NodeID, peers map[NodeID]string, join string) *testNode {
	c.t.Helper()
	n, err := c.start(id, peers, join)
	if err != nil {
		c.t.Fatal(err)
	}
	return n
}

// stop closes a node, and fails the test if the node had a fatal error.
func (c *testCluster) stop(id NodeID) {
	n := c.nodes[id]
	if n == nil {
		return
	}
	delete(c.nodes, id)
	if err := errors.Join(n.Close(), n.ep.Close()); err != nil {
		c.t.Errorf("stop node %d: %v", id, err)
	}
	if err := n.fatal.Load(); err != nil {
		c.t.Errorf("node %d failed: %v", id, *err)
	}
}

// static starts the given nodes as the initial voters of a new cluster, and waits until all are ready.
func (c *testCluster) static(ids ...NodeID) {
	c.t.Helper()
	for _, id := range ids {
		c.mustStart(id, maps.Clone(c.addrs), "")
	}
	for _, id := range ids {
		waitReady(c.t, c.nodes[id].Node)
	}
}

func (c *testCluster) any() *testNode {
	for _, n := range c.nodes {
		return n
	}
	return nil
}

// leader waits until all running nodes agree on a running leader.
func (c *testCluster) leader() NodeID {
	c.t.Helper()
	var leader NodeID
	wait.Until(c.t, "a leader", func() bool {
		leader = c.any().Status().Leader
		for _, n := range c.nodes {
			if n.Status().Leader != leader {
				return false
			}
		}
		return leader != 0 && c.nodes[leader] != nil
	})
	return leader
}

// converged waits until all running nodes have the same metadata image.
func (c *testCluster) converged() {
	c.t.Helper()
	wait.Until(c.t, "the nodes converge", func() bool {
		var first *meta.Image
		for _, n := range c.nodes {
			equal := true
			n.View(func(m *meta.Image) {
				image, err := meta.Load(m.Pairs())
				if err != nil {
					c.t.Fatal(err)
				}
				if first == nil {
					first = image
				}
				equal = first.Equal(image)
			})
			if !equal {
				return false
			}
		}
		return true
	})
}

func (c *testCluster) hasTopic(id NodeID, i int) bool {
	found := false
	c.nodes[id].View(func(m *meta.Image) { _, found = m.TopicByID(topicID(i)) })
	return found
}

func TestStaticQuorum(t *testing.T) { inVirtualTime(t, testStaticQuorum) }

func testStaticQuorum(t *testing.T) {
	c := newTestCluster(t, 1, 2, 3)
	c.static(1, 2, 3)
	lead := c.leader()
	for id, n := range c.nodes { // followers forward their proposals to the leader
		propose(t, n.Node, register(id))
	}
	propose(t, c.nodes[1].Node, topic(1, 4, 1, 2, 3))
	c.converged()
	for id := range c.nodes {
		if s := c.nodes[id].Status(); !slices.Equal(sorted(s.Voters), []NodeID{1, 2, 3}) {
			t.Errorf("node %d: voters %v", id, s.Voters)
		}
		if !c.hasTopic(id, 1) {
			t.Errorf("node %d lacks the topic", id)
		}
	}

	// After the leader stops, the other two nodes elect a new leader and accept proposals.
	c.stop(lead)
	propose(t, c.any().Node, topic(2, 1, 1, 2, 3))

	// The old leader restarts on its directory and catches up.
	c.mustStart(lead, maps.Clone(c.addrs), "")
	waitReady(t, c.nodes[lead].Node)
	c.converged()
	if !c.hasTopic(lead, 2) {
		t.Error("the former leader didn't catch up")
	}
}

func sorted(ids []NodeID) []NodeID {
	out := slices.Clone(ids)
	slices.Sort(out)
	return out
}
