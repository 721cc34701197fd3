package servertest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

func (c *serviceCluster) awaitPartition(topic string, p int32, what string, ok func(server.PartitionInfo) bool) {
	c.t.Helper()
	wait.UntilState(c.t, what, func() (bool, any) {
		s, err := c.Nodes[0].Broker.PartitionState(topic, p)
		return err == nil && ok(s), s
	})
}

func TestQueueDeliversOffsetsThatAnUncleanElectionReuses(t *testing.T) {
	parallel(t)
	c := &serviceCluster{Cluster: StartCluster(t, 3), t: t}
	front, leader, lagging := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	_, err := front.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "t", Assignment: [][]server.NodeID{{2, 3}}})
	c.must(err)
	c.configure(catalogTopics("t"))
	receive := func(want string) []queue.Received {
		t.Helper()
		wait.Until(t, "the partition is available", func() bool { return !c.status().Partitions[0].Unavailable })
		records := c.receive(1, queue.ReceiveRequest{MaxRecords: 10, Wait: 20 * time.Second})
		c.expect(records, want)
		return records
	}
	accept := func(records ...queue.Received) (err error) {
		wait.Until(t, "the accept has a result", func() bool {
			err = c.ack(1, queue.Accept, records...)
			return err == nil || errors.Is(err, queue.ErrLockExpired)
		})
		return err
	}
	c.write("t", 0, 1)
	kept := receive("t/0@0")
	c.must(accept(kept...))

	lagging.Kill()
	c.awaitPartition("t", 0, "node 3 leaves the ISR", func(s server.PartitionInfo) bool { return len(s.ISR) == 1 })
	c.write("t", 0, 2)
	lost := receive("t/0@1 t/0@2")
	c.must(accept(lost[0]))
	leader.Kill()
	c.must(lagging.tryStart())
	wait.Until(t, "node 3 is elected", func() bool { return front.Broker.ElectUnclean(t.Context(), "t", 0, 3) == nil })
	c.write("t", 0, 3) // most likely before the next sweep loads the state

	if err := accept(lost[1]); err == nil {
		t.Error("the receipt of a lost record accepted the new record at its offset")
	}
	c.must(accept(kept...))
	receive("t/0@1 t/0@2 t/0@3")
}

func TestQueueWakesWatchersForDueRecordsThatARequestLeaves(t *testing.T) {
	parallel(t)
	clock, advance := ledClock()
	q := newLedQueue(t, Start(t, clock), func(s *queue.Settings) { s.Lock = time.Hour })
	q.writeBatch(record.CodecNone, 2)
	q.must(q.ack(queue.Outcome{Action: queue.Release, Delay: 10 * time.Minute}, q.receive(0, 1)...))
	q.n.Restart() // so that the next delivery confirms the leadership
	q.expect(queue.Counts{Delayed: 2})
	var woken atomic.Bool
	cancel, err := q.leader().Watch(t.Context(), q.id, func() { woken.Store(true) })
	q.must(err)
	defer cancel()

	advance(10 * time.Minute)
	_, err = q.leader().Acquire(t.Context(), q.id, queue.AcquireRequest{MaxRecords: 1})
	q.must(err)
	wait.Until(t, "the watcher wakes", woken.Load)
}

// startWithRemoteDeadLetters puts topic "t" on node 1, and the dead letters of its queue on node 3.
func startWithRemoteDeadLetters(t *testing.T) *serviceCluster {
	c := &serviceCluster{Cluster: StartCluster(t, 3, WithNetwork(new(Network))), t: t}
	for name, node := range map[string]server.NodeID{"t": 1, "q.dead": 3} {
		_, err := c.Nodes[0].Broker.CreateTopic(t.Context(), server.TopicSpec{Name: name, Assignment: [][]server.NodeID{{node}}})
		c.must(err)
	}
	c.configure(catalogTopics("t"))
	return c
}

func TestQueueGivesRecordsBackWhileAcknowledgementsHang(t *testing.T) {
	parallel(t)
	c := startWithRemoteDeadLetters(t)
	c.write("t", 0, 2)
	rejects := serviceAcks(queue.Reject, c.receive(1, queue.ReceiveRequest{Wait: time.Minute, Lock: time.Hour})...)

	ctx, cancel := context.WithCancel(t.Context())
	var receiving sync.WaitGroup
	defer receiving.Wait()
	defer cancel()
	defer c.Nodes[2].Pause()()
	receiving.Go(func() {
		_, _, _ = c.at(1).Receive(ctx, c.q, queue.ReceiveRequest{Acks: rejects, Lock: 3 * time.Second})
	})
	var totals queue.Totals
	wait.Until(t, "the second record is unlocked", func() bool {
		totals = c.at(1).Leader().Totals("q")
		return totals.Released+totals.LocksExpired > 0
	})
	if totals.LocksExpired > 0 {
		t.Errorf("the record used up a delivery: %+v", totals)
	}
}

func TestQueueDoesNotHoldRecordsWhileAReplicaHangs(t *testing.T) {
	parallel(t)
	c := startServiceCluster(t, WithNetwork(new(Network)))
	c.write("t", 0, 1)
	topic, err := c.Nodes[0].Broker.Topic("t")
	c.must(err)
	defer c.Nodes[2].Pause()()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = c.at(1).Leader().Acquire(ctx, queue.Partition{Queue: "q", TopicID: topic.ID},
		queue.AcquireRequest{MaxRecords: 1, HoldsRecords: true})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("the call waited for the replica: %v", err)
	}
}

// Kafka producers can write far more headers than HTTP allows.
func TestQueueForwardsADeadLetterWithManyHeaders(t *testing.T) {
	parallel(t)
	c := startWithRemoteDeadLetters(t)
	r := partition.RecordAppend{
		Headers: make([]record.HeaderKV, record.HardMaxHeaders), Timestamp: -1, Acks: partition.AcksAll, Cond: partition.NoConditions,
	}
	c.write("t", 0, 1) // waits for the leader
	_, err := c.Nodes[0].Broker.BeginRecord(t.Context(), "t", 0, r)
	c.must(err)
	for range 2 {
		c.must(c.ack(2, queue.Reject, c.receive(2, queue.ReceiveRequest{Wait: time.Minute})...))
	}
	wait.UntilState(t, "both records are dead", func() (bool, any) {
		status := c.status().Partitions[0]
		return status.Dead == 2, status
	})
}

func TestQueueCountsRecordsThatExpireBeforeItsFirstRead(t *testing.T) {
	parallel(t)
	c := &serviceCluster{Cluster: StartCluster(t, 1), t: t}
	writeAndTrim := func(topic string) {
		c.write(topic, 0, 3)
		_, err := c.Nodes[0].Broker.Trim(t.Context(), topic, 0, 2)
		c.must(err)
	}
	writeAndTrim("earlier") // these records never belong to the queue
	c.configure(catalogTopics("earlier", "later"))
	c.expect(c.receive(1, queue.ReceiveRequest{Wait: time.Minute}), "earlier/0@2")
	writeAndTrim("later")
	c.expect(c.receive(1, queue.ReceiveRequest{Wait: time.Minute}), "later/0@2")
	if got := c.status().Partitions; got[0].Expired != 0 || got[1].Expired != 2 {
		t.Errorf("%+v, want 0 and 2 expired records", got)
	}
}
