package servertest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

type followedLine struct {
	Value          string
	Heartbeat, End *struct {
		Next     int64 `json:"next_offset"`
		LogStart int64 `json:"log_start_offset"`
		Missed   []any
	}
	Error any
}

// followLines opens a live stream, and returns a function that reads its next line.
func followLines(t *testing.T, n *Node, path string) func() followedLine {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	req, _ := http.NewRequestWithContext(ctx, "GET", n.URL+path+"&follow&format=ndjson", nil)
	resp, err := n.Client.Do(req)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatal(resp, err)
	}
	t.Cleanup(func() { _ = resp.Body.Close() })
	lines := json.NewDecoder(resp.Body)
	return func() (line followedLine) {
		t.Helper()
		if err := lines.Decode(&line); err != nil || line.Heartbeat != nil && line.Heartbeat.Missed != nil {
			t.Fatalf("%s: %+v, %v", path, line.Heartbeat, err)
		}
		return line
	}
}

func afterHeartbeats(next func() followedLine) followedLine {
	for {
		if line := next(); line.Heartbeat == nil {
			return line
		}
	}
}

// The streams are at a leader, a follower and a node without a replica. No heartbeat makes up for a lost signal.
func TestKeyStreamsAreDispatchedAtEveryNode(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, WithAPILimits(func(l *api.Limits) { l.Heartbeat = time.Hour }))
	n := c.Nodes[0]
	create(t, n, `{"name":"t","partitions":1,"replication_factor":2}`)
	var committed, uncommitted, ending []func() followedLine
	for _, at := range c.Nodes {
		committed = append(committed, followLines(t, at, "/v1/topics/t/records?key=a"), followLines(t, at, "/v1/topics/t/records?where=key=='a'"))
		uncommitted = append(uncommitted, followLines(t, at, "/v1/topics/t/records?key=a&isolation=read_uncommitted"))
		ending = append(ending, followLines(t, at, "/v1/topics/t/partitions/0/records?key=none&end=4"))
	}
	expect := func(streams []func() followedLine, value string) {
		t.Helper()
		for i, next := range streams {
			if line := afterHeartbeats(next); line.Value != value {
				t.Fatalf("stream %d got %+v, want %q", i, line, value)
			}
		}
	}
	producer := kafkaClient(t, c.Nodes, kgo.TransactionalID("x"), kgo.DefaultProduceTopic("t"))
	for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		value := fmt.Sprint("committed: ", end)
		if err := producer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := producer.ProduceSync(t.Context(), kgo.KeyStringRecord("b", "other"), kgo.KeyStringRecord("a", value)).FirstErr(); err != nil {
			t.Fatal(err)
		}
		expect(uncommitted, value)
		if err := producer.EndTransaction(t.Context(), end); err != nil {
			t.Fatal(err)
		}
	}
	expect(committed, "committed: true")
	for _, next := range ending {
		if line := afterHeartbeats(next); line.End == nil || line.End.Next != 4 {
			t.Fatalf("got %+v, want the end at 4", line)
		}
	}
	for _, replicas := range []string{"[3]", "[1]"} {
		call(t, n, "PUT /v1/topics/t/partitions/0/replicas", `{"replicas":`+replicas+`}`, jsonType)
		wait.Until(t, "the partition has moved", func() bool {
			p, _ := n.Broker.PartitionState("t", 0)
			return fmt.Sprint(p.Replicas) == replicas
		})
		produce(t, n, "t?key=b", "other")
		produce(t, n, "t?key=a", "at "+replicas)
		expect(committed, "at "+replicas)
	}
	call(t, n, "DELETE /v1/topics/t", "")
	for _, next := range committed {
		if line := afterHeartbeats(next); line.Error == nil {
			t.Errorf("after the deletion: %+v", line)
		}
	}
}

func TestTrimPassesAnIdleKeyStream(t *testing.T) {
	parallel(t)
	n := Start(t, WithAPILimits(func(l *api.Limits) { l.Heartbeat = 400 * time.Millisecond }))
	create(t, n, `{"name":"t","partitions":1}`)
	const path = "/v1/topics/t/partitions/0/records?key="
	idle, busy, whole := followLines(t, n, path+"a"), followLines(t, n, path+"b"), followLines(t, n, "/v1/topics/t/records?key=c")
	for range 2 { // the second heartbeat follows a wait
		idle()
		busy()
		whole()
	}
	produce(t, n, "t?key=b", "other")
	afterHeartbeats(busy) // so the dispatcher has seen the record
	if _, err := n.Broker.Trim(t.Context(), "t", 0, partition.NoOffset); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the position follows the log", func() bool {
		h := idle().Heartbeat
		return h != nil && h.Next == 1 && h.LogStart == 1
	})
	call(t, n, "POST /v1/topics/t/partitions", `{"count":2}`, jsonType).want(t, 200)
	produce(t, n, "t?key=c&partition=1", "added")
	if line := afterHeartbeats(whole); line.Value != "added" {
		t.Errorf("from the new partition: %+v", line)
	}
}

func TestLongPollOfAKey(t *testing.T) {
	parallel(t)
	n := Start(t)
	create(t, n, `{"name":"t","partitions":1}`)
	const path = "GET /v1/topics/t/partitions/0/records?offset=0&wait=30s&key="
	matched, ended := make(chan answer, 1), make(chan answer, 1)
	go func() { matched <- call(t, n, path+"k19", "") }()
	go func() { ended <- call(t, n, path+"none&end=20", "") }()
	for i := range 20 {
		produce(t, n, fmt.Sprint("t?key=k", i), "value")
	}
	for records, response := range []chan answer{ended, matched} {
		var page struct {
			Records []any
			Next    int64 `json:"next_offset"`
		}
		(<-response).want(t, 200).decode(t, &page)
		if len(page.Records) != records || page.Next != 20 {
			t.Errorf("%+v, want %d records", page, records)
		}
	}
}

func TestIdleQueueIsNotWokenAndKeepsItsCounts(t *testing.T) {
	parallel(t)
	n := Start(t)
	q := newLedQueue(t, n, filteredBy(`json.customer == 7`))
	var wakes atomic.Int64
	cancel, err := q.leader().Watch(t.Context(), q.id, func() { wakes.Add(1) })
	q.must(err)
	defer cancel()
	for range 50 {
		q.expect(queue.Counts{})
		q.writeBatch(record.CodecZstd, 3)
	}
	produce(t, n, "jobs", `{}`)
	wait.Until(t, "a sweep has passed the records", func() bool { return q.leader().Totals("q").Skipped == 151 })
	before := wakes.Load()
	if before >= 25 {
		t.Errorf("51 writes have woken the queue %d times", before)
	}
	q.trim("jobs")
	s := q.expect(queue.Counts{})
	if totals := q.leader().Totals("q"); s.Start != 151 || totals.FilterFailed != 151 || s.FilterError != "where fails for offset 0: value is not valid JSON" {
		t.Errorf("%+v, %+v", s, totals)
	}
	produce(t, n, "jobs", `{"customer":7.0}`)
	wait.Until(t, "the match wakes the queue", func() bool { return wakes.Load() > before })
	q.must(q.ack(queue.Outcome{Action: queue.Accept}, q.receive(151)...))

	q.configure(func(s *queue.Settings) { s.Paused = true })
	produce(t, n, "jobs", `{"customer":8}`)
	q.expect(queue.Counts{Waiting: 1})
	q.configure(func(s *queue.Settings) { s.Paused, s.Where = false, `json.customer > 7` })
	q.receive(152)
	before = wakes.Load()
	produce(t, n, "jobs", `{"customer":9}`)
	wait.Until(t, "the watch follows the new filter", func() bool { return wakes.Load() > before })
}
