package servertest

import (
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/wait"
)

// assignReplicas moves a partition and waits until every node knows the result.
func assignReplicas(t *testing.T, c *Cluster, topic string, p int32, replicas string, header ...string) {
	t.Helper()
	route := fmt.Sprintf("PUT /v1/topics/%s/partitions/%d/replicas", topic, p)
	call(t, c.Nodes[0], route, `{"replicas":[`+replicas+`]}`, append(header, jsonType)...).want(t, http.StatusAccepted)
	for _, n := range c.Nodes {
		wait.Until(t, "the partition has moved", func() bool {
			state, err := n.Broker.PartitionState(topic, p)
			return err == nil && len(state.Target) == 0 && fmt.Sprint(state.Replicas) == "["+strings.ReplaceAll(replicas, ",", " ")+"]"
		})
	}
}

// awaitRackGauges waits because a scrape may reuse the result of the previous one.
func awaitRackGauges(t *testing.T, n *Node, underSpread, oneRack, quorum int) {
	t.Helper()
	for name, want := range map[string]int{
		"under_spread_partitions": underSpread, "one_rack_partitions": oneRack, "raft_quorum_needs_one_rack": quorum,
	} {
		line := fmt.Sprintf("\nchronik_%s %d\n", name, want)
		wait.Until(t, "the metrics have"+line, func() bool { return strings.Contains(string(call(t, n, "GET /metrics", "").body), line) })
	}
}

func wantQuorumWarning(t *testing.T, n *Node, want bool) {
	t.Helper()
	var got client.Cluster
	call(t, n, "GET /v1/cluster", "").want(t, http.StatusOK).decode(t, &got)
	if got.QuorumNeedsOneRack != want {
		t.Errorf("cluster %+v, want quorum_needs_one_rack to be %t", got, want)
	}
}

func TestNodeWithoutARackIsARackOfItsOwn(t *testing.T) {
	long.Only(t)
	parallel(t)
	c := StartCluster(t, 3, WithRacks("a", "a", ""))
	c.AwaitRacks()
	awaitRackGauges(t, c.Nodes[0], 0, 0, 1)
	wantQuorumWarning(t, c.Nodes[0], true)
	c.Prepare(WithRack(""))
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	awaitRackGauges(t, c.Nodes[0], 0, 0, 0) // the new node votes in place of one in rack a
	wantQuorumWarning(t, c.Nodes[0], false)
}

func TestRacksAreReported(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, WithRacks("a", "a", "b"))
	c.AwaitRacks()
	create(t, c.Nodes[0], `{"name":"two","partitions":2,"replication_factor":2}`)
	// These two cannot be spread further.
	create(t, c.Nodes[0], `{"name":"one","partitions":1,"replication_factor":1}`)
	create(t, c.Nodes[0], `{"name":"three","partitions":1,"replication_factor":3}`)
	assignReplicas(t, c, "two", 0, "1,3")
	assignReplicas(t, c, "two", 1, "1,2")

	for _, n := range c.Nodes {
		var got client.Cluster
		call(t, n, "GET /v1/cluster", "").want(t, http.StatusOK).decode(t, &got)
		want := []client.Rack{
			{Name: "a", Nodes: []int32{1, 2}, Voters: []int32{1, 2}, HoldsQuorum: true},
			{Name: "b", Nodes: []int32{3}, Voters: []int32{3}},
		}
		if !reflect.DeepEqual(got.Racks, want) || got.Nodes[2].Rack != "b" || got.UnderSpreadPartitions != 1 || got.OneRackPartitions != 1 {
			t.Errorf("cluster %+v", got)
		}
		awaitRackGauges(t, n, 1, 1, 1)
	}
	for topic, want := range map[string][]bool{"one": {false}, "two": {false, true}, "three": {false}} {
		var list struct{ Partitions []client.Partition }
		call(t, c.Nodes[2], "GET /v1/topics/"+topic+"/partitions", "").want(t, http.StatusOK).decode(t, &list)
		for i, p := range list.Partitions {
			if p.UnderSpread != want[i] {
				t.Errorf("%s: %+v", topic, p)
			}
		}
	}
}

// Without racks, or with only one, no placement would be better.
func TestNoRackWarningsWithoutAChoice(t *testing.T) {
	parallel(t)
	for _, rack := range []string{"", "a"} {
		c := StartCluster(t, 3, WithRack(rack))
		c.AwaitRacks()
		n := c.Nodes[0]
		create(t, n, `{"name":"t","partitions":2,"replication_factor":3}`)
		awaitRackGauges(t, n, 0, 0, 0)
		wantQuorumWarning(t, n, false)
		for _, route := range []string{"GET /v1/cluster", "GET /v1/topics/t/partitions"} {
			body := string(call(t, n, route, "").want(t, http.StatusOK).body)
			if strings.Contains(body, `"under_spread`) != (rack != "") || strings.Contains(body, `"under_spread":true`) {
				t.Errorf("rack %q: %s: %s", rack, route, body)
			}
		}
	}
}
