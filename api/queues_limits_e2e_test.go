package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/servertest"
)

func (c queueClient) expectJob(offset int, field, want string) {
	c.t.Helper()
	var job map[string]any
	c.send(fmt.Sprint("GET /jobs/jobs/0/", offset), "").want(http.StatusOK).decode(&job)
	if got := fmt.Sprint(job[field]); got != want {
		c.t.Errorf("%s of job %d is %.100q, want %.100q", field, offset, got, want)
	}
}

func TestQueueTimeLimitPostponingAndMaxAge(t *testing.T) {
	t.Parallel()
	n, clock := startWithSteppedClock(t)
	q := queueClient{t: t, n: n, name: "workers"}
	q.send("PUT", `{"topics":["jobs","added"],"timeout_ms":5000,"max_age_ms":60000,"max_deliveries":2,"backoff_ms":[]}`).want(http.StatusCreated)
	produce(t, n, "jobs", "a")
	const receive = `{"topics":["jobs"],"isolate":true,"wait_ms":20000}`
	for range 3 {
		q.ack("ok", `{"postpone":[{"receipt":%q,"delay_ms":1000}]}`, q.receive("a#1", receive).Records[0].Receipt)
		q.expectJob(0, "state", "delayed")
		clock.advance(time.Second)
	}
	first := q.receive("a#1", receive).Records[0]
	q.ack("ok", `{"renew":[{"receipt":%q,"lock_ms":600000}]}`, first.Receipt)
	clock.advance(6 * time.Second)
	q.expectJob(0, "last_error", "the job exceeded the queue's timeout_ms")
	last := q.receive("a#2", receive).Records[0]
	if first.TimeoutMs != 5000 || first.Alone || !last.Alone {
		t.Errorf("deliveries %+v and %+v", first, last)
	}
	q.ack("ok", `{"renew":[{"receipt":%q,"start":true}]}`, last.Receipt)

	produce(t, n, "jobs", "old")
	clock.advance(61 * time.Second)
	q.awaitCounts(queueCounts{Dead: 1}) // without a worker
	q.expectJob(1, "detail", "the job exceeded the queue's max_age_ms")
	q.send("POST /jobs/jobs/0/1/resend", "").want(http.StatusOK)
	q.receive("old#1", receive)

	for _, c := range [][2]string{
		{"PATCH ", `{"timeout_ms":0}`}, {"PATCH ", `{"timeout_ms":-1}`}, {"PATCH ", `{"max_age_ms":60}`}, {"POST /receive", `{"isolate":"true"}`},
		{"POST /ack", `{"postpone":[{"receipt":"r"}]}`}, {"POST /receive", `{"topics":["jobs","other"]}`},
	} {
		bad(t, n, strings.Replace(c[0], " ", " /v1/queues/workers", 1), []byte(c[1]), asJSON).want(http.StatusBadRequest)
	}
}

func TestPostponingBeyondRetentionFails(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	call(t, n, "POST /v1/topics", []byte(`{"name":"jobs","configs":{"retention.ms":"3600000"}}`), asJSON).want(http.StatusCreated)
	produce(t, n, "jobs", "a")
	q := queueClient{t: t, n: n, name: "workers"}
	q.ack("error", `{"postpone":[{"receipt":%q,"delay_ms":86400000}]}`, q.receive("a#1", `{"topics":["jobs"],"wait_ms":20000}`).Records[0].Receipt)
}

// The state keeps only recent tracebacks. A dead letter keeps its own, if its topic has room.
func TestTracebacksOfDeadJobs(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	q := queueClient{t: t, n: n, name: "workers"}
	traceback := func(i int) string { return strings.Repeat("  in handler\n", 300) + fmt.Sprint(i) }
	reject := func(i int) {
		produce(t, n, "jobs", "a")
		receipt := q.receive("a#1", `{"topics":["jobs"],"wait_ms":20000}`).Records[0].Receipt
		q.ack("ok", `{"reject":[{"receipt":%q,"traceback":%q}]}`, receipt, traceback(i))
	}
	for i := range 40 {
		reject(i)
	}
	q.expectJob(0, "last_traceback", traceback(0))
	call(t, n, "POST /v1/topics", []byte(`{"name":"small","configs":{"max.message.bytes":"2000"}}`), asJSON).want(http.StatusCreated)
	q.send("PATCH", `{"dead_letter_topic":"small"}`).want(http.StatusOK)
	reject(40)
	q.expectJob(40, "state", "dead")
	q.expectJob(40, "last_traceback", traceback(40))
}
