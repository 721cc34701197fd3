package servertest

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

// Both other nodes hang, so nothing commits and nobody is fenced. Stop fails the test if the
// shutdown returns an error.
//
//test:race
func TestShutdownRespondsToWaitingRequests(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, nil, fenceSilentNodes)
	n := c.Nodes[0]
	if _, err := n.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "remote", Assignment: [][]server.NodeID{{2, 3, 1}}}); err != nil {
		t.Fatal(err)
	}
	c.write(n, 1)
	produce(t, n, "remote", "x")
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka), kgo.ProduceRequestTimeout(time.Minute), kgo.RequestRetries(0))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var batch record.Builder
	batch.Reset(0, 0)
	batch.Append(time.Now().UnixMilli(), nil, []byte("x"), nil)
	topic, _ := n.Broker.Topic("t")
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 60_000
	req.Topics = []kmsg.ProduceRequestTopic{
		{Topic: "t", TopicID: topic.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.Build(nil)}}},
	}

	defer c.Nodes[1].Pause()()
	defer c.Nodes[2].Pause()()
	results := map[string]func() (int, string){
		"forwarded": inBackground(t, n, "POST /v1/topics/remote/records", "x"),
		"keyed":     inBackground(t, n, "POST /v1/topics/t/records", "x", "Idempotency-Key: k"),
		"batch":     inBackground(t, n, "POST /v1/topics/t/batches", `{"records":[{"value":"x"}]}`, jsonType),
	}
	var kafka sync.WaitGroup
	defer kafka.Wait()
	kafka.Go(func() {
		resp, err := req.RequestWith(t.Context(), client.SeedBrokers()[0])
		if err != nil || resp.Topics[0].Partitions[0].ErrorCode != kerr.RequestTimedOut.Code {
			t.Errorf("Kafka: %+v, %v", resp, err)
		}
	})
	awaitEnd := func(end int64) {
		wait.Until(t, "the writes are in the log", func() bool {
			o, err := n.Broker.LedLogs().Offsets("t", 0)
			return err == nil && o.LogEnd == end
		})
	}
	awaitEnd(4)
	results["record"] = inBackground(t, n, "POST /v1/topics/t/records", "x") // its batch waits for the earlier ones to commit
	awaitEnd(5)
	c.Stop(n)
	for name, result := range results {
		if status, body := result(); !strings.Contains(body, "outcome_unknown") {
			t.Errorf("%s: %d %s", name, status, body)
		}
	}
}
