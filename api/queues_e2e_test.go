package api_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// queuePage is the response to a receive or an ack.
type queuePage struct {
	Records []struct {
		wire
		Delivery  int
		Receipt   string
		Alone     bool
		TimeoutMs int64 `json:"timeout_ms"`
	}
	Results []struct {
		Receipt, Status string
		Error           *problem
	}
	Failed       int
	RetryAfterMs int64 `json:"retry_after_ms"`
}

// summary lists the records as VALUE#DELIVERY.
func (p queuePage) summary() string {
	var list []string
	for _, r := range p.Records {
		list = append(list, fmt.Sprintf("%s#%d", *r.Value, r.Delivery))
	}
	return strings.Join(list, " ")
}

func (p queuePage) statuses() string {
	var list []string
	for _, r := range p.Results {
		list = append(list, r.Status)
	}
	return strings.Join(list, " ")
}

type queueCounts struct{ Waiting, Locked, Delayed, Dead, Expired int64 }

// queueClient sends requests about one queue.
type queueClient struct {
	t       *testing.T
	n       *servertest.Node
	name    string
	headers []header
}

// send sends "METHOD" or "METHOD /suffix" with a formatted body.
func (c queueClient) send(what, format string, args ...any) answer {
	c.t.Helper()
	method, suffix, _ := strings.Cut(what, " ")
	route := method + " /v1/queues/" + c.name + suffix
	body := fmt.Appendf(nil, format, args...)
	if len(body) == 0 {
		return call(c.t, c.n, route, nil, c.headers...)
	}
	return call(c.t, c.n, route, body, append([]header{asJSON}, c.headers...)...)
}

func (c queueClient) as(authorization string) queueClient {
	c.headers = []header{{"Authorization", authorization}}
	return c
}

// receive expects the records of a summary.
func (c queueClient) receive(want, format string, args ...any) (page queuePage) {
	c.t.Helper()
	c.send("POST /receive", format, args...).want(http.StatusOK).decode(&page)
	if page.summary() != want {
		c.t.Fatalf("received %q, want %q", page.summary(), want)
	}
	return page
}

// ack expects the statuses in want.
func (c queueClient) ack(want, format string, args ...any) (page queuePage) {
	c.t.Helper()
	failed := len(slices.DeleteFunc(strings.Fields(want), func(s string) bool { return s == "ok" }))
	c.send("POST /ack", format, args...).want(map[bool]int{true: http.StatusOK, false: http.StatusMultiStatus}[failed == 0]).decode(&page)
	if page.statuses() != want || page.Failed != failed {
		c.t.Fatalf("results %+v, want %q", page, want)
	}
	return page
}

func (c queueClient) awaitCounts(want queueCounts) {
	c.t.Helper()
	wait.UntilState(c.t, fmt.Sprintf("the counts %+v", want), func() (bool, any) {
		var got queueCounts
		c.send("GET", "").want(http.StatusOK).decode(&got)
		return got == want, got
	})
}

// fields returns some fields of a JSON response, which may be nested as in "push.url".
func (a answer) fields(paths ...string) string {
	a.t.Helper()
	var values []string
	for _, path := range paths {
		value := json.RawMessage(a.body)
		for name := range strings.SplitSeq(path, ".") {
			var object map[string]json.RawMessage
			if err := json.Unmarshal(value, &object); err != nil {
				a.t.Fatalf("%s of %s: %v", path, a.body, err)
			}
			value = object[name]
		}
		values = append(values, string(value))
	}
	return strings.Join(values, " ")
}

func (a answer) wantFields(want string, paths ...string) answer {
	a.t.Helper()
	if got := a.fields(paths...); got != want {
		a.t.Errorf("%s %s: %s are %s, want %s", a.Request.Method, a.Request.URL.Path, paths, got, want)
	}
	return a
}

// A record goes through each outcome, and ends as a dead letter that is redriven.
func TestQueueWorkerLifecycle(t *testing.T) {
	t.Parallel()
	n, clock := startWithSteppedClock(t)
	q := queueClient{t: t, n: n, name: "workers"}
	q.send("POST /receive", `{}`).problem(http.StatusNotFound, "unknown_queue")
	q.receive("", `{"topics":["jobs"]}`)
	produce(t, n, "jobs", "a", "b", "c", "d")
	a := q.receive("a#1", `{"topics":["jobs"],"wait_ms":20000}`).Records[0]
	page := q.receive("b#1 c#1 d#1", `{"limit":9,"accept":[%q]}`, a.Receipt)
	if page.statuses() != "ok" || page.Results[0].Receipt != a.Receipt || a.Topic != "jobs" {
		t.Fatalf("after %+v: %+v", a, page)
	}
	b, c, d := page.Records[0].Receipt, page.Records[1].Receipt, page.Records[2].Receipt
	q.ack("ok ok ok ok", `{"renew":[{"receipt":%q,"lock_ms":600000}],"reject":[{"receipt":%q,"reason":"bad input"}],`+
		`"release":[{"receipt":%q,"delay_ms":120000}],"accept":[%q]}`, d, c, b, a.Receipt)
	q.awaitCounts(queueCounts{Locked: 1, Delayed: 1, Dead: 1})
	letter := get[struct{ Records []wire }](t, n, "/v1/topics/workers.dead/records?from=earliest").Records[0].record(t)
	if last := letter.Headers[len(letter.Headers)-1]; string(letter.Value) != "c" || last.Key != queue.DeadReasonHeader ||
		string(last.Value) != "bad input" {
		t.Errorf("the dead letter is %+v", letter)
	}

	clock.advance(119 * time.Second)
	q.receive("", `{}`)
	clock.advance(time.Second)
	again := q.receive("b#2", `{"wait_ms":20000}`).Records[0].Receipt
	results := q.ack("expired ok ok error", `{"accept":[%q,%q,%q,"forged"]}`, b, again, d).Results
	if results[3].Error.Code != "invalid_receipt" {
		t.Errorf("a forged receipt gets %+v", results[3].Error)
	}

	q.send("POST /redrive", "").want(http.StatusOK).wantFields("1", "redriven")
	q.send("PATCH", `{"paused":true}`).want(http.StatusOK)
	q.receive("", `{}`)
	q.send("PATCH", `{"paused":false}`).want(http.StatusOK)
	c = q.receive("c#1", `{"wait_ms":20000}`).Records[0].Receipt

	other := queueClient{t: t, n: n, name: "others"}
	other.send("POST /receive", `{"topics":["jobs"],"accept":[%q]}`, c).want(http.StatusMultiStatus).wantFields("1", "failed")
	q.send("DELETE", "").want(http.StatusNoContent)
	q.send("POST /ack", `{"accept":[%q]}`, c).problem(http.StatusNotFound, "unknown_queue")
	q.send("DELETE", "").problem(http.StatusNotFound, "unknown_queue")
}

func TestQueueHonorsDelayedWrites(t *testing.T) {
	t.Parallel()
	n, clock := startWithSteppedClock(t)
	q := queueClient{t: t, n: n, name: "workers"}
	call(t, n, "POST /v1/topics/jobs/records?delay=10m", []byte("later")).want(http.StatusCreated)
	produce(t, n, "jobs", "now")
	now := q.receive("now#1", `{"topics":["jobs"],"limit":2,"wait_ms":20000}`).Records[0].Receipt
	clock.advance(10*time.Minute - time.Millisecond)
	q.receive("", `{"accept":[%q]}`, now)
	clock.advance(time.Millisecond)
	q.receive("later#1", `{"wait_ms":20000}`)
}

// A received record is the object of a read with two more fields.
func TestQueueRecordsAreThoseOfReads(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	for _, value := range []string{"{\n\"a\": 1}", "\xff\x00", strings.Repeat("x", 200<<10)} {
		call(t, n, "POST /v1/topics/jobs/records?key=%ff&header=h=v", []byte(value)).want(http.StatusCreated)
	}
	for name, form := range map[string][2]string{"plain": {}, "embedded": {"&value=json", `,"value":"json"`}} {
		var read, received struct{ Records []json.RawMessage }
		call(t, n, "GET /v1/records?topics=jobs&from=earliest"+form[0], nil).want(http.StatusOK).decode(&read)
		queueClient{t: t, n: n, name: name}.send("POST /receive", `{"topics":["jobs"],"limit":3,"wait_ms":20000%s}`, form[1]).decode(&received)
		if len(read.Records) != 3 || len(received.Records) != 3 {
			t.Fatalf("%s: read %d records, and received %d", name, len(read.Records), len(received.Records))
		}
		for i, want := range read.Records {
			if got := received.Records[i]; !strings.HasPrefix(string(got), string(want[:len(want)-1])+`,"delivery":1,"receipt":"`) {
				t.Errorf("%s: received %.300s, but read %.300s", name, got, want)
			}
		}
	}
}

func TestWorkersCreateAQueueTogether(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	q := queueClient{t: t, n: n, name: "workers"}
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			if a := q.send("POST /receive", `{"topics":["b","a","b"]}`); a.StatusCode != http.StatusOK {
				t.Errorf("%s: %s", a.Status, a.body)
			}
		})
	}
	wg.Wait()
	p := q.send("POST /receive", `{"topics":["a","c"]}`).problem(http.StatusBadRequest, "invalid_field")
	if !strings.Contains(p.Detail, "[a, b]") || !strings.Contains(p.Detail, "PATCH") {
		t.Errorf("other topics: %s", p.Detail)
	}
	call(t, n, "GET /v1/topics/c", nil).want(http.StatusNotFound)
}

func TestQueueSettings(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	q := queueClient{t: t, n: n, name: "workers"}
	all := strings.Fields("topics from lock_ms max_deliveries max_locked backoff_ms dead_letter_topic ordering paused push")
	const defaults = `["a"] "earliest" 30000 5 2000 [1000,10000,60000,600000] "workers.dead" "none" false null`
	const custom = `{"topics":["b","a"],"from":"-1h","lock_ms":5e3,"max_deliveries":2,"max_locked":7,"backoff_ms":[],` +
		`"dead_letter_topic":"failed","ordering":"Key","paused":true}`
	q.send("PATCH", `{}`).problem(http.StatusNotFound, "unknown_queue")
	q.send("PUT", `{"topics":["a"]}`).want(http.StatusCreated).wantFields(defaults, all...)
	q.send("PUT", custom).want(http.StatusOK).wantFields(`["a","b"] "-1h0m0s" 5000 2 7 [] "failed" "key" true null`, all...)
	q.send("PATCH", `{"from":"2026-01-31 13:00+01:00","lock_ms":null,"dead_letter_topic":null,"backoff_ms":[5]}`).want(http.StatusOK)
	q.send("GET", "").wantFields(`["a","b"] "2026-01-31T12:00:00Z" 30000 2 7 [5] null "key" true null`, all...)
	q.send("PUT", `{"topics":["a"],"paused":false}`).want(http.StatusOK).wantFields(defaults, all...)
	q.send("PUT", `{"topics":["a"],"dead_letter_topic":null,"from":" LATEST"}`).wantFields(`null "latest"`, "dead_letter_topic", "from")

	q.headers = []header{{"If-None-Match", "*"}}
	q.send("PUT", custom).problem(http.StatusPreconditionFailed, "queue_exists")
	q.name = "zo%C3%AB%2F1"
	if a := q.send("PUT", custom).want(http.StatusCreated).wantFields(`"zoë/1"`, "name"); a.Header.Get("Location") != "/v1/queues/"+q.name {
		t.Errorf("Location: %s", a.Header.Get("Location"))
	}
	type list struct {
		Queues []struct{ Name string }
		Next   string `json:"next_page_token"`
	}
	first := get[list](t, n, "/v1/queues?limit=1")
	second, filtered := get[list](t, n, "/v1/queues?limit=1&page_token="+first.Next), get[list](t, n, "/v1/queues?prefix=w")
	if got := fmt.Sprint(first.Queues, second, filtered); got != "[{workers}] {[{zoë/1}] } {[{workers}] }" {
		t.Errorf("pages: %s", got)
	}
}

func TestInvalidQueueRequestsChangeNothing(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.Unchecked())
	call(t, n, "POST /v1/groups/readers/poll", []byte(`{"topics":["read"],"wait_ms":0}`), asJSON).want(http.StatusOK)
	for _, tt := range []struct{ name, what, fields, code, detail string }{
		{"q", "PUT", `"lock_ms":99`, "invalid_queue", "lock_ms is 99"},
		{"q", "PUT", `"lock_ms":18446744073710552`, "invalid_queue", "lock_ms"}, // overflows to a valid duration
		{"q", "PUT", `"max_deliveries":0`, "invalid_queue", "max_deliveries is 0"},
		{"q", "PUT", `"backoff_ms":[1,-1]`, "invalid_queue", "backoff_ms[1]"},
		{"q", "PUT", `"backoff_ms":5`, "invalid_field", "put it in brackets"},
		{"q", "PUT", `"dead_letter_topic":"new"`, "invalid_queue", "would return"},
		{"q", "PUT", `"dead_letter_topic":""`, "invalid_field", "null"},
		{"q", "PUT", `"ordering":"fifo"`, "invalid_field", "none or key"},
		{"q", "PUT", `"from":"yesterday"`, "invalid_field", "earliest, latest or a time"},
		{"q", "PUT", `"max_delivery":3`, "unknown_field", "max_deliveries"},
		{"q", "PUT", `"push":{}`, "invalid_field", "push.url"},
		{"q", "PUT", `"push":{"url":"https://hooks.test/in"}`, "invalid_field", "--push-allow"},
		{"q", "POST /receive", `"limit":1001`, "invalid_field", "from 1 to 1000"},
		{"q", "POST /receive", `"lock_ms":0`, "invalid_field", "lock_ms"},
		{"q", "POST /receive?limit=2", `"limit":2`, "unknown_parameter", "JSON body"},
		{"readers", "POST /receive", `"limit":1`, "name_in_use", "choose another name"},
		{"a%20b", "POST /receive", `"limit":1`, "invalid_queue", "dead_letter_topic"},
	} {
		var p problem
		queueClient{t: t, n: n, name: tt.name}.send(tt.what, `{"topics":["new"],%s}`, tt.fields).decode(&p)
		if p.Code != tt.code || !strings.Contains(p.Detail, tt.detail) || p.Outcome != "not_applied" {
			t.Errorf("%s %s with %s: %+v", tt.what, tt.name, tt.fields, p)
		}
	}
	q := queueClient{t: t, n: n, name: "q"}
	q.send("PUT", `{}`).problem(http.StatusBadRequest, "invalid_field")
	q.send("PUT", `{"topics":["new","z z"]}`).problem(http.StatusBadRequest, "invalid_topic")
	q.send("PUT", `{"topics":["new","__consumer_offsets"]}`).problem(http.StatusForbidden, "reserved_topic")
	call(t, n, "POST /v1/queues/q/receive", []byte(`{"topics":["new"]}`)).problem(http.StatusUnsupportedMediaType, "unsupported_media_type")
	call(t, n, "GET /v1/queues", nil).wantFields("[]", "queues")
	for _, topic := range []string{"new", "q.dead", "readers.dead"} {
		call(t, n, "GET /v1/topics/"+topic, nil).want(http.StatusNotFound)
	}
}

func TestQueuePauseCreatesNoTopic(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	q := queueClient{t: t, n: n, name: "q"}
	q.send("PUT", `{"topics":["t"]}`).want(http.StatusCreated)
	call(t, n, "DELETE /v1/topics/q.dead", nil).want(http.StatusNoContent)
	q.send("PATCH", `{"paused":true}`).want(http.StatusOK)
	call(t, n, "GET /v1/topics/q.dead", nil).want(http.StatusNotFound)
}

func TestQueueReasonWithALoneSurrogate(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	q := queueClient{t: t, n: n, name: "q"}
	call(t, n, "POST /v1/topics/t/records", []byte("a")).want(http.StatusCreated)
	receipt := q.receive("a#1", `{"topics":["t"],"wait_ms":20000}`).Records[0].Receipt
	q.ack("ok", `{"release":[{"receipt":%q,"reason":"\udc80 bad \ud83d"}]}`, receipt)
	if got := q.send("GET", "").fields("partitions"); !strings.Contains(got, "\uFFFD bad \uFFFD") {
		t.Errorf("partitions: %s", got)
	}
}

func TestQueueInputIsNotIgnored(t *testing.T) {
	t.Parallel()
	q := queueClient{t: t, n: servertest.Start(t, servertest.Unchecked()), name: "q"}
	q.send("PUT", `{"topics":["t"]}`).want(http.StatusCreated)
	q.send("PATCH", `{"backoff_ms":[1000,null]}`).problem(http.StatusBadRequest, "invalid_field")
	q.send("POST /redrive", `{"limit":1}`).problem(http.StatusBadRequest, "unknown_field")
	q.send("POST /redrive", `{}`).want(http.StatusOK)
}
