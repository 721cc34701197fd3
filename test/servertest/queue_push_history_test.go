package servertest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/wait"
)

const historyTopic = "__webhook_history"

type attempt struct {
	Time                                time.Time
	Result, URL, Topic, Error, Response string
	WebhookID                           string `json:"webhook_id"`
	DurationMs                          int64  `json:"duration_ms"`
	Truncated                           bool   `json:"response_truncated"`
	Test                                bool
	Node, Delivery, Status              int
	Partition, Offset                   *int
}

// attemptsOf returns all pages of a list of queue q. path follows the queue's, and has a query.
func attemptsOf(t *testing.T, n *Node, path string, header ...string) (all []attempt) {
	t.Helper()
	for token := ""; ; {
		var page struct {
			Attempts []attempt
			Next     string `json:"next_page_token"`
		}
		call(t, n, "GET /v1/queues/q/"+path+token, "", header...).want(t, http.StatusOK).decode(t, &page)
		if all, token = append(all, page.Attempts...), "&page_token="+page.Next; page.Next == "" {
			return all
		}
	}
}

const allAttempts = "attempts?limit=1000"

func awaitAttempts(t *testing.T, n *Node, count int, header ...string) (all []attempt) {
	t.Helper()
	wait.UntilState(t, fmt.Sprint(count, " attempts"), func() (bool, any) {
		all = attemptsOf(t, n, allAttempts, header...)
		return len(all) == count, len(all)
	})
	return all
}

func testWebhook(t *testing.T, n *Node, header ...string) (a attempt) {
	t.Helper()
	call(t, n, "POST /v1/queues/q/test", "", header...).want(t, http.StatusOK).decode(t, &a)
	return a
}

func (e *pushEndpoint) reply(status int, body string) {
	e.handle(func(w http.ResponseWriter, _ *http.Request, _ string) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	})
}

func TestWebhookHistory(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	n := Start(t, pushAllow(e.addr))
	create(t, n, `{"name":"t","partitions":1}`)
	pushCreate(t, n, e, "", `"headers":{"x-api-key":"key-of-the-shop"},`)
	awaitAttempts(t, n, 0)
	if _, err := n.Broker.Topic(historyTopic); err == nil {
		t.Error("the topic exists before the first attempt")
	}
	e.handle(func(w http.ResponseWriter, r *http.Request, _ string) {
		if len(e.requests()) == 1 {
			w.WriteHeader(http.StatusUnprocessableEntity)
			_, _ = io.WriteString(w, "unknown key "+r.Header.Get("X-Api-Key"))
		}
	})
	began := time.Now().Truncate(time.Millisecond)
	produce(t, n, "t", "first")
	awaitAttempts(t, n, 2)
	produce(t, n, "t", "second")
	all, sent := awaitAttempts(t, n, 3), e.requests()
	if a := all[2]; a.Result != "failed" || a.Status != 422 || a.Response != "unknown key [redacted]" || a.Truncated || a.Test ||
		a.Error != "the endpoint responded with 422 Unprocessable Entity" || a.WebhookID != sent[0].Get("Webhook-Id") ||
		a.Topic != "t" || *a.Partition != 0 || *a.Offset != 0 || a.Delivery != 1 || a.Node != 1 ||
		a.URL != "http://"+e.addr+"/hook?token=in-query" || a.Time.Before(began) || a.Time.After(all[1].Time) {
		t.Errorf("the failure: %+v", a)
	}
	if a := all[0]; a.Result != "succeeded" || a.Status != 200 || a.Error != "" || *a.Offset != 1 {
		t.Errorf("the latest attempt: %+v", a)
	}
	for path, want := range map[string]string{
		"attempts?limit=1":                     "1:200 0:200 0:422",
		"attempts?result=+Failed":              "0:422",
		"attempts?result=succeeded&limit=1":    "1:200 0:200",
		"jobs/t/0/0/attempts?limit=1":          "0:200 0:422",
		"jobs/t/0/1/attempts?result=failed":    "",
		"jobs/t/0/1/attempts?result=succeeded": "1:200",
	} {
		var got []string
		for _, a := range attemptsOf(t, n, path) {
			got = append(got, fmt.Sprint(*a.Offset, ":", a.Status))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %v, want %s", path, got, want)
		}
	}
	for path, want := range map[string]struct {
		status int
		detail string
	}{
		"q/attempts?result=bad":    {400, "bad"},
		"q/attempts?page_token=x":  {400, "page_token"},
		"q/jobs/t/0/2/attempts":    {404, "offset 2"},
		"q/jobs/t/9/0/attempts":    {404, "9"},
		"q/jobs/else/0/0/attempts": {404, "else"},
		"absent/attempts":          {404, "absent"},
	} {
		var p struct{ Detail string }
		if call(t, n, "GET /v1/queues/"+path, "").want(t, want.status).decode(t, &p); !strings.Contains(p.Detail, want.detail) {
			t.Errorf("%s: %s", path, p.Detail)
		}
	}

	pushPatch(t, n, `{"push":{"url":"http://`+e.addr+`/new"}}`)
	if url := attemptsOf(t, n, allAttempts)[0].URL; url != "http://"+e.addr+"/hook" {
		t.Errorf("the former URL is shown as %s", url)
	}
	pushAwait(t, n, "the accepts", pushQueue.finished)
	call(t, n, "POST /v1/queues/q/jobs/t/0/0/resend", "").want(t, http.StatusOK)
	awaitAttempts(t, n, 4)
	if list := attemptsOf(t, n, "jobs/t/0/0/attempts?limit=9"); len(list) != 3 || list[0].WebhookID == list[1].WebhookID {
		t.Errorf("after a resend: %+v", list)
	}
	call(t, n, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	create(t, n, `{"name":"t","partitions":1}`)
	produce(t, n, "t", "another record at offset 0")
	awaitAttempts(t, n, 1)
	if list := attemptsOf(t, n, "jobs/t/0/0/attempts?limit=9"); len(list) != 1 || !strings.HasSuffix(list[0].URL, "/new") {
		t.Errorf("the attempts of a re-created topic: %+v", list)
	}

	call(t, n, "DELETE /v1/queues/q", "").want(t, http.StatusNoContent)
	pushCreate(t, n, e, `"paused":true,`, "")
	if list := attemptsOf(t, n, allAttempts); len(list) != 0 {
		t.Errorf("a new queue has the attempts %+v", list)
	}
	wait.UntilState(t, "the deletion of the history", func() (bool, any) {
		var tombstones int
		for p := range 4 {
			var page struct{ Records []struct{ Value *string } }
			call(t, n, fmt.Sprintf("GET /v1/topics/%s/partitions/%d/records?offset=0", historyTopic, p), "").want(t, http.StatusOK).decode(t, &page)
			tombstones += len(slices.DeleteFunc(page.Records, func(r struct{ Value *string }) bool { return r.Value != nil }))
		}
		return tombstones == 5, tombstones
	})
}

//test:race
func TestWebhookTestRequest(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t)
	n := Start(t, pushAllow(e.addr))
	create(t, n, `{"name":"t"}`)
	call(t, n, "PUT /v1/queues/plain", `{"topics":["t"]}`, jsonType).want(t, http.StatusCreated)
	call(t, n, "POST /v1/queues/plain/test", "").want(t, http.StatusConflict)
	secret := pushCreate(t, n, e, "", `"authorization":"Bearer b","headers":{"X-Env":"staging"},"timeout_ms":300000,`).Push.Secret
	if a := testWebhook(t, n); a.Result != "failed" || a.Status != 0 || !strings.Contains(a.Error, "cannot connect") {
		t.Errorf("without a listener: %+v", a)
	}
	e.listen().reply(http.StatusGone, "gone")
	for range 4 {
		if a := testWebhook(t, n); !a.Test || a.Status != http.StatusGone || a.Response != "gone" || a.Offset != nil || a.Topic != "" {
			t.Errorf("%+v", a)
		}
	}
	if q := pushAwait(t, n, "the status", pushQueue.finished); q.Paused || q.Push.Error != "" {
		t.Errorf("the tests have affected the queue: %+v", q)
	}
	pushPatch(t, n, `{"paused":true}`)
	e.status(http.StatusNoContent)
	a, got := testWebhook(t, n), e.requests()[4]
	var body struct {
		Type, Queue string
		Timestamp   time.Time
	}
	if err := json.Unmarshal([]byte(got.body), &body); err != nil || body.Type != "chronik.test" || body.Queue != "q" ||
		body.Timestamp.Unix() != a.Time.Unix() || !pushSignedBy(secret, got) || a.Result != "succeeded" {
		t.Errorf("%+v for %+v: %v", a, got, err)
	}
	for name, want := range map[string]string{
		"Log-Test": "true", "Log-Queue": "q", "Content-Type": "application/json", "Authorization": "Bearer b", "X-Env": "staging",
		"Webhook-Id": a.WebhookID, "Log-Topic": "",
	} {
		if got.Get(name) != want {
			t.Errorf("%s is %q, want %q", name, got.Get(name), want)
		}
	}
	if latest := awaitAttempts(t, n, 6)[0]; latest != a {
		t.Errorf("the history has %+v, want %+v", latest, a)
	}

	release, statuses := make(chan struct{}), make(chan int, 4)
	e.handle(func(_ http.ResponseWriter, r *http.Request, _ string) {
		select {
		case <-release:
		case <-r.Context().Done():
		}
	})
	for range cap(statuses) {
		go func() {
			status := 0
			if resp, err := http.Post(n.URL+"/v1/queues/q/test", "", nil); err == nil {
				status, _ = resp.StatusCode, resp.Body.Close()
			}
			statuses <- status
		}()
	}
	e.await(5 + cap(statuses))
	var p struct{ Detail string }
	call(t, n, "POST /v1/queues/q/test", "").want(t, http.StatusTooManyRequests).decode(t, &p)
	if !strings.HasPrefix(p.Detail, "a node sends at most 4 test requests") {
		t.Error(p.Detail)
	}
	close(release)
	for range cap(statuses) {
		if status := <-statuses; status != http.StatusOK {
			t.Errorf("a concurrent test got %d", status)
		}
	}
	testWebhook(t, n)
}
