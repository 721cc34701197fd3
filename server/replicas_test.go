package server

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/test/wait"
)

// An unused partition costs little memory, and no metadata command or log of its own.
func TestManyPartitions(t *testing.T) {
	b := newBroker(t, nil)
	before, applied := heap(), b.meta.Status().Applied
	mustCreate(t, b, TopicSpec{Name: "big", Partitions: 10_000})
	each := (heap() - before) / 10_000
	t.Logf("%d bytes of heap for each partition", each)
	if each > 1500 {
		t.Errorf("an unused partition costs %d bytes", each)
	}
	if commands, logs := b.meta.Status().Applied-applied, len(b.store.IDs()); commands != 1 || logs != 0 {
		t.Errorf("creation took %d metadata commands and %d logs, want 1 and 0", commands, logs)
	}
	if _, err := b.CreateTopic(t.Context(), TopicSpec{Name: "u", Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	runtime.KeepAlive(b)
}

func heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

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
	e := b.cache.TopicByID(id)
	part := e.Partitions[moved]
	var back sync.Once
	cancel := part.Replica().Watch(func() {
		if part.Replica() != nil {
			return // it does not close yet
		}
		back.Do(func() {
			assign(t, b, id, 2, 1, 3)
			for deadline := time.Now().Add(10 * time.Second); !b.replicas.Assigned(part.State()); time.Sleep(time.Millisecond) {
				if time.Now().After(deadline) {
					t.Error("it is never assigned again")
					return
				}
			}
			_, _ = b.replicas.Open(e, part) // may be refused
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
	sole, restarted := b.meta.Metadata.(*soleMeta), New(b.o)
	if err := b.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	sole.applied = restarted.Applied
	if err := errors.Join(restarted.Start(t.Context(), sole, b.store), restarted.Close(t.Context())); err != nil {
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
		if _, err := b.meta.Propose(b.ctx, &meta.DeleteTopic{ID: id}); err != nil {
			t.Error(err)
		}
		wait.Until(t, "the replica is closed and its log is deleted", func() bool {
			_, there := b.store.Log(domain.LogID(id, 0))
			return !there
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
	for rep := (*hosted.PartitionEntry)(nil); rep == nil || rep.Replica() == nil; { // until the reader has opened it
		_, rep, _ = b.cache.Partition("t", 0)
		runtime.Gosched()
	}
	if err := b.DeleteTopic(t.Context(), "t"); err != nil {
		t.Fatal(err)
	}
	if err := <-done; !errors.Is(err, ErrUnknownTopic) {
		t.Errorf("the waiting reader got %v", err)
	}
}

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
