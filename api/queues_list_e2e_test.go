package api_test

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/servertest"
)

// wantListed expects the offsets of all pages of a list of jobs.
func (c queueClient) wantListed(query, want string) {
	c.t.Helper()
	var offsets []string
	for token := ""; ; {
		var page struct {
			Jobs []struct{ Offset int64 }
			Next string `json:"next_page_token"`
		}
		c.send("GET /jobs?"+query+token, "").want(http.StatusOK).decode(&page)
		for _, j := range page.Jobs {
			offsets = append(offsets, fmt.Sprint(j.Offset))
		}
		if token = "&page_token=" + page.Next; page.Next == "" {
			break
		}
	}
	if got := strings.Join(offsets, " "); got != want {
		c.t.Errorf("%s lists %q, want %q", query, got, want)
	}
}

//test:race
func TestListAndChangeJobs(t *testing.T) {
	t.Parallel()
	q := newJobQueue(t, servertest.Start(t), 1, `,"backoff_ms":[3600000]`)
	q.writeJobs("", 0, 6)
	q.writeJobs("delay=1h", 6, 3)
	var page queuePage
	worker := q
	worker.headers = []header{{"Log-Worker", "mailer-1"}}
	worker.send("POST /receive", `{"limit":4,"wait_ms":20000}`).decode(&page)
	r := page.Records
	q.ack("ok ok ok", `{"accept":[%q],"release":[{"receipt":%q}],"reject":[{"receipt":%q}]}`, r[0].Receipt, r[1].Receipt, r[2].Receipt)
	for query, want := range map[string]string{
		"limit=2": "1 3 4 5 6 7 8", "state=waiting": "4 5", "state=Delayed&limit=1": "1 6 7 8", "state=locked": "3", "state=retrying": "1",
		"state=dead": "2", "state=delayed&limit=1&where=" + url.QueryEscape("json.n > 6"): "7 8",
	} {
		q.wantListed(query, want)
	}
	if a := q.job(3, "").wantFields(`"mailer-1"`, "worker"); a.fields("started_at") == "" {
		t.Errorf("a locked job is %s", a.body)
	}
	var activity struct {
		Workers []struct {
			Name   string
			Locked int
		}
		History []struct{ Completed, Failed int }
	}
	q.send("GET /activity", "").want(http.StatusOK).decode(&activity)
	completed, failed := 0, 0
	for _, minute := range activity.History {
		completed, failed = completed+minute.Completed, failed+minute.Failed
	}
	if got := fmt.Sprint(activity.Workers, completed, failed); got != "[{mailer-1 1}] 1 2" {
		t.Errorf("the activity is %s", got)
	}
	token := strings.Trim(q.send("GET /jobs?state=delayed&limit=1", "").fields("next_page_token"), `"`)
	q.send("GET /jobs?state=waiting&page_token="+token, "").problem(http.StatusBadRequest, "invalid_parameter")

	for _, body := range []string{`{"jobs":[]}`, `{"where":""}`, `{"where":null}`, `{"state":null}`, `{"page_token":""}`} {
		bad(t, q.n, "POST /v1/queues/workers/cancel", []byte(body), asJSON).problem(http.StatusBadRequest, "invalid_field")
	}
	q.send("POST /cancel", `{"jobs":[{"topic":"jobs","partition":0,"offset":4},{"topic":"jobs","partition":0,"offset":99}]}`).
		wantProblem(http.StatusNotFound, "unknown_record", "jobs/0/99")
	q.send("POST /deliver-now", `{"where":"json.n == 7"}`).want(http.StatusOK).wantFields("1", "changed")
	q.send("POST /deliver-now", `{"state":"retrying"}`).want(http.StatusOK).wantFields("1", "changed")
	q.send("POST /cancel", `{"state":"delayed"}`).want(http.StatusOK).wantFields("2", "changed")
	q.wantListed("state=waiting", "1 4 5 7")
	q.send("POST /cancel", "").want(http.StatusOK).wantFields("5", "changed")
	q.awaitCounts(queueCounts{Dead: 1})
}

func TestPriorityByTopic(t *testing.T) {
	t.Parallel()
	q := queueClient{t: t, n: servertest.Start(t), name: "workers"}
	q.send("PUT", `{"topics":["urgent","bulk"],"priority":"topics"}`).want(http.StatusCreated).wantFields(`["urgent","bulk"]`, "topics")
	produce(t, q.n, "bulk", "b", "b", "b", "b")
	q.receive("b#1", `{"wait_ms":20000}`)
	produce(t, q.n, "urgent", "u", "u", "u")
	q.receive("u#1", `{}`)
	q.receive("u#1", `{"topics":["bulk","urgent"]}`)
	q.receive("u#1 b#1", `{"limit":2}`)
	produce(t, q.n, "urgent", "u")
	q.send("PATCH", `{"topics":["bulk","urgent"]}`).want(http.StatusOK)
	q.receive("b#1 b#1", `{"limit":2}`)
}

//test:race
func TestLatestPerKey(t *testing.T) {
	t.Parallel()
	n, clock := startWithSteppedClock(t)
	q := newJobQueue(t, n, 1, `,"latest_per_key":true,"ordering":"key","where":"value != 'other'","backoff_ms":[0]`)
	write := func(query string, values ...string) {
		for _, value := range values {
			call(t, n, "POST /v1/topics/jobs/records?"+query, []byte(value)).want(http.StatusCreated)
		}
	}
	write("key=a", "a1", "a2", "other")
	write("", "none", "none")
	receipt := q.receive("a2#1 none#1 none#1", `{"limit":9,"wait_ms":20000}`).Records[0].Receipt
	q.job(0, "").wantFields(`"skipped" "its key has a later job" `, "state", "detail", "last_error")

	// A job that runs is not interrupted, but it is not retried. Each write starts the delay again.
	write("key=a&delay=1m", "a3")
	q.wantJob(1, "", "locked 1")
	q.ack("ok", `{"release":[{"receipt":%q}]}`, receipt)
	q.receive("", `{}`)
	q.ack("expired", `{"accept":[%q]}`, receipt)
	clock.advance(50 * time.Second)
	write("key=a&delay=1m", "a4")
	clock.advance(50 * time.Second)
	n.Restart()
	q.receive("", `{}`)
	q.wantListed("state=delayed", "6")
	q.send("GET /jobs/jobs/0/5?wait=20", "").wantFields(`"skipped"`, "state")
	clock.advance(10 * time.Second)
	q.ack("ok", `{"accept":[%q]}`, q.receive("a4#1", `{"wait_ms":20000}`).Records[0].Receipt)

	q.job(0, "resend").want(http.StatusOK)
	q.receive("a1#1", `{"wait_ms":20000}`)
}

func TestLatestJobDoesNotWaitForAnObsoleteRetry(t *testing.T) {
	t.Parallel()
	q := newJobQueue(t, servertest.Start(t), 1, `,"latest_per_key":true,"ordering":"key","backoff_ms":[3600000]`)
	call(t, q.n, "POST /v1/topics/jobs/records?key=a", []byte("a1")).want(http.StatusCreated)
	receipt := q.receive("a1#1", `{"wait_ms":20000}`).Records[0].Receipt
	call(t, q.n, "POST /v1/topics/jobs/records?key=a", []byte("a2")).want(http.StatusCreated)
	q.awaitCounts(queueCounts{Locked: 1, Waiting: 1})
	q.receive("a2#1", `{"wait_ms":20000,"release":[{"receipt":%q}]}`, receipt)
}

func TestSearchForALaterJobIsLimited(t *testing.T) {
	t.Parallel()
	q := newJobQueue(t, servertest.Start(t), 1, `,"latest_per_key":true,"where":"value != 'other'"`)
	others := strings.Repeat(`{"key":"a","value":"other"},`, 1000)
	call(t, q.n, "POST /v1/topics/jobs/batches", []byte(`{"records":[{"key":"a","value":"a1"},`+others+`{"key":"a","value":"a2"}]}`), asJSON).want(http.StatusOK)
	q.receive("a1#1", `{"wait_ms":20000}`)
}
