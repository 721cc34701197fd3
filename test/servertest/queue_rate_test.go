package servertest

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/wait"
)

func limitedTo(deliveries int, period time.Duration) func(*queue.Settings) {
	return func(s *queue.Settings) { s.RateLimit = &queue.RateLimit{Deliveries: deliveries, Period: period} }
}

//test:race
func TestQueueRateLimitOnOneNode(t *testing.T) {
	parallel(t)
	clock, advance := ledClock()
	n := Start(t, clock)
	q := newLedQueue(t, n, limitedTo(1, time.Minute))
	q.receive() // an empty queue uses no permit
	for range 4 {
		produce(t, n, "jobs", "job")
	}
	q.must(q.ack(queue.Outcome{Action: queue.Release}, q.receive(0)...))
	advance(30 * time.Second)
	q.receive() // a retry needs one
	advance(time.Hour)
	q.must(q.ack(queue.Outcome{Action: queue.Accept}, q.receive(0)...)) // a tenth of one delivery is one
	q.receive()
	q.configure(func(s *queue.Settings) { s.RateLimit = nil })
	q.receive(1, 2, 3)
}

func TestQueueRateLimitAccumulates(t *testing.T) {
	parallel(t)
	clock, advance := ledClock()
	q := newLedQueue(t, Start(t, clock), limitedTo(30, time.Hour))
	q.writeBatch(record.CodecNone, 10)
	accept := func(want ...int64) { q.must(q.ack(queue.Outcome{Action: queue.Accept}, q.receive(want...)...)) }
	accept(0)
	advance(4 * time.Minute)
	accept(1, 2)
	advance(24 * time.Hour)
	accept(3, 4, 5)
	q.receive()
}

func TestQueueRateLimitInACluster(t *testing.T) {
	long.Only(t)
	parallel(t)
	c := startServiceCluster(t)
	controller := knownController(t, c.Cluster)
	for p := range int32(3) {
		c.write("t", p, 40)
	}
	began := time.Now()
	c.configure(limitedTo(20, time.Second))
	at := 1 + slices.IndexFunc(c.Nodes, func(n *Node) bool { return n != controller })
	total := 0
	receiveFromAll := func() {
		t.Helper()
		for served := map[int32]bool{}; len(served) < 3; {
			records := c.receive(at, queue.ReceiveRequest{MaxRecords: 100, Wait: time.Minute})
			if total += len(records); len(records) == 0 {
				t.Fatalf("a waiting receive got nothing; the partitions %v were served", served)
			}
			for _, r := range records {
				served[r.Partition] = true
			}
		}
	}
	check := func(limiters int) {
		t.Helper()
		if allowed := int(time.Since(began)/(50*time.Millisecond)) + limiters; total > allowed {
			t.Fatalf("%d deliveries, but the limit allows %d", total, allowed)
		}
	}
	receiveFromAll()
	receiveFromAll()
	check(1)
	controller.Kill()
	wait.Until(t, "all partitions have a leader", func() bool {
		return !slices.ContainsFunc(c.at(at).Status(t.Context(), c.q)[0].Partitions, func(p queue.PartitionStatus) bool { return p.Unavailable })
	})
	receiveFromAll()
	check(3) // the first request at each new controller gets one
}

func TestQueueRateLimitCoversPushAndKafka(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	n := Start(t, pushAllow(e.addr))
	create(t, n, `{"name":"t","partitions":4}`)
	pushCreate(t, n, e, `"rate_limit":{"deliveries":15},"paused":true,`, "")
	pushBacklog(t, n, 400)
	began := time.Now()
	check := func(deliveries int) {
		t.Helper()
		if allowed := int(time.Since(began).Seconds()*15) + 1; deliveries > allowed {
			t.Fatalf("%d deliveries, but the limit allows %d", deliveries, allowed)
		}
	}
	pushPatch(t, n, `{"paused":false}`)
	partitions := map[string]bool{}
	for _, r := range e.await(12) {
		partitions[r.Get("Log-Partition")] = true
	}
	if check(len(e.requests())); len(partitions) != 4 {
		t.Errorf("only the partitions %v had a turn", partitions)
	}

	pushPatch(t, n, `{"push":null}`)
	consumer := kafkaClient(t, []*Node{n}, kgo.ShareGroup("q"), kgo.ConsumeTopics("t"), kgo.FetchMaxWait(100*time.Millisecond))
	began = time.Now()
	consumed := 0
	wait.Until(t, "the Kafka consumer gets records", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		consumed += consumer.PollFetches(ctx).NumRecords()
		return consumed >= 5
	})
	check(consumed)
}

// A partition with one replica stays available without a controller.
func TestQueueRateLimitFailsClosed(t *testing.T) {
	long.Only(t)
	parallel(t)
	c := startSchemaCluster(t)
	topic, err := c.Nodes[0].Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "jobs", Assignment: [][]server.NodeID{{1}}})
	q := &ledQueue{t: t, n: c.Nodes[0], id: queue.Partition{Queue: "q", TopicID: topic.ID}}
	q.must(err)
	q.configure(limitedTo(1000, time.Second))
	produce(t, c.Nodes[0], "jobs", "job")
	q.expect(queue.Counts{Waiting: 1})
	c.Nodes[1].Kill()
	c.Nodes[2].Kill()
	wait.Until(t, "there is no controller", func() bool { return q.n.Node().MetadataStatus().Leader == 0 })
	q.receive()
	if failure := q.expect(queue.Counts{Waiting: 1}).LastFailure; !strings.Contains(failure, "rate limit") {
		t.Errorf("last failure: %q", failure)
	}
}
