package servertest

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/wait"
)

func filteredBy(where string) func(*queue.Settings) {
	return func(s *queue.Settings) { s.Where = where }
}

// drain receives and accepts records until the partition is finished.
func (q *ledQueue) drain() (offsets []int64) {
	q.t.Helper()
	wait.UntilState(q.t, "the queue is finished", func() (bool, any) {
		for {
			list, err := q.leader().Acquire(q.t.Context(), q.id, queue.AcquireRequest{MaxRecords: 700})
			if len(list) == 0 {
				status, _ := q.leader().Status(q.t.Context(), q.id)
				return err == nil && status.End > 0 && status.Start == status.End, fmt.Sprint(status, err)
			}
			for _, d := range list {
				offsets = append(offsets, d.Offset)
			}
			q.must(q.ack(queue.Outcome{Action: queue.Accept}, list...))
		}
	})
	return offsets
}

func TestQueueFilterSelectsExactlyTheMatches(t *testing.T) {
	parallel(t)
	random := rand.New(rand.NewPCG(1, 2))
	// The second condition is slow, so that time slices end inside batches.
	q := newLedQueue(t, Start(t), filteredBy(`value.endsWith("7") || [1,2,3,4,5,6].all(i, size(value) > i) && offset % 5 == 0`))
	var want []int64
	total := int64(0)
	for i := range 24 {
		n := 1 + random.IntN(1<<(i%13))
		q.writeBatch([]record.Codec{record.CodecNone, record.CodecZstd, record.CodecSnappy}[random.IntN(3)], n)
		for j := range uint64(n) {
			if value := fmt.Sprintf("%d %x", j, j*0x9e3779b97f4a7c15); strings.HasSuffix(value, "7") || len(value) > 6 && total%5 == 0 {
				want = append(want, total)
			}
			total++
		}
	}
	if got := q.drain(); !slices.Equal(got, want) {
		t.Fatalf("received %d records, want %d", len(got), len(want))
	}
	if totals := q.leader().Totals("q"); totals.Skipped != uint64(total)-uint64(len(want)) || totals.FilterFailed != 0 {
		t.Errorf("%+v, of %d records", totals, total)
	}
}

func TestQueueFilterReportsThatItFails(t *testing.T) {
	parallel(t)
	n := Start(t)
	q := newLedQueue(t, n, filteredBy(`json.kind == "paid"`))
	produce(t, n, "jobs", `{"type":"paid"}`)
	produce(t, n, "jobs", `not JSON`)
	q.receive()
	if failure := q.expect(queue.Counts{}).LastFailure; !strings.Contains(failure, "offset 0: json has no kind") {
		t.Errorf("last failure: %q", failure)
	}
	if failed := pushMetric(t, n, `chronik_queue_events_total{event="filter_failed",queue="q"}`); failed != 2 {
		t.Errorf("%d failures are counted", failed)
	}
	produce(t, n, "jobs", `{"kind":"paid"}`)
	q.receive(2)
	produce(t, n, "jobs", `not JSON`)
	if s := q.expect(queue.Counts{Locked: 1}); s.LastFailure != "" || s.FilterError != "" {
		t.Errorf("after a match and one failure: %+v", s)
	}
	q.writeBatch(record.CodecNone, 99)
	if s := q.await(queue.Counts{Locked: 1}); s.FilterError != "where fails for offset 3: value is not valid JSON" || s.LastFailure != s.FilterError {
		t.Errorf("after 100 failures: %+v", s)
	}
	produce(t, n, "jobs", `{"kind":"open"}`)
	if s := q.expect(queue.Counts{Locked: 1}); s.FilterError != "" {
		t.Errorf("after a record that does not match: %+v", s)
	}
}

func TestQueueFilterChange(t *testing.T) {
	parallel(t)
	n := Start(t)
	q := newLedQueue(t, n, func(s *queue.Settings) { s.Where, s.OrderByKey = `value != "skipped"`, true })
	produce(t, n, "jobs", "retried")
	retried := q.receive(0)
	q.must(q.ack(queue.Outcome{Action: queue.Release}, retried...))
	produce(t, n, "jobs", "skipped")
	produce(t, n, "jobs?key=k&delay=1h", "delayed")
	produce(t, n, "jobs?key=k", "wanted")
	produce(t, n, "jobs", "waiting")
	q.expect(queue.Counts{Waiting: 3, Delayed: 1})

	q.configure(filteredBy(`value in ["skipped", "wanted"]`))
	if got := q.drain(); !slices.Equal(got, []int64{0, 3}) {
		t.Errorf("received %v, want the retry and the record behind the delayed one", got)
	}
	q.configure(filteredBy(""))
	produce(t, n, "jobs", "any")
	q.receive(5)
}

func TestQueueFilterScansInTheBackground(t *testing.T) {
	parallel(t)
	const digits = "[0,1,2,3,4,5,6,7,8,9]"
	slow := func(depth int) string {
		return strings.Repeat(digits+".exists(i, ", depth) + "offset < i - 9" + strings.Repeat(")", depth)
	}
	n := Start(t)
	q := newLedQueue(t, n, filteredBy(`value == "match" || `+slow(3)))
	produce(t, n, "jobs", "match")
	first := q.receive(0)
	q.writeBatch(record.CodecNone, 30_000)
	q.writeBatch(record.CodecNone, 30_000)
	produce(t, n, "jobs", "match")

	// This filter needs many seconds for the backlog.
	q.receive()
	q.must(q.ack(queue.Outcome{Action: queue.Accept}, first...))
	if skipped := q.leader().Totals("q").Skipped; skipped == 0 || skipped >= 60_000 {
		t.Fatalf("the accept returned after %d skipped records", skipped)
	}
	// This one needs several time slices.
	q.configure(filteredBy(`value == "match" || ` + slow(1)))
	current, _ := n.Node().Queues().Lookup("q")
	list, _, err := n.Node().Queues().Receive(t.Context(), current, queue.ReceiveRequest{Wait: time.Minute})
	if err != nil || len(list) != 1 || list[0].Offset != 60_001 {
		t.Errorf("a waiting receive got %+v, %v", list, err)
	}
}

// Nothing but the leader's own sweeps visits the queue.
func TestQueueFilterStoresItsProgressWithoutWorkers(t *testing.T) {
	long.Only(t)
	parallel(t)
	n := Start(t)
	q := newLedQueue(t, n, filteredBy(`value == "first"`))
	produce(t, n, "jobs?delay=1h", "first")
	q.writeBatch(record.CodecNone, 5000)
	stateEnd := func() (end int64) {
		for p := range int32(12) {
			offsets, _ := n.Broker.Offsets(t.Context(), "__share_group_state", p)
			end += offsets.HighWatermark
		}
		return end
	}
	wait.Until(t, "the records are skipped", func() bool { return q.leader().Totals("q").Skipped == 5000 })
	// More records make sure that a write follows, and that the one before it is complete.
	for range 2 {
		before := stateEnd()
		q.writeBatch(record.CodecNone, 1)
		wait.Until(t, "the progress is stored", func() bool { return stateEnd() > before })
	}
	n.Restart()
	q.expect(queue.Counts{Delayed: 1})
	if skipped := q.leader().Totals("q").Skipped; skipped > 2 {
		t.Errorf("%d records were filtered again", skipped)
	}
}

func TestQueueFilterWithSchemasAndTransactions(t *testing.T) {
	parallel(t)
	n := Start(t)
	q := newLedQueue(t, n, filteredBy(`json.kind == "paid"`))
	s := addVersion(t, n, "events-value", schema.Avro, `{"type":"record","name":"E","fields":[{"name":"kind","type":"string"}]}`)
	producer := kafkaClient(t, []*Node{n}, kgo.TransactionalID("x"), kgo.DefaultProduceTopic("jobs"))
	for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		q.must(producer.BeginTransaction())
		q.must(producer.ProduceSync(t.Context(), kgo.StringRecord(withSchemaID(s, "\x08open")), kgo.StringRecord(withSchemaID(s, "\x08paid")),
			kgo.StringRecord(withSchemaID(s, "\x7f")), kgo.StringRecord(`{"kind":"paid"}`)).FirstErr())
		q.receive()
		q.must(producer.EndTransaction(t.Context(), end))
	}
	var got []int64
	wait.Until(t, "the committed records", func() bool { got = append(got, q.drain()...); return len(got) > 0 })
	if !slices.Equal(got, []int64{6, 8}) {
		t.Errorf("received %v", got)
	}
}

// The filter's owner is needed only for the schemas of other topics.
func TestQueueFilterWaitsForAnOwner(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t), WithEnforced())
	admin := "Authorization: " + n.Administrator()
	q := newLedQueue(t, n, func(s *queue.Settings) {
		s.Where, s.WhereOwner = `json == "paid"`, &queue.Owner{Principal: "User:deleted"}
	})
	produce(t, n, "jobs", withSchemaID(addVersion(t, n, "jobs-value", schema.Avro, `"string"`), "\x08paid"), admin)
	produce(t, n, "jobs", withSchemaID(addVersion(t, n, "other-value", schema.Avro, `["string"]`), "\x00\x08paid"), admin)
	q.receive(0)
	if failure := q.expect(queue.Counts{Locked: 1, Waiting: 1}).LastFailure; !strings.Contains(failure, "was deleted; set where again") {
		t.Errorf("last failure: %q", failure)
	}
	pushPatch(t, n, `{"where":"json != null"}`, admin)
	wait.Until(t, "the record is delivered", func() bool {
		list, _ := q.leader().Acquire(t.Context(), q.id, queue.AcquireRequest{MaxRecords: 1})
		return len(list) == 1
	})
}

func TestQueueFilterWaitsForMirroredSchemas(t *testing.T) {
	long.Only(t)
	parallel(t)
	clock, advance := ledClock()
	source, n := Start(t), Start(t, withMirrors(t), clock)
	create(t, source, `{"name":"jobs","partitions":1}`)
	for _, value := range []string{"\x00\x00\x00\x00\x01\x08paid", "\x00\x00\x00\x00\x09 is never registered", `"paid"`} {
		produce(t, source, "jobs", value)
	}
	createMirror(t, n, mirrorSettings([]*Node{source}, "jobs"))
	awaitCopied(t, source, n, "jobs")
	topic, err := n.Broker.Topic("jobs")
	q := &ledQueue{t: t, n: n, id: queue.Partition{Queue: "q", TopicID: topic.ID}}
	q.must(err)
	q.configure(filteredBy(`json == "paid"`))
	if s := q.expect(queue.Counts{Waiting: 3}); !strings.Contains(s.LastFailure, "has not copied") || s.Blocked != queue.BlockedByFilter {
		t.Errorf("%+v", s)
	}
	q.receive()
	addVersion(t, n, "jobs-value", schema.Avro, `"string"`)
	advance(2 * time.Second)
	q.receive(0)
	advance(time.Minute)
	q.receive(0, 2) // the lock has expired
}

func TestQueueFilterForPushAndKafkaThroughAFailover(t *testing.T) {
	long.Only(t)
	parallel(t)
	e := newPushEndpoint(t).listen()
	c := startSchemaCluster(t, pushAllow(e.addr))
	n := c.Nodes[0]
	create(t, n, `{"name":"t","partitions":3,"replication_factor":3}`)
	pushCreate(t, n, e, `"where":"value.endsWith('1')",`, "")
	call(t, n, "PUT /v1/queues/workers", `{"topics":["t"],"where":"value.endsWith('2')"}`, jsonType).want(t, http.StatusCreated)
	producer := kafkaClient(t, c.Nodes, kgo.DefaultProduceTopic("t"), kgo.MetadataMinAge(10*time.Millisecond))
	consumer := kafkaClient(t, c.Nodes, kgo.ShareGroup("workers"), kgo.ConsumeTopics("t"), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.FetchMaxWait(50*time.Millisecond))
	ledger := &shareLedger{t: t, delivered: map[string]bool{}, accepted: map[string]bool{}}
	for round := 1; round <= 2; round++ {
		var records []*kgo.Record
		for i := range 90 {
			records = append(records, &kgo.Record{Partition: int32(i % 3), Value: fmt.Append(nil, round*100+i)})
		}
		if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		wait.UntilState(t, "both queues deliver their records", func() (bool, any) {
			clear(ledger.accepted) // this test does not collect the results of acknowledgements
			ledger.overKafka(consumer, nil)
			return len(ledger.delivered) >= 9*round && len(pushIDs(t, e.requests())) >= 9*round, ledger.delivered
		})
		if round == 1 {
			c.Nodes[2].Kill()
		}
	}
	pushAwait(t, n, "the queue is finished", pushQueue.finished)
	for value := range ledger.delivered {
		if !strings.HasSuffix(value, "2") {
			t.Errorf("the Kafka consumer got %s", value)
		}
	}
	for _, r := range e.requests() {
		if !strings.HasSuffix(r.body, "1") {
			t.Errorf("the endpoint got %s", r.body)
		}
	}
}

// BenchmarkQueueFilter compares a queue whose filter matches 1% with a search for the same records.
// The queue's time includes locking and accepting the matches.
func BenchmarkQueueFilter(b *testing.B) {
	const records, where = 500_000, `json.kind == "paid"`
	n := Start(b, Unchecked(), NoSync())
	create(b, n, `{"name":"t","partitions":1}`)
	var lines strings.Builder
	for i := range records {
		kind := map[bool]string{true: "paid", false: "open"}[i%100 == 0]
		fmt.Fprintf(&lines, `{"id":%d,"kind":%q,"note":"%s"}`+"\n", i, kind, strings.Repeat("x", 60))
	}
	call(b, n, "POST /v1/topics/t/batches", lines.String(), "Content-Type: text/plain").want(b, http.StatusOK)
	var searching, filtering time.Duration
	for i := 0; b.Loop(); i++ {
		began := time.Now()
		found := call(b, n, "GET /v1/topics/t/records?from=earliest&limit=10000&format=value&where="+url.QueryEscape(where), "")
		if got := bytes.Count(found.body, []byte("paid")); got != records/100 {
			b.Fatalf("the search found %d records", got)
		}
		searching += time.Since(began)

		q := catalogMustPut(b, n, fmt.Sprint("q", i), func(s *queue.Settings) { s.Topics, s.Where = []string{"t"}, where })
		began = time.Now()
		var list []queue.Received
		for got := 0; got < records/100; got += len(list) {
			var err error
			r := queue.ReceiveRequest{MaxRecords: 1000, Wait: time.Minute, Acks: serviceAcks(queue.Accept, list...)}
			if list, _, err = n.Node().Queues().Receive(b.Context(), q, r); err != nil {
				b.Fatal(err)
			}
		}
		filtering += time.Since(began)
	}
	b.ReportMetric(float64(records*b.N)/filtering.Seconds(), "records/s")
	b.ReportMetric(searching.Seconds()/filtering.Seconds(), "rate/search")
}
