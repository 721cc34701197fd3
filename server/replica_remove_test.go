package server

import (
	"errors"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/test/wait"
)

// A replica that was moved to another node while this one was away is removed
// when it starts.
func TestStartRemovesReplicasThatWereMoved(t *testing.T) {
	b := newBroker(t, nil)
	topic := mustCreate(t, b, TopicSpec{Name: "t"})
	mustCreate(t, b, TopicSpec{Name: "stays"})
	for _, name := range []string{"t", "stays"} {
		if _, err := appendOne(t, b, name, 0, plain("x")); err != nil {
			t.Fatal(err)
		}
	}
	// Without peers nothing is removed as it happens.
	command(t, b, &meta.RegisterBroker{ID: 2, Incarnation: meta.ID{2}, Directory: meta.ID{2}})
	command(t, b, &meta.ReassignPartition{TopicID: topic.ID, Target: []NodeID{2}})
	command(t, b, &meta.AlterPartition{TopicID: topic.ID, Leader: 1, PartitionEpoch: 1, ISR: []NodeID{1, 2}})
	if err := b.adoptLogs(t.Context()); err != nil {
		t.Fatal(err)
	}
	if ids := b.store.IDs(); len(ids) != 1 || ids[0].Topic == topic.ID {
		t.Fatalf("logs of %x", ids)
	}
}

// lateFollowing is peers through whom the following of a partition begins late:
// what before does comes first.
type lateFollowing struct {
	mu        sync.Mutex
	before    func()
	following map[plog.ID]bool
	ended     chan struct{} // closed by the first end of a following that began
}

func (*lateFollowing) Leader(NodeID) *forward.Client { return nil }

func (l *lateFollowing) Follow(id plog.ID, _ NodeID, _ replication.Followed) {
	l.before()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.following[id] = true
}

func (l *lateFollowing) Unfollow(id plog.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.following[id] {
		delete(l.following, id)
		close(l.ended)
	}
}

// A topic is deleted while its first replica begins to follow: nothing follows
// it afterwards.
func TestDeletedTopicsAreNotFollowed(t *testing.T) {
	peers := &lateFollowing{following: map[plog.ID]bool{}, ended: make(chan struct{})}
	id := TopicID{7}
	var b *Broker
	peers.before = func() {
		e := b.dir.id(id)
		if _, err := b.propose(b.ctx, &meta.DeleteTopic{ID: id}); err != nil {
			t.Error(err)
		}
		wait.Until(t, "the replica is closed", func() bool {
			e.parts[0].mu.Lock()
			defer e.parts[0].mu.Unlock()
			_, there := b.store.Log(logID(id, 0))
			return e.parts[0].gone && !there
		})
	}
	b, _ = replicatingBroker(t, 2, peers, Mutation{})
	command(t, b, &meta.CreateTopic{ID: id, Name: "short", Assignments: [][]NodeID{{2, 1}}})
	select {
	case <-peers.ended:
	case <-time.After(10 * time.Second):
		t.Fatal("a deleted topic is followed for ever")
	}
}

// A deleted topic's waiting readers are told.
func TestDeleteWakesReaders(t *testing.T) {
	b := newBroker(t, nil)
	mustCreate(t, b, TopicSpec{Name: "t"})
	done := make(chan error)
	go func() {
		_, err := b.Read(t.Context(), ReadRequest{Topic: "t", MaxBytes: 1, Wait: time.Minute})
		done <- err
	}()
	for rep := (*part)(nil); rep == nil || rep.replica.Load() == nil; { // until the reader has opened it
		_, rep, _ = b.dir.part("t", 0)
		runtime.Gosched()
	}
	if err := b.DeleteTopic(t.Context(), "t"); err != nil {
		t.Fatal(err)
	}
	if err := <-done; !errors.Is(err, ErrUnknownTopic) {
		t.Errorf("the waiting reader got %v", err)
	}
}
