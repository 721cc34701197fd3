package servertest

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/server/telemetry/otlptest"
	"github.com/chroniklog/chronik/test/wait"
)

func TestPushDeniesTheClustersListeners(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 2, pushAllow("127.0.0.0/8"), WithConfig(func(c *config.Config) { c.Ops = "127.0.0.1:0" }))
	create(t, c.Nodes[0], `{"name":"t"}`)
	for _, n := range c.Nodes {
		for _, url := range []string{n.URL, n.Node().OpsURL(), "http://" + n.Kafka, "http://" + n.o.cfg.Peer} {
			// The topic is empty and the queue paused, so nothing would be sent even without the check.
			a := call(t, c.Nodes[0], "PUT /v1/queues/q", `{"topics":["t"],"paused":true,"push":{"url":"`+url+`"}}`, jsonType)
			if a.StatusCode != http.StatusBadRequest || !strings.Contains(string(a.body), "a listener of this cluster") {
				t.Errorf("%s: %s: %s", url, a.Status, a.body)
			}
		}
	}
}

// Acquiring can block, and then returns records that were written after the permission check.
func TestPushAuthorizesAfterAcquiring(t *testing.T) {
	parallel(t)
	var armed, blocked atomic.Bool
	blocking, resume := context.WithCancel(t.Context())
	defer resume()
	now := func() time.Time { // the clock is the only hook inside the leader
		if armed.Load() && strings.Contains(string(debug.Stack()), "(*Leader).Acquire(") {
			armed.Store(false)
			blocked.Store(true)
			<-blocking.Done()
		}
		return time.Now()
	}
	e := newPushEndpoint(t).listen()
	n := Start(t, pushAllow(e.addr), WithSecret(t), WithClock(now))
	admin := "Authorization: " + n.Administrator()
	create(t, n, `{"name":"t"}`)
	pushCreate(t, n, e, `"paused":true,"dead_letter_topic":null,`, "")
	produce(t, n, "t", "private")
	armed.Store(true)
	_, _, err := n.Node().Queues().Configure(t.Context(), "q", func(current *queue.Settings) (queue.Settings, error) {
		current.Paused = false
		return *current, nil
	})
	n.must(err)
	wait.Until(t, "the dispatcher acquires the record", blocked.Load)
	n.must(n.Node().Security().Enforce(t.Context(), &auth.Identity{Principal: auth.RootPrincipal}, true))
	resume()

	q := pushAwait(t, n, "the denial", func(q pushQueue) bool { return pushFails("has no owner")(q) && q.Locked == 0 }, admin)
	if q.Waiting != 1 || len(e.requests()) != 0 {
		t.Fatalf("%+v after %d requests", q, len(e.requests()))
	}
	pushPatch(t, n, `{"push":{"concurrency":1}}`, admin)
	if got := e.await(1)[0].Get("Log-Delivery"); got != "1" {
		t.Errorf("the first request for the new owner is delivery %s", got)
	}
}

func TestPushRunsAsItsOwner(t *testing.T) {
	parallel(t)
	e, clock := newPushEndpoint(t).listen(), new(pushClock)
	n := Start(t, pushAllow(e.addr), WithSecret(t), WithClock(clock.now))
	admin, alice := "Authorization: "+n.Administrator(), "Authorization: "+n.Login("alice")
	s, root, ctx := n.Node().Security(), &auth.Identity{Principal: auth.RootPrincipal}, t.Context()
	topic := auth.Pattern{Type: auth.Topic, Name: "t", Kind: auth.Literal}
	group := auth.Pattern{Type: auth.Group, Name: "q", Kind: auth.Literal}
	allow := func(principal string, on ...auth.Pattern) {
		for _, p := range on {
			n.must(s.AddACL(ctx, root, auth.ACL{Pattern: p, Principal: principal, Host: "*", Operation: auth.Read}))
		}
	}
	revoke := func(on auth.Pattern) {
		_, err := s.DeleteACLs(ctx, root, func(a auth.ACL) bool { return a.Pattern == on })
		n.must(err)
	}
	setOwner := func(header string) { pushPatch(t, n, `{"push":{"concurrency":1}}`, header) }
	// stopsUntil checks that a new record is not delivered before restore is called.
	stopsUntil := func(reason string, restore func()) {
		t.Helper()
		sent := len(e.requests())
		produce(t, n, "t", reason, admin)
		stopped := func(q pushQueue) bool { return pushFails(reason)(q) && q.Locked == 0 }
		if q := pushAwait(t, n, reason, stopped, admin); q.Waiting != 1 || len(e.requests()) != sent {
			t.Fatalf("%s: %+v after %d requests", reason, q, len(e.requests())-sent)
		}
		restore()
		pushAwait(t, n, "delivery after: "+reason, func(q pushQueue) bool { return q.finished() && q.Push.Error == "" }, admin)
	}
	create(t, n, `{"name":"t"}`)
	pushCreate(t, n, e, `"dead_letter_topic":null,`, "")
	allow("User:alice", topic, group)

	n.must(s.Enforce(ctx, root, true))
	stopsUntil("has no owner", func() { setOwner(alice) })
	revoke(topic)
	stopsUntil("Read on one of the queue's topics", func() { allow("User:alice", topic) })
	revoke(group)
	stopsUntil(`Read on group "q"`, func() { allow("User:alice", group) })

	read := []auth.Operation{auth.Read}
	scope := []auth.Grant{{Operations: read, Pattern: topic}, {Operations: read, Pattern: group}}
	token, _, err := s.CreateToken(ctx, root, security.TokenSpec{Owner: "alice", Scope: scope, Expires: time.Hour})
	n.must(err)
	setOwner("Authorization: Bearer " + token)
	clock.skip(2 * time.Hour)
	stopsUntil("expired", func() { setOwner(alice) })

	n.must(s.DeleteUser(ctx, root, "alice"))
	clock.skip(time.Second)
	alice = "Authorization: " + n.Login("alice")
	allow("User:alice", topic, group)
	stopsUntil("was deleted", func() { setOwner(alice) })

	// A user of an identity provider keeps the groups of the JWT, which has long expired.
	allow("Role:oidc:ops", topic, group)
	_, _, err = n.Node().Queues().Configure(ctx, "q", func(current *queue.Settings) (queue.Settings, error) {
		current.Push.SetOwner(&auth.Identity{Principal: "User:oidc:bob", Roles: []string{"oidc:ops"}, External: true, ExpiresMs: 1}, s.Accounts())
		return *current, nil
	})
	n.must(err)
	revoke(topic)
	stopsUntil("User:oidc:bob", func() { allow("Role:oidc:ops", topic) })

	n.must(s.SetQuota(ctx, root, auth.Quota{User: "oidc:bob", Limits: map[string]float64{auth.ConsumerByteRate: 10}}, false))
	produce(t, n, "t", strings.Repeat("x", 10_000), admin)
	pushAwait(t, n, "the record that exceeds the quota", pushQueue.finished, admin)
	produce(t, n, "t", "throttled", admin)
	if q := pushAwait(t, n, "the status", func(pushQueue) bool { return true }, admin); q.Waiting != 1 {
		t.Errorf("the quota does not apply: %+v", q)
	}
	clock.skip(time.Hour)
	pushAwait(t, n, "the end of the throttling", pushQueue.finished, admin)
}

func TestPushTraceHasNoSecrets(t *testing.T) {
	log, err := os.Create(filepath.Join(TempDir(t), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	e := newPushEndpoint(t).listen()
	e.handle(func(w http.ResponseWriter, _ *http.Request, body string) {
		switch body {
		case "rejected":
			http.Error(w, "in-body", http.StatusBadRequest)
		case "garbled":
			conn, _, _ := http.NewResponseController(w).Hijack()
			fmt.Fprint(conn, "in-body\r\n\r\n")
			conn.Close()
		}
	})
	debug := WithConfig(func(c *config.Config) { c.LogLevel = "debug" })
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "10")
	c, receiver, leader, _ := tracedCluster(t, pushAllow(e.addr), WithLog(log), debug)
	traced := "traceparent: " + traceparent(traceTwo)
	secret := pushCreate(t, leader, e, `"max_deliveries":1,`, `"authorization":"Bearer in-header",`, traced).Push.Secret

	produce(t, leader, "t", "accepted", "traceparent: "+traceparent(traceOne))
	got := e.await(1)[0]
	wait.UntilState(t, "one trace with the write, its replication and the delivery", func() (bool, any) {
		tree := traceTree(receiver.Spans(), traceOne)
		return strings.Count(tree, "replicate") == 2 && strings.Contains(tree, "\n    push @"), tree
	})
	span := spanNamed(t, receiver.Spans(), "push", traceOne)
	if want := fmt.Sprintf("00-%s-%x-01", traceOne, span.GetSpanId()); got.Get("Traceparent") != want {
		t.Errorf("traceparent is %q, want %q", got.Get("Traceparent"), want)
	}

	produce(t, leader, "t", "rejected", traced)
	pushAwait(t, leader, "the dead letter", func(q pushQueue) bool {
		produce(t, leader, "t", "accepted")
		return q.Dead == 1
	})
	produce(t, leader, "t", "garbled", traced)
	pushAwait(t, leader, "the error", pushFails("without a valid HTTP response"))
	shown := map[string]string{}
	for _, path := range []string{"/v1/queues", "/v1/queues/q", "/v1/topics/q.dead/records", "/metrics"} {
		shown[path] = string(call(t, leader, "GET "+path, "").want(t, http.StatusOK).body)
	}
	exportSpans(c)
	logged, err := os.ReadFile(log.Name())
	if err != nil {
		t.Fatal(err)
	}
	shown["the log"], shown["the spans"] = string(logged), pushSpanText(receiver.Spans())
	for where, text := range shown {
		for _, hidden := range []string{strings.TrimPrefix(secret, "whsec_"), "in-header", "in-body", "in-query"} {
			if showsURL := strings.HasPrefix(where, "/v1/queues"); strings.Contains(text, hidden) && !(showsURL && hidden == "in-query") {
				t.Errorf("%s contains %q", where, hidden)
			}
		}
	}
}

func pushSpanText(spans []otlptest.Span) string {
	var b strings.Builder
	for _, s := range spans {
		b.WriteString(s.Span.String())
	}
	return b.String()
}
