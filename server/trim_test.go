package server

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/peer/peertest"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/test/wait"
)

// follower is another node that implements only Trimmed and Confirm.
type follower struct {
	forward.Local
	trimmed func(ctx context.Context, start int64) error
	epoch   int32 // the latest leader epoch that it knows
}

func (f *follower) Confirm(_ context.Context, _ plog.ID, epoch int32) error {
	if f.epoch > epoch {
		return &partition.NotLeaderError{Leader: 2, Epoch: f.epoch}
	}
	return nil
}

func (f *follower) Trimmed(ctx context.Context, _ plog.ID, start int64) error {
	return f.trimmed(ctx, start)
}

// connected are peers that can all be asked; there is one of them.
type connected struct{ client *forward.Client }

func (c *connected) Leader(NodeID) *forward.Client { return c.client }

func (*connected) Follow(plog.ID, NodeID, replication.Followed) {}

func (*connected) Unfollow(plog.ID) {}

// connect gives a client of a node that answers as local does.
func connect(t *testing.T, local forward.Local) *connected {
	t.Helper()
	caller := peertest.Connect(t, &forward.Handler{Local: local, Errors: ForwardedErrors()})
	return &connected{&forward.Client{Peer: caller, Errors: ForwardedErrors()}}
}

// What was deleted stays so: no in-sync replica, of which each may lead next, has
// it any more when the deletion is acknowledged.
func TestTrimReachesEveryInSyncReplica(t *testing.T) {
	var mu sync.Mutex
	var starts []int64
	f := &follower{trimmed: func(_ context.Context, start int64) error {
		mu.Lock()
		defer mu.Unlock()
		if starts = append(starts, start); len(starts) == 1 {
			return partition.ErrNotLeader // whatever it is: it is asked again
		}
		return nil
	}}
	b, _ := replicatingBroker(t, 2, connect(t, f), Mutation{})
	ledWith2(t, b)
	if start, err := b.Trim(t.Context(), "t", 0, 2); err != nil || start != 2 {
		t.Fatalf("%d, %v", start, err)
	}
	mu.Lock()
	defer mu.Unlock()
	if len(starts) != 2 || starts[0] != 2 || starts[1] != 2 {
		t.Errorf("the follower was asked for %v", starts)
	}
}

// A follower that can't do it holds the acknowledgement, as one that can't write
// does; out of the in-sync replicas it holds nobody.
func TestTrimWaitsForInSyncReplicasOnly(t *testing.T) {
	hung := &follower{trimmed: func(ctx context.Context, _ int64) error {
		<-ctx.Done()
		return ctx.Err()
	}}
	b, _ := replicatingBroker(t, 2, connect(t, hung), Mutation{})
	id := ledWith2(t, b)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := b.Trim(ctx, "t", 0, 2); err == nil {
		t.Fatal("acknowledged though a replica has the records")
	}
	command(t, b, &meta.FenceBroker{ID: 2})
	wait.Until(t, "node 1 is in sync alone", func() bool { return len(b.cache.TopicByID(id).Partitions[0].State().ISR) == 1 })
	if start, err := b.Trim(t.Context(), "t", 0, 2); err != nil || start != 2 {
		t.Fatalf("%d, %v", start, err)
	}
}

// A node of the released version does not know the question.
func TestTrimWithOlderFollowers(t *testing.T) {
	b, _ := replicatingBroker(t, 2, connect(t, struct{ forward.Local }{}), Mutation{})
	ledWith2(t, b)
	if start, err := b.Trim(t.Context(), "t", 0, 2); err != nil || start != 2 {
		t.Fatalf("%d, %v", start, err)
	}
}

// The controller may add a replica at any time after the leader has proposed it.
func TestTrimReachesAJoiningReplica(t *testing.T) {
	var trimmed atomic.Int64
	b, m := replicatingBroker(t, 2, connect(t, &follower{trimmed: func(_ context.Context, start int64) error {
		trimmed.Store(start)
		return nil
	}}), Mutation{})
	id := ledWithout2(t, b)
	release := make(chan struct{})
	defer close(release)
	m.answers(func(_ int, _ *meta.AlterPartition, apply func() error) error {
		<-release
		return apply()
	})
	proposed := m.count()
	fetches(t, b, id, 2, 3)
	wait.Until(t, "node 2 is proposed", func() bool { return m.count() > proposed })
	if _, err := b.Trim(t.Context(), "t7", 0, 2); err != nil || trimmed.Load() != 2 {
		t.Fatalf("node 2 starts at %d after the trim: %v", trimmed.Load(), err)
	}
}

// A fetch does not tell where the follower's log starts, so a follower can join with trimmed records.
func TestReplicaJoinsWithTheTrimsThatItMissed(t *testing.T) {
	b, _ := replicatingBroker(t, 2, connect(t, struct{ forward.Local }{}), Mutation{})
	id := ledWithout2(t, b)
	if _, err := b.Trim(t.Context(), "t7", 0, 2); err != nil {
		t.Fatal(err)
	}
	fetches(t, b, id, 2, 3)
	wait.Until(t, "node 2 is in sync", func() bool { return len(decided(b, id, 0).ISR) == 2 })
	if trims := decided(b, id, 0).Trims; !slices.Equal(trims, []meta.Trim{{Offset: 2}}) {
		t.Fatalf("the next leader would repeat the trims %v", trims)
	}
}

// The follower that delays the trim leaves the ISR, but only because another node has become the leader.
func TestTrimIsNotAcknowledgedAfterALeaderChange(t *testing.T) {
	asked := make(chan struct{}, 1)
	b, _ := replicatingBroker(t, 3, connect(t, &follower{trimmed: func(context.Context, int64) error {
		wake.Signal(asked)
		return forward.ErrUnreachable
	}}), Mutation{})
	id := ledWith2(t, b)
	done := make(chan error, 1)
	go func() {
		_, err := b.Trim(t.Context(), "t", 0, 2)
		done <- err
	}()
	<-asked
	command(t, b, &meta.ReassignPartition{TopicID: id, Target: []NodeID{3}})
	s := decided(b, id, 0)
	command(t, b, &meta.AlterPartition{
		TopicID: id, Leader: 1, LeaderEpoch: s.LeaderEpoch, PartitionEpoch: s.PartitionEpoch, ISR: []NodeID{1, 2, 3},
	})
	if err := <-done; !errors.Is(err, ErrOutcomeUnknown) {
		t.Fatalf("the trim returned %v, but node %d leads without it", err, decided(b, id, 0).Leader)
	}
}

// A leader that does not know of its successor does not know the ISR either.
func TestReplacedLeaderAcknowledgesNoTrim(t *testing.T) {
	successor := &follower{epoch: 1, trimmed: func(context.Context, int64) error { return nil }}
	b, _ := replicatingBroker(t, 2, connect(t, successor), Mutation{})
	ledWith2(t, b)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := b.Trim(ctx, "t", 0, 2); !errors.Is(err, ErrOutcomeUnknown) {
		t.Fatalf("the trim returned %v", err)
	}
}

// ledWithout2 creates the topic t7 with three records. Node 1 leads, and node 2 is neither in sync nor eligible.
func ledWithout2(t *testing.T, b *Broker) TopicID {
	t.Helper()
	id := TopicID{7}
	ledAlone(t, b, id, 1, 2)
	for range 3 {
		if _, err := appendOne(t, b, "t7", 0, plain("x")); err != nil {
			t.Fatal(err)
		}
	}
	return id
}

// ledWith2 makes a topic that node 1 leads and node 2 follows, with three
// records that both have.
func ledWith2(t *testing.T, b *Broker) TopicID {
	t.Helper()
	id := TopicID{7}
	command(t, b, &meta.CreateTopic{ID: id, Name: "t", Assignments: [][]NodeID{{1, 2}}})
	wait.Until(t, "the topic is there", func() bool { return b.cache.TopicByID(id) != nil })
	for i := range 3 {
		done := make(chan error, 1)
		go func() {
			_, err := appendOne(t, b, "t", 0, plain("x"))
			done <- err
		}()
		wait.Until(t, "the record is acknowledged", func() bool {
			if led, ok := b.Local().Led(plog.ID{Topic: id}); ok && led != nil {
				fetches(t, b, id, 2, min(int64(i+1), led.(interface{ Offsets() partition.Offsets }).Offsets().LogEnd))
			}
			select {
			case err := <-done:
				if err != nil && !errors.Is(err, context.Canceled) {
					t.Fatal(err)
				}
				return true
			default:
				return false
			}
		})
	}
	return id
}
