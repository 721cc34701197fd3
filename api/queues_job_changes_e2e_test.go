package api_test

import (
	"net/http"
	"testing"

	"github.com/chroniklog/chronik/test/servertest"
)

func TestRedriveTakesNullForNoBody(t *testing.T) {
	t.Parallel()
	q := newJobQueue(t, servertest.Start(t), 1, "")
	q.writeJobs("", 0, 2)
	q.rejectJobs(2, "bad")
	bad(t, q.n, "POST /v1/queues/workers/redrive", []byte("null"), asJSON).want(http.StatusOK).wantFields("2", "redriven")
}

func TestRedriveExplainsWhatItLeaves(t *testing.T) {
	t.Parallel()
	q := newJobQueue(t, servertest.Start(t), 1, "")
	q.writeJobs("", 0, 2)
	q.rejectJobs(2, "bad")
	for body, want := range map[string][2]string{
		`{"page_token":null}`: {"invalid_field", "page_token"},
		`{"page_token":""}`:   {"invalid_field", "page_token"},
		`{"offsets":[1]}`:     {"unknown_field", "elements of jobs"},
		`{"jobs":["a/0/0"]}`:  {"invalid_field", "topic, partition, offset"},
	} {
		bad(t, q.n, "POST /v1/queues/workers/redrive", []byte(body), asJSON).wantProblem(http.StatusBadRequest, want[0], want[1])
	}
	a := q.send("POST /redrive", `{"where":"json.typo > 1"}`).want(http.StatusOK)
	if a.wantFields("0 2", "redriven", "failed"); a.fields("first_failure") == "" {
		t.Errorf("%s", a.body)
	}
	const first = `{"jobs":[{"topic":"jobs","partition":0,"offset":0}]}`
	q.send("POST /redrive", first).want(http.StatusOK).wantFields("1", "redriven")
	q.wantJob(0, "cancel", "canceled 0 1 bad")
	q.send("POST /redrive", first).wantProblem(http.StatusConflict, "job_state", "is canceled")

	// As in a redrive, a dead job need not match.
	q.send("PATCH ", `{"where":"json.n > 5"}`).want(http.StatusOK)
	q.wantJob(1, "resend", "waiting 0 1 bad")
	q.writeJobs("", 2, 1)
	q.job(2, "deliver-now").wantProblem(http.StatusConflict, "job_state", "does not match")
}
