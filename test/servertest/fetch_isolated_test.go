package servertest

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/wait"
)

// The consumer still reaches the old leader, and its metadata does not expire during the test.
func TestConsumerLeavesALeaderThatIsCutOff(t *testing.T) {
	long.Only(t)
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, nil, fenceSilentNodes)
	old, survivor := c.Nodes[0], c.Nodes[1]
	consumer, err := kgo.NewClient(kgo.SeedBrokers(survivor.Kafka), kgo.ConsumeTopics("t"),
		kgo.FetchMaxWait(100*time.Millisecond), kgo.MetadataMinAge(100*time.Millisecond), kgo.MetadataMaxAge(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	deliver := func(via *Node, value string) {
		t.Helper()
		produce(t, via, "t", value)
		fetches := consumer.PollFetches(ctx)
		if records := fetches.Records(); len(records) != 1 || string(records[0].Value) != value {
			t.Fatalf("waiting for %q: %d records, error %v", value, len(records), fetches.Err())
		}
	}
	deliver(old, "before")
	old.o.network.CutOff(old)
	wait.Until(t, "another node leads", func() bool {
		info, err := survivor.Broker.PartitionState("t", 0)
		return err == nil && info.Leader > 1
	})
	deliver(survivor, "after")
}
