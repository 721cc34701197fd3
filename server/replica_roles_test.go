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

// copying are peers that note what is copied.
type copying struct {
	lonely
	ended atomic.Int32 // followings
	mu    sync.Mutex
	last  replication.Followed
}

func (c *copying) Unfollow(plog.ID) { c.ended.Add(1) }

func (c *copying) Follow(id plog.ID, leader NodeID, f replication.Followed) {
	c.mu.Lock()
	c.last = f
	c.mu.Unlock()
	c.lonely.Follow(id, leader, f)
}

// alive tells whether the replica that is copied into has a log that can be
// written.
func (c *copying) alive(t *testing.T, epoch int32) error {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last.Reset(t.Context(), epoch, 5)
}

// moved is the partition that tests take from node 1 and give back. (Changes of
// the first one have the whole topic looked at again.)
const moved = 1

// followsNode2 makes a topic of which node 1 follows one partition that node 2
// leads.
func followsNode2(t *testing.T, b *Broker, peers *copying, id TopicID) (epoch int32) {
	t.Helper()
	command(t, b, &meta.CreateTopic{ID: id, Name: "t", Assignments: [][]NodeID{{2, 3, 4}, {2, 1, 3}}})
	wait.Until(t, "the replica follows", func() bool { return peers.follows.Load() == 1 })
	return decided(b, id, moved).LeaderEpoch
}

// assign gives a partition to others, at once: no replica has to be copied.
func assign(t *testing.T, b *Broker, id TopicID, target ...NodeID) {
	t.Helper()
	command(t, b, &meta.ReassignPartition{TopicID: id, Partition: moved, Target: target})
}

// A replica is taken from node 1 and given back. Node 1 learns of it late, when
// the leader may count on its log again already: it keeps it.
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
			peers, id := &copying{}, TopicID{7}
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

// A replica is assigned again, and asked for, while its log is being deleted: it
// comes back with another log, not with the one that goes.
func TestReplicaComesBackAlive(t *testing.T) {
	peers, id := &copying{}, TopicID{7}
	b, _ := replicatingBroker(t, 4, peers, Mutation{})
	epoch := followsNode2(t, b, peers, id)
	e := b.dir.id(id)
	part := e.parts[moved]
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
