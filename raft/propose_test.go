package raft

import (
	"errors"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/test/long"
)

// After Propose and Await return on a follower, the follower's metadata includes the command's effect.
// Otherwise a node that has just registered could still act on the metadata from before its registration.
func TestAwaitShowsResult(t *testing.T) { inVirtualTime(t, testAwaitShowsResult) }

func testAwaitShowsResult(t *testing.T) {
	c := newTestCluster(t, 1, 2, 3)
	c.static(1, 2, 3)
	lead := c.leader()
	for id, n := range c.nodes {
		propose(t, n.Node, register(id))
	}
	for i := 1; i <= long.Size(10, 60); i++ {
		for id, n := range c.nodes {
			if id == lead {
				continue
			}
			r := propose(t, n.Node, topic(i*10+int(id), 1, 1, 2, 3))
			if err := n.Await(t.Context(), r.Index); err != nil {
				t.Fatal(err)
			}
			if !c.hasTopic(id, i*10+int(id)) {
				t.Fatalf("node %d: created at %d, and not there", id, r.Index)
			}
			if applied := n.Status().Applied; applied < r.Index {
				t.Fatalf("node %d: applied up to %d, proposed at %d", id, applied, r.Index)
			}
		}
	}
}

// Propose rejects a command in a format that the previous release cannot read. It accepts the command once
// the cluster has recorded that every node supports that format.
func TestConditionsNeedAgreement(t *testing.T) { inVirtualTime(t, testConditionsNeedAgreement) }

func testConditionsNeedAgreement(t *testing.T) {
	n := openSole(t, soleOptions(t, t.TempDir()))
	guarded := &meta.SetEntry{Space: "s", Key: "k", While: []meta.EntryAt{{Space: "s", Key: "other"}}}
	if _, err := n.Propose(t.Context(), guarded); !errors.Is(err, meta.ErrNotAgreed) {
		t.Errorf("before: %v", err)
	}
	n.View(func(img *meta.Image) {
		if _, ok := img.Entry("s", "k"); ok {
			t.Error("it was applied all the same")
		}
	})
	propose(t, n, meta.AgreeOn(meta.CommandVersion()))
	propose(t, n, guarded)
	propose(t, n, &meta.SetEntry{Space: "s", Key: "other"})
	if _, err := n.Propose(t.Context(), guarded); !errors.Is(err, meta.ErrOvertaken) {
		t.Errorf("after another has changed: %v", err)
	}
	if err := n.Close(); err != nil {
		t.Error(err)
	}
}
