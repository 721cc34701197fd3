package api_test

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// job sends a GET, or a POST of an action, for an offset of jobs/0.
func (c queueClient) job(offset int, action string) answer {
	c.t.Helper()
	if action == "" {
		return c.send(fmt.Sprint("GET /jobs/jobs/0/", offset), "")
	}
	return c.send(fmt.Sprintf("POST /jobs/jobs/0/%d/%s", offset, action), "")
}

// wantJob expects the state, deliveries, redrives and last error, as far as they are present.
func (c queueClient) wantJob(offset int, action, want string) answer {
	c.t.Helper()
	a := c.job(offset, action).want(http.StatusOK)
	got := strings.ReplaceAll(a.fields("state", "deliveries", "redrives", "last_error"), `"`, "")
	if got = strings.Join(strings.Fields(got), " "); got != want {
		c.t.Fatalf("%s of offset %d: %q, want %q", action, offset, got, want)
	}
	return a
}

func (a answer) wantProblem(status int, code, text string) {
	a.t.Helper()
	if p := a.problem(status, code); !strings.Contains(p.Detail, text) || p.Outcome != "not_applied" {
		a.t.Errorf("%s %s: %s; want %q, not applied", a.Request.Method, a.Request.URL.Path, a.body, text)
	}
}

// newJobQueue creates the topic "jobs" and a queue with further settings.
func newJobQueue(t *testing.T, n *servertest.Node, partitions int, settings string) queueClient {
	t.Helper()
	create(t, n, fmt.Sprintf(`{"name":"jobs","partitions":%d}`, partitions))
	q := queueClient{t: t, n: n, name: "workers"}
	q.send("PUT", `{"topics":["jobs"],"lock_ms":600000%s}`, settings).want(http.StatusCreated)
	return q
}

// writeJobs writes the values {"n":first} and so on.
func (c queueClient) writeJobs(query string, first, count int) {
	c.t.Helper()
	var records []string
	for i := range count {
		records = append(records, fmt.Sprintf(`{"value":"{\"n\":%d}"}`, first+i))
	}
	body := []byte(`{"records":[` + strings.Join(records, ",") + `]}`)
	if a := call(c.t, c.n, "POST /v1/topics/jobs/batches?"+query, body, append([]header{asJSON}, c.headers...)...); a.StatusCode/100 != 2 {
		c.t.Fatalf("%s", a.body)
	}
}

// rejectJobs receives and rejects a number of jobs.
func (c queueClient) rejectJobs(count int, reason string) {
	c.t.Helper()
	for count > 0 {
		var page queuePage
		c.send("POST /receive", `{"limit":%d,"wait_ms":20000}`, min(count, 1000)).want(http.StatusOK).decode(&page)
		var rejects []string
		for _, r := range page.Records {
			rejects = append(rejects, fmt.Sprintf(`{"receipt":%q,"reason":%q}`, r.Receipt, reason))
		}
		if count -= len(rejects); len(rejects) == 0 {
			c.t.Fatalf("%d jobs are missing", count)
		}
		c.send("POST /ack", `{"reject":[%s]}`, strings.Join(rejects, ",")).want(http.StatusOK)
	}
}

// deadValues returns the values of all pages of dead letters.
func (c queueClient) deadValues(limit int, where string) (values []string) {
	c.t.Helper()
	query := url.Values{"limit": {fmt.Sprint(limit)}}
	if where != "" {
		query.Set("where", where)
	}
	for {
		var page struct {
			Jobs []struct {
				State  string
				Offset int64
				Record struct {
					Offset int64
					Value  string
				}
			}
			Next string `json:"next_page_token"`
		}
		c.send("GET /dead-letters?"+query.Encode(), "").want(http.StatusOK).decode(&page)
		for _, j := range page.Jobs {
			if values = append(values, j.Record.Value); j.State != "dead" || j.Offset != j.Record.Offset || len(page.Jobs) > limit {
				c.t.Fatalf("the page is %+v", page)
			}
		}
		if query.Set("page_token", page.Next); page.Next == "" {
			return values
		}
	}
}

//test:quick
//test:race
func TestJobStatesAndChanges(t *testing.T) {
	t.Parallel()
	n, clock := startWithSteppedClock(t)
	q := newJobQueue(t, n, 1, `,"backoff_ms":[3600000]`)
	produce(t, n, "jobs", "a", "b", "c", "d", "e")
	call(t, n, "POST /v1/topics/jobs/records?delay=1h", []byte("f")).want(http.StatusCreated)
	q.wantJob(0, "", "waiting 0")
	r := q.receive("a#1 b#1 c#1 d#1", `{"limit":4,"wait_ms":20000}`).Records
	q.ack("ok ok ok", `{"accept":[%q],"release":[{"receipt":%q,"reason":"busy"}],"reject":[{"receipt":%q,"reason":"bad"}]}`,
		r[0].Receipt, r[1].Receipt, r[2].Receipt)
	for offset, want := range []string{"accepted 1", "delayed 1 busy", "dead 1 bad", "locked 1", "waiting 0", "delayed 0"} {
		times := strings.Split(q.wantJob(offset, "", want).fields("due_at", "locked_until", "last_error_at"), " ")
		if (times[0] != "") != strings.HasPrefix(want, "delayed") || (times[1] != "") != (offset == 3) || (times[2] != "") != (offset == 1 || offset == 2) {
			t.Errorf("offset %d has the times %q", offset, times)
		}
	}
	q.job(0, "cancel").wantProblem(http.StatusConflict, "job_state", "jobs/0/0 is accepted")
	q.job(2, "deliver-now").wantProblem(http.StatusConflict, "job_state", "jobs/0/2 is dead")
	q.job(3, "resend").wantProblem(http.StatusConflict, "job_state", "jobs/0/3 is locked")
	q.job(6, "cancel").wantProblem(http.StatusNotFound, "unknown_record", "jobs/0/6")
	q.send("GET /jobs/other/0/0", "").wantProblem(http.StatusNotFound, "unknown_record", `"other"`)
	q.send("GET /jobs/jobs/7/0", "").wantProblem(http.StatusNotFound, "unknown_partition", "partition 7")
	bad(t, n, "GET /v1/queues/workers/jobs/jobs/0/-1", nil).wantProblem(http.StatusBadRequest, "invalid_parameter", `"-1"`)

	q.wantJob(3, "deliver-now", "locked 1")
	q.wantJob(3, "cancel", "canceled 1")
	q.wantJob(3, "cancel", "canceled 1")
	q.ack("expired", `{"accept":[%q]}`, r[3].Receipt)
	q.wantJob(4, "cancel", "canceled 0")
	q.wantJob(1, "deliver-now", "waiting 1 busy")
	q.wantJob(5, "deliver-now", "waiting 0")
	q.wantJob(0, "resend", "waiting 0 1")
	q.ack("expired", `{"accept":[%q]}`, r[0].Receipt)
	q.wantJob(2, "resend", "waiting 0 1 bad")

	n.Restart()
	q.ack("expired", `{"accept":[%q]}`, r[0].Receipt)
	for _, job := range q.receive("a#1 b#2 c#1 f#1", `{"limit":9,"wait_ms":20000}`).Records {
		q.ack("ok", `{"accept":[%q]}`, job.Receipt)
	}
	clock.advance(2 * time.Hour)
	n.Restart()
	for offset, want := range []string{"accepted 1 1", "accepted 2 busy", "accepted 1 1 bad", "canceled 1", "canceled 0", "accepted 1"} {
		q.wantJob(offset, "", want)
	}
	q.awaitCounts(queueCounts{})

	late := queueClient{t: t, n: n, name: "late"}
	late.send("PUT", `{"topics":["jobs"],"from":"latest"}`).want(http.StatusCreated)
	late.wantJob(5, "", "skipped 0").wantFields(`"the queue starts at offset 6"`, "detail")
	late.job(5, "resend").wantProblem(http.StatusConflict, "job_state", "starts at offset 6")
}

func TestJobsFarAheadAndPurge(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	q := newJobQueue(t, n, 1, "")
	q.writeJobs("", 0, 2000)
	q.writeJobs("delay=1h", 2000, 2)
	q.wantJob(2000, "", "delayed 0")
	q.wantJob(2000, "deliver-now", "waiting 0")
	q.wantJob(1999, "cancel", "canceled 0")
	q.awaitCounts(queueCounts{Waiting: 2001})
	n.Restart()
	q.rejectJobs(1999, "no")
	held := q.receive(`{"n":2000}#1`, `{"limit":9,"wait_ms":20000}`).Records[0].Receipt

	q.writeJobs("", 2002, 3000)
	q.wantJob(5000, "cancel", "canceled 0")
	q.send("POST /purge", "").want(http.StatusOK).wantFields("3001", "purged")
	q.ack("expired", `{"accept":[%q]}`, held)
	n.Restart()
	q.awaitCounts(queueCounts{Dead: 1999})
	q.send("POST /purge", `{"include_dead":true}`).want(http.StatusOK).wantFields("1999", "purged")
	q.awaitCounts(queueCounts{})
	for offset, want := range map[int]string{0: "canceled 1 no", 2000: "canceled 1", 2001: "canceled 0", 4000: "canceled 0"} {
		q.wantJob(offset, "", want)
	}
	q.wantJob(4000, "resend", "waiting 0 1")
	produce(t, n, "jobs", "later")
	q.receive(`{"n":4000}#1 later#1`, `{"limit":9,"wait_ms":20000}`)
}

func TestDeadLettersArePagedSearchedAndRedriven(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string]string{"with letters": "", "without letters": `,"dead_letter_topic":null`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q := newJobQueue(t, servertest.Start(t), 3, settings)
			var newestFirst []string
			for i := range 30 { // without letters, the order is by offset and then by partition
				q.writeJobs(fmt.Sprint("partition=", i%3), i, 1)
				q.rejectJobs(1, []string{"timeout", "invalid"}[i%2])
				newestFirst = slices.Insert(newestFirst, 0, fmt.Sprintf(`{"n":%d}`, i))
			}
			for _, limit := range []int{1, 7, 30} {
				if got := q.deadValues(limit, ""); !slices.Equal(got, newestFirst) {
					t.Fatalf("pages of %d: %v", limit, got)
				}
			}
			const where = `json.n < 5 && headers["chronik-dead-reason"] == "timeout" && headers["chronik-dead-deliveries"] == "1"`
			if got := strings.Join(q.deadValues(2, where), ""); got != `{"n":4}{"n":2}{"n":0}` {
				t.Errorf("found %s", got)
			}
			q.send("GET /dead-letters?where=json.typo%3D%3D1", "").want(http.StatusOK).wantFields("[] 30", "jobs", "failed")
			q.send("GET /dead-letters?where=json.n%3D%3D", "").wantProblem(http.StatusBadRequest, "invalid_parameter", "where")
			token := strings.Trim(q.send("GET /dead-letters?limit=1", "").fields("next_page_token"), `"`)
			q.send("GET /dead-letters?where=true&page_token="+token, "").wantProblem(http.StatusBadRequest, "invalid_parameter", "page_token")

			const one = `{"topic":"jobs","partition":1,"offset":0}`
			for body, field := range map[string]string{
				`{"jobs":[]}`: "jobs", `{"jobs":null}`: "jobs", `{"where":" "}`: "where", `{"where":null}`: "where", `{"where":"json.n =="}`: "where",
				`{"where":"true","jobs":[` + one + `]}`: "where", `{"page_token":"x"}`: "page_token", `{"where":"true","page_token":"x"}`: "page_token",
				`{"jobs":[{"topic":"jobs","partition":0}]}`: "jobs[0].offset", `{"jobs":[null]}`: "jobs[0].topic",
			} {
				bad(t, q.n, "POST /v1/queues/workers/redrive", []byte(body), asJSON).wantProblem(http.StatusBadRequest, "invalid_field", field+": ")
			}
			q.writeJobs("partition=0&delay=1h", 30, 1)
			q.send("POST /redrive", `{"jobs":[%s,{"topic":"jobs","partition":0,"offset":10}]}`, one).
				wantProblem(http.StatusConflict, "job_state", "jobs/0/10 is delayed")
			q.send("POST /redrive", `{"jobs":[%s,{"topic":"jobs","partition":2,"offset":99}]}`, one).
				wantProblem(http.StatusNotFound, "unknown_record", "jobs/2/99")
			q.awaitCounts(queueCounts{Dead: 30, Delayed: 1})

			q.send("POST /redrive", `{"jobs":[%s,%s]}`, one, one).want(http.StatusOK).wantFields("1", "redriven")
			q.send("POST /redrive", `{"jobs":[%s]}`, one).want(http.StatusOK).wantFields("0", "redriven")
			q.receive(`{"n":1}#1`, `{"limit":9,"wait_ms":20000}`)
			q.send("POST /redrive", `{"where":%q}`, where).want(http.StatusOK).wantFields("3 ", "redriven", "next_page_token")
			q.awaitCounts(queueCounts{Waiting: 3, Locked: 1, Dead: 26, Delayed: 1})
			if got := q.deadValues(50, "json.n < 5"); !slices.Equal(got, []string{`{"n":3}`}) {
				t.Errorf("left: %v", got)
			}
		})
	}
}

// The delivery state keeps fewer errors than dead jobs, and the log loses the records.
func TestDeadLettersOutlastNotesAndRecords(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.NoSync())
	q := newJobQueue(t, n, 1, "")
	long := strings.Repeat("x", 300) + "end"
	q.writeJobs("", 0, 2)
	q.rejectJobs(2, long)
	const more = 11_500
	for i := 0; i < more; i += 500 {
		q.writeJobs("", 2+i, 500)
	}
	q.rejectJobs(more, "later")
	q.wantJob(0, "", "dead 1 "+long[:256])
	if got := q.deadValues(1000, `headers["chronik-dead-reason"].endsWith("end")`); len(got) != 2 {
		t.Fatalf("found %v", got)
	}
	q.wantJob(2, "cancel", "canceled")
	call(t, n, "DELETE /v1/topics/jobs/partitions/0/records?before=3", nil).want(http.StatusNoContent)
	q.job(2, "").wantProblem(http.StatusGone, "offset_trimmed", "jobs/0/2")
	if got := q.deadValues(1000, ""); len(got) != more+1 || got[more] != `{"n":0}` {
		t.Fatalf("%d jobs, of which the last is %s", len(got), got[len(got)-1])
	}
	q.wantJob(1, "cancel", "canceled")
	q.wantJob(1, "cancel", "canceled")
	q.wantJob(0, "resend", "waiting 0 1")
	q.receive(`{"n":0}#1`, `{"limit":9,"wait_ms":20000}`)
}

func TestJobPermissionsAndAudit(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	q := queueClient{t: t, n: n, name: "workers"}
	admin, worker, purger := q.as(n.Administrator()), q.as(n.Login("worker")), q.as(n.Login("purger"))
	call(t, n, "POST /v1/topics", []byte(`{"name":"jobs","partitions":1}`), asJSON, admin.headers[0]).want(http.StatusCreated)
	admin.send("PUT", `{"topics":["jobs"]}`).want(http.StatusCreated)
	admin.writeJobs("", 0, 3)
	admin.rejectJobs(2, "no")
	requests := [][2]string{
		{"GET /jobs/jobs/0/2"}, {"GET /dead-letters"}, {"POST /jobs/jobs/0/2/deliver-now"}, {"POST /jobs/jobs/0/2/cancel"},
		{"POST /jobs/jobs/0/2/resend"}, {"POST /redrive", `{"where":"offset == 0"}`},
		{"POST /redrive", `{"jobs":[{"topic":"jobs","partition":0,"offset":1}]}`},
	}
	grantACL(t, n, "worker", auth.Read, auth.Group, "workers")
	grantACL(t, n, "purger", auth.Delete, auth.Group, "workers")
	for _, r := range requests {
		worker.send(r[0], "%s", r[1]).wantProblem(http.StatusForbidden, "forbidden", "a topic that you are not allowed to read")
	}
	purger.send("POST /purge", "").wantProblem(http.StatusForbidden, "forbidden", "a topic that you are not allowed to read")
	grantACL(t, n, "worker", auth.Read, auth.Topic, "jobs")
	grantACL(t, n, "purger", auth.Read, auth.Topic, "jobs")
	for _, r := range requests {
		purger.send(r[0], "%s", r[1]).wantProblem(http.StatusForbidden, "forbidden", `Read on group "workers"`)
		worker.send(r[0], "%s", r[1]).want(http.StatusOK)
	}
	worker.send("POST /purge", "").wantProblem(http.StatusForbidden, "forbidden", `Delete on group "workers"`)
	purger.send("POST /purge", "").want(http.StatusOK)
	want := []string{
		"deliver-now job jobs/0/2 of queue", "cancel job jobs/0/2 of queue", "resend job jobs/0/2 of queue",
		`records=1 where=\"offset == 0\"`, "records=1 jobs=[jobs/0/1]", "include_dead=false records=3",
	}
	wait.UntilState(t, "the audit events", func() (bool, any) {
		events := string(call(t, n, "GET /v1/topics/__audit/records?from=earliest&format=value", nil, admin.headers...).body)
		return !slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(events, text) }), events
	})
}

func TestJobsOfAFilteredQueue(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	q := newJobQueue(t, n, 1, `,"where":"json.n != 1"`)
	q.writeJobs("", 0, 2)
	q.writeJobs("delay=1h", 2, 1)
	q.ack("ok", `{"accept":[%q]}`, q.receive(`{"n":0}#1`, `{"wait_ms":20000}`).Records[0].Receipt)
	q.awaitCounts(queueCounts{Delayed: 1})
	q.wantJob(0, "", "accepted 1")
	q.wantJob(1, "", "skipped 0")
	q.job(1, "cancel").wantProblem(http.StatusConflict, "job_state", "is skipped")
	q.job(1, "resend").wantProblem(http.StatusConflict, "job_state", "does not match")

	q.send("PATCH", `{"where":"json.n == 1"}`).want(http.StatusOK)
	for offset, want := range []string{"done", "done", "skipped 0"} {
		q.wantJob(offset, "", want)
	}
	q.awaitCounts(queueCounts{})
	q.job(0, "resend").wantProblem(http.StatusConflict, "job_state", "does not match")
	q.wantJob(1, "resend", "waiting 0 1")
	q.send("PATCH", `{"where":null}`).want(http.StatusOK)
	q.wantJob(2, "", "skipped 0")
	q.wantJob(2, "resend", "waiting 0 1")
	q.receive(`{"n":1}#1 {"n":2}#1`, `{"limit":9,"wait_ms":20000}`)
}

// A job that dies again can get a place in the list that the search has not reached.
func TestRedriveWithATokenOmitsJobsThatDiedAgain(t *testing.T) {
	t.Parallel()
	n, clock := startWithSteppedClock(t)
	q := newJobQueue(t, n, 1, `,"dead_letter_topic":null`)
	q.writeJobs("", 0, 3)
	q.rejectJobs(3, "no")
	clock.advance(time.Second)
	token := q.send("GET /dead-letters?limit=1&where=true", "").want(http.StatusOK).fields("next_page_token")
	q.wantJob(0, "resend", "waiting 0 1 no")
	q.rejectJobs(1, "again")
	q.send("POST /redrive", `{"where":"true","page_token":%s}`, token).want(http.StatusOK).wantFields("1", "redriven")
	q.receive(`{"n":1}#1`, `{"limit":9,"wait_ms":20000}`)
}
