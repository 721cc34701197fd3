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

// A replica that was moved to another node while this one was down is removed at startup.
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
	if err := b.reconcileLogs(t.Context()); err != nil {
		t.Fatal(err)
	}
	if ids := b.store.IDs(); len(ids) != 1 || ids[0].Topic == topic.ID {
		t.Fatalf("logs of %x", ids)
	}
}

// delayedPeers calls before at the start of Follow.
type delayedPeers struct {
	mu        sync.Mutex
	before    func()
	following map[plog.ID]bool
	ended     chan struct{} // closed by the first Unfollow after a Follow
}

func (*delayedPeers) Leader(NodeID) *forward.Client { return nil }

func (l *delayedPeers) Follow(id plog.ID, _ NodeID, _ replication.Followed) {
	l.before()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.following[id] = true
}

func (l *delayedPeers) Unfollow(id plog.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.following[id] {
		delete(l.following, id)
		close(l.ended)
	}
}

// A topic that is deleted while its replica starts to follow is not followed afterwards.
func TestDeletedTopicsAreNotFollowed(t *testing.T) {
	peers := &delayedPeers{following: map[plog.ID]bool{}, ended: make(chan struct{})}
	id := TopicID{7}
	var b *Broker
	peers.before = func() {
		e := b.cache.topicByID(id)
		if _, err := b.propose(b.ctx, &meta.DeleteTopic{ID: id}); err != nil {
			t.Error(err)
		}
		wait.Until(t, "the replica is closed", func() bool {
			e.partitions[0].mu.Lock()
			defer e.partitions[0].mu.Unlock()
			_, there := b.store.Log(logID(id, 0))
			return e.partitions[0].closed && !there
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

// Deleting a topic wakes its waiting readers with an error.
func TestDeleteWakesReaders(t *testing.T) {
	b := newBroker(t, nil)
	mustCreate(t, b, TopicSpec{Name: "t"})
	done := make(chan error)
	go func() {
		_, err := b.Read(t.Context(), ReadRequest{Topic: "t", MaxBytes: 1, Wait: time.Minute})
		done <- err
	}()
	for rep := (*partitionEntry)(nil); rep == nil || rep.replica.Load() == nil; { // until the reader has opened it
		_, rep, _ = b.cache.partition("t", 0)
		runtime.Gosched()
	}
	if err := b.DeleteTopic(t.Context(), "t"); err != nil {
		t.Fatal(err)
	}
	if err := <-done; !errors.Is(err, ErrUnknownTopic) {
		t.Errorf("the waiting reader got %v", err)
	}
}
