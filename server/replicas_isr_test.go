package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/test/wait"
)

// scriptedISRMeta lets a test decide the outcome of each ISR change.
type scriptedISRMeta struct {
	*soleMeta
	mu     sync.Mutex
	asked  []*meta.AlterPartition
	answer func(nth int, c *meta.AlterPartition, apply func() error) error // nil: applies all
}

func (m *scriptedISRMeta) Propose(ctx context.Context, c meta.Command) (meta.Result, error) {
	a, ok := c.(*meta.AlterPartition)
	if !ok {
		return m.soleMeta.Propose(ctx, c)
	}
	m.mu.Lock()
	nth, answer := len(m.asked), m.answer
	m.asked = append(m.asked, a)
	m.mu.Unlock()
	if answer == nil {
		return m.soleMeta.Propose(ctx, c)
	}
	var r meta.Result
	err := answer(nth, a, func() (err error) {
		r, err = m.soleMeta.Propose(ctx, c)
		return errors.Join(err, r.Err())
	})
	return r, err
}

func (m *scriptedISRMeta) answers(f func(nth int, c *meta.AlterPartition, apply func() error) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.answer = f
}

func (m *scriptedISRMeta) count() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.asked)
}

// replicatingBroker starts node 1 of a cluster. The nodes from 2 to nodes are only registered;
// the test acts for them.
func replicatingBroker(t *testing.T, nodes NodeID, peers Peers, mutation Mutation) (*Broker, *scriptedISRMeta) {
	t.Helper()
	m := &scriptedISRMeta{}
	b := startBroker(t, func(o *Options) { o.Mutation = mutation }, peers, func(sole *soleMeta) Metadata { m.soleMeta = sole; return m })
	for id := NodeID(2); id <= nodes; id++ {
		command(t, b, &meta.RegisterBroker{ID: id, Incarnation: meta.ID{byte(id)}, Directory: meta.ID{byte(id)}, Peer: "p"})
	}
	return b, m
}

// ledAlone creates a topic with one partition whose ISR is only its leader, node 1. The other
// replicas have just been unfenced.
func ledAlone(t *testing.T, b *Broker, id TopicID, replicas ...NodeID) {
	t.Helper()
	command(t, b, &meta.CreateTopic{
		ID: id, Name: fmt.Sprintf("t%d", id[0]), Assignments: [][]NodeID{replicas},
		Configs: map[string]string{"min.insync.replicas": "1"},
	})
	for _, n := range replicas[1:] {
		command(t, b, &meta.FenceBroker{ID: n})
		command(t, b, &meta.UnfenceBroker{ID: n})
	}
	wait.Until(t, "node 1 leads alone", func() bool {
		e := b.cache.TopicByID(id)
		return e != nil && slices.Equal(e.Partitions[0].State().ISR, []NodeID{1})
	})
}

// decided returns a partition's state in the metadata.
func decided(b *Broker, id TopicID, number int32) (p meta.Partition) {
	b.meta.View(func(img *meta.Image) {
		topic, _ := img.TopicByID(id)
		p = topic.Partitions[number]
	})
	return p
}

// fetches simulates the fetch of a follower that has synced everything up to end.
func fetches(t *testing.T, b *Broker, id TopicID, node NodeID, end int64) {
	t.Helper()
	var epoch uint64
	b.meta.View(func(img *meta.Image) { n, _ := img.Broker(node); epoch = n.Epoch })
	led, ok := b.Local().Led(plog.ID{Topic: id})
	if !ok {
		t.Fatal("node 1 does not lead")
	}
	last := int32(-1)
	if end > 0 {
		last = 0
	}
	_, err := led.Fetched(partition.Fetch{
		Node: node, BrokerEpoch: epoch, LeaderEpoch: decided(b, id, 0).LeaderEpoch, Offset: end, Flushed: end,
		Life: led.Life(int32(node)),
	}, last)
	if err != nil {
		t.Fatal(err)
	}
}

// A proposal to add a replica to the ISR gets no response, and retries reach no controller.
// The first may still be applied and the replica elected, so no write is acknowledged without
// it.
func TestUnansweredChangeOfISRCounts(t *testing.T) {
	for _, c := range []struct {
		name     string
		mutation Mutation
		acked    bool
	}{
		{name: "as it is"},
		{"an unknown outcome taken for a no", Mutation{Partition: partition.Mutation{DoubtIsNo: true}}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			b, m := replicatingBroker(t, 2, nil, c.mutation)
			id := TopicID{7}
			ledAlone(t, b, id, 1, 2)
			m.answers(func(nth int, _ *meta.AlterPartition, _ func() error) error {
				if nth == 0 {
					return fmt.Errorf("propose: %w", raft.ErrOutcomeUnknown)
				}
				return fmt.Errorf("propose: %w", raft.ErrNoController)
			})
			fetches(t, b, id, 2, 0)
			wait.Until(t, "the third attempt", func() bool { return m.count() >= 3 })
			p, err := b.BeginRecord(t.Context(), "t7", 0, plain("precious"))
			if err != nil {
				t.Fatal(err)
			}
			wait.Until(t, "it is synced here", func() bool {
				log, ok := b.store.Log(plog.ID{Topic: id})
				return ok && log.FlushedOffset() == 1
			})
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			if _, err := p.Wait(ctx); (err == nil) != c.acked {
				t.Fatalf("acknowledged: %v, want %v", err, c.acked)
			}
			if c.acked {
				return
			}
			// The controller is back. The replica can no longer join, and the leader continues without it
			// once that is certain.
			command(t, b, &meta.FenceBroker{ID: 2})
			m.answers(nil)
			if _, err := p.Wait(t.Context()); err != nil {
				t.Fatal(err)
			}
			if r, err := m.soleMeta.Propose(t.Context(), m.asked[0]); err != nil || r.Code == 0 {
				t.Fatalf("the first request can still be applied: %+v %v", r, err)
			}
		})
	}
}

// An ISR change is applied, but its response is lost. The next change becomes due before the
// retry, and is proposed instead of the old one.
func TestNextChangeOfISRIsAskedFor(t *testing.T) {
	b, m := replicatingBroker(t, 3, nil, Mutation{})
	id, other := TopicID{7}, TopicID{8}
	ledAlone(t, b, id, 1, 2, 3)
	ledAlone(t, b, other, 1, 2, 3)
	busy, release := make(chan struct{}), make(chan struct{})
	var once sync.Once
	m.answers(func(nth int, c *meta.AlterPartition, apply func() error) error {
		if nth == 0 {
			return errors.Join(apply(), raft.ErrOutcomeUnknown)
		}
		if c.TopicID == other { // changes that become due meanwhile are queued
			once.Do(func() { close(busy) })
			<-release
		}
		return apply()
	})
	fetches(t, b, id, 2, 0)
	wait.Until(t, "node 2 is in sync", func() bool {
		return slices.Equal(b.cache.TopicByID(id).Partitions[0].State().ISR, []NodeID{1, 2})
	})
	fetches(t, b, other, 2, 0)
	<-busy
	fetches(t, b, id, 3, 0)
	time.Sleep(2 * metalog.ProposalRetryDelay) // the retry of the old one is due, too
	close(release)
	wait.Until(t, "node 3 is in sync", func() bool { return slices.Equal(decided(b, id, 0).ISR, []NodeID{1, 2, 3}) })
}

// A replica with a corrupt log leaves the ISR and starts over. The leader does not add it
// again based on its earlier progress.
func TestReplicaThatLeftIsNotTakenBackUnheard(t *testing.T) {
	for _, c := range []struct {
		name     string
		mutation Mutation
		back     bool
	}{
		{name: "as it is"},
		{"old progress counts", Mutation{Partition: partition.Mutation{OldProgress: true}}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			b, _ := replicatingBroker(t, 2, nil, c.mutation)
			id := TopicID{7}
			command(t, b, &meta.CreateTopic{
				ID: id, Name: "t", Assignments: [][]NodeID{{1, 2}}, Configs: map[string]string{"min.insync.replicas": "1"},
			})
			wait.Until(t, "node 1 leads", func() bool { e := b.cache.TopicByID(id); return e != nil && len(e.Led) == 1 })
			p, err := b.BeginRecord(t.Context(), "t", 0, plain("precious"))
			if err != nil {
				t.Fatal(err)
			}
			wait.Until(t, "it is synced here", func() bool {
				log, ok := b.store.Log(plog.ID{Topic: id})
				return ok && log.FlushedOffset() == 1
			})
			fetches(t, b, id, 2, 1)
			if _, err := p.Wait(t.Context()); err != nil {
				t.Fatal(err)
			}
			command(t, b, &meta.LeaveISR{TopicID: id, Broker: 2})
			r := b.cache.TopicByID(id).Partitions[0].Replica()
			wait.Until(t, "the leader knows", func() bool { return slices.Equal(r.ISR(), []NodeID{1}) })
			r.Tick()
			if asked := r.PendingISR() != nil; asked != c.back {
				t.Fatalf("the leader asks for it: %v", asked)
			}
			if !c.back {
				fetches(t, b, id, 2, 1)
				wait.Until(t, "it is back", func() bool { return len(decided(b, id, 0).ISR) == 2 })
			}
		})
	}
}
