package servertest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/wait"
)

func startJobQueue(t *testing.T, settings string, opts ...Option) *Node {
	t.Helper()
	parallel(t)
	n := Start(t, opts...)
	create(t, n, `{"name":"jobs","partitions":1}`)
	call(t, n, "PUT /v1/queues/work", `{"topics":["jobs"],"lock_ms":600000`+settings+`}`, jsonType).want(t, http.StatusCreated)
	return n
}

func TestJobStateDoesNotChangeWithTheSchemas(t *testing.T) {
	n := startJobQueue(t, `,"where":"json.a == 1"`)
	const framed = "\x00\x00\x00\x00\x01\x02" // schema 1, with a = 1
	produce(t, n, "jobs", `{"a":1}`)
	for range 2 {
		produce(t, n, "jobs", framed)
	}
	produce(t, n, "jobs", `{"a":1,"last":true}`)
	storedReceive(t, n, 2)
	call(t, n, "POST /registry/subjects/jobs-value/versions",
		`{"schema":"{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"a\",\"type\":\"int\"}]}"}`, jsonType).want(t, http.StatusOK)
	produce(t, n, "jobs", framed)
	for _, job := range storedReceive(t, n, 1) {
		storedAck(t, n, `{"accept":[%q]}`, job.Receipt)
	}
	wantJobs(t, n, map[string]string{"0/1": "skipped 0", "0/2": "skipped 0", "0/4": "accepted 1"})
}

func TestJobsBehindAnOpenTransaction(t *testing.T) {
	long.Only(t)
	n := startJobQueue(t, "")
	producer := kafkaClient(t, []*Node{n}, kgo.DefaultProduceTopic("jobs"), kgo.TransactionalID("t"))
	produce(t, n, "jobs", "before")
	err := producer.BeginTransaction()
	if err == nil {
		err = producer.ProduceSync(t.Context(), kgo.StringRecord("open")).FirstErr()
	}
	if err != nil {
		t.Fatal(err)
	}
	produce(t, n, "jobs", "behind")
	var page struct {
		Next string `json:"next_page_token"`
	}
	call(t, n, "POST /v1/queues/work/cancel", `{"where":"value == 'behind'"}`, jsonType).want(t, http.StatusOK).decode(t, &page)
	call(t, n, "POST /v1/queues/work/cancel", fmt.Sprintf(`{"where":"value == 'behind'","page_token":%q}`, page.Next), jsonType).want(t, http.StatusConflict)
	for request, outcome := range map[string]string{"POST " + workJobs + "0/2/cancel": "not_applied", "POST /v1/queues/work/purge": "unknown"} {
		a := call(t, n, request, "")
		if body := string(a.body); !strings.Contains(body, "jobs/0/1 and later") || !strings.Contains(body, `"retryable":true`) ||
			!strings.Contains(body, `"`+outcome+`"`) {
			t.Errorf("%s: %d %s", request, a.StatusCode, body)
		}
	}
	if err := producer.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the abort", func() bool { return call(t, n, "GET "+workJobs+"0/2", "").StatusCode == http.StatusOK })
	call(t, n, "POST /v1/queues/work/purge", "").want(t, http.StatusOK)
	wantJobs(t, n, map[string]string{"0/0": "canceled 0", "0/2": "canceled 0"})
}

func TestResendOfAJobWhoseDeadLetterIsBlocked(t *testing.T) {
	n := startJobQueue(t, "")
	call(t, n, "PATCH /v1/topics/work.dead", `{"configs":{"max.message.bytes":"1024"}}`, "Content-Type: application/merge-patch+json").
		want(t, http.StatusOK)
	value := strings.Repeat("x", 4000)
	produce(t, n, "jobs", value)
	storedAck(t, n, `{"reject":[{"receipt":%q}]}`, storedReceive(t, n, 1)[value].Receipt)
	wantJobs(t, n, map[string]string{"0/0": "waiting 1 rejected by the worker"})
	call(t, n, "POST "+workJobs+"0/0/deliver-now", "").want(t, http.StatusConflict)
	call(t, n, "POST "+workJobs+"0/0/resend", "").want(t, http.StatusOK)
	if job := storedReceive(t, n, 1)[value]; job.Delivery != 1 {
		t.Errorf("received %+v", job)
	}
}
