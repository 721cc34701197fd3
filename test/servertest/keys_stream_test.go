package servertest

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

func wantText(t *testing.T, a answer, status int, text string) {
	t.Helper()
	if !strings.Contains(string(a.want(t, status).body), text) {
		t.Fatalf("got %s, want %s", a.body, text)
	}
}

// keyHistory returns the values of a key, with "-" for a tombstone.
func keyHistory(t *testing.T, n *Node, topic, query string) (values string) {
	t.Helper()
	var page struct{ Records []struct{ Value *string } }
	call(t, n, "GET /v1/topics/"+topic+"/records?format=json&key="+query, "").want(t, 200).decode(t, &page)
	for _, r := range page.Records {
		if r.Value == nil {
			r.Value = new("-")
		}
		values += *r.Value
	}
	return values
}

//test:quick
func TestConditionalAppends(t *testing.T) {
	parallel(t)
	const (
		one, many          = "POST /v1/topics/orders/records?key=k&expect_key_offset=", "POST /v1/topics/orders/batches?expect_key_offset="
		json, ndjson, text = "Content-Type: application/json", "Content-Type: application/x-ndjson", "Content-Type: text/plain"
		pair               = `{"records":[{"key":"k","value":"b"},{"key":"k","value":"c"}]}`
	)
	// Some requests are malformed. A page must end by itself, and not at its time limit.
	c := StartCluster(t, 3, Unchecked(), WithAPILimits(func(l *api.Limits) { l.ScanTime = time.Hour }))
	create(t, c.Nodes[0], `{"name":"orders","partitions":1,"configs":{"max.message.bytes":"2000"}}`)
	for i, tc := range []struct {
		request, body, headers string
		status                 int
		want                   string
	}{
		{one + "0", "x", text, 412, `"current_offset":-1`},
		{one + "-1", "a", "Idempotency-Key: a", 201, `"offset":0`},
		{one + "-1", "x", text, 412, `"current_offset":0`},
		{many + "0", pair, json + "|Idempotency-Key: b", 200, `"offset":2`},
		{many + "0", pair, json, 412, `"current_offset":2`},
		{many + "2&key=k", "d\ne", text, 200, `"written":2`},
		{many + "2&key=k", "x\nx", text, 412, `"current_offset":4`},
		{many + "4", `{"key":"k","value":"f"}`, ndjson, 200, `"offset":5`},
		{one + "-1", "a", "Idempotency-Key: a", 200, `"offset":0`},
		{many + "0", pair, json + "|Idempotency-Key: b", 200, `"offset":2`},
		{many + "5", strings.Replace(pair, `"c"`, `"x"`, 1), json + "|Idempotency-Key: b", 422, "idempotency_mismatch"},
		{many + "5", strings.Replace(pair, `"k"`, `"x"`, 1), json, 400, "same key"},
		{many + "5", `{"key":"k","value":"x"}` + "\n{", ndjson, 400, "line 2"},
		{many + "5&key=k", strings.Repeat("x\n", 1000), text, 413, "max.message.bytes"},
		{many + "5&key=k", "", text, 400, "at least one"},
		{one + "-2", "x", text, 400, "expect_key_offset"},
		{one, "x", text, 400, "expect_key_offset"},
		{"POST /v1/topics/orders/records?expect_key_offset=5", "x", text, 400, "requires a key"},
		{"PUT /v1/topics/orders/keys/k?ttl=1s", "x", text, 409, "not_compacted"},
		{one + "5&ttl=0", "x", text, 400, "ttl"},
	} {
		t.Log(tc.request)
		wantText(t, call(t, c.Nodes[i%3], tc.request, tc.body, strings.Split(tc.headers, "|")...), tc.status, tc.want)
	}
	for _, n := range c.Nodes {
		if got := keyHistory(t, n, "orders", "k") + keyHistory(t, n, "orders", "k&order=newest"); got != "abcdeffedcba" {
			t.Errorf("history: %s", got)
		}
	}

	n := c.Nodes[0]
	call(t, n, "POST /v1/topics/orders/partitions", `{"count":7}`, json).want(t, 200)
	wantText(t, call(t, n, one+"-1", "x"), 412, `"current_offset":5`)
	wantText(t, call(t, n, one+"5", "g"), 201, `"partition":0,"offset":6`)
	var moved struct{ Partition int }
	call(t, n, "POST /v1/topics/orders/records?key=k", "h").want(t, 201).decode(t, &moved)
	for _, outdated := range []string{"-1", "0", "6"} {
		wantText(t, call(t, n, one+outdated, "x"), 400, fmt.Sprint("partition=", moved.Partition))
	}
	wantText(t, call(t, n, one+"6&partition=0", "x"), 400, "partition_required")
	call(t, n, fmt.Sprint(one, "0&partition=", moved.Partition), "i").want(t, 201)
	if got := keyHistory(t, n, "orders", "k"); got != "abcdefghi" {
		t.Errorf("history: %s", got)
	}

	create(t, n, `{"name":"placed","partitions":7}`)
	other := (moved.Partition + 1) % 7
	call(t, n, fmt.Sprint("POST /v1/topics/placed/records?key=k&partition=", other), "a").want(t, 201)
	wantText(t, call(t, n, "POST /v1/topics/placed/records?key=k&expect_key_offset=0", "b"), 201, fmt.Sprintf(`"partition":%d,"offset":1`, other))
	for _, key := range []string{"a", "b", "c", "d"} {
		path, librdkafka := "POST /v1/topics/placed/records?key="+key, record.Partitioner("crc32").Partition([]byte(key), 7)
		call(t, n, fmt.Sprint(path, "&partition=", librdkafka), "a").want(t, 201)
		call(t, n, path+"&expect_key_offset=-1", "x").want(t, 412)
	}
	wantText(t, call(t, n, "GET /v1/topics/placed/records?key=absent", ""), 200, `"more":false`)
}

func TestKeysExpireAfterARestart(t *testing.T) {
	parallel(t)
	const keys = " /v1/topics/locks/keys/"
	var ahead atomic.Int64
	n := Start(t, WithClock(func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }))
	for _, key := range []string{"renewed", "taken", "lost"} {
		call(t, n, "PUT"+keys+key+"?ttl=1h", "a", "Idempotency-Key: "+key).want(t, 201)
	}
	call(t, n, "PUT"+keys+"renewed", "b", `If-Match: "0"`).want(t, 200)
	call(t, n, "PUT"+keys+"taken", "x", "If-None-Match: *").want(t, 412)
	n.Restart()
	ahead.Store(int64(time.Hour + time.Second))
	call(t, n, "GET"+keys+"taken", "").want(t, 404)
	call(t, n, "PUT"+keys+"taken", "x", `If-Match: "1"`).want(t, 412)
	wantText(t, call(t, n, "POST /v1/topics/locks/records?key=taken&expect_key_offset=1", "x"), 412, `"current_offset":-1`)
	call(t, n, "PUT"+keys+"taken", "b", "If-None-Match: *").want(t, 201)
	wantText(t, call(t, n, "PUT"+keys+"lost?ttl=1h", "a", "Idempotency-Key: lost"), 200, `"duplicate":true`)
	wait.Until(t, "the tombstone", func() bool { return keyHistory(t, n, "locks", "lost") == "a-" })
	wantText(t, call(t, n, "GET"+keys+"renewed", ""), 200, "b")
	wantText(t, call(t, n, "GET"+keys+"taken", ""), 200, "b")
	// In a new partition, the next holder could get the offset that the former one expects.
	call(t, n, "POST /v1/topics/locks/partitions", `{"count":50,"force":true}`, "Content-Type: application/json").want(t, 200)
	wantText(t, call(t, n, "POST /v1/topics/locks/records?key=lost&expect_key_offset=-1", "b"), 201, `"partition":0,`)
}

func TestKafkaGrowsACompactedTopicUnlessItsKeysAreAddressed(t *testing.T) {
	parallel(t)
	n := Start(t)
	create(t, n, `{"name":"state","configs":{"cleanup.policy":"compact"}}`)
	cl := kafkaClient(t, []*Node{n})
	grow := func(count int32, rejected bool) {
		t.Helper()
		for _, validateOnly := range []bool{true, false} {
			req := kmsg.NewPtrCreatePartitionsRequest()
			req.Topics, req.ValidateOnly = []kmsg.CreatePartitionsRequestTopic{{Topic: "state", Count: count}}, validateOnly
			resp, err := req.RequestWith(t.Context(), cl)
			if err != nil {
				t.Fatal(err)
			}
			if r := resp.Topics[0]; rejected != (r.ErrorCode != 0) || rejected && !strings.Contains(*r.ErrorMessage, "topic alter state") {
				t.Fatalf("%d partitions: %+v", count, r)
			}
		}
	}
	call(t, n, "GET /v1/topics/state/keys", "").want(t, 200)
	grow(2, false)
	call(t, n, "PUT /v1/topics/state/keys/k", "v").want(t, 201)
	wait.Until(t, "the use of the keys", func() bool {
		topic, err := n.Broker.Topic("state")
		return err == nil && n.Broker.TopicLimits(topic).Addressed
	})
	grow(3, true)
}

// A page of a key takes the fast path, which cannot flush the stream that the same URL gives an EventSource.
func TestEventStreamOfAKeyOnANewConnection(t *testing.T) {
	parallel(t)
	n := Start(t)
	call(t, n, "POST /v1/topics/chats/records?key=k", "a").want(t, 201)
	transport := &http.Transport{ResponseHeaderTimeout: time.Minute}
	defer transport.CloseIdleConnections()
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, n.URL+"/v1/topics/chats/records?key=k", nil)
	req.Header.Set("Accept", "text/event-stream")
	resp, err := transport.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if got := resp.Header.Get("Content-Type"); !strings.HasPrefix(got, "text/event-stream") {
		t.Errorf("%s with %s", resp.Status, got)
	}
}
