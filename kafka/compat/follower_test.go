package compat

import (
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/test/loopback"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// rackReaders are consumers of several libraries in the rack of a follower. Each has a topic of
// its own, named after the library.
type rackReaders struct {
	leader, follower *servertest.Node
	followerID       server.NodeID
	producer         *kgo.Client
	drivers          map[string]*driver // by topic
	written          map[string][]logRecord
}

// Consumers with client.rack read from the follower in their rack (KIP-392). They return to the
// leader while it lags or is down, and get every record once. Java and franz-go use fetch
// sessions, so they are redirected by incremental responses when the follower is back.
func TestFetchFromFollower(t *testing.T) {
	wanted(t)
	commands := map[string][]string{}
	for _, lib := range libraries {
		if slices.Contains([]string{"Java", "librdkafka", "franz-go"}, lib.name) {
			commands[lib.name] = lib.build(t)
		}
	}
	t.Parallel()
	listen, err := loopback.New().Addresses(3) // they stay the same across a restart
	if err != nil {
		t.Fatal(err)
	}
	racks, network := []string{"a", "b", "c"}, new(servertest.Network)
	cluster := servertest.StartCluster(t, 3, servertest.Unchecked(), servertest.WithRacks(racks...), servertest.WithNetwork(network),
		servertest.WithTuning(node.Tuning{Broker: server.Tuning{Partition: partition.Limits{FollowerLag: 2 * time.Second}}}),
		servertest.WithConfig(func(c *config.Config) { c.Kafka = listen[c.NodeID-1] }))
	cluster.AwaitRacks()
	// The third replica is on the controller, so that a cut between the others affects only replication.
	var third server.NodeID
	wait.Until(t, "there is a controller", func() bool {
		third = cluster.Nodes[0].Broker.Cluster().Controller
		return third != 0
	})
	leader, follower := third%3+1, (third+1)%3+1
	r := &rackReaders{
		leader: cluster.Nodes[leader-1], follower: cluster.Nodes[follower-1], followerID: follower,
		drivers: map[string]*driver{}, written: map[string][]logRecord{},
	}
	r.producer = newBrokers(t, nil, r.leader.Kafka, cluster).client
	for topic, args := range commands {
		spec := server.TopicSpec{Name: topic, Assignment: [][]server.NodeID{{leader, third, follower}}}
		if _, err := r.leader.Broker.CreateTopic(t.Context(), spec); err != nil {
			t.Fatal(err)
		}
		r.drivers[topic] = startDriver(t, args, r.leader.Kafka)
		r.drivers[topic].send(t, "read", topic, racks[follower-1])
	}
	r.wantFollower(t, "at the start")

	network.CutOneWay(r.follower, r.leader)
	r.wantLeader(t, "while the follower lags")
	network.Mend()
	r.wantFollower(t, "after the follower has caught up")

	r.follower.Kill()
	r.wantLeader(t, "while the follower is down")
	r.follower.Restart()
	r.wantFollower(t, "after the follower has restarted")
}

// rackValueBytes is large enough to tell a record from the coordinators' reads in the metrics.
const rackValueBytes = 20_000

// deliver writes a record to each topic, and waits until each consumer has exactly what was written.
func (r *rackReaders) deliver(t *testing.T, when string, topics ...string) {
	t.Helper()
	var records []*kgo.Record
	for _, topic := range topics {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(when), Value: []byte(strings.Repeat("x", rackValueBytes))})
	}
	if err := r.producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	for _, rec := range records {
		want := append(r.written[rec.Topic], logRecord{rec.Offset, string(rec.Key), string(rec.Value)})
		r.written[rec.Topic] = want
		eventually(t, func() error {
			got, err := r.drivers[rec.Topic].result(rec.Topic)
			if err != nil || len(got) >= len(want) && !slices.Equal(got, want) {
				t.Fatalf("%s %s: got %v, want %v; error: %v", rec.Topic, when, got, want, err)
			}
			if len(got) < len(want) {
				return fmt.Errorf("%s %s: %d of %d records", rec.Topic, when, len(got), len(want))
			}
			return nil
		})
	}
	t.Logf("%v have read %s", topics, when)
}

// wantLeader checks that the consumers continue without the follower.
func (r *rackReaders) wantLeader(t *testing.T, when string) {
	t.Helper()
	r.deliver(t, when, slices.Collect(maps.Keys(r.drivers))...)
}

// wantFollower checks that each consumer comes to get a record from the follower. A fetch that was
// waiting at the leader may return one first.
func (r *rackReaders) wantFollower(t *testing.T, when string) {
	t.Helper()
	for topic := range r.drivers {
		wait.Until(t, "the follower is in sync", func() bool {
			info, err := r.leader.Broker.PartitionState(topic, 0)
			return err == nil && slices.Contains(info.ISR, r.followerID)
		})
		eventually(t, func() error {
			const read, readAsFollower = "chronik_read_bytes_total", "chronik_follower_read_bytes_total"
			atLeader, atFollower := counter(t, r.leader, read), counter(t, r.follower, readAsFollower)
			r.deliver(t, when, topic)
			atLeader, atFollower = counter(t, r.leader, read)-atLeader, counter(t, r.follower, readAsFollower)-atFollower
			if atLeader >= rackValueBytes || atFollower < rackValueBytes {
				return fmt.Errorf("%s %s: the leader has served %.0f bytes and the follower %.0f", topic, when, atLeader, atFollower)
			}
			return nil
		})
	}
}

// counter returns a metric of a node that has no labels.
func counter(t *testing.T, n *servertest.Node, name string) float64 {
	t.Helper()
	resp, err := n.Client.Get(n.URL + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	found := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindSubmatch(text)
	if err != nil || found == nil {
		t.Fatalf("no %s in the metrics: %v", name, err)
	}
	value, err := strconv.ParseFloat(string(found[1]), 64)
	if err != nil {
		t.Fatal(err)
	}
	return value
}
