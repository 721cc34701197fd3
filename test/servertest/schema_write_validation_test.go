package servertest

import (
	"bufio"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

const (
	requiresID    = `"confluent.value.schema.validation":"true"`
	requiresSales = `"chronik.value.schema":"sales"`
)

func validationClient(t testing.TB, n *Node, produceVersion int16, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), produceVersion)
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(n.Kafka), kgo.MaxVersions(versions))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func produceBuiltBatch(t testing.TB, c *kgo.Client, topic string, batch []byte) kmsg.ProduceResponseTopicPartition {
	t.Helper()
	req := kmsg.NewPtrProduceRequest()
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
	resp, err := req.RequestWith(t.Context(), c.SeedBrokers()[0])
	if err != nil {
		t.Fatal(err)
	}
	return resp.Topics[0].Partitions[0]
}

//test:race
func TestSchemaValidationOverBothProtocols(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	sale, other := addVersion(t, n, "id-value", schema.Avro, saleAvro), addVersion(t, n, "other", schema.Avro, `"long"`)
	addVersion(t, n, "sales", schema.Avro, saleAvro)
	addVersion(t, n, "shop.Sale", schema.Avro, saleAvro)
	proto, document := addVersion(t, n, "both-shop.Refund", schema.Protobuf, saleProto), addVersion(t, n, "docs", schema.JSON, saleJSON)
	const strategy = requiresID + `,"confluent.value.subject.name.strategy":`
	for topic, configs := range map[string]string{
		"id": requiresID, "content": requiresSales, "name": strategy + `"RecordNameStrategy"`,
		"both": strategy + `"io.confluent.kafka.serializers.subject.TopicRecordNameStrategy"`, "missing": `"chronik.value.schema":"none"`,
		"json": `"chronik.value.schema":"docs"`, "framed": requiresID + `,"chronik.value.schema":"docs"`,
	} {
		create(t, n, fmt.Sprintf(`{"name":%q,"configs":{%s}}`, topic, configs))
	}
	guid := func(s *schema.Schema) string { return "\x01" + string(s.GUID[:]) }
	current, old := validationClient(t, n, 12), validationClient(t, n, 3)
	for _, tc := range []struct{ topic, value, header, rejection string }{
		{"id", withSchemaID(sale, "not Avro"), "", ""},
		{"id", "\x0e", guid(sale), ""},
		{"id", "", "", "has no schema id"},
		{"id", "\x00\x00\x00\x00", "", "has no schema id"},
		{"id", "\x02\x00\x00\x00\x01\x0e", "", "has no schema id"},
		{"id", "\x00\x00\x00\x00\x00", "", "schema id 0 is not in"},
		{"id", "\x0e", "\x01sixteen bytes...", "schema GUID"},
		{"id", withSchemaID(sale, "\x0e"), "short", "the header __value_schema_id"},
		{"id", withSchemaID(other, "\x0e"), "", "is not a version of subject"},
		{"id", withSchemaID(sale, "\x0e"), guid(other), "is not a version of subject"},
		{"name", withSchemaID(sale, "\x0e"), "", ""},
		{"name", withSchemaID(other, "\x0e"), "", "RecordNameStrategy"},
		{"both", withSchemaID(proto, "\x02\x02"), "", ""},
		{"both", "", guid(proto) + "\x02\x02", ""},
		{"both", withSchemaID(proto, "\x00"), "", "TopicRecordNameStrategy"},
		{"content", withSchemaID(sale, "\x0e"), "", ""},
		{"content", "\x0e", guid(sale), ""},
		{"content", "\xff", guid(sale), "value.id: "},
		{"content", withSchemaID(sale, "\x0e\x0e"), "", "value: "},
		{"content", withSchemaID(other, "\x0e"), "", "is not a version of subject"},
		{"content", `{"id":7}`, "", "schema=latest"},
		{"content", "", guid(sale) + "\x00", "the header __value_schema_id"},
		{"both", "", guid(proto) + "\x02\x02\x0a\x00", "the header __value_schema_id"},
		{"json", `junk"}`, guid(document) + `{"id":7,"x":"`, "the header __value_schema_id"},
		{"json", `{"id":7}`, "", ""},
		{"json", `{"id":"7"}`, "", "value.id: "},
		{"json", withSchemaID(document, `{"id":"7"}`), "", "value.id: "},
		{"json", "\ufeff{\"id\":7}", "", "byte order mark"},
		{"framed", `{"id":7}`, "", "has no schema id"},
		{"framed", withSchemaID(document, `{"id":7}`), "", ""},
		{"missing", withSchemaID(sale, "\x0e"), "", "that subject does not exist"},
	} {
		var headers []record.HeaderKV
		var lines []string
		if tc.header != "" {
			headers = []record.HeaderKV{{Key: schema.ValueHeader, Value: []byte(tc.header)}}
			lines = []string{"Log-Header: " + schema.ValueHeader + "=:" + base64.StdEncoding.EncodeToString([]byte(tc.header)) + ":"}
		}
		before, status, code := len(recordsInLogs(t, n, tc.topic)), http.StatusCreated, int16(0)
		if tc.rejection != "" {
			status, code = http.StatusUnprocessableEntity, kerr.InvalidRecord.Code
		}
		a := call(t, n, "POST /v1/topics/"+tc.topic+"/records", tc.value, lines...)
		if a.StatusCode != status || !strings.Contains(string(a.body), tc.rejection) {
			t.Errorf("%q over HTTP: %s", tc, a.body)
		}
		for codec := record.CodecNone; codec <= record.CodecZstd; codec++ {
			b := record.NewBuilder(codec)
			b.Append(record.NoTimestamp, nil, nil, nil)
			b.Append(record.NoTimestamp, nil, []byte(tc.value), headers)
			got := produceBuiltBatch(t, current, tc.topic, b.Build(nil))
			if bad := got.ErrorRecords; got.ErrorCode != code ||
				code != 0 && (len(bad) != 1 || bad[0].RelativeOffset != 1 || !strings.Contains(*bad[0].ErrorMessage, tc.rejection)) {
				t.Errorf("%q with %v: %+v", tc, codec, got)
			}
			if codec != record.CodecZstd && produceBuiltBatch(t, old, tc.topic, b.Build(nil)).ErrorCode != code {
				t.Errorf("%q with %v: Produce version 3 has another result", tc, codec)
			}
		}
		if added := len(recordsInLogs(t, n, tc.topic)) - before; (added == 0) != (code != 0) {
			t.Errorf("%q: %d records were stored", tc, added)
		}
	}
	// An accepted message does not vouch for another one of the same schema.
	mixed := batchOfValues(record.CodecNone, withSchemaID(proto, "\x02\x02"), withSchemaID(proto, "\x00"), withSchemaID(proto, "\x00"))
	if got := produceBuiltBatch(t, current, "both", mixed).ErrorRecords; len(got) != 2 {
		t.Errorf("record errors %+v, want 2", got)
	}
	mixed = batchOfValues(record.CodecNone, withSchemaID(sale, ""), withSchemaID(other, ""), withSchemaID(sale, ""), "\x00")
	if got := produceBuiltBatch(t, current, "id", mixed).ErrorRecords; len(got) != 2 || got[1].RelativeOffset != 3 {
		t.Errorf("record errors %+v, want those of records 1 and 3", got)
	}
	const counted = `chronik_schema_rejections_total{reason="unknown_id"} 20` + "\n"
	if !strings.Contains(string(call(t, n, "GET /metrics", "").body), counted) {
		t.Errorf("the metrics lack %s", counted)
	}
}

func TestSchemaValidationLetsProducersContinue(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	addVersion(t, n, "sales", schema.JSON, saleJSON)
	for topic, opts := range map[string][]kgo.Opt{"idempotent": nil, "transactional": {kgo.TransactionalID("shop")}} {
		create(t, n, `{"name":"`+topic+`","configs":{`+requiresSales+`}}`)
		c := validationClient(t, n, 12, opts...)
		for _, value := range []string{"bad", `{"id":1}`, "bad", `{"id":2}`} {
			if opts != nil {
				if err := c.BeginTransaction(); err != nil {
					t.Fatal(err)
				}
			}
			err := c.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr()
			if errors.Is(err, kerr.InvalidRecord) != (value == "bad") {
				t.Errorf("%s, %s: %v", topic, value, err)
			}
			if opts != nil {
				if err := c.EndTransaction(t.Context(), err == nil); err != nil {
					t.Fatal(err)
				}
			}
		}
		wantValuesInLogs(t, n, topic, `{"id":1}`, `{"id":2}`)
	}
}

//test:race
func TestSchemaValidationInACluster(t *testing.T) {
	parallel(t)
	c := startSchemaCluster(t, NoSync())
	n := c.Nodes[0]
	create(t, n, `{"name":"t"}`)
	call(t, n, "PATCH /v1/topics/t", `{"configs":{`+requiresID+`}}`, sendsPatch).want(t, http.StatusOK)
	const unknown = "\x00\x00\x00\x00\x09"
	for _, n := range c.Nodes {
		n.must(n.Node().Schemas().Sync(t.Context())) // a change does not wait for a node that has missed its heartbeats
		call(t, n, "POST /v1/topics/t/records", unknown).wantInvalidSchema(t, "value", "schema id 9")
	}
	// Without a controller, the node cannot know that the id does not exist.
	c.Nodes[1].Kill()
	c.Nodes[2].Kill()
	wait.Until(t, "no controller", func() bool { return n.Broker.Cluster().Controller == 0 })
	n.Node().Schemas().SetSyncTimeout(time.Millisecond)
	call(t, n, "POST /v1/topics/t/records", unknown).want(t, http.StatusServiceUnavailable)
	got := produceBuiltBatch(t, validationClient(t, n, 12), "t", batchOfValues(record.CodecNone, unknown))
	if err := kerr.ErrorForCode(got.ErrorCode); !kerr.IsRetriable(err) {
		t.Errorf("got %v, want a retriable error", err)
	}
	n.Kill()
}

//test:race
func TestSchemaValidationReachesAnOpenUpload(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync(), Unchecked())
	addVersion(t, n, "sales", schema.JSON, saleJSON)
	body, lines := io.Pipe()
	defer lines.Close()
	const invalid = `{"value":"bad"}` + "\n"
	resp, err := n.Client.Post(n.URL+"/v1/topics/t/batches", "application/x-ndjson", io.MultiReader(strings.NewReader(invalid), body))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	call(t, n, "PATCH /v1/topics/t", `{"configs":{`+requiresSales+`}}`, sendsPatch).want(t, http.StatusOK)
	fmt.Fprintln(lines, invalid+`{"json":{"id":1}}`)
	results := bufio.NewScanner(resp.Body)
	for _, want := range []string{`"offset":0`, `"invalid_schema"`, `"offset":1`} {
		if !results.Scan() || !strings.Contains(results.Text(), want) {
			t.Errorf("result %q, want %s", results.Text(), want)
		}
	}
	lines.Close()
}

func TestSchemaValidationHoldsInvalidDeadLetters(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	create(t, n, `{"name":"dead","configs":{`+requiresID+`}}`)
	call(t, n, "POST /v1/topics/jobs/records", "poison").want(t, http.StatusCreated)
	call(t, n, "PUT /v1/queues/q", `{"topics":["jobs"],"dead_letter_topic":"dead"}`, jsonType).want(t, http.StatusCreated)
	var page struct{ Records []struct{ Receipt string } }
	call(t, n, "POST /v1/queues/q/receive", `{"wait_ms":20000}`, jsonType).want(t, http.StatusOK).decode(t, &page)
	call(t, n, "POST /v1/queues/q/ack", fmt.Sprintf(`{"reject":[{"receipt":%q}]}`, page.Records[0].Receipt), jsonType).want(t, http.StatusOK)
	if a := call(t, n, "GET /v1/queues/q", ""); !strings.Contains(string(a.body), `"blocked":"dead_letter_failed"`) {
		t.Fatalf("the queue is %s", a.body)
	}
	wantValuesInLogs(t, n, "dead")
	_, err := n.Broker.AlterConfigs(t.Context(), "dead", map[string]*string{"confluent.value.schema.validation": nil})
	n.must(err)
	wait.Until(t, "the dead letter", func() bool { return len(recordsInLogs(t, n, "dead")) > 0 })
	wantValuesInLogs(t, n, "dead", "poison")
}

func TestSchemaValidationRecognizesStoredSequences(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	addVersion(t, n, "sales", schema.JSON, saleJSON)
	create(t, n, `{"name":"t","configs":{"compression.type":"zstd"}}`)
	c := validationClient(t, n, 12)
	produce := func(seq int32, want int16) {
		t.Helper()
		b := record.NewBuilder(record.CodecNone)
		b.SetProducer(1<<40, 0, seq)
		b.Append(record.NoTimestamp, nil, []byte("a"), nil)
		if got := produceBuiltBatch(t, c, "t", b.Build(nil)); got.ErrorCode != want {
			t.Errorf("sequence %d: error %d, want %d", seq, got.ErrorCode, want)
		}
	}
	post := func(route, contentType, body string, seq, want int) {
		t.Helper()
		call(t, n, "POST /v1/topics/t/"+route+"?partition=0", body, contentType,
			"Producer-Id: p", "Producer-Epoch: 0", fmt.Sprint("Producer-Seq: ", seq)).want(t, want)
	}
	const batch = `{"records":[{"value":"c"},{"value":"d"}]}`
	produce(0, 0)
	post("records", sendsText, "b", 0, http.StatusCreated)
	post("batches", jsonType, batch, 1, http.StatusOK)
	call(t, n, "PATCH /v1/topics/t", `{"configs":{`+requiresSales+`}}`, sendsPatch).want(t, http.StatusOK)
	produce(0, 0)
	produce(1, kerr.InvalidRecord.Code)
	produce(2, kerr.InvalidRecord.Code) // pipelined behind the rejected batch
	post("records", sendsText, "b", 0, http.StatusOK)
	post("records", sendsText, "b", 3, http.StatusUnprocessableEntity)
	post("batches", jsonType, batch, 1, http.StatusConflict)
	post("batches", jsonType, batch, 3, http.StatusUnprocessableEntity)
	post("batches", sendsText, "c\nd\n", 1, http.StatusConflict)
	post("batches", sendsText, "c\nd\ne\n", 1, http.StatusUnprocessableEntity)
	wantValuesInLogs(t, n, "t", "a", "b", "c", "d")
}

func TestSchemaValidationRejectsAChunkedBatch(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync(), Unchecked(), WithAPILimits(func(l *api.Limits) { l.BatchWait = time.Hour }))
	addVersion(t, n, "sales", schema.JSON, saleJSON)
	create(t, n, `{"name":"t","configs":{`+requiresSales+`}}`)
	for second, want := range map[string]int{`{}`: http.StatusUnprocessableEntity, `{"id":2}`: http.StatusOK} {
		body := io.MultiReader(strings.NewReader(`{"id":1}`+"\n"), strings.NewReader(second))
		resp, err := n.Client.Post(n.URL+"/v1/topics/t/batches", "text/plain", body)
		n.must(err)
		if resp.Body.Close(); resp.StatusCode != want {
			t.Errorf("%s: status %d, want %d", second, resp.StatusCode, want)
		}
	}
	wantValuesInLogs(t, n, "t", `{"id":1}`, `{"id":2}`)
}

func TestSchemaDeletionReachesAnOpenUpload(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync(), Unchecked(), WithAPILimits(func(l *api.Limits) { l.BatchWait = time.Millisecond }))
	sale := addVersion(t, n, "sales", schema.Avro, saleAvro)
	create(t, n, `{"name":"t","configs":{`+requiresSales+`}}`)
	rest, lines := io.Pipe()
	defer lines.Close()
	body := io.MultiReader(strings.NewReader(`{"json":{"id":7}}`+"\n"+`{"json":`), rest)
	resp, err := n.Client.Post(n.URL+"/v1/topics/t/batches?schema=latest", "application/x-ndjson", body)
	n.must(err)
	defer resp.Body.Close()
	call(t, n, "DELETE /registry/subjects/sales", "").want(t, http.StatusOK)
	fmt.Fprintln(lines, `{"id":8}}`)
	lines.Close()
	if results, err := io.ReadAll(resp.Body); !strings.Contains(string(results), "schema_not_found") {
		t.Errorf("results %s, error %v", results, err)
	}
	wantValuesInLogs(t, n, "t", withSchemaID(sale, "\x0e"))
}
