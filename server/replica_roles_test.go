package server

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/test/wait"
)

// recordingPeers records the calls of Follow and Unfollow.
type recordingPeers struct {
	stubPeers
	ended atomic.Int32 // calls of Unfollow
	mu    sync.Mutex
	last  replication.Followed
}

func (c *recordingPeers) Unfollow(plog.ID) { c.ended.Add(1) }

func (c *recordingPeers) Follow(id plog.ID, leader NodeID, f replication.Followed) {
	c.mu.Lock()
	c.last = f
	c.mu.Unlock()
	c.stubPeers.Follow(id, leader, f)
}

// alive returns an error unless the log of the last followed replica is writable.
func (c *recordingPeers) alive(t *testing.T, epoch int32) error {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last.Reset(t.Context(), epoch, 5)
}

// moved is the partition that tests move off node 1 and back.
const moved = 1

// followsNode2 creates a topic with one partition that node 2 leads and node 1 follows.
func followsNode2(t *testing.T, b *Broker, peers *recordingPeers, id TopicID) (epoch int32) {
	t.Helper()
	command(t, b, &meta.CreateTopic{ID: id, Name: "t", Assignments: [][]NodeID{{2, 3, 4}, {2, 1, 3}}})
	wait.Until(t, "the replica follows", func() bool { return peers.follows.Load() == 1 })
	return decided(b, id, moved).LeaderEpoch
}

// assign reassigns the partition. That completes immediately, because no replica has to catch up.
func assign(t *testing.T, b *Broker, id TopicID, target ...NodeID) {
	t.Helper()
	command(t, b, &meta.ReassignPartition{TopicID: id, Partition: moved, Target: target})
}

// A replica is moved off node 1 and back. Node 1 sees this late, when the leader may already
// rely on its log again, so it keeps the log.
func TestReplicaThatIsAssignedAgainIsKept(t *testing.T) {
	for _, c := range []struct {
		name     string
		mutation Mutation
		kept     bool
	}{
		{"as it is", Mutation{}, true},
		{"what is shown counts", Mutation{OldAssignment: true}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			peers, id := &recordingPeers{}, TopicID{7}
			b, m := replicatingBroker(t, 4, peers, c.mutation)
			followsNode2(t, b, peers, id)
			log, ok := b.store.Log(plog.ID{Topic: id, Partition: moved})
			if !ok {
				t.Fatal("there is no log")
			}
			var late []func()
			m.soleMeta.mu.Lock()
			applied := m.soleMeta.applied
			m.soleMeta.applied = func(index uint64, events []meta.Event) {
				late = append(late, func() { applied(index, events) })
			}
			m.soleMeta.mu.Unlock()
			for _, target := range [][]NodeID{{2, 3}, {2, 1, 3}} {
				if _, err := m.soleMeta.Propose(t.Context(), &meta.ReassignPartition{TopicID: id, Partition: moved, Target: target}); err != nil {
					t.Fatal(err)
				}
			}
			ended := peers.ended.Load()
			late[0]()
			wait.Until(t, "node 1 sees that it has no replica", func() bool { return peers.ended.Load() > ended })
			if !c.kept {
				wait.Until(t, "the log goes", func() bool { _, ok := b.store.Log(plog.ID{Topic: id, Partition: moved}); return !ok })
			}
			for _, f := range late[1:] {
				f()
			}
			wait.Until(t, "it follows again", func() bool { return peers.follows.Load() == 2 })
			if now, _ := b.store.Log(plog.ID{Topic: id, Partition: moved}); (now == log) != c.kept {
				t.Fatalf("the log was kept: %v, want %v", now == log, c.kept)
			}
		})
	}
}

// A replica that is assigned again and requested while its log is being deleted gets a new log.
func TestReplicaComesBackAlive(t *testing.T) {
	peers, id := &recordingPeers{}, TopicID{7}
	b, _ := replicatingBroker(t, 4, peers, Mutation{})
	epoch := followsNode2(t, b, peers, id)
	e := b.cache.topicByID(id)
	part := e.partitions[moved]
	var back sync.Once
	cancel := part.replica.Load().Watch(func() {
		if part.replica.Load() != nil {
			return // it does not close yet
		}
		back.Do(func() {
			assign(t, b, id, 2, 1, 3)
			for deadline := time.Now().Add(10 * time.Second); !b.assigned(part.state.Load()); time.Sleep(time.Millisecond) {
				if time.Now().After(deadline) {
					t.Error("it is never assigned again")
					return
				}
			}
			_, _ = b.replicaOf(e, part) // may be refused
		})
	})
	defer cancel()
	assign(t, b, id, 2, 3)
	wait.Until(t, "it follows again", func() bool { return peers.follows.Load() == 2 })
	if err := peers.alive(t, epoch); err != nil {
		t.Fatal("what it follows with is dead: ", err)
	}
	if !slices.Contains(decided(b, id, moved).Replicas, 1) {
		t.Fatal("it is not assigned")
	}
}
