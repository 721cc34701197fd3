package servertest

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/config"
)

// A client is told the addresses that belong to the listener by which it came,
// whichever protocol it speaks. Node 3 has no names yet, like one that is to be
// restarted next, or upgraded: clients of the first listener find it, to those
// of the other it has no address.
//
//test:quick
func TestClusterListeners(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, WithConfig(func(cfg *config.Config) {
		if cfg.NodeID < 3 {
			const both = "INTERNAL://127.0.0.1:0,EXTERNAL://127.0.0.1:0"
			cfg.HTTP, cfg.Kafka = both, both
			cfg.KafkaAdvertise = fmt.Sprintf("EXTERNAL://node-%d.example:9094", cfg.NodeID)
		}
	}))
	one := c.Nodes[0]
	call(t, one, "POST /v1/topics", `{"name":"t","partitions":3,"replication_factor":3}`, jsonType).want(t, http.StatusCreated)
	led := map[int32]int32{} // node → partition
	for _, p := range partitions(t, one, "t") {
		led[p.Leader] = p.Partition
	}
	first, external := map[int32]string{}, map[int32]string{} // HTTP addresses
	info := one.Broker.Cluster()
	for _, n := range info.Nodes {
		first[n.ID], external[n.ID] = n.HTTP, n.Listeners.HTTP["EXTERNAL"]
	}
	if first[1] == external[1] || external[2] == "" || external[3] != "" {
		t.Fatalf("addresses %v and %v", first, external)
	}
	kafkaFirst := map[int32]string{1: one.Kafka, 2: c.Nodes[1].Kafka, 3: c.Nodes[2].Kafka}
	kafkaExternal := map[int32]string{1: "node-1.example:9094", 2: "node-2.example:9094"}

	out := &Node{URL: "http://" + external[1], Client: one.Client}
	for _, tc := range []struct {
		from        *Node
		http, kafka map[int32]string
	}{
		{one, first, kafkaFirst},
		{out, external, map[int32]string{1: kafkaExternal[1], 2: kafkaExternal[2], 3: kafkaFirst[3]}},
	} {
		var cluster struct {
			Nodes []struct {
				ID          int32
				HTTP, Kafka string
			}
		}
		call(t, tc.from, "GET /v1/cluster", "").want(t, http.StatusOK).decode(t, &cluster)
		web, kafka := map[int32]string{}, map[int32]string{}
		for _, n := range cluster.Nodes {
			web[n.ID], kafka[n.ID] = n.HTTP, n.Kafka
		}
		if !maps.Equal(web, tc.http) || !maps.Equal(kafka, tc.kafka) {
			t.Errorf("%s tells %v and %v, want %v and %v", tc.from.URL, web, kafka, tc.http, tc.kafka)
		}
		for node, p := range led {
			a := call(t, tc.from, fmt.Sprintf("POST /v1/topics/t/records?partition=%d", p), "x").want(t, http.StatusCreated)
			want := fmt.Sprint(node)
			if tc.http[node] != "" {
				want += fmt.Sprintf(`;url="http://%s"`, tc.http[node])
			}
			if got := a.Header.Get("Log-Leader"); got != want {
				t.Errorf("%s names the leader %q, want %q", tc.from.URL, got, want)
			}
		}
	}

	// The advertised address is nobody's: the listener is found by the node's own.
	ext := ""
	for _, e := range one.node.KafkaAddrs() {
		if e != one.Kafka {
			ext = e
		}
	}
	told(t, one.Kafka, kafkaFirst, led, nil)
	told(t, ext, kafkaExternal, led, kerr.ListenerNotFound)
}

// told asks for the cluster in each of Kafka's ways; without is the error for
// partitions of node 3.
func told(t *testing.T, addr string, want map[int32]string, led map[int32]int32, without error) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ask := func(req kmsg.Request) kmsg.Response {
		resp, err := cl.SeedBrokers()[0].Request(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	metadata := kmsg.NewPtrMetadataRequest()
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = kmsg.StringPtr("t")
	metadata.Topics = append(metadata.Topics, topic)
	m := ask(metadata).(*kmsg.MetadataResponse)
	got := map[int32]string{}
	for _, b := range m.Brokers {
		got[b.NodeID] = fmt.Sprintf("%s:%d", b.Host, b.Port)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("Metadata from %s:\n%s", addr, diff)
	}
	for _, p := range m.Topics[0].Partitions {
		if err := kerr.ErrorForCode(p.ErrorCode); p.Partition == led[3] && !errors.Is(err, without) ||
			p.Partition != led[3] && (err != nil || p.Leader < 1) {
			t.Errorf("partition %d from %s: leader %d, %v", p.Partition, addr, p.Leader, err)
		}
	}
	clear(got)
	for _, b := range ask(kmsg.NewPtrDescribeClusterRequest()).(*kmsg.DescribeClusterResponse).Brokers {
		got[b.NodeID] = fmt.Sprintf("%s:%d", b.Host, b.Port)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("DescribeCluster from %s:\n%s", addr, diff)
	}
	find := kmsg.NewPtrFindCoordinatorRequest()
	for i := range 30 {
		find.CoordinatorKeys = append(find.CoordinatorKeys, fmt.Sprint("g", i))
	}
	for _, co := range ask(find).(*kmsg.FindCoordinatorResponse).Coordinators {
		switch err := kerr.ErrorForCode(co.ErrorCode); {
		case err == nil && want[co.NodeID] == fmt.Sprintf("%s:%d", co.Host, co.Port):
		case without != nil && errors.Is(err, kerr.CoordinatorNotAvailable):
		default:
			t.Errorf("the coordinator of %s from %s: %+v", co.Key, addr, co)
		}
	}
}
