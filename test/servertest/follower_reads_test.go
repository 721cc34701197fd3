package servertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/test/wait"
)

// readSources are the bytes that a node has read from its followers, and from other nodes.
type readSources struct{ local, forwarded float64 }

func sourcesAt(t *testing.T, n *Node) readSources {
	t.Helper()
	return readSources{counter(t, n, "chronik_follower_read_bytes_total"), counter(t, n, "chronik_forwarded_read_bytes_total")}
}

// counter reads a counter without labels. A scrape would collect thousands of other series too.
func counter(t *testing.T, n *Node, name string) float64 {
	t.Helper()
	help, ok := counterHelp.Load(name)
	if !ok {
		families, _ := n.Node().Registry().Gather()
		for _, f := range families {
			counterHelp.Store(f.GetName(), f.GetHelp())
		}
		help, _ = counterHelp.Load(name)
	}
	// A registry responds to a duplicate with the collector that it has.
	err := n.Node().Registry().Register(prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: fmt.Sprint(help)}))
	registered, ok := errors.AsType[prometheus.AlreadyRegisteredError](err)
	if !ok {
		t.Fatalf("%s is not registered: %v", name, err)
	}
	return testutil.ToFloat64(registered.ExistingCollector)
}

// counterHelp maps the names of metrics to their help texts.
var counterHelp sync.Map

// sourcesOf returns what a node reads during f.
func sourcesOf(t *testing.T, n *Node, f func()) readSources {
	t.Helper()
	before := sourcesAt(t, n)
	f()
	after := sourcesAt(t, n)
	return readSources{after.local - before.local, after.forwarded - before.forwarded}
}

// awaitServing waits until a follower serves partition 0 of a topic, which must not be empty.
func awaitServing(t *testing.T, n *Node, topic string) {
	t.Helper()
	wait.Until(t, "the follower serves reads", func() bool {
		return sourcesOf(t, n, func() { call(t, n, "GET /v1/topics/"+topic+"/partitions/0/records?from=earliest", "") }).local > 0
	})
}

func TestFollowerServesReadsFromItsOwnLog(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, nil)
	leader, follower := c.Nodes[0], c.Nodes[1]
	c.write(leader, 3)
	producer := kafkaClient(t, c.Nodes, kgo.TransactionalID("writer"))
	for value, end := range map[string]kgo.TransactionEndTry{"aborted": kgo.TryAbort, "committed": kgo.TryCommit} {
		if err := transact(t.Context(), producer, "t", value, 1, end); err != nil {
			t.Fatal(err)
		}
	}
	settled(t, leader, "t", 0)
	awaitServing(t, follower, "t")
	randomRetry := regexp.MustCompile(`^retry: \d+`)
	const records = "GET /v1/topics/t/partitions/0/records"
	for _, r := range []struct{ request, accept string }{
		{records + "?offset=0", "application/json"},
		{records + "?offset=0", "application/x-ndjson"},
		{records + "?offset=0", "application/vnd.kafka.recordbatch.v2"},
		{records + "?offset=0&isolation=read_uncommitted", "application/json"},
		{records + "?offset=0&end=3", "text/event-stream"},
		{records + "?from=-1h", "application/json"},
		{records + "/1", "application/json"},
		{"GET /v1/topics/t/records?order=time", "application/json"},
		{"GET /v1/topics/t/records?order=newest", "application/json"},
		{"GET /v1/topics/t/records?where=offset+==+1", "application/x-ndjson"},
	} {
		want := call(t, leader, r.request, "", "Accept: "+r.accept).want(t, http.StatusOK)
		var got answer
		s := sourcesOf(t, follower, func() { got = call(t, follower, r.request, "", "Accept: "+r.accept).want(t, http.StatusOK) })
		if !bytes.Equal(randomRetry.ReplaceAll(got.body, nil), randomRetry.ReplaceAll(want.body, nil)) ||
			s.local == 0 || s.forwarded > 0 {
			t.Errorf("%v: read %+v\nfollower: %s\nleader:   %s", r, s, got.body, want.body)
		}
	}
	s := sourcesOf(t, follower, func() {
		poll := call(t, follower, "POST /v1/groups/g/poll", `{"topics":["t"]}`, jsonType).want(t, http.StatusOK)
		if body := string(poll.body); !strings.Contains(body, `"committed"`) || strings.Contains(body, `"aborted"`) {
			t.Errorf("poll: %s", body)
		}
	})
	if s.local == 0 || s.forwarded > 0 {
		t.Errorf("a poll read %+v", s)
	}
	if s := sourcesOf(t, follower, func() { read(t, follower, "t", 0, "offset=0&linearizable=true") }); s.local > 0 || s.forwarded == 0 {
		t.Errorf("a linearizable read must come from the leader: %+v", s)
	}

	// Replication reports a high watermark after the acknowledgment, and a read must not wait for that.
	s = sourcesOf(t, follower, func() {
		for i := range 30 {
			at := produce(t, leader, "t", fmt.Sprint("r", i)).Offset
			page := read(t, follower, "t", 0, fmt.Sprint("offset=", at))
			if page.values() != fmt.Sprint("r", i) || page.HighWatermark != at+1 {
				t.Fatalf("after the write at %d: %+v", at, page)
			}
			call(t, follower, fmt.Sprint(records, "/", at+1), "").want(t, http.StatusNotFound)
		}
	})
	if s.forwarded > 0 {
		t.Errorf("reads after writes: %+v", s)
	}
	if _, err := leader.Broker.Trim(t.Context(), "t", 0, 2); err != nil {
		t.Fatal(err)
	}
	if code := call(t, follower, records+"?offset=1", "").code(t); code != "offset_trimmed" {
		t.Errorf("after a trim: %s", code)
	}
	if page := read(t, follower, "t", 0, "offset=2"); page.LogStartOffset != 2 {
		t.Errorf("after a trim, the log starts at %d", page.LogStartOffset)
	}
}

// Replicas compact independently, so only records that arrive during a read come from a follower.
func TestCompactedTopicIsReadFromTheLeader(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, map[string]string{"cleanup.policy": "compact"})
	leader, follower := c.Nodes[0], c.Nodes[1]
	put := func(value string) {
		if a := call(t, leader, "PUT /v1/topics/t/keys/k", value, "Content-Type: text/plain"); a.StatusCode >= 300 {
			t.Fatalf("%d %s", a.StatusCode, a.body)
		}
	}
	put("r0")
	for _, path := range []string{"keys/k", "keys", "records", "partitions/0/records/0"} {
		s := sourcesOf(t, follower, func() { call(t, follower, "GET /v1/topics/t/"+path, "").want(t, http.StatusOK) })
		if s.local > 0 || s.forwarded == 0 {
			t.Errorf("%s read %+v", path, s)
		}
	}

	// The replicas stay different when compaction ends.
	policy := "delete"
	if _, err := follower.Broker.AlterConfigs(t.Context(), "t", map[string]*string{"cleanup.policy": &policy}); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"records", "partitions/0/records/0"} {
		s := sourcesOf(t, follower, func() { call(t, follower, "GET /v1/topics/t/"+path, "").want(t, http.StatusOK) })
		if s.local > 0 || s.forwarded == 0 {
			t.Errorf("with cleanup.policy=delete, %s read %+v", path, s)
		}
	}
	if tag := call(t, follower, "GET /v1/topics/t/partitions/0/records?offset=0&end=1", "").Header.Get("Etag"); tag != "" {
		t.Errorf("a range that another leader may return differently has the ETag %s", tag)
	}
}

// A reader that takes each page from another node sees every record once, and never a lower high
// watermark, also when the leader changes.
func TestCursorNeverGoesBackwardAcrossNodes(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 4, []server.NodeID{1, 2, 3}, nil)
	var cursor string
	var next, highWatermark int64
	readAt := func(n *Node) {
		t.Helper()
		var page struct {
			readPage
			Cursor string `json:"cursor"`
		}
		call(t, n, "GET /v1/topics/t/partitions/0/records?limit=2"+cursor, "").want(t, http.StatusOK).decode(t, &page)
		if page.HighWatermark < max(highWatermark, int64(len(c.acked))) || len(page.Records) != min(2, len(c.acked)-int(next)) {
			t.Fatalf("at %d of %d records, after high watermark %d: %+v", next, len(c.acked), highWatermark, page)
		}
		for _, r := range page.Records {
			if r.Offset != next || r.Value != c.acked[next] {
				t.Fatalf("got %+v, want offset %d", r, next)
			}
			next++
		}
		cursor, highWatermark = "&cursor="+page.Cursor, page.HighWatermark
	}
	rounds := func(nodes ...*Node) {
		for i := range 24 {
			c.write(nodes[i%len(nodes)], i%5)
			readAt(nodes[(i+1)%len(nodes)])
		}
	}
	rounds(c.Nodes...)
	c.Crash(1, c.Nodes[0])
	for _, n := range c.Nodes[1:] {
		c.awaitISR(n, 2, 3)
	}
	rounds(c.Nodes[1:]...)
	if s := sourcesAt(t, c.Nodes[2]); s.local == 0 {
		t.Errorf("the follower served nothing itself: %+v", s)
	}
}

// A follower that is cut off still counts itself in sync, but it cannot know where the log ends.
func TestCutOffFollowerServesNoReads(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 4, []server.NodeID{1, 2, 3, 4}, nil, fenceSilentNodes)
	c.write(c.Nodes[0], 1)
	// The learner is the hard case: it does not notice that it has lost the metadata leader.
	var follower *Node
	wait.Until(t, "one node is a learner", func() bool {
		info := c.Nodes[0].Broker.Cluster()
		if len(info.RaftVoters) == 3 && len(info.RaftLearners) == 1 {
			follower = c.Nodes[info.RaftLearners[0]-1]
		}
		return follower != nil
	})
	if follower == c.Nodes[0] { // it leads the partition
		follower = c.Nodes[1]
	}
	awaitServing(t, follower, "t")
	fetch := func() error {
		_, err := follower.Broker.LedLogs().ReadReplica(t.Context(), server.ReadRequest{Topic: "t"})
		return err
	}
	wait.Until(t, "the follower serves Kafka fetches", func() bool { return fetch() == nil })
	follower.o.network.CutOff(follower)
	call(t, follower, "GET /v1/topics/t/partitions/0/records?offset=0", "").want(t, http.StatusServiceUnavailable)
	wait.Until(t, "the follower sends Kafka clients to the leader", func() bool { return server.LeaderMoved(fetch()) })
}

// Without a controller, a follower's streams are woken by the leader, which knows of a commit first.
func TestStreamAtAFollowerWithoutAController(t *testing.T) {
	parallel(t)
	noRecheck := WithAPILimits(func(l *api.Limits) { l.Heartbeat = time.Hour })
	c := startDiskCluster(t, 5, []server.NodeID{1, 2}, nil, noRecheck)
	leader, follower := c.Nodes[0], c.Nodes[1]
	c.write(leader, 1)
	awaitServing(t, follower, "t")
	c.Crash(0, c.Nodes[2:]...)
	wait.Until(t, "the follower has no controller", func() bool { return follower.Broker.Cluster().Controller == 0 })
	stream := follow(t, follower, "/v1/topics/t/partitions/0/records?offset=1")
	for i := range 50 {
		value := fmt.Sprint("r", i)
		produce(t, leader, "t", value)
		wait.Until(t, "the stream delivers "+value, func() bool { return len(stream) > 0 })
		if got := <-stream; got != value {
			t.Fatalf("got %s, want %s", got, value)
		}
	}
}

func TestStreamAtAFollowerOutlivesItsReplica(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2}, nil)
	leader, follower := c.Nodes[0], c.Nodes[1]
	c.write(leader, 1)
	awaitServing(t, follower, "t")
	stream := follow(t, follower, "/v1/topics/t/partitions/0/records?offset=1")
	deliver := func(value string) readSources {
		return sourcesOf(t, follower, func() {
			produce(t, leader, "t", value)
			wait.Until(t, "the stream delivers "+value, func() bool { return len(stream) > 0 })
			if got := <-stream; got != value {
				t.Fatalf("got %s, want %s", got, value)
			}
		})
	}
	if s := deliver("r1"); s.local == 0 || s.forwarded > 0 {
		t.Errorf("while the node has a replica: %+v", s)
	}
	if _, err := leader.Broker.Reassign(t.Context(), "t", 0, []server.NodeID{1, 3}); err != nil {
		t.Fatal(err)
	}
	c.awaitISR(follower, 1, 3)
	for _, value := range []string{"r2", "r3"} {
		if s := deliver(value); s.local > 0 {
			t.Errorf("after the replica has moved: %+v", s)
		}
	}
}

func TestCorruptFollowerReadsFromTheLeader(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	leader, follower := c.Nodes[0], c.Nodes[1]
	if _, err := leader.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "t", Assignment: [][]server.NodeID{{1, 2, 3}}}); err != nil {
		t.Fatal(err)
	}
	var want []string
	for i := range 20 {
		want = append(want, fetchValue(i))
		produce(t, leader, "t", want[i])
	}
	follower.Restart() // the records are now on disk only
	awaitServing(t, follower, "t")
	damage(t, follower, 100_000)
	s := sourcesOf(t, follower, func() {
		if got := read(t, follower, "t", 0, "offset=0").values(); got != strings.Join(want, " ") {
			t.Errorf("the page has %d bytes of values, which differ from those written", len(got))
		}
	})
	if s.forwarded == 0 {
		t.Errorf("the damage was not noticed: %+v", s)
	}
}

// offsetCalls counts the API's requests for offsets. Each single one may be a round trip.
type offsetCalls struct {
	*server.Broker
	single, listed *atomic.Int32
}

func (b offsetCalls) Offsets(ctx context.Context, topic string, p int32) (partition.Offsets, error) {
	b.single.Add(1)
	return b.Broker.Offsets(ctx, topic, p)
}

func (b offsetCalls) Confirmed(ctx context.Context, topic string, p int32) (partition.Offsets, error) {
	b.single.Add(1)
	return b.Broker.Confirmed(ctx, topic, p)
}

func (b offsetCalls) ListOffsets(ctx context.Context, list []server.PartitionOffsets, confirm bool) {
	b.listed.Add(1)
	b.Broker.ListOffsets(ctx, list, confirm)
}

func TestReadRequestsOffsetsInBulk(t *testing.T) {
	parallel(t)
	var single, listed atomic.Int32
	n := Start(t, NoSync(), WithAPIDeps(func(d *api.Deps) { d.Broker = offsetCalls{d.Broker.(*server.Broker), &single, &listed} }))
	create(t, n, `{"name":"t","partitions":40}`)
	produce(t, n, "t", "v")
	for _, r := range []struct{ request, body, accept string }{
		{"GET /v1/topics/t/records", "", "application/json"},
		{"GET /v1/topics/t/records", "", "application/x-ndjson"},
		{"GET /v1/topics/t/records?linearizable=true", "", "application/json"},
		{"GET /v1/topics/t/records?order=newest&until=-0s", "", "application/json"},
		{"GET /v1/topics/t/records?from=latest&wait=10ms", "", "application/json"},
		{"POST /v1/groups/g/poll", `{"topics":["t"]}`, "application/json"},
	} {
		call(t, n, r.request, r.body, "Accept: "+r.accept, jsonType).want(t, http.StatusOK)
		if s, l := single.Swap(0), listed.Swap(0); s > 2 || l > 4 {
			t.Errorf("%v: %d calls for one partition and %d for all", r, s, l)
		}
	}
}

// A node without replicas gets the start and end of all partitions from their leaders in bulk.
func TestTimeLookupsReadNoForwardedBatches(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 2, NoSync())
	front, leader := c.Nodes[0], c.Nodes[1]
	if _, err := front.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "t", Assignment: [][]server.NodeID{{2}, {2}, {2}}}); err != nil {
		t.Fatal(err)
	}
	for p := range 3 {
		body := fmt.Sprintf(`{"records":[{"value":"early","timestamp":1000},{"value":"p%d","timestamp":2000},{"value":"late","timestamp":3000}]}`, p)
		call(t, leader, fmt.Sprint("POST /v1/topics/t/batches?partition=", p), body, jsonType).want(t, http.StatusOK)
	}
	between := func(from, until string) (page readPage) {
		call(t, front, "GET /v1/topics/t/records?from=1970-01-01T00:00:"+from+"Z&until=1970-01-01T00:00:"+until+"Z", "").
			want(t, http.StatusOK).decode(t, &page)
		return page
	}
	if got := between("02", "03").values(); got != "p0 p1 p2" {
		t.Errorf("got %q", got)
	}
	// This range is empty, so only the lookups could read batches.
	if s := sourcesOf(t, front, func() { between("02.1", "02.9") }); s.forwarded > 0 {
		t.Errorf("the lookups read %+v", s)
	}
}
