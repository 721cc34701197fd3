package servertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/test/wait"
)

// serviceCluster has the queue q on the topic t, whose partition p is led by node p+1.
type serviceCluster struct {
	*Cluster
	t *testing.T
	q *queue.Queue
}

func startServiceCluster(t *testing.T, opts ...Option) *serviceCluster {
	c := &serviceCluster{Cluster: StartCluster(t, 3, opts...), t: t}
	c.createTopic("t")
	c.configure(func(s *queue.Settings) { s.Topics, s.Backoff, s.Lock = []string{"t"}, nil, time.Hour })
	wait.Until(t, "all partitions are available", func() bool {
		return !slices.ContainsFunc(c.status().Partitions, func(p queue.PartitionStatus) bool { return p.Unavailable })
	})
	return c
}

func (c *serviceCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *serviceCluster) createTopic(name string) {
	_, err := c.Nodes[0].Broker.CreateTopic(c.t.Context(),
		server.TopicSpec{Name: name, Assignment: [][]server.NodeID{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}})
	c.must(err)
}

func (c *serviceCluster) configure(change func(*queue.Settings)) {
	c.q = catalogMustPut(c.t, c.Nodes[0], "q", change)
}

func (c *serviceCluster) at(node int) *queue.Service { return c.Nodes[node-1].Node().Queues() }
func (c *serviceCluster) status() queue.Status       { return c.at(1).Status(c.t.Context(), c.q)[0] }

func (c *serviceCluster) write(topic string, p int32, records int) {
	c.t.Helper()
	for range records {
		call(c.t, c.Nodes[0], fmt.Sprintf("POST /v1/topics/%s/records?partition=%d", topic, p), "job").want(c.t, 201)
	}
}

func (c *serviceCluster) receive(node int, r queue.ReceiveRequest) []queue.Received {
	c.t.Helper()
	records, acks, err := c.at(node).Receive(c.t.Context(), c.q, r)
	c.must(errors.Join(append(acks, err)...))
	return records
}

func serviceAcks(action queue.Action, records ...queue.Received) (acks []queue.ReceiptAck) {
	for _, r := range records {
		acks = append(acks, queue.ReceiptAck{Receipt: r.Receipt, Outcome: queue.Outcome{Action: action}})
	}
	return acks
}

func (c *serviceCluster) ack(node int, action queue.Action, records ...queue.Received) error {
	return errors.Join(c.at(node).Ack(c.t.Context(), c.q, serviceAcks(action, records...))...)
}

// expect checks records against a sorted list of topic/partition@offset.
func (c *serviceCluster) expect(records []queue.Received, want string) {
	c.t.Helper()
	var got []string
	for _, r := range records {
		got = append(got, fmt.Sprintf("%s/%d@%d", r.Topic, r.Partition, r.Offset))
	}
	if slices.Sort(got); strings.Join(got, " ") != want {
		c.t.Fatalf("received %v, want %s", got, want)
	}
}

// poll starts a long poll. The result waits for it to end.
func (c *serviceCluster) poll(ctx context.Context, node int) (result func() ([]queue.Received, error)) {
	var records []queue.Received
	var err error
	var running sync.WaitGroup
	service, q := c.at(node), c.q
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	running.Go(func() {
		records, _, err = service.Receive(ctx, q, queue.ReceiveRequest{MaxRecords: 1, Wait: time.Hour})
	})
	c.receive(node, queue.ReceiveRequest{Wait: 100 * time.Millisecond}) // most likely, the poll waits by now
	return func() ([]queue.Received, error) {
		defer cancel()
		running.Wait()
		return records, err
	}
}

func (c *serviceCluster) expectPolled(node int, cause func(), want string) {
	c.t.Helper()
	result := c.poll(c.t.Context(), node)
	cause()
	records, err := result()
	c.must(err)
	c.expect(records, want)
	c.must(c.ack(1, queue.Accept, records...))
}

func TestQueueAtAnyNode(t *testing.T) {
	parallel(t)
	c := startServiceCluster(t)
	for node := 1; node <= 3; node++ {
		for p := range int32(3) {
			c.write("t", p, 1)
			records := c.receive(node, queue.ReceiveRequest{})
			c.expect(records, fmt.Sprintf("t/%d@%d", p, node-1))
			c.must(c.ack(node%3+1, queue.Accept, records...))
			c.must(c.ack(node, queue.Accept, records...))
			c.expect(c.receive(node, queue.ReceiveRequest{}), "")
		}
	}

	// A backlog in one partition does not delay the others.
	c.write("t", 0, 12)
	c.write("t", 1, 4)
	c.write("t", 2, 4)
	var records []queue.Received
	served := map[int32]int{}
	for range 12 {
		records = c.receive(1, queue.ReceiveRequest{Acks: serviceAcks(queue.Accept, records...)})
		served[records[0].Partition]++
	}
	if min(served[0], served[1], served[2]) < 2 {
		t.Errorf("records by partition: %v", served)
	}

	c.write("t", 2, 1)
	records = c.receive(2, queue.ReceiveRequest{Acks: serviceAcks(queue.Accept, records...), MaxRecords: 100})
	if got := c.status().Counts; len(records) != 9 || got.Locked != 9 || got.Waiting != 0 {
		t.Fatalf("received %d records; counts %+v", len(records), got)
	}
	c.must(c.ack(2, queue.Reject, records...))
	if n, err := c.at(3).Redrive(t.Context(), c.q); n != 9 || err != nil {
		t.Fatalf("redrove %d records: %v", n, err)
	}

	// Records of different partitions are not combined on their last attempt.
	c.must(c.ack(1, queue.Accept, c.receive(1, queue.ReceiveRequest{MaxRecords: 100})...))
	c.configure(func(s *queue.Settings) { s.MaxDeliveries = 2 })
	for p := range int32(3) {
		c.write("t", p, 1)
	}
	c.must(c.ack(1, queue.Release, c.receive(3, queue.ReceiveRequest{MaxRecords: 100})...))
	for range 3 {
		if records := c.receive(1, queue.ReceiveRequest{MaxRecords: 100, Wait: time.Minute}); len(records) != 1 || records[0].Count != 2 {
			t.Fatalf("last attempt: %+v", records)
		}
	}
}

//test:race
func TestQueueLongPolls(t *testing.T) {
	parallel(t)
	c := startServiceCluster(t)
	ctx := t.Context()
	c.expectPolled(1, func() { c.write("t", 0, 1) }, "t/0@0")
	c.expectPolled(1, func() { c.write("t", 2, 1) }, "t/2@0")
	c.expectPolled(2, func() {
		_, err := c.Nodes[0].Broker.AddPartitions(ctx, "t", server.Growth{Total: 4})
		c.must(err)
		c.write("t", 3, 1)
	}, "t/3@0")

	c.configure(func(s *queue.Settings) { s.Paused = true })
	c.write("t", 1, 1)
	c.expectPolled(3, func() { c.configure(func(s *queue.Settings) { s.Paused = false }) }, "t/1@0")

	// The caller has not checked permissions for a topic that is added during the wait.
	c.createTopic("u")
	c.write("u", 1, 1)
	c.expectPolled(1, func() { c.configure(catalogTopics("t", "u", "v")) }, "")
	c.expect(c.receive(1, queue.ReceiveRequest{}), "u/1@0")
	c.expectPolled(3, func() { c.createTopic("v"); c.write("v", 0, 1) }, "v/0@0")

	// Each record wakes a worker, and the others lock nothing.
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	received := make(chan queue.Received, 300)
	var workers sync.WaitGroup
	for i := range cap(received) {
		workers.Go(func() {
			records, _, _ := c.at(i%3+1).Receive(waiting, c.q, queue.ReceiveRequest{Wait: time.Hour})
			for _, r := range records {
				received <- r
			}
		})
	}
	for p := range int32(3) {
		c.write("t", p, 20)
	}
	wait.Until(t, "all records are received", func() bool { return len(received) == 60 })
	cancel()
	workers.Wait()
	c.write("t", 1, 1)
	records := c.receive(1, queue.ReceiveRequest{Wait: time.Minute})
	if c.expect(records, "t/1@21"); records[0].Count != 1 {
		t.Errorf("a canceled request used up a delivery: %+v", records)
	}

	result := c.poll(ctx, 2)
	c.Nodes[1].Broker.Drain()
	if records, err := result(); len(records) > 0 || err != nil {
		t.Errorf("at a node that shuts down: %v, %v", records, err)
	}
	result = c.poll(ctx, 3)
	c.must(c.at(1).Delete(ctx, "q"))
	if _, err := result(); !errors.Is(err, queue.ErrUnknownQueue) {
		t.Errorf("after the queue was deleted: %v", err)
	}
}

func TestQueueFollowsItsPartitions(t *testing.T) {
	parallel(t)
	c := startServiceCluster(t)
	ctx := t.Context()
	c.expectPolled(1, func() {
		_, err := c.Nodes[0].Broker.Reassign(ctx, "t", 0, []server.NodeID{2, 3})
		c.must(err)
		wait.Until(t, "the partition has moved", func() bool {
			p, _ := c.Nodes[0].Broker.PartitionState("t", 0)
			return len(p.Replicas) == 2 && p.Leader != 1
		})
		c.write("t", 0, 1)
	}, "t/0@0")

	c.write("t", 1, 1)
	ofDeletedTopic := c.receive(1, queue.ReceiveRequest{})
	c.must(c.Nodes[0].Broker.DeleteTopic(ctx, "t"))
	c.createTopic("t")
	c.write("t", 1, 1)
	if err := c.ack(3, queue.Accept, ofDeletedTopic...); !errors.Is(err, queue.ErrLockExpired) {
		t.Errorf("a receipt of a deleted topic: %v", err)
	}
	ofDeletedQueue := c.receive(3, queue.ReceiveRequest{})
	c.expect(ofDeletedQueue, "t/1@0")
	c.must(c.at(2).Delete(ctx, "q"))
	c.configure(func(s *queue.Settings) { s.Topics, s.Lock = []string{"t"}, time.Hour })
	if err := c.ack(3, queue.Accept, ofDeletedQueue...); !errors.Is(err, queue.ErrInvalidReceipt) {
		t.Errorf("a receipt of a deleted queue: %v", err)
	}
	records := c.receive(1, queue.ReceiveRequest{Wait: time.Minute})
	c.expect(records, "t/1@0")
	c.must(c.ack(1, queue.Accept, records...))

	// After a crash, an accept reaches the new leader, and the record is not delivered again.
	c.write("t", 2, 1)
	accepted := c.receive(1, queue.ReceiveRequest{Wait: time.Minute})
	c.Nodes[2].Kill()
	wait.UntilState(t, "the accept is confirmed", func() (bool, any) {
		err := c.ack(1, queue.Accept, accepted...)
		return err == nil, err
	})
	c.expectPolled(2, func() { c.write("t", 2, 1) }, "t/2@1")
}

func TestQueueWithHungNode(t *testing.T) {
	parallel(t)
	c := startServiceCluster(t, WithNetwork(new(Network)))
	c.write("t", 2, 1)
	c.expect(c.receive(1, queue.ReceiveRequest{}), "t/2@0")
	c.write("t", 0, 2)
	c.write("t", 1, 2)
	defer c.Nodes[2].Pause()()
	// The hung node may also store the state of other partitions, so any record can be repeated.
	seen := map[[2]int64]bool{}
	wait.UntilState(t, "all records are delivered, the locked one by its new leader", func() (bool, any) {
		for _, r := range c.receive(1, queue.ReceiveRequest{Wait: time.Second}) {
			seen[[2]int64{int64(r.Partition), r.Offset}] = true
		}
		return len(seen) == 5, seen
	})
}

func TestQueueWithOfflinePartitions(t *testing.T) {
	parallel(t)
	c := startServiceCluster(t)
	_, err := c.Nodes[0].Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "single", Assignment: [][]server.NodeID{{3}}})
	c.must(err)
	offline := catalogMustPut(t, c.Nodes[0], "offline", catalogTopics("single"))
	c.configure(catalogTopics("single", "t"))
	c.Nodes[2].Kill()

	var failing sync.WaitGroup
	defer failing.Wait()
	failing.Go(func() {
		if _, _, err := c.at(2).Receive(t.Context(), offline, queue.ReceiveRequest{}); !errors.Is(err, server.ErrNoLeader) {
			t.Errorf("a queue without an available partition: %v", err)
		}
	})
	c.write("t", 0, 1)
	c.expect(c.receive(2, queue.ReceiveRequest{Wait: time.Minute}), "t/0@0")
	if p := c.status().Partitions; !p[0].Unavailable || p[1].Unavailable {
		t.Errorf("partitions: %+v", p)
	}
	if _, _, err := c.at(2).Receive(t.Context(), c.q, queue.ReceiveRequest{}); !errors.Is(err, server.ErrNoLeader) {
		t.Errorf("a queue whose available partitions are empty: %v", err)
	}
}
