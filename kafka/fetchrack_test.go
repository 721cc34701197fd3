package kafka_test

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/proof"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// rackNode is one node of a test cluster, with its id and rack.
type rackNode struct {
	*broker
	id   server.NodeID
	rack string
}

// twoRacks is a cluster of four nodes. The nodes leader and twin are in one rack, and follower and spare in the other.
// Topics have replicas on all nodes but spare. Neither leader nor follower is the controller, so cutting the network
// between the two affects only replication.
type twoRacks struct {
	*servertest.Cluster
	network                       *servertest.Network
	leader, twin, follower, spare rackNode
}

func startTwoRacks(t *testing.T) *twoRacks {
	t.Helper()
	racks, c := []string{"eu-a", "eu-b", "eu-a", "eu-b"}, &twoRacks{network: new(servertest.Network)}
	cluster := servertest.StartCluster(t, len(racks), servertest.Unchecked(), servertest.WithRacks(racks...),
		servertest.WithNetwork(c.network), servertest.WithTuning(node.Tuning{
			Broker:     server.Tuning{Partition: partition.Limits{FollowerLag: 2 * time.Second}},
			Controller: steadyLeaders,
		}))
	cluster.AwaitRacks()
	c.Cluster = cluster
	var first int
	wait.Until(t, "there is a controller", func() bool {
		first = int(cluster.Nodes[0].Broker.Cluster().Controller) - 1
		return first >= 0
	})
	for i, role := range []*rackNode{&c.twin, &c.follower, &c.leader, &c.spare} {
		at := (first + i) % len(racks)
		n := cluster.Nodes[at]
		*role = rackNode{broker: &broker{Node: n, addr: n.Kafka}, id: server.NodeID(at + 1), rack: racks[at]}
	}
	return c
}

// topic creates a topic and writes one batch per value to partition 0. It returns when the
// leader redirects to the follower, and the follower knows that the records are committed.
func (c *twoRacks) topic(t *testing.T, name string, partitions int, values ...string) server.Topic {
	t.Helper()
	replicas := []server.NodeID{c.leader.id, c.twin.id, c.follower.id}
	topic, err := c.leader.Broker.CreateTopic(t.Context(), server.TopicSpec{
		Name: name, Assignment: slices.Repeat([][]server.NodeID{replicas}, partitions),
	})
	if err != nil {
		t.Fatal(err)
	}
	r := c.leader.raw(t)
	for p := range int32(partitions) {
		c.awaitFollower(t, name, p)
	}
	for _, v := range values {
		r.put(name, 0, v)
	}
	c.awaitFollower(t, name, 0)
	return topic
}

func (c *twoRacks) awaitFollower(t *testing.T, topic string, p int32) {
	t.Helper()
	led := c.leader.Broker.LedLogs()
	wait.Until(t, "the follower has caught up", func() bool {
		want, err := led.Offsets(topic, p)
		got, ok := c.follower.Broker.LedLogs().FollowerOffsets(topic, p, c.follower.rack)
		return err == nil && ok && got == want && led.PreferredReplica(t.Context(), topic, p, want.LogStart, c.follower.rack) != 0
	})
}

// fetchIn builds a Fetch request for partition 0 from a consumer in the given rack. The fetch never times out.
func fetchIn(rack, topic string, offset int64) *kmsg.FetchRequest {
	req := fetchFrom(topic, 0, offset)
	req.Rack, req.MaxWaitMillis = rack, waitForever
	return req
}

func firstPartition(resp kmsg.Response) kmsg.FetchResponseTopicPartition {
	return resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
}

// wantFetched checks that a fetch result has no error, names the preferred read replica (-1 for none),
// and ends with a record of the given value. An empty value means that there must be no records.
func wantFetched(t *testing.T, p kmsg.FetchResponseTopicPartition, preferred int32, value string) {
	t.Helper()
	wantCode(t, p.ErrorCode, nil)
	if p.PreferredReadReplica != preferred {
		t.Errorf("preferred replica %d, want %d", p.PreferredReadReplica, preferred)
	}
	if value == "" && len(p.RecordBatches) > 0 || value != "" && !bytes.HasSuffix(p.RecordBatches, []byte(value+"\x00")) {
		t.Errorf("batches %.200q, want the value %.20q", p.RecordBatches, value)
	}
}

// TestRacks does not run in parallel, because a follower that is delayed by more than FollowerLag (2 s) leaves the ISR.
func TestRacks(t *testing.T) {
	c := startTwoRacks(t)
	for _, tt := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"described", c.described}, {"who serves", c.whoServes}, {"every version", c.everyVersion}, {"session", c.session},
		{"redirect not followed", c.notFollowed},
		{"waiting", c.waiting}, {"out of range", c.outOfRange}, {"epochs", c.epochs}, {"transactions", c.transactions},
		{"permissions and quotas", c.guarded}, {"other listener", c.otherListener}, {"lag", c.lag}, {"cut off", c.cutOff},
		{"down", c.down},
	} {
		t.Run(tt.name, tt.run)
	}
}

func (c *twoRacks) described(t *testing.T) {
	topic := c.topic(t, "described", 1)
	r := c.spare.raw(t)
	check := func(where string, id int32, rack *string) {
		t.Helper()
		if want := c.leader.Broker.Rack(id); rack == nil || *rack != want {
			t.Errorf("%s: node %d has the rack %v, want %q", where, id, rack, want)
		}
	}
	metadata := kmsg.NewPtrMetadataRequest()
	metadata.Version = 12
	nodes := r.ask(metadata).(*kmsg.MetadataResponse).Brokers
	described := r.ask(kmsg.NewPtrDescribeClusterRequest()).(*kmsg.DescribeClusterResponse).Brokers
	for i := range 4 {
		check("Metadata", nodes[i].NodeID, nodes[i].Rack)
		check("DescribeCluster", described[i].NodeID, described[i].Rack)
	}
	wait.Until(t, "the spare node knows the topic", func() bool { _, err := c.spare.Broker.Topic(topic.Name); return err == nil })
	produce := r.ask(produceTo(10, topic.Name, 0, batch(record.CodecNone, "x"))).(*kmsg.ProduceResponse)
	check("Produce", c.leader.id, produce.Brokers[0].Rack)
	fetch := fetchIn("", "", 0)
	fetch.Version, fetch.Topics[0].TopicID = 16, topic.ID
	check("Fetch", c.leader.id, r.ask(fetch).(*kmsg.FetchResponse).Brokers[0].Rack)

	configs := nodeSettings(r, c.spare.id, "broker.rack", "replica.selector.class")
	check("DescribeConfigs", c.spare.id, configs[0].Value)
	if !strings.HasSuffix(*configs[1].Value, ".RackAwareReplicaSelector") {
		t.Errorf("replica.selector.class is %s", *configs[1].Value)
	}
}

func nodeSettings(r *raw, id server.NodeID, names ...string) []kmsg.DescribeConfigsResponseResourceConfig {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Version, req.Resources = 4, []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(id)), ConfigNames: names},
	}
	return r.ask(req).(*kmsg.DescribeConfigsResponse).Resources[0].Configs
}

// A node without a rack reports a null rack in Metadata, and ignores the rack in a consumer's Fetch request.
func TestNoRack(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.Unchecked())
	b := &broker{Node: n, addr: n.Kafka}
	b.topic(t, "t", 1, nil)
	r := b.raw(t)
	r.put("t", 0, "x")
	wantFetched(t, firstPartition(r.ask(fetchIn("eu-a", "t", 0))), -1, "x")
	metadata := kmsg.NewPtrMetadataRequest()
	metadata.Version = 12
	if rack := r.ask(metadata).(*kmsg.MetadataResponse).Brokers[0].Rack; rack != nil {
		t.Errorf("Metadata has the rack %q", *rack)
	}
	if rack := nodeSettings(r, 1, "broker.rack")[0].Value; rack != nil {
		t.Errorf("broker.rack is %q", *rack)
	}
}

func (c *twoRacks) whoServes(t *testing.T) {
	c.topic(t, "who", 1, "x")
	near := c.follower.rack
	for _, tt := range []struct {
		name      string
		at        rackNode
		rack      string
		preferred int32
		// value is the expected record. If it is empty and preferred is -1, NOT_LEADER_OR_FOLLOWER is expected.
		value string
	}{
		{"the leader redirects", c.leader, near, c.follower.id, ""},
		{"spaces around the rack", c.leader, " " + near + " ", c.follower.id, ""},
		{"the leader's own rack", c.leader, c.leader.rack, -1, "x"},
		{"no rack", c.leader, "", -1, "x"},
		{"unknown rack", c.leader, "us-a", -1, "x"},
		{"other case", c.leader, strings.ToUpper(near), -1, "x"},
		{"the follower serves its rack", c.follower, near, -1, "x"},
		{"the follower and no rack", c.follower, "", -1, ""},
		{"the follower and another rack", c.follower, c.leader.rack, -1, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := firstPartition(tt.at.raw(t).ask(fetchIn(tt.rack, "who", 0)))
			if tt.preferred < 0 && tt.value == "" {
				wantCode(t, p.ErrorCode, kerr.NotLeaderForPartition)
				return
			}
			wantFetched(t, p, tt.preferred, tt.value)
			if p.HighWatermark != 1 || p.LastStableOffset != 1 || p.LogStartOffset != 0 {
				t.Errorf("offsets of %+v", p)
			}
		})
	}
	wait.Until(t, "the spare node knows the topic", func() bool { _, err := c.spare.Broker.Topic("who"); return err == nil })
	wantCode(t, firstPartition(c.spare.raw(t).ask(fetchIn(near, "who", 0))).ErrorCode, kerr.NotLeaderForPartition)
	asReplica := fetchIn(near, "who", 0)
	asReplica.ReplicaID = 9
	wantFetched(t, firstPartition(c.leader.raw(t).ask(asReplica)), -1, "x")
}

// In every Fetch version with racks, the follower returns the same batches as the leader, and
// counts their bytes in its own metric.
func (c *twoRacks) everyVersion(t *testing.T) {
	topic := c.topic(t, "versions", 1, "x", strings.Repeat("y", 100_000))
	leader, follower := c.leader.raw(t), c.follower.raw(t)
	want := firstPartition(leader.ask(fetchIn("", topic.Name, 0))).RecordBatches
	atLeader, atFollower := c.leader.readBytes(t), c.follower.counter(t, "chronik_follower_read_bytes_total")
	for v := int16(11); v <= 18; v++ {
		req := fetchIn(c.follower.rack, topic.Name, 0)
		req.Version, req.Topics[0].TopicID = v, topic.ID
		wantFetched(t, firstPartition(c.leader.raw(t).ask(req)), c.follower.id, "")
		if got := firstPartition(follower.ask(req)).RecordBatches; !bytes.Equal(got, want) {
			t.Errorf("version %d: the follower's %d bytes differ from the leader's %d", v, len(got), len(want))
		}
		atFollower += len(want)
	}
	if l, f := c.leader.readBytes(t), c.follower.counter(t, "chronik_follower_read_bytes_total"); l != atLeader || f != atFollower {
		t.Errorf("the leader and the follower have counted %d and %d bytes, want %d and %d", l, f, atLeader, atFollower)
	}
}

// A consumer that returns to the leader instead of following a redirect is served.
func (c *twoRacks) notFollowed(t *testing.T) {
	c.topic(t, "returned", 1, "x")
	r, req := c.leader.raw(t), fetchIn(c.follower.rack, "returned", 0)
	wantFetched(t, firstPartition(r.ask(req)), c.follower.id, "")
	wantFetched(t, firstPartition(r.ask(req)), -1, "x")
	wantFetched(t, firstPartition(c.leader.raw(t).ask(req)), c.follower.id, "")
}

// An incremental fetch response names the preferred replica even if nothing else has changed. Each
// request uses a new connection, because the leader does not redirect the same connection twice in a row.
func (c *twoRacks) session(t *testing.T) {
	c.topic(t, "session", 2, "x")
	open := func(at rackNode) (next func() []kmsg.FetchResponseTopicPartition) {
		req := fetchIn(c.follower.rack, "session", 1)
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, fetchTopic("session", 1, 0).Partitions...)
		req.SessionEpoch, req.MaxWaitMillis = 0, 0
		req.SessionID = at.raw(t).ask(req).(*kmsg.FetchResponse).SessionID
		return func() []kmsg.FetchResponseTopicPartition {
			req.Topics, req.SessionEpoch, req.MaxWaitMillis = nil, req.SessionEpoch+1, waitForever
			return at.raw(t).ask(req).(*kmsg.FetchResponse).Topics[0].Partitions
		}
	}
	redirected := open(c.leader)()
	if len(redirected) != 2 {
		t.Fatalf("the leader's incremental response has %+v", redirected)
	}
	for _, p := range redirected {
		wantFetched(t, p, c.follower.id, "")
	}
	next := open(c.follower)
	c.leader.raw(t).put("session", 1, "new")
	changed := next()
	if len(changed) != 1 || changed[0].Partition != 1 {
		t.Fatalf("the follower's incremental response has %+v", changed)
	}
	wantFetched(t, changed[0], -1, "new")
}

// A fetch at or above the follower's high watermark waits for records.
func (c *twoRacks) waiting(t *testing.T) {
	c.topic(t, "waiting", 1, "x")
	producer := c.leader.raw(t)
	for _, ahead := range []int64{0, 2} {
		r, req := c.follower.raw(t), fetchIn(c.follower.rack, "waiting", c.leader.end(t, "waiting", 0)+ahead)
		id := r.send(req)
		for range ahead {
			producer.put("waiting", 0, "skipped")
		}
		producer.put("waiting", 0, "awaited")
		wantFetched(t, firstPartition(r.receive(req, id)), -1, "awaited")
	}
}

func (c *twoRacks) outOfRange(t *testing.T) {
	c.topic(t, "range", 1, "x", "y")
	leader, follower := c.leader.raw(t), c.follower.raw(t)
	beyond := fetchIn(c.follower.rack, "range", 100)
	wantCode(t, firstPartition(leader.ask(beyond)).ErrorCode, kerr.OffsetOutOfRange)
	beyond.MaxWaitMillis = 10
	wantFetched(t, firstPartition(follower.ask(beyond)), c.leader.id, "")

	if _, err := c.leader.Broker.Trim(t.Context(), "range", 0, 1); err != nil {
		t.Fatal(err)
	}
	// The leader and the follower both reject offsets below the log start offset.
	for _, r := range []*raw{leader, follower} {
		for _, offset := range []int64{0, -1} {
			wantCode(t, firstPartition(r.ask(fetchIn(c.follower.rack, "range", offset))).ErrorCode, kerr.OffsetOutOfRange)
		}
	}
}

func (c *twoRacks) epochs(t *testing.T) {
	c.topic(t, "epochs", 1, "x")
	epoch := c.leader.epoch(t, "epochs", 0)
	ask := func(at rackNode, current, last int32) kmsg.FetchResponseTopicPartition {
		req := fetchIn(c.follower.rack, "epochs", 0)
		req.Topics[0].Partitions[0].CurrentLeaderEpoch, req.Topics[0].Partitions[0].LastFetchedEpoch = current, last
		return firstPartition(at.raw(t).ask(req))
	}
	wantFetched(t, ask(c.leader, epoch, epoch), c.follower.id, "")
	wantFetched(t, ask(c.follower, epoch, epoch), -1, "x")
	wantCode(t, ask(c.follower, epoch+1, -1).ErrorCode, kerr.UnknownLeaderEpoch)
	wantCode(t, ask(c.follower, epoch, epoch+1).ErrorCode, kerr.NotLeaderForPartition)
	wantCode(t, ask(c.leader, epoch, epoch+1).ErrorCode, kerr.OffsetOutOfRange)

	if _, err := c.leader.Broker.Reassign(t.Context(), "epochs", 0, []server.NodeID{c.twin.id, c.follower.id}); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the follower serves in the next epoch", func() bool {
		next := c.follower.epoch(t, "epochs", 0)
		return next > epoch && len(ask(c.follower, next, epoch).RecordBatches) > 0
	})
	stale := ask(c.follower, epoch, -1)
	wantCode(t, stale.ErrorCode, kerr.FencedLeaderEpoch)
	if stale.CurrentLeader.LeaderID != c.twin.id {
		t.Errorf("the current leader is %+v, want node %d", stale.CurrentLeader, c.twin.id)
	}
}

// With read_committed, the follower stops at an open transaction and lists an aborted one.
func (c *twoRacks) transactions(t *testing.T) {
	c.topic(t, "txn", 1, "before")
	producer, r := c.leader.client(t, kgo.TransactionalID("txn"), kgo.DefaultProduceTopic("txn")), c.follower.raw(t)
	if err := errors.Join(producer.BeginTransaction(), producer.ProduceSync(t.Context(), kgo.StringRecord("open")).FirstErr()); err != nil {
		t.Fatal(err)
	}
	wantFetched(t, firstPartition(r.ask(fetchIn(c.follower.rack, "txn", 1))), -1, "open")
	req := fetchIn(c.follower.rack, "txn", 0)
	req.IsolationLevel = 1
	p := firstPartition(r.ask(req))
	if wantFetched(t, p, -1, "before"); p.LastStableOffset != 1 || p.HighWatermark != 2 {
		t.Errorf("with an open transaction: %+v", p)
	}
	req.Topics[0].Partitions[0].FetchOffset = 1
	id := r.send(req)
	if err := producer.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	p = firstPartition(r.receive(req, id))
	if p.LastStableOffset != 3 || len(p.AbortedTransactions) != 1 || p.AbortedTransactions[0].FirstOffset != 1 {
		t.Errorf("after the abort: %+v", p)
	}
}

// listen starts another Kafka listener on the node, with g as its Security.
func (n rackNode) listen(t *testing.T, g *guard, via server.Via) *broker {
	t.Helper()
	l := listenTCP(t)
	o := kafka.Options{Broker: n.Broker, Logs: n.Broker.LedLogs(), Followers: n.Broker.LedLogs(), Security: g}
	book := proof.Kafka(t, &o)
	k := kafka.New(o)
	k.Around(book.Begin)
	serve(t, k, l, via)
	return &broker{addr: l.Addr().String()}
}

func (c *twoRacks) guarded(t *testing.T) {
	c.topic(t, "guarded", 1, "x")
	g, req := newGuard(), fetchIn(c.follower.rack, "guarded", 0)
	leader, follower := c.leader.listen(t, g, server.Via{}).as(t, "alice"), c.follower.listen(t, g, server.Via{}).as(t, "alice")
	for _, r := range []*raw{leader, follower} {
		p := firstPartition(r.ask(req))
		if wantCode(t, p.ErrorCode, kerr.TopicAuthorizationFailed); p.PreferredReadReplica != -1 || len(p.RecordBatches) > 0 {
			t.Errorf("without the permission: %+v", p)
		}
	}
	g.grant(allow(auth.Read, auth.Topic, "guarded"))
	for r, want := range map[*raw]bill{leader: {requests: 1}, follower: {requests: 1, read: len(batch(record.CodecNone, "x"))}} {
		if _, got := billOf(g, r, req); got != want {
			t.Errorf("charged %+v, want %+v", got, want)
		}
	}
	req = fetchIn(c.follower.rack, "guarded", 1)
	id := follower.send(req)
	g.grant()
	wantCode(t, firstPartition(follower.receive(req, id)).ErrorCode, kerr.TopicAuthorizationFailed)
}

// The leader does not redirect a consumer to a follower that lacks the listener through which the consumer connected.
func (c *twoRacks) otherListener(t *testing.T) {
	c.topic(t, "listener", 1, "x")
	r := c.leader.listen(t, newGuard(), server.Via{Name: "OUTSIDE"}).as(t, "admin")
	wantFetched(t, firstPartition(r.ask(fetchIn(c.follower.rack, "listener", 0))), -1, "x")
}

// When a follower leaves the ISR, the fetches that wait on it fail. The leader redirects no
// consumers to it until it has rejoined the ISR.
func (c *twoRacks) lag(t *testing.T) {
	c.topic(t, "lag", 1, "x")
	leader, follower := c.leader.raw(t), c.follower.raw(t)
	c.network.CutOneWay(c.follower.Node, c.leader.Node)
	defer c.network.Mend()
	waiting, first := fetchIn(c.follower.rack, "lag", 1), fetchIn(c.follower.rack, "lag", 0)
	id := follower.send(waiting)
	write := produceTo(9, "lag", 0, batch(record.CodecNone, "y"))
	// The write completes only after the follower has been removed from the ISR.
	write.TimeoutMillis = 30_000
	wantCode(t, produced(leader.ask(write)).ErrorCode, nil)
	p := firstPartition(follower.receive(waiting, id))
	if wantCode(t, p.ErrorCode, kerr.NotLeaderForPartition); p.PreferredReadReplica != c.leader.id {
		t.Errorf("preferred replica %d, want the leader %d", p.PreferredReadReplica, c.leader.id)
	}
	wantCode(t, firstPartition(follower.ask(first)).ErrorCode, kerr.NotLeaderForPartition)
	wantFetched(t, firstPartition(leader.ask(first)), -1, "y")

	c.network.Mend()
	c.awaitFollower(t, "lag", 0)
	wantFetched(t, firstPartition(leader.ask(first)), c.follower.id, "")
	wantFetched(t, firstPartition(follower.ask(first)), -1, "y")
}

// A follower that is cut off from all other nodes cannot learn that it has left the ISR. It
// must still start to reject fetches, so that its consumers return to the leader.
func (c *twoRacks) cutOff(t *testing.T) {
	c.topic(t, "cut", 1, "x")
	c.network.CutOff(c.follower.Node)
	defer c.network.Mend()
	r := c.follower.raw(t)
	wait.Until(t, "the follower rejects fetches", func() bool {
		return firstPartition(r.ask(fetchIn(c.follower.rack, "cut", 0))).ErrorCode == kerr.NotLeaderForPartition.Code
	})
}

// When a follower goes down, the partitions whose consumers were redirected to it get a new leader
// epoch, which makes those consumers return to the leader. Other partitions keep their epoch.
func (c *twoRacks) down(t *testing.T) {
	wait.Until(t, "the follower has a controller", func() bool { return c.follower.Broker.Cluster().Controller != 0 })
	c.topic(t, "down", 1, "x")
	spec := server.TopicSpec{Name: "unread", Assignment: [][]server.NodeID{{c.leader.id, c.twin.id, c.follower.id}}}
	if _, err := c.leader.Broker.CreateTopic(t.Context(), spec); err != nil {
		t.Fatal(err)
	}
	r, req := c.leader.raw(t), fetchIn(c.follower.rack, "down", 0)
	wantFetched(t, firstPartition(r.ask(req)), c.follower.id, "")
	before, unread := c.leader.epoch(t, "down", 0), c.leader.epoch(t, "unread", 0)
	c.Stop(c.follower.Node)
	wait.Until(t, "a new leader epoch has begun", func() bool { return c.leader.epoch(t, "down", 0) > before })
	r.put("down", 0, "y")
	wantFetched(t, firstPartition(r.ask(req)), -1, "y")
	if got := [2]int32{c.leader.epoch(t, "down", 0), c.leader.epoch(t, "unread", 0)}; got != [2]int32{before + 1, unread} {
		t.Errorf("the epochs are %v, and were %d and %d", got, before, unread)
	}
}
