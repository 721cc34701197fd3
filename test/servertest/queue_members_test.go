package servertest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/test/wait"
)

// Each queue has one coordinator, and a member joins again at the next one without changing the queue.
func TestShareGroupsInACluster(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	queues := c.Nodes[0].Node().Queues()
	if _, err := c.Nodes[0].Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "jobs", Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	var names []string
	for i := range 6 {
		names = append(names, fmt.Sprint("q", i))
		if _, _, err := queues.Configure(t.Context(), names[i], func(*queue.Settings) (queue.Settings, error) {
			return queue.KafkaDefaults(), nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Nodes[0].Kafka, c.Nodes[1].Kafka, c.Nodes[2].Kafka))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	send := func(node int, req kmsg.Request) kmsg.Response {
		t.Helper()
		resp, err := client.SeedBrokers()[node].RetriableRequest(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	// coordinators returns the node that lists each queue, once all are listed exactly once.
	coordinators := func() map[string]int {
		byName := map[string]int{}
		wait.UntilState(t, "each queue is listed once", func() (bool, any) {
			var listed []string
			for i, n := range c.Nodes {
				if !n.Running() {
					continue
				}
				for _, g := range send(i, &kmsg.ListGroupsRequest{}).(*kmsg.ListGroupsResponse).Groups {
					listed, byName[g.Group] = append(listed, g.Group), i
				}
			}
			slices.Sort(listed)
			return slices.Equal(listed, names), listed
		})
		return byName
	}
	beat := func(node int, epoch int32, want error) (resp *kmsg.ShareGroupHeartbeatResponse) {
		t.Helper()
		req := &kmsg.ShareGroupHeartbeatRequest{GroupID: "q0", MemberID: "m", MemberEpoch: epoch, SubscribedTopicNames: []string{"jobs"}}
		wait.Until(t, "the coordinator has loaded", func() bool {
			resp = send(node, req).(*kmsg.ShareGroupHeartbeatResponse)
			return resp.ErrorCode != kerr.CoordinatorLoadInProgress.Code
		})
		if got := kerr.ErrorForCode(resp.ErrorCode); got != want {
			t.Fatalf("node %d responds to epoch %d with %v, want %v", node+1, epoch, got, want)
		}
		return resp
	}

	first := coordinators()["q0"]
	beat((first+1)%3, 0, kerr.NotCoordinator)
	epoch := beat(first, 0, nil).MemberEpoch
	c.Stop(c.Nodes[first])
	second := coordinators()["q0"]
	before, _ := c.Nodes[second].Node().Queues().Lookup("q0")
	beat(second, epoch, kerr.UnknownMemberID)
	if topics := beat(second, 0, nil).Assignment.TopicPartitions; len(topics) != 1 || len(topics[0].Partitions) != 3 {
		t.Errorf("the assignment is %+v", topics)
	}
	if after, _ := c.Nodes[second].Node().Queues().Lookup("q0"); after != before {
		t.Errorf("the queue has changed from %+v to %+v", before, after)
	}
}
