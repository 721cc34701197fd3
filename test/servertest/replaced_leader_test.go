package servertest

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/wait"
)

const writeT = "POST /v1/topics/t/records"

// awaitFenced waits until the controller has replaced the leader of t, which is node 1.
func (c *diskCluster) awaitFenced() {
	c.t.Helper()
	c.await(c.Nodes[1], "another node leads", func(p server.PartitionInfo) bool { return p.Leader > 1 })
}

func wantOutcome(t *testing.T, what string, result func() (int, string), status int, outcome string) {
	t.Helper()
	if got, body := result(); got != status || !strings.Contains(body, `"outcome":"`+outcome+`"`) {
		t.Errorf("%s: %d %s", what, got, body)
	}
}

// kafkaConn is a connection that, unlike a client, stays with its node.
type kafkaConn struct {
	*testing.T
	net.Conn
}

func dialKafka(t *testing.T, n *Node) kafkaConn {
	conn, err := net.Dial("tcp", n.Kafka)
	if err == nil {
		err = conn.SetDeadline(time.Now().Add(25 * time.Second))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return kafkaConn{t, conn}
}

// leaders returns the leader of each topic's first partition, or nil if the node closes the connection.
func (c kafkaConn) leaders(topics ...string) (leaders []int32) {
	c.Helper()
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	req.Version = 4
	_, _ = c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)) // the read reports a closed connection
	var header [8]byte
	if _, err := io.ReadFull(c, header[:]); err != nil {
		if timeout, ok := err.(net.Error); ok && timeout.Timeout() {
			c.Fatal(err)
		}
		return nil
	}
	body, resp := make([]byte, int(header[2])<<8+int(header[3])-4), &kmsg.MetadataResponse{Version: req.Version}
	if _, err := io.ReadFull(c, body); err != nil || resp.ReadFrom(body) != nil {
		c.Fatalf("the Metadata response: %v", err)
	}
	for _, topic := range resp.Topics {
		leaders = append(leaders, topic.Partitions[0].Leader)
	}
	return leaders
}

func (c kafkaConn) wantClosed() {
	c.Helper()
	_, err := c.Read(make([]byte, 1))
	if timeout, ok := err.(net.Error); err == nil || ok && timeout.Timeout() {
		c.Errorf("the Kafka connection is still open: %v", err)
	}
}

//test:quick
//test:race
func TestLeaderThatIsCutOffGetsOutOfTheWay(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, nil, fenceSilentNodes)
	old, survivor := c.Nodes[0], c.Nodes[1]
	for name, replicas := range map[string][]server.NodeID{"alone": {1}, "remote": {2, 3}} {
		if _, err := old.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: name, Assignment: [][]server.NodeID{replicas}}); err != nil {
			t.Fatal(err)
		}
	}
	produce(t, old, "remote", "connected")
	c.write(old, 1)
	idle := dialKafka(t, old)
	if got := idle.leaders("t"); !slices.Equal(got, []int32{1}) {
		t.Fatalf("leaders before the cut: %v", got)
	}

	resume := sync.OnceFunc(old.o.network.pause([]string{old.o.cfg.Peer}))
	defer resume()
	held := inBackground(t, old, writeT, "held")
	forwarded := inBackground(t, old, "POST /v1/topics/remote/records", "forwarded", "Idempotency-Key: k")
	acknowledged := 0
	for { // the lease lasts for a second
		fenced := !survivor.Broker.Cluster().Nodes[0].Alive
		if call(t, old, writeT+"?acks=leader", "lost").StatusCode != http.StatusCreated {
			break
		}
		if acknowledged++; fenced {
			t.Fatal("a fenced leader has acknowledged a record")
		}
	}
	wantOutcome(t, "a write that waited for the followers", held, http.StatusGatewayTimeout, "unknown")
	wantOutcome(t, "a write that waited for another leader", forwarded, http.StatusGatewayTimeout, "unknown")
	for _, request := range []string{writeT, writeT + "?acks=leader", writeT + "?acks=none", "POST /v1/topics/remote/records"} {
		wantOutcome(t, request, inBackground(t, old, request, "rejected"), http.StatusServiceUnavailable, "not_applied")
	}
	produce(t, old, "alone?acks=leader", "no other replica can lead")
	call(t, old, "GET /readyz?exclude=metadata", "").want(t, http.StatusServiceUnavailable)

	idle.wantClosed()
	if got := dialKafka(t, old).leaders("t", "remote"); got != nil {
		t.Errorf("the node names the leaders %v", got)
	}
	mixed := dialKafka(t, old)
	if got := mixed.leaders("t", "alone"); !slices.Equal(got, []int32{-1, 1}) {
		t.Errorf("with a partition that the node can serve, the leaders are %v", got)
	}
	wait.Until(t, "the node closes a connection that keeps asking", func() bool { return mixed.leaders("t", "alone") == nil })

	c.awaitFenced()
	c.write(survivor, 1)
	resume()
	c.awaitISR(old, 1, 2, 3)
	c.wantAcknowledged(old)
	want := fmt.Sprintf("\nchronik_replication_discarded_records_total %d\n", acknowledged)
	if !strings.Contains(string(call(t, old, "GET /metrics", "").body), want) {
		t.Errorf("the metrics lack %q", want)
	}
}

func TestLeaderWithAHungDiskGetsOutOfTheWay(t *testing.T) {
	parallel(t)
	disk := vfs.NewFault(QuickFS())
	c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, nil, fenceSilentNodes, PerNode(func(id int32) []Option {
		if id == 1 {
			return []Option{WithMetadataFS(disk)}
		}
		return nil
	}))
	hung := c.Nodes[0]
	c.write(hung, 1)
	idle := dialKafka(t, hung)
	idle.leaders("t")

	rule, resumeLogs := disk.Add(vfs.Rule{Op: vfs.OpSync, Block: true}), hung.StallSyncs()
	defer resumeLogs()
	defer rule.Remove()
	wantOutcome(t, "a write that waited for the disk", inBackground(t, hung, writeT, "held"), http.StatusGatewayTimeout, "unknown")
	wantOutcome(t, "a later write", inBackground(t, hung, writeT, "rejected"), http.StatusServiceUnavailable, "not_applied")
	for _, request := range []string{"POST /v1/groups/g/poll", "POST /v1/queues/q/receive", "POST /v1/topics/new/records"} {
		if status, body := inBackground(t, hung, request, `{"topics":["t"]}`, "Content-Type: application/json")(); !strings.Contains(body, `"not_ready"`) {
			t.Errorf("%s: %d %s", request, status, body)
		}
	}
	idle.wantClosed()
	if got := dialKafka(t, hung).leaders("t"); got != nil {
		t.Errorf("the node names the leaders %v", got)
	}
}

func TestPartitionWithAllItsReplicasServesWithoutAController(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 5, []server.NodeID{1, 2}, nil, fenceSilentNodes)
	leader, follower := c.Nodes[0], c.Nodes[1]
	c.write(leader, 1)
	c.Crash(0, c.Nodes[2:]...)
	for _, n := range []*Node{leader, follower} {
		wait.Until(t, "the node has lost the majority", n.Broker.LedLogs().Excluded)
	}
	for _, n := range []*Node{leader, follower} {
		produce(t, n, "t?acks=leader", "leader")
		produce(t, n, "t", "all")
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(follower.Kafka), kgo.DefaultProduceTopic("t"), kgo.ConsumeTopics("t"),
		kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), kgo.StringRecord("kafka")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	var values []string
	for len(values) < 6 {
		client.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	if got := strings.Join(values, " "); got != "0 leader all leader all kafka" {
		t.Errorf("the consumer read %q", got)
	}
}

// The upload has no Idempotency-Key, and its node does not know the outcome of the lines that were in flight.
func TestEndlessUploadOutlastsAFailover(t *testing.T) {
	parallel(t)
	for name, via := range map[string]int{"at another node": 1, "at the leader": 0} {
		t.Run(name, func(t *testing.T) {
			parallel(t)
			c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, nil, fenceSilentNodes)
			old, survivor := c.Nodes[0], c.Nodes[1]
			body, pipe := io.Pipe()
			defer pipe.Close()
			send := func() {
				c.acked = append(c.acked, fmt.Sprint("line-", len(c.acked)))
				if _, err := fmt.Fprintf(pipe, "{\"value\":%q}\n", c.acked[len(c.acked)-1]); err != nil {
					t.Error(err)
				}
			}
			var first sync.WaitGroup
			first.Go(send)
			req, _ := http.NewRequestWithContext(t.Context(), "POST", c.Nodes[via].URL+"/v1/topics/t/batches", body)
			req.Header.Set("Content-Type", "application/x-ndjson")
			resp, err := http.DefaultClient.Do(req)
			if first.Wait(); err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()

			// The followers store these lines, but the leader cannot acknowledge them. One producer would not cover so many batches.
			resumeDisk := old.StallSyncs()
			for range 7 {
				send()
				wait.Until(t, "the followers have the line", func() bool {
					line := []byte(c.acked[len(c.acked)-1])
					return !slices.ContainsFunc(c.Nodes[1:], func(n *Node) bool { found, _ := n.HasSynced(line); return !found })
				})
			}
			old.o.network.CutOff(old)
			resumeDisk()
			send()
			c.awaitFenced()
			wait.Until(t, "the old leader gives up", old.Broker.LedLogs().Excluded)
			send()
			old.o.network.Mend()
			send()

			results := json.NewDecoder(resp.Body)
			for i := range c.acked {
				var line struct {
					Offset    *int
					Duplicate bool
					Error     any
				}
				err := results.Decode(&line)
				if err != nil || line.Error != nil || line.Offset == nil || *line.Offset != i || line.Duplicate {
					t.Fatalf("line %d: %+v, %v", i, line, err)
				}
			}
			c.wantAcknowledged(survivor)
			if found, err := survivor.HasSynced([]byte(partition.IdempotencyHeader)); found || err != nil {
				t.Errorf("the upload takes room in the deduplication window: %v", err)
			}
		})
	}
}
