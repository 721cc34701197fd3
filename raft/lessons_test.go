package raft

import (
	"context"
	"sync"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
)

// The tests in this file guard against bugs that are known from similar systems.

// Options.OnApply receives the events of every applied command exactly once, in log order.
func TestEveryEventArrives(t *testing.T) { inVirtualTime(t, testEveryEventArrives) }

func testEveryEventArrives(t *testing.T) {
	var created []string
	var last uint64
	o := soleOptions(t, t.TempDir())
	o.OnApply = func(index uint64, events []meta.Event) {
		if index < last {
			t.Errorf("events of %d after those of %d", index, last)
		}
		last = index
		for _, e := range events {
			if e, ok := e.(meta.TopicCreated); ok {
				created = append(created, e.Name)
			}
		}
	}
	n := openSole(t, o)
	propose(t, n, register(1))
	const total = 900
	var group sync.WaitGroup
	for w := range 30 {
		group.Go(func() {
			for i := range total / 30 {
				if _, err := n.Propose(t.Context(), topic(w*100+i, 1, 1)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	group.Wait()
	closeNode(t, n) // after this, OnApply no longer appends to created
	seen := map[string]bool{}
	for _, name := range created {
		seen[name] = true
	}
	if len(created) != total || len(seen) != total {
		t.Errorf("%d events of %d topics, want %d", len(created), len(seen), total)
	}
}

// The log is compacted after a number of new entries, not after a number of Core.Process calls.
func TestCompactionIsRare(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 5)
	s := newSimulation(t, 5, 1)
	s.register()
	c := s.cores[1]
	compactions := 0
	hook := c.cfg.Hook
	c.cfg.Hook = func(st Stage) error {
		if st == StageCompact {
			compactions++
		}
		return hook(st)
	}
	from := c.State().Applied.Index
	for range 300 {
		s.propose()
		s.step()
	}
	applied := int(c.State().Applied.Index - from)
	if compactions == 0 || compactions > applied/12+1 {
		t.Errorf("%d compactions of %d entries", compactions, applied)
	}
	idle := compactions
	for range 200 {
		s.step()
	}
	if compactions != idle {
		t.Error("an idle log is compacted")
	}
}

// A member whose peers are all down still starts and serves reads of its local metadata. Its proposals fail.
func TestStartNeedsNobody(t *testing.T) { inVirtualTime(t, testStartNeedsNobody) }

func testStartNeedsNobody(t *testing.T) {
	c := newTestCluster(t, 1, 2, 3)
	c.static(1, 2, 3)
	propose(t, c.nodes[1].Node, register(1))
	propose(t, c.nodes[1].Node, topic(1, 1, 1))
	c.converged()
	for id := range c.addrs {
		c.stop(id)
	}
	n := c.mustStart(2, nil, "")
	if !c.hasTopic(2, 1) {
		t.Error("the image is empty")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if _, err := n.Propose(ctx, topic(2, 1, 1)); err == nil {
		t.Error("proposed without a majority")
	}
	c.mustStart(3, nil, "")
	propose(t, n.Node, topic(2, 1, 1))
}

// Concurrent View calls, proposals, and an OnApply callback that itself calls View do not deadlock.
func TestViewsDontDeadlock(t *testing.T) {
	var n *Node
	var mu sync.Mutex
	var viewed int // topics in the callback's last view
	o := soleOptions(t, t.TempDir())
	o.OnApply = func(uint64, []meta.Event) {
		mu.Lock()
		defer mu.Unlock()
		if n != nil {
			n.View(func(m *meta.Image) { viewed, _ = m.Counts() })
			n.Status()
		}
	}
	node := openSole(t, o)
	mu.Lock()
	n = node
	mu.Unlock()
	propose(t, node, register(1))
	stop := make(chan struct{})
	var group sync.WaitGroup
	for range 4 {
		group.Go(func() {
			for {
				select {
				case <-stop:
					return
				case <-time.After(100 * time.Microsecond):
					node.View(func(m *meta.Image) { m.Topics("", "", 10) })
				}
			}
		})
	}
	for i := range 50 {
		propose(t, node, topic(i, 2, 1))
		mu.Lock()
		if viewed != i+1 {
			t.Errorf("the callback viewed %d topics, want %d", viewed, i+1)
		}
		mu.Unlock()
	}
	close(stop)
	group.Wait()
	closeNode(t, node)
}

// A controller that is cut off from the majority steps down and rejects commands.
func TestPausedLeader(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 11)
	s := newSimulation(t, 11, 1, 2, 3)
	s.register()
	old := s.leader()
	id := old.cfg.ID
	s.isolated = id
	for range 60 {
		s.step()
	}
	if s.cores[id].State().Lead == id {
		t.Error("the cut-off controller still leads")
	}
	if err := s.cores[id].Propose(meta.Encode(meta.Request{ID: meta.ID{1, 1, 9}}, topic(999, 1, 1))); err == nil {
		t.Error("it still takes commands")
	}
	l := s.leader()
	if l == nil || l.cfg.ID == id {
		t.Fatal("the others have no leader")
	}
	s.isolated = 0
	s.propose()
	s.settle()
}
