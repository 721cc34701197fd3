package api_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

func TestQueuePermissions(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	q := queueClient{t: t, n: n, name: "workers"}
	admin, alice := q.as(n.Administrator()), q.as(n.Login("alice"))
	denied := func(a answer, want string) {
		t.Helper()
		if p := a.problem(http.StatusForbidden, "forbidden"); !strings.Contains(p.Detail, want) || strings.Contains(p.Detail, "hidden") {
			t.Errorf("%s %s: %s; want %q", a.Request.Method, a.Request.URL.Path, p.Detail, want)
		}
	}
	for _, topic := range []string{"jobs", "jobs2", "hidden"} {
		call(t, n, "POST /v1/topics/"+topic+"/records", []byte(topic), admin.headers...).want(http.StatusCreated)
	}
	denied(alice.send("POST /receive", `{"topics":["jobs"]}`), `Read on group "workers"`)
	grantACL(t, n, "alice", auth.Read, auth.Group, "workers")
	denied(alice.send("POST /receive", `{"topics":["jobs"]}`), `Read on topic "jobs"`)
	grantACL(t, n, "alice", auth.Read, auth.Topic, "jobs")
	denied(alice.send("POST /receive", `{"topics":["jobs"]}`), `Write on topic "workers.dead"`)
	denied(alice.send("PUT", `{"topics":["jobs"]}`), `"dead_letter_topic": null`)
	alice.send("PUT", `{"topics":["jobs3"],"dead_letter_topic":null}`).problem(http.StatusNotFound, "unknown_topic")
	alice.send("PUT", `{"topics":["jobs"],"dead_letter_topic":null}`).want(http.StatusCreated)

	// A worker needs no permission on the dead-letter topic, unless it changes what reaches that topic.
	admin.send("PATCH", `{"dead_letter_topic":"failed"}`).want(http.StatusOK)
	receipt := alice.receive("jobs#1", `{"wait_ms":20000}`).Records[0].Receipt
	alice.send("PATCH", `{"lock_ms":60000}`).want(http.StatusOK).wantFields("", "dead_letter_topic")
	denied(alice.send("PATCH", `{"topics":["jobs","jobs2"]}`), `Write on topic "failed"`)
	denied(alice.send("DELETE", ""), `Delete on group "workers"`)

	admin.send("PATCH", `{"topics":["jobs","hidden"]}`).want(http.StatusOK).wantFields("1 1", "waiting", "locked")
	for what, body := range map[string]string{
		"POST /receive": `{"topics":["jobs"]}`, "POST /ack": fmt.Sprintf(`{"accept":[%q]}`, receipt), "POST /redrive": "",
		"PATCH": `{"paused":true}`, "PUT": `{"topics":["jobs"],"dead_letter_topic":null}`,
	} {
		denied(alice.send(what, "%s", body), "a topic that you are not allowed to read")
	}
	admin.name = "hidden"
	admin.send("PUT", `{"topics":["jobs"]}`).want(http.StatusCreated)
	one, list := alice.send("GET", "").wantFields("0 1", "waiting", "locked"), call(t, n, "GET /v1/queues", nil, alice.headers...)
	for _, a := range []answer{one, list} {
		if text := string(a.want(http.StatusOK).body); strings.Contains(text, "hidden") || !strings.Contains(text, `"topics":["jobs"]`) {
			t.Errorf("alice sees %s", text)
		}
	}
}

// offlineQueues reports the first partition of a queue as unavailable.
type offlineQueues struct {
	api.Queues
	offline atomic.Bool
}

func (q *offlineQueues) Status(ctx context.Context, queues ...*queue.Queue) []queue.Status {
	list := q.Queues.Status(ctx, queues...)
	if q.offline.Load() {
		list[0].Partitions[0].Unavailable = true
	}
	return list
}

func TestStrictQueueCountsAreCompleteOrAnError(t *testing.T) {
	t.Parallel()
	queues := new(offlineQueues)
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced(),
		servertest.WithAPIDeps(func(d *api.Deps) { queues.Queues, d.Queues = d.Queues, queues }))
	q := queueClient{t: t, n: n, name: "workers"}
	admin, alice := q.as(n.Administrator()), q.as(n.Login("alice"))
	grantACL(t, n, "alice", auth.Describe, auth.Group, "workers")
	grantACL(t, n, "alice", auth.Describe, auth.Topic, "jobs")
	for _, topic := range []string{"jobs", "hidden"} {
		call(t, n, "POST /v1/topics/"+topic+"/records", []byte(topic), admin.headers...).want(http.StatusCreated)
	}
	admin.send("PUT", `{"topics":["jobs","hidden"]}`).want(http.StatusCreated)
	admin.awaitCounts(queueCounts{Waiting: 2})
	admin.send("GET ?strict=true", "").want(http.StatusOK).wantFields("2", "waiting")
	alice.send("GET ?strict=false", "").want(http.StatusOK).wantFields("1", "waiting")
	denied := alice.send("GET ?strict=true", "")
	if denied.problem(http.StatusForbidden, "forbidden"); strings.Contains(string(denied.body), "hidden") {
		t.Errorf("alice sees %s", denied.body)
	}
	bad(t, n, "GET /v1/queues/workers?strict=maybe", nil, admin.headers...).problem(http.StatusBadRequest, "invalid_parameter")

	queues.offline.Store(true)
	admin.send("GET", "").want(http.StatusOK).wantFields("1 true", "waiting", "incomplete")
	admin.send("GET ?strict=true", "").problem(http.StatusServiceUnavailable, "no_leader")
}

func TestQueueFailureOmitsAHiddenDeadLetterTopic(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	q := queueClient{t: t, n: n, name: "workers"}
	admin, alice := q.as(n.Administrator()), q.as(n.Login("alice"))
	grantACL(t, n, "alice", auth.Describe, auth.Group, "workers")
	grantACL(t, n, "alice", auth.Describe, auth.Topic, "jobs")
	const tooSmall = `{"name":"hidden","configs":{"max.message.bytes":"1024"}}`
	value := strings.Repeat("a", 2000)
	call(t, n, "POST /v1/topics", []byte(tooSmall), asJSON, admin.headers[0]).want(http.StatusCreated)
	call(t, n, "POST /v1/topics/jobs/records", []byte(value), admin.headers...).want(http.StatusCreated)
	admin.send("PUT", `{"topics":["jobs"],"dead_letter_topic":"hidden"}`).want(http.StatusCreated)
	admin.ack("ok", `{"reject":[{"receipt":%q}]}`, admin.receive(value+"#1", `{"wait_ms":20000}`).Records[0].Receipt)
	if got := admin.send("GET", "").fields("partitions"); !strings.Contains(got, "max.message.bytes") {
		t.Errorf("the administrator sees %s", got)
	}
	if got := alice.send("GET", "").fields("partitions"); strings.Contains(got, "hidden") || !strings.Contains(got, "dead letter") {
		t.Errorf("alice sees %s", got)
	}
}

func TestJobDataInAQueuesDescriptionNeedsRead(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	q := queueClient{t: t, n: n, name: "workers"}
	admin := q.as(n.Administrator())
	const job = `{"born":"private"}`
	call(t, n, "POST /v1/topics/jobs/records", []byte(job), admin.headers...).want(http.StatusCreated)
	admin.send("PUT", `{"topics":["jobs"]}`).want(http.StatusCreated)
	receipt := admin.send("POST /receive", `{"wait_ms":20000}`).want(http.StatusOK)
	var received struct{ Records []struct{ Receipt string } }
	receipt.decode(&received)
	admin.ack("ok", `{"reject":[{"receipt":%q,"reason":"the lock expired for private"}]}`, received.Records[0].Receipt)
	admin.name = "filtered"
	admin.send("PUT", `{"topics":["jobs"],"where":"timestamp(json.born) < timestamp('2000-01-01T00:00:00Z')"}`).want(http.StatusCreated)
	wait.Until(t, "the filter fails", func() bool { return strings.Contains(string(admin.send("GET", "").body), "filter_error") })

	for user, has := range map[string]struct{ onQueue, onTopic auth.Operation }{
		"monitor": {auth.Describe, auth.Describe}, "producer": {auth.Read, auth.Write},
		"consumer": {auth.Describe, auth.Read}, "worker": {auth.Read, auth.Read},
	} {
		login := q.as(n.Login(user))
		grantACL(t, n, user, has.onQueue, auth.Group, "workers")
		grantACL(t, n, user, has.onQueue, auth.Group, "filtered")
		grantACL(t, n, user, has.onTopic, auth.Topic, "jobs")
		for path, failure := range map[string]string{
			"/workers": `"last_failure":"the lock expired`, "/filtered": `"last_failure":"where fails for offset 0`,
			"": `"filter_error":"jobs/0: where fails for offset 0`,
		} {
			text := string(call(t, n, "GET /v1/queues"+path, nil, login.headers...).want(http.StatusOK).body)
			if !strings.Contains(text, failure) || strings.Contains(text, "private") != (user == "worker") {
				t.Errorf("%s sees %s", user, text)
			}
		}
	}
}

// observedQueues calls its functions around each Receive that waits.
type observedQueues struct {
	api.Queues
	before, after func()
}

func (o *observedQueues) Receive(ctx context.Context, q *queue.Queue, r queue.ReceiveRequest) ([]queue.Received, []error, error) {
	if r.Wait > 0 {
		o.before()
		defer o.after()
	}
	return o.Queues.Receive(ctx, q, r)
}

func TestRevocationEndsAReceive(t *testing.T) {
	t.Parallel()
	for _, moment := range []string{"during the wait", "after the lock"} {
		var n *servertest.Node
		revoke := func() {
			rule := auth.ACL{Pattern: auth.Pattern{Type: auth.Topic, Name: "jobs"}, Principal: "User:alice", Host: "*", Operation: auth.Read}
			rule.Kind, rule.Deny = auth.Literal, true
			if err := n.Node().Security().AddACL(t.Context(), &auth.Identity{Principal: auth.RootPrincipal}, rule); err != nil {
				t.Error(err)
			}
		}
		observed := &observedQueues{before: revoke, after: func() {}}
		n = servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced(),
			servertest.WithAPIDeps(func(d *api.Deps) { observed.Queues, d.Queues = d.Queues, observed }))
		q := queueClient{t: t, n: n, name: "workers"}
		admin, alice := q.as(n.Administrator()), q.as(n.Login("alice"))
		admin.send("PUT", `{"topics":["jobs"]}`).want(http.StatusCreated)
		grantACL(t, n, "alice", auth.Read, auth.Group, "workers")
		grantACL(t, n, "alice", auth.Read, auth.Topic, "jobs")
		want := ""
		if moment == "after the lock" {
			observed.before, observed.after, want = observed.after, observed.before, "a#1"
			call(t, n, "POST /v1/topics/jobs/records", []byte("a"), admin.headers...).want(http.StatusCreated)
		}
		alice.send("POST /receive", `{"wait_ms":60000}`).problem(http.StatusForbidden, "forbidden")
		admin.receive(want, `{}`)
	}
}

// A worker over its byte quota gets no records, but its acknowledgements are applied.
func TestQuotaDoesNotDelayAcknowledgements(t *testing.T) {
	t.Parallel()
	n, l, admin := startLedger(t)
	q := queueClient{t: t, n: n, name: "workers"}.as(admin[1])
	receipt := q.receive(hundred()+"#1", `{"topics":["r"],"wait_ms":20000}`).Records[0].Receipt
	var page queuePage
	paid := l.during(auth.ConsumerByteRate, func() { page = q.receive("", `{"accept":[%q]}`, receipt) })
	if page.statuses() != "ok" || page.RetryAfterMs != 60_000 || paid != (bill{requests: 1}) {
		t.Errorf("%+v, charged %+v", page, paid)
	}
	q.awaitCounts(queueCounts{Waiting: 2})
}

func TestPushSettingsAndTheirAudit(t *testing.T) {
	t.Parallel()
	endpoint := httptest.NewServer(http.NotFoundHandler()) // the topic stays empty, so it gets no request
	defer endpoint.Close()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced(),
		servertest.WithConfig(func(c *config.Config) { c.PushAllow = []string{endpoint.Listener.Addr().String()} }))
	q := queueClient{t: t, n: n, name: "hooks"}
	admin, bob := q.as(n.Administrator()), q.as(n.Login("bob", auth.AdminRole))
	stored := func() *queue.Push {
		q, _ := n.Node().Queues().Lookup("hooks")
		return q.Settings.Push
	}
	const put = `{"topics":["orders"],"push":{"url":" %s/in?key=CONCEALED","authorization":"Bearer CONCEALED\n","concurrency":2}}`
	shown := strings.Fields("push.concurrency push.timeout_ms push.has_authorization push.secret")

	created := admin.send("PUT", put, endpoint.URL).want(http.StatusCreated)
	first := stored().Secret
	created.wantFields(fmt.Sprintf("2 15000 true %q", first), shown...)
	admin.send("PUT", put, endpoint.URL).want(http.StatusOK).wantFields("2 15000 true ", shown...)
	bob.send("PATCH", `{"lock_ms":60000}`).wantFields(`"User:bob"`, "push.owner")
	bob.send("PATCH", `{"push":{"timeout_ms":500,"concurrency":null}}`).wantFields("16 500 true ", shown...)
	if p := stored(); p.Secret != first || p.Authorization != "Bearer CONCEALED" {
		t.Errorf("stored %+v", p)
	}
	rotated := bob.send("PATCH", `{"push":{"rotate_secret":true}}`)
	if p := stored(); p.Secret == first || p.PreviousSecret != first || rotated.fields("push.secret") != fmt.Sprintf("%q", p.Secret) {
		t.Errorf("after a rotation: %+v", p)
	}
	bob.send("PATCH", `{"push":{"url":"%s/other"}}`, endpoint.URL).wantFields("16 500 false ", shown...)
	for _, fields := range []string{
		`"authorization":"CONCEALED\r\nX-Other: 1"`, fmt.Sprintf(`"url":"http://user:CONCEALED@%s/"`, endpoint.Listener.Addr()),
	} {
		p := bob.send("PATCH", `{"push":{%s}}`, fields).problem(http.StatusBadRequest, "invalid_field")
		if strings.Contains(p.Detail, "CONCEALED") {
			t.Errorf("the error has a secret: %s", p.Detail)
		}
	}
	bob.send("PATCH", `{"push":null}`).wantFields("null", "push")
	bob.send("POST /redrive", "").wantFields("0", "redriven")
	bob.send("DELETE", "").want(http.StatusNoContent)

	want := []string{
		`create queue "hooks": topics=orders`, `alter queue "hooks": lock_ms=60000 push.owner=User:bob`,
		`alter queue "hooks": push.concurrency=16 push.timeout_ms=500`, `alter queue "hooks": push.secret=(new)`,
		`alter queue "hooks": push.url=` + endpoint.URL + " push.authorization=null", `alter queue "hooks": push.url=null`,
		`delete queue "hooks"`,
	}
	wait.UntilState(t, "the audit events", func() (bool, any) {
		var page struct {
			Records []struct{ JSON security.Event }
		}
		a := call(t, n, "GET /v1/topics/__audit/records?from=earliest&value=json", nil, admin.headers...)
		if text := string(a.body); strings.Contains(text, "CONCEALED") || strings.Contains(text, "whsec_") {
			t.Fatalf("the audit log has a secret: %s", text)
		}
		a.decode(&page)
		var got []string
		for _, r := range page.Records {
			if strings.Contains(r.JSON.Detail, `queue "hooks"`) {
				got = append(got, r.JSON.Detail)
			}
		}
		return slices.EqualFunc(got, want, strings.HasPrefix), got
	})
}
