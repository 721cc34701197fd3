package raft

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/test/wait"
)

// hang blocks a node's event loop, as a sync does that does not return.
func hang(n *testNode) (resume func()) {
	resumed := make(chan struct{})
	n.runLater(func(*Core) {
		select {
		case <-resumed:
		case <-n.ctx.Done():
		}
	})
	synctest.Wait()
	return func() { close(resumed) }
}

func TestDecisionAppliesOnlyInItsTerm(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, 2, 3)
		c.static(1, 2, 3)
		id := c.leader()
		old, other := c.nodes[id], c.nodes[id%3+1]
		term := old.Status().Term
		ctx, stale := WithTerm(t.Context(), term), &meta.SetEntry{Space: "s", Key: "stale"}
		if _, err := old.Propose(ctx, &meta.SetEntry{Space: "s", Key: "current"}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if d := old.Status().UnconfirmedFor(); d > heartbeatTicks*testTick {
			t.Errorf("a healthy controller has been unconfirmed for %v", d)
		}

		resume, result := hang(old), make(chan error, 1)
		go func() { _, err := old.Propose(ctx, stale); result <- err }()
		time.Sleep(time.Second)
		wait.Until(t, "the controller is replaced", func() bool { s := other.Status(); return s.Term > term && s.Leader != 0 })
		if d := old.Status().UnconfirmedFor(); d < time.Second {
			t.Errorf("the replaced controller has been unconfirmed for only %v", d)
		}
		resume()
		if err := <-result; !errors.Is(err, ErrNotController) {
			t.Errorf("a command from before the election: %v", err)
		}
		if err := old.TransferController(ctx, id); !errors.Is(err, ErrNotController) {
			t.Errorf("a transfer from before the election: %v", err)
		}

		if err := old.TransferController(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		// This skips the check of Status, as a command does that waits in the queue during the elections.
		if _, err := old.proposeLocal(ctx, meta.ID{1}, meta.Encode(meta.Request{ID: meta.ID{1}}, stale)); !errors.Is(err, errNotLeader) {
			t.Errorf("a command from the controller's previous term: %v", err)
		}
		c.converged()
		other.View(func(img *meta.Image) {
			if _, ok := img.Entry("s", "stale"); ok {
				t.Error("the stale command was applied")
			}
		})
	})
}
