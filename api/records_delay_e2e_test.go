package api_test

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/test/servertest"
)

// steppedClock stands still until a test advances it.
type steppedClock struct{ ms atomic.Int64 }

func startWithSteppedClock(t *testing.T, opts ...servertest.Option) (*servertest.Node, *steppedClock) {
	c := new(steppedClock)
	c.ms.Store(time.Now().UnixMilli())
	return servertest.Start(t, append(opts, servertest.WithClock(c.now))...), c
}

func (c *steppedClock) now() time.Time          { return time.UnixMilli(c.ms.Load()) }
func (c *steppedClock) advance(d time.Duration) { c.ms.Add(d.Milliseconds()) }

// deliveryTimes returns the values of the delay header of each record in a topic.
func deliveryTimes(t *testing.T, n *servertest.Node, topic string) (times []string) {
	t.Helper()
	for _, r := range get[struct{ Records []wire }](t, n, "/v1/topics/"+topic+"/records?from=earliest").Records {
		var own []string
		for _, h := range r.record(t).Headers {
			if h.Key == queue.DeliverAtHeader {
				own = append(own, string(h.Value))
			}
		}
		times = append(times, strings.Join(own, "+"))
	}
	return times
}

// Each kind of write sets the header, and recognizes its retry although the time has moved on.
func TestDelayOnEveryWrite(t *testing.T) {
	t.Parallel()
	n, clock := startWithSteppedClock(t)
	const lines, text = "application/x-ndjson", "text/plain"
	for i, tt := range []struct {
		route, mediaType, body string
		want                   []int64 // seconds of delay; 0: no header
	}{
		{"POST /v1/topics/T/records?delay=10m", text, "a", []int64{600}},
		{"POST /v1/topics/T/partitions/0/records?delay=10m&header=chronik-deliver-at=5", text, "a", []int64{600}},
		{"PUT /v1/topics/T/keys/k?delay=10m", text, "a", []int64{600}},
		{"POST /v1/topics/T/batches?delay=10m", text, "a\nb\n", []int64{600, 600}},
		{"POST /v1/topics/T/batches?delay=10m", lines, `{"value":"a"}` + "\n" + `{"value":"b","delay":"1H"}`, []int64{600, 3600}},
		{"POST /v1/topics/T/batches", asJSON[1], `{"records":[{"value":"a"},{"value":"b","delay":"10m"}]}`, []int64{0, 600}},
		{"POST /v1/transactions?delay=10m", asJSON[1], `{"id":"T","produce":[{"topic":"T","value":"a"}]}`, []int64{600}},
		{"POST /v1/transactions", asJSON[1], `{"id":"T","produce":[{"topic":"T","value":"a","delay":"10m"}]}`, []int64{600}},
	} {
		topic := fmt.Sprint("t", i)
		send := func(delay string) answer {
			fill := strings.NewReplacer("/T/", "/"+topic+"/", `"T"`, `"`+topic+`"`, "10m", delay).Replace
			return call(t, n, fill(tt.route), []byte(fill(tt.body)), header{"Content-Type", tt.mediaType}, header{"Idempotency-Key", "once"})
		}
		var want []string
		for _, seconds := range tt.want {
			want = append(want, map[bool]string{true: fmt.Sprint(clock.ms.Load() + 1000*seconds)}[seconds > 0])
		}
		for _, delay := range []string{"10m", "600"} {
			if a := send(delay); a.StatusCode >= http.StatusMultiStatus || strings.Contains(string(a.body), `"error"`) {
				t.Errorf("%s with %s: %s %s", tt.route, delay, a.Status, a.body)
			}
			clock.advance(time.Millisecond) // transactions wait for a new cluster only in its first seconds
		}
		if a := send("11m"); !strings.Contains(string(a.body), "idempotency_") {
			t.Errorf("%s with another delay: %s %s", tt.route, a.Status, a.body)
		}
		if got := deliveryTimes(t, n, topic); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: due at %q, want %q", tt.route, got, want)
		}
	}
	call(t, n, "DELETE /v1/topics/t2/keys/k?delay=1", nil).want(http.StatusNoContent)
	if got := deliveryTimes(t, n, "t2"); got[1] != fmt.Sprint(clock.ms.Load()+1000) {
		t.Errorf("the tombstone is due at %q", got[1])
	}
}

func TestDeliverAtSpellings(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.Unchecked())
	create(t, n, `{"name":"t","configs":{"retention.ms":"-1"}}`)
	for _, text := range []string{
		"4102444800000", "4102444800", "4102444800.0", "2100-01-01", "2100-01-01T01:00+01:00", "%202100-01-01t00:00z",
		"4102444800000000", "4102444799999001", "4102444799.9991", "4102444799999.1", "2099-12-31T23:59:59.999001Z",
	} {
		call(t, n, "POST /v1/topics/t/records?deliver_at="+text, []byte("a")).want(http.StatusCreated)
	}
	for _, value := range []string{`4102444800000`, `4.1024448E12`, `"2100-01-01 00:00"`, `4102444800,"delay":null`} {
		call(t, n, "POST /v1/topics/t/batches", []byte(`{"records":[{"value":"a","deliver_at":`+value+`}]}`), asJSON).want(http.StatusOK)
	}
	for i, got := range deliveryTimes(t, n, "t") {
		if got != "4102444800000" {
			t.Errorf("record %d is due at %q", i, got)
		}
	}
}

func TestInvalidDelaysWriteNothing(t *testing.T) {
	t.Parallel()
	n, clock := startWithSteppedClock(t, servertest.Unchecked())
	const records, batches = "POST /v1/topics/t/records?", "POST /v1/topics/t/batches"
	sixDaysAgo := fmt.Sprint(clock.now().AddDate(0, 0, -6).UnixMilli())
	for _, tt := range []struct{ route, body, mediaType, name, detail string }{
		{route: records + "delay=8d", name: "delay", detail: "retention.ms of topic t is 604800000"},
		{route: records + "delay=2d&timestamp=" + sixDaysAgo, name: "delay", detail: "retention.ms"},
		{route: records + "deliver_at=9999-01-01", name: "deliver_at", detail: "retention.ms"},
		{route: records + "delay=-5s", name: "delay", detail: "write a duration such as"},
		{route: records + "delay=", name: "delay", detail: "write a duration such as"},
		{route: records + "deliver_at=10m", name: "deliver_at", detail: "for a duration, use delay"},
		{route: records + "deliver_at=-10m", name: "deliver_at", detail: "for a duration, use delay"},
		{route: records + "delay=1s&deliver_at=5", name: "deliver_at", detail: "only one"},
		{route: batches + "?delay=1s&partition=0", mediaType: batchMedia, name: "delay", detail: queue.DeliverAtHeader},
		{route: batches, body: `{"records":[{"value":"a"},{"value":"b","delay":"8d"}]}`, name: "records[1].delay", detail: "retention.ms"},
		{route: batches, body: `{"records":[{"value":"a","delay":true}]}`, name: "records[0].delay", detail: "expected a string"},
		{route: batches, body: `{"records":[{"value":"a","delay":1,"deliver_at":1}]}`, name: "records[0].deliver_at", detail: "only one"},
	} {
		var p problem
		call(t, n, tt.route, []byte(tt.body), header{"Content-Type", cmp.Or(tt.mediaType, asJSON[1])}).want(http.StatusBadRequest).decode(&p)
		if p.Parameter+p.Field != tt.name || !strings.Contains(p.Detail, tt.detail) {
			t.Errorf("%s %s: %+v", tt.route, tt.body, p)
		}
	}
	call(t, n, "GET /v1/topics/t", nil).want(http.StatusNotFound)
	call(t, n, records+"delay=7d", nil).want(http.StatusCreated)
	call(t, n, "PUT /v1/topics/compacted/keys/k?delay=52w", nil).want(http.StatusCreated)
}
