package server

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/test/wait"
)

// stubPeers counts the calls of Follow and reaches no node.
type stubPeers struct{ follows atomic.Int32 }

func (*stubPeers) Leader(NodeID) *forward.Client { return nil }
func (l *stubPeers) Follow(plog.ID, NodeID, replication.Followed) {
	l.follows.Add(1)
}
func (*stubPeers) Unfollow(plog.ID) {}

// failingLeaveMeta fails the first LeaveISR commands.
type failingLeaveMeta struct {
	*soleMeta
	refusals atomic.Int32
}

var errNotNow = errors.New("no controller")

func (m *failingLeaveMeta) Propose(ctx context.Context, c meta.Command) (meta.Result, error) {
	if _, ok := c.(*meta.LeaveISR); ok && m.refusals.Add(-1) >= 0 {
		return meta.Result{}, errNotNow
	}
	return m.soleMeta.Propose(ctx, c)
}

// The replacement of a corrupt replica is retried without any further event, and the replica
// then follows its leader.
func TestReplacingACorruptReplicaIsRepeated(t *testing.T) {
	peers, m := &stubPeers{}, &failingLeaveMeta{}
	m.refusals.Store(2)
	b := startBroker(t, nil, peers, func(sole *soleMeta) Metadata { m.soleMeta = sole; return m })
	command(t, b, &meta.RegisterBroker{ID: 2, Incarnation: meta.ID{2}, Directory: meta.ID{2}, Peer: "peer:2"})
	id := meta.ID{7}
	command(t, b, &meta.CreateTopic{ID: id, Name: "t", Assignments: [][]NodeID{{2, 1}}})
	wait.Until(t, "the replica follows", func() bool { return peers.follows.Load() == 1 })
	log, _ := b.store.Log(plog.ID{Topic: id})
	before := log.Incarnation()
	b.Corrupt(plog.ID{Topic: id}, plog.ErrCorrupt)
	wait.Until(t, "it follows again, in another log", func() bool {
		log, ok := b.store.Log(plog.ID{Topic: id})
		return ok && log.Incarnation() > before && peers.follows.Load() == 2
	})
	if n := m.refusals.Load(); n != -1 {
		t.Errorf("%d attempts", 2-n)
	}
}
