package raft

import (
	"fmt"
	"maps"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
)

func TestClusterBeginsWithTheVersionOfAllFounders(t *testing.T) {
	t.Parallel()
	current, unagreed := meta.CommandVersion(), meta.NewImage().Version()
	for _, test := range []struct {
		versions []byte // command version that each node advertises; 0 means none, as in older releases
		want     byte
	}{
		{[]byte{current}, current},
		{[]byte{current, current, current}, current},
		{[]byte{current, current - 1, current}, current - 1},
		{[]byte{current, current, 0}, unagreed},
	} {
		t.Run(fmt.Sprint(test.versions), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				ids := []NodeID{1, 2, 3}[:len(test.versions)]
				c := newTestCluster(t, ids...)
				c.tune = func(o *Options) { o.Version = test.versions[o.NodeID-1] }
				c.static(ids...)
				c.stop(1)
				waitReady(t, c.mustStart(1, maps.Clone(c.addrs), "").Node) // node 1 must read the version from its disk
				for id, n := range c.nodes {
					n.View(func(img *meta.Image) {
						if got := img.Version(); got != test.want {
							t.Errorf("node %d has version %d, want %d", id, got, test.want)
						}
					})
				}
			})
		})
	}
}

func TestAwaitedNodes(t *testing.T) { inVirtualTime(t, testAwaitedNodes) }

func testAwaitedNodes(t *testing.T) {
	c := newTestCluster(t, 1, 2, 3, 4, 5)
	c.tune = func(o *Options) {
		if o.NodeID != 2 {
			o.Version = meta.CommandVersion()
		}
	}
	c.static(1, 2, 3, 4, 5)
	n := c.nodes[1]
	propose := func(cmd meta.Command) meta.Result {
		t.Helper()
		res, err := n.Propose(t.Context(), cmd)
		if err == nil {
			err = n.Await(t.Context(), res.Index)
		}
		if err != nil {
			t.Fatal(err)
		}
		return res
	}
	for _, id := range []NodeID{1, 2, 3, 4} {
		res := propose(&meta.RegisterBroker{ID: id, Incarnation: [16]byte{byte(id)}, Directory: [16]byte{byte(id)}, Peer: c.addrs[id]})
		if id == 3 {
			propose(&meta.FenceBroker{ID: id, Epoch: uint64(res.Value)})
		} else {
			propose(&meta.UnfenceBroker{ID: id, Epoch: uint64(res.Value)})
		}
	}
	c.stop(4)
	const want = "waiting for node 2 (runs an older release), node 3 (is down), node 4 (is unreachable), " +
		"node 5 (has not finished its first start)"
	if got := AwaitedNodes(t.Context(), n.Node); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
