package api_test

import (
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/servertest"
)

// edgeTimestamps can all be stored in a Kafka topic that does not limit them.
var edgeTimestamps = []int64{-315619200000, 0, -1, -2, math.MaxInt64, -9e18, 253402300800000, 1797465600123456789, 5}

var linesOfJSON = header{"Content-Type", "application/x-ndjson"}

func createUnlimited(t *testing.T, n *servertest.Node, topic string) string {
	t.Helper()
	create(t, n, `{"name":"`+topic+`","configs":{"message.timestamp.after.max.ms":"9223372036854775807"}}`)
	return "/v1/topics/" + topic
}

func readTimestamps(t *testing.T, n *servertest.Node, path string) (list []int64) {
	t.Helper()
	var pg page
	call(t, n, "GET "+path, nil).want(http.StatusOK).decode(&pg)
	for _, r := range pg.Records {
		list = append(list, r.Timestamp)
	}
	return list
}

func TestEveryWriteKeepsTheTimestamp(t *testing.T) {
	n := servertest.Start(t)
	var lines []string
	batch := record.NewBuilder(record.CodecNone)
	for _, ts := range edgeTimestamps {
		lines = append(lines, fmt.Sprintf(`{"key":"k%d","value":"v","timestamp":%[1]d}`, ts))
		batch.Append(ts, nil, []byte("v"), nil)
	}
	list, upload := strings.Join(lines, ","), []byte(strings.Join(lines, "\n"))
	key := header{"Idempotency-Key", "upload"}
	singles := func(topic string, statuses ...int) {
		for _, ts := range edgeTimestamps {
			for _, status := range statuses {
				var headers []header
				if len(statuses) > 1 {
					headers = []header{{"Idempotency-Key", fmt.Sprint(ts)}}
				}
				a := call(t, n, fmt.Sprintf("POST %s/records?timestamp=%d", topic, ts), []byte("v"), headers...).want(status)
				if want := fmt.Sprintf(`"timestamp":%d,`, ts); !strings.Contains(string(a.body), want) {
					t.Errorf("%s lacks %s", a.body, want)
				}
			}
		}
	}
	post := func(path string, body []byte, headers ...header) {
		call(t, n, "POST "+path, body, headers...).want(http.StatusOK)
	}
	for _, tt := range []struct {
		name  string
		write func(topic string)
	}{
		{"raw", func(topic string) {
			post(topic+"/batches?partition=0", batch.Build(nil), header{"Content-Type", "application/vnd.kafka.recordbatch.v2"})
		}},
		{"single", func(topic string) { singles(topic, http.StatusCreated) }},
		{"retried", func(topic string) { singles(topic, http.StatusCreated, http.StatusOK) }},
		{"batch", func(topic string) { post(topic+"/batches", []byte(`{"records":[`+list+`]}`), asJSON) }},
		{"batches-of-one", func(topic string) {
			for _, line := range lines {
				post(topic+"/batches", []byte(`{"records":[`+line+`]}`), asJSON)
			}
		}},
		{"upload", func(topic string) { post(topic+"/batches", upload, linesOfJSON) }},
		{"retried-upload", func(topic string) {
			post(topic+"/batches", upload, linesOfJSON, key)
			post(topic+"/batches", upload, linesOfJSON, key)
		}},
		{"transaction", func(string) {
			produce := strings.ReplaceAll(list, `{`, `{"topic":"transaction",`)
			if a := call(t, n, "POST /v1/transactions", []byte(`{"produce":[`+produce+`]}`), asJSON); a.StatusCode/100 != 2 {
				t.Fatalf("%s", a.body)
			}
		}},
		{"copy", func(topic string) {
			post(topic+"/batches", call(t, n, "GET /v1/topics/raw/records?format=ndjson", nil).body, linesOfJSON)
		}},
	} {
		topic := createUnlimited(t, n, tt.name)
		tt.write(topic)
		for _, query := range []string{"", "order=time", "order=newest", "from=1950-01-01", "timestamp=1950-01-01"} {
			got := readTimestamps(t, n, topic+"/records?"+query)
			if query == "order=newest" {
				slices.Reverse(got)
			}
			if !slices.Equal(got, edgeTimestamps) {
				t.Errorf("%s?%s: %d, want %d", tt.name, query, got, edgeTimestamps)
			}
		}
	}
	for i, ts := range edgeTimestamps {
		a := call(t, n, fmt.Sprintf("GET /v1/topics/raw/partitions/0/records/%d", i), nil, header{"Accept", "application/octet-stream"})
		if got := a.want(http.StatusOK).Header.Get("Log-Timestamp"); got != fmt.Sprint(ts) {
			t.Errorf("Log-Timestamp is %s, want %d", got, ts)
		}
	}
	if got := readTimestamps(t, n, "/v1/topics/raw/records?where=timestamp%3C-315619200000"); !slices.Equal(got, []int64{-9e18}) {
		t.Errorf("where: %d", got)
	}
	call(t, n, "PUT /v1/queues/q", []byte(`{"topics":["raw"],"from":"earliest"}`), asJSON).want(http.StatusCreated)
	var received page
	call(t, n, "POST /v1/queues/q/receive", []byte(`{"limit":100,"wait_ms":30000}`), asJSON).want(http.StatusOK).decode(&received)
	if !slices.EqualFunc(received.Records, edgeTimestamps, func(r wire, ts int64) bool { return r.Timestamp == ts }) {
		t.Errorf("the queue delivers %+v", received.Records)
	}
}

func TestTimestampsReachTheLeaderFromEveryNode(t *testing.T) {
	t.Parallel()
	nodes := servertest.StartCluster(t, 2).Nodes
	create(t, nodes[0], `{"name":"t","partitions":1,"configs":{"cleanup.policy":"compact"}}`)
	for i, n := range nodes {
		for _, ts := range []string{"-1", "-315619200000"} {
			key := fmt.Sprint("k", i, ts)
			call(t, n, "POST /v1/topics/t/records?key="+key+"&timestamp="+ts, []byte("v")).want(http.StatusCreated)
			if got := call(t, n, "GET /v1/topics/t/keys/"+key, nil).want(http.StatusOK).Header.Get("Log-Timestamp"); got != ts {
				t.Errorf("through node %d: %s, want %s", i+1, got, ts)
			}
		}
	}
}

func TestADateIsStoredExactlyOrRejected(t *testing.T) {
	n := servertest.Start(t)
	for text, want := range map[string]int64{
		"1960-01-01T00:00:00Z": -315619200000, "1970-02-01": 2678400000, "0001-01-01": -62135596800000,
	} {
		topic := fmt.Sprint("/v1/topics/t", want) // the write creates it
		call(t, n, "POST "+topic+"/records?delay=1s&timestamp="+text, []byte("v")).want(http.StatusCreated)
		if got := readTimestamps(t, n, topic+"/records"); !slices.Equal(got, []int64{want}) {
			t.Errorf("%s: %d, want %d", text, got, want)
		}
	}
	for _, text := range []string{"-99999w", "9223372036854775808", "-9223372036854775808", "-1.5"} {
		bad(t, n, "POST /v1/topics/t/records?timestamp="+text, []byte("v")).problem(http.StatusBadRequest, "invalid_parameter")
	}
	create(t, n, `{"name":"recent","configs":{"message.timestamp.before.max.ms":"1000"}}`)
	call(t, n, "POST /v1/topics/recent/records?timestamp=1960-01-01", []byte("v")).want(http.StatusBadRequest)
}

func TestABadTimestampRejectsOnlyItsRecord(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"encoded"}`)
	call(t, n, "POST /registry/subjects/encoded-value/versions", []byte(`{"schema":"\"int\""}`), asJSON).want(http.StatusOK)
	wrongs := []string{"253402300800000", "1e99", "1.5", `"yesterday"`, "null", `{"ms":1}`}
	for _, wrong := range wrongs {
		one := `{"value":2,"timestamp":` + wrong + `}`
		body := []byte(`{"records":[{"value":1},` + one + `,{"value":3}]}`)
		for _, path := range []string{"t/batches", "encoded/batches?schema=latest"} {
			for _, headers := range [][]header{{asJSON}, {asJSON, {"Idempotency-Key", wrong}}} {
				var got struct {
					Failed  int
					Results []struct{ Error problem }
				}
				bad(t, n, "POST /v1/topics/"+path, body, headers...).want(http.StatusMultiStatus).decode(&got)
				if got.Failed != 1 || got.Results[1].Error.Field != "records[1].timestamp" {
					t.Errorf("%s, %s: %+v", path, wrong, got)
				}
			}
		}
		producer := []header{asJSON, {"Producer-Id", "p"}, {"Producer-Epoch", "0"}, {"Producer-Seq", "0"}}
		for field, answers := range map[string][]answer{
			"records[0].timestamp": {bad(t, n, "POST /v1/topics/new/batches", []byte(`{"records":[`+one+`]}`), asJSON)},
			"records[1].timestamp": {
				bad(t, n, "POST /v1/topics/new/batches?partition=0&expect_offset=0", body, asJSON),
				bad(t, n, "POST /v1/topics/t/batches?partition=0", body, producer...),
			},
			"produce[0].timestamp": {bad(t, n, "POST /v1/transactions", []byte(`{"produce":[{"topic":"t",`+one[1:]+`]}`), asJSON)},
		} {
			for _, a := range answers {
				var p problem
				if a.want(http.StatusBadRequest).decode(&p); p.Field != field {
					t.Errorf("%s: %s does not name %s", wrong, a.body, field)
				}
			}
		}
	}
	call(t, n, "GET /v1/topics/new", nil).want(http.StatusNotFound)
	if got, want := len(readTimestamps(t, n, "/v1/topics/t/records")), 4*len(wrongs); got != want {
		t.Errorf("%d records are stored, want %d", got, want)
	}
}
