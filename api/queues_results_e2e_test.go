package api_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

const keepsResults = `,"result_ttl_ms":3600000`

//test:race
func TestJobResults(t *testing.T) {
	t.Parallel()
	n, clock := startWithSteppedClock(t)
	q := newJobQueue(t, n, 1, keepsResults)
	produce(t, n, "jobs", "a", "b", "c", "d")
	r := q.receive("a#1 b#1 c#1 d#1", `{"limit":4,"wait_ms":20000}`).Records
	q.ack("ok", `{"renew":[{"receipt":%q,"progress":{"page": 1}}]}`, r[0].Receipt)
	q.job(0, "").wantFields(`"locked" {"page":1} `, "state", "progress", "result")

	deep := strings.Repeat("[", 200) + strings.Repeat("]", 200)
	q.ack("ok ok result_rejected ok", `{"accept":[{"receipt":%q,"result":{"pages": 3}},%q,{"receipt":%q,"result":%q},{"receipt":%q,"result":%s}]}`,
		r[0].Receipt, r[1].Receipt, r[2].Receipt, strings.Repeat("x", queue.MaxResultBytes), r[3].Receipt, deep)
	q.ack("ok", `{"accept":[{"receipt":%q,"result":"repeated"}]}`, r[0].Receipt)
	q.awaitCounts(queueCounts{})
	n.Restart()
	for offset, want := range map[int]string{0: `{"pages":3}`, 1: "", 2: "", 3: deep} {
		q.job(offset, "").wantFields(`"accepted"  `+want, "state", "progress", "result")
	}
	q.job(1, "").wantFields("", "result_error")
	if failure := q.job(2, "").fields("result_error"); !strings.Contains(failure, "the limit is 262144") {
		t.Errorf("the result error is %s", failure)
	}
	stored := get[struct{ Records []wire }](t, n, "/v1/topics/workers.results/records?from=earliest&key=jobs/0/0").Records
	if got := values(stored); !slices.Equal(got, []string{`{"pages":3}`}) {
		t.Errorf("the topic has %q", got)
	}

	// A resent job has the result of its new run.
	q.job(0, "resend").want(http.StatusOK).wantFields(`"waiting" `, "state", "result")
	q.receive("", `{"accept":[{"receipt":%q,"result":null}]}`, q.receive("a#1", `{"wait_ms":20000}`).Records[0].Receipt)
	call(t, n, "DELETE /v1/topics/jobs/partitions/0/records?before=1", nil).want(http.StatusNoContent)
	q.job(0, "").want(http.StatusOK).wantFields(`"accepted" null`, "state", "result")

	clock.advance(time.Hour + time.Millisecond)
	if a := q.job(1, "").wantFields(`"accepted" `, "state", "result"); !strings.Contains(a.fields("result_error"), "expired") {
		t.Errorf("an expired result: %s", a.body)
	}
}

func TestResultNeedsTheSetting(t *testing.T) {
	t.Parallel()
	q := newJobQueue(t, servertest.Start(t), 1, "")
	produce(t, q.n, "jobs", "a")
	q.ack("result_rejected", `{"accept":[{"receipt":%q,"result":1}]}`, q.receive("a#1", `{"wait_ms":20000}`).Records[0].Receipt)
	q.job(0, "").wantFields(`"accepted"  `, "state", "result", "result_error")
	call(t, q.n, "GET /v1/topics/workers.results", nil).want(http.StatusNotFound)

	create(t, q.n, `{"name":"workers.results"}`)
	q.send("PATCH", `{"result_ttl_ms":60000}`).wantProblem(http.StatusBadRequest, "invalid_queue", "was not created for the queue's results")
}

// Names and offsets can be used again.
func TestResultsBelongToOneQueueAndTopic(t *testing.T) {
	t.Parallel()
	q := newJobQueue(t, servertest.Start(t), 1, keepsResults)
	produce(t, q.n, "jobs", "a")
	q.ack("ok", `{"accept":[{"receipt":%q,"result":"old"}]}`, q.receive("a#1", `{"wait_ms":20000}`).Records[0].Receipt)
	q.send("DELETE", "").want(http.StatusNoContent)
	q.send("PUT", `{"topics":["jobs"],"from":"latest"%s}`, keepsResults).want(http.StatusCreated)
	q.job(0, "").wantFields("", "result")
}

func TestResultOfAnEarlierRunIsNotReturned(t *testing.T) {
	t.Parallel()
	q := newJobQueue(t, servertest.Start(t), 1, keepsResults)
	produce(t, q.n, "jobs", "a")
	q.ack("ok", `{"accept":[{"receipt":%q,"result":"old"}]}`, q.receive("a#1", `{"wait_ms":20000}`).Records[0].Receipt)
	q.send("PATCH", `{"result_ttl_ms":null}`).want(http.StatusOK)
	q.job(0, "resend").want(http.StatusOK)
	q.ack("ok", `{"accept":[%q]}`, q.receive("a#1", `{"wait_ms":20000}`).Records[0].Receipt)
	q.send("PATCH", `{"result_ttl_ms":60000}`).want(http.StatusOK)
	q.job(0, "").wantFields(`"accepted" `, "state", "result")
}

func TestQueueIsBlockedUntilItCanStoreResults(t *testing.T) {
	t.Parallel()
	q := newJobQueue(t, servertest.Start(t), 1, keepsResults)
	mark := func(value bool) {
		call(t, q.n, "PATCH /v1/topics/workers.results", fmt.Appendf(nil, `{"configs":{"chronik.results":"%v"}}`, value), asPatch).want(http.StatusOK)
	}
	produce(t, q.n, "jobs", "a", "b")
	receipt := q.receive("a#1", `{"wait_ms":20000}`).Records[0].Receipt
	mark(false)
	acked := make(chan answer)
	go func() { acked <- q.send("POST /ack", `{"accept":[{"receipt":%q,"result":1}]}`, receipt) }()
	wait.Until(t, "a blocked queue", func() bool { return q.send("GET", "").fields("blocked") == `"result_failed"` })
	q.receive("", `{}`)
	q.wantJob(0, "", "locked 1")
	mark(true)
	<-acked // The leader retries, also after the request has timed out.
	q.send("GET /jobs/jobs/0/0?wait=20", "").wantFields(`"accepted" 1`, "state", "result")
	q.receive("b#1", `{"wait_ms":20000}`)
}

//test:race
func TestWaitForAJob(t *testing.T) {
	t.Parallel()
	q := newJobQueue(t, servertest.Start(t), 1, keepsResults+`,"backoff_ms":[0]`)
	produce(t, q.n, "jobs", "a", "b", "c")
	q.send("GET /jobs/jobs/0/0?wait=0.01", "").want(http.StatusOK).wantFields(`"waiting"`, "state")
	q.send("GET /jobs/jobs/0/3?wait=0.01", "").problem(http.StatusNotFound, "unknown_record")
	var waits []chan answer
	for offset := range 3 {
		ended := make(chan answer, 1)
		waits = append(waits, ended)
		go func() { ended <- q.send(fmt.Sprintf("GET /jobs/jobs/0/%d?wait=60", offset), "") }()
	}
	r := q.receive("a#1 b#1", `{"limit":2,"wait_ms":20000}`).Records
	q.ack("ok ok", `{"release":[{"receipt":%q}],"reject":[{"receipt":%q,"reason":"bad"}]}`, r[0].Receipt, r[1].Receipt)
	q.job(2, "cancel").want(http.StatusOK)
	q.ack("ok", `{"accept":[{"receipt":%q,"result":7}]}`, q.receive("a#2", `{"wait_ms":20000}`).Records[0].Receipt)
	(<-waits[0]).wantFields(`"accepted" 7`, "state", "result")
	(<-waits[1]).wantFields(`"dead" "bad"`, "state", "last_error")
	(<-waits[2]).wantFields(`"canceled"`, "state")
}

func TestPermissionsForResults(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	q := queueClient{t: t, n: n, name: "workers"}
	admin, alice := q.as(n.Administrator()), q.as(n.Login("alice"))
	admin.writeJobs("", 0, 2)
	const settings, signJob = `{"topics":["jobs"],"dead_letter_topic":null` + keepsResults + `}`,
		`{"operation":"get_job","queue":"workers","topic":"jobs","partition":0,"offset":0}`
	grantACL(t, n, "alice", auth.Read, auth.Topic, "jobs")
	call(t, n, "POST /v1/signed-urls", []byte(signJob), asJSON, alice.headers[0]).problem(http.StatusForbidden, "forbidden")
	grantACL(t, n, "alice", auth.Read, auth.Group, "workers")
	alice.send("PUT", settings).wantProblem(http.StatusForbidden, "forbidden", `topic "workers.results"`)
	admin.send("PUT", settings).want(http.StatusCreated)

	alice.send("PATCH", `{"result_ttl_ms":null}`).wantProblem(http.StatusForbidden, "forbidden", `topic "workers.results"`)

	path := signURL(t, n, signJob, alice.headers...)
	receipt := alice.receive(`{"n":0}#1`, `{"wait_ms":20000}`).Records[0].Receipt
	bad(t, n, "GET "+path, nil).want(http.StatusOK).wantFields(`"locked" `, "state", "worker")
	alice.ack("ok", `{"accept":[{"receipt":%q,"result":7}]}`, receipt)
	bad(t, n, "GET "+path+"&wait=20", nil).want(http.StatusOK).wantFields("7", "result")
	for _, request := range []string{
		"GET " + strings.Replace(path, "/0/0?", "/0/1?", 1), "GET " + strings.Replace(path, "/jobs/0/0?", "?", 1),
		"POST " + strings.Replace(path, "?", "/resend?", 1),
	} {
		if a := bad(t, n, request, nil); a.StatusCode != http.StatusUnauthorized && a.StatusCode != http.StatusForbidden {
			t.Errorf("%s: %s", request, a.Status)
		}
	}
	alice.send("POST /cancel", "").wantProblem(http.StatusForbidden, "forbidden", "Delete")
	alice.send("POST /cancel", `{"jobs":[{"topic":"jobs","partition":0,"offset":1}]}`).want(http.StatusOK).wantFields("1", "changed")
}
