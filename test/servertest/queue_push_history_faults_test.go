package servertest

import (
	"context"
	"io"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/wait"
)

func TestWebhookHistorySurvivesFailovers(t *testing.T) {
	long.Only(t)
	parallel(t)
	e := newPushEndpoint(t).listen()
	e.reply(http.StatusOK, "thanks")
	c := StartCluster(t, 3, pushAllow(e.addr))
	create(t, c.Nodes[0], `{"name":"t","partitions":3,"replication_factor":3}`)
	expectPlaced(t, c, "t")
	pushCreate(t, c.Nodes[0], e, "", "")
	pushBacklog(t, c.Nodes[0], 60)
	pushAwait(t, c.Nodes[0], "the backlog", pushQueue.finished)
	pushPatch(t, c.Nodes[0], `{"paused":true}`)
	want := awaitAttempts(t, c.Nodes[0], len(e.requests()))
	if !slices.ContainsFunc(want, func(a attempt) bool { return a.Node != want[0].Node }) {
		t.Errorf("only node %d has attempts", want[0].Node)
	}
	for i, victim := range c.Nodes { // one of them leads the queue's partition of the history
		survivor := c.Nodes[(i+1)%3]
		wait.Until(t, "all replicas of the history are in sync", func() bool {
			for _, p := range partitions(t, survivor, historyTopic) {
				if len(p.ISR) < 3 {
					return false
				}
			}
			return true
		})
		victim.Kill()
		want = slices.Insert(want, 0, testWebhook(t, survivor))
		got := awaitAttempts(t, c.Nodes[(i+2)%3], len(want))
		if !slices.EqualFunc(got, want, func(a, b attempt) bool { return a.WebhookID == b.WebhookID && a.Response == b.Response }) {
			t.Fatalf("without node %d: %+v", i+1, got)
		}
		victim.Restart()
	}
}

// Both lists work while the node cannot catch up with the metadata log.
func TestWebhookHistoryNeedsNoController(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	n := Start(t, pushAllow(e.addr), WithAPIDeps(func(d *api.Deps) { d.Queues = queuesWithoutController{d.Queues} }))
	create(t, n, `{"name":"t","partitions":1}`)
	pushCreate(t, n, e, "", "")
	produce(t, n, "t", "delivered")
	awaitAttempts(t, n, 1)
	if list := attemptsOf(t, n, "jobs/t/0/0/attempts?limit=10"); len(list) != 1 {
		t.Errorf("%+v", list)
	}
	call(t, n, "POST /v1/queues/q/test", "").want(t, http.StatusServiceUnavailable)
}

// queuesWithoutController cannot confirm that an existing queue is current.
type queuesWithoutController struct{ api.Queues }

func (c queuesWithoutController) Latest(ctx context.Context, name string) (*queue.Queue, error) {
	if _, exists := c.Lookup(name); exists {
		return nil, server.ErrUnavailable
	}
	return c.Queues.Latest(ctx, name)
}

// The history keeps the latest attempts of each result, also through a shutdown right after the last one.
func TestWebhookHistoryLimitsRestartAndBackup(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	n := Start(t, pushAllow(e.addr))
	create(t, n, `{"name":"t","partitions":1}`)
	pushCreate(t, n, e, "", `"concurrency":1,`)
	e.reply(http.StatusBadGateway, "the only failure")
	testWebhook(t, n)
	e.status(http.StatusOK)
	pushBacklog(t, n, 600)
	pushBacklog(t, n, 600)
	pushAwait(t, n, "the backlog", pushQueue.finished)
	n.Restart()
	all := attemptsOf(t, n, allAttempts)
	if len(all) != 1001 || *all[0].Offset != 1199 || *all[999].Offset != 200 || all[1000].Response != "the only failure" {
		t.Fatalf("%d attempts, from %+v to %+v", len(all), all[0], all[len(all)-1])
	}

	dir := TempDir(t)
	if m, err := backup.Take(t.Context(), checked(t, n), dir, backupOptions()); err != nil || len(m.Cluster.Topics) != 2 || len(m.Skipped) > 0 {
		t.Fatalf("%+v, %v", m, err)
	}
	restored := Start(t, pushAllow(e.addr))
	storedRestore(t, dir, restored)
	if list := attemptsOf(t, restored, allAttempts); len(list) != 0 {
		t.Errorf("the backup has %d attempts", len(list))
	}
	testWebhook(t, restored)
	awaitAttempts(t, restored, 1)
}

func TestWebhookHistoryCausesNoRestorePoint(t *testing.T) {
	parallel(t)
	e, s := newPushEndpoint(t).listen(), s3test.Start(t)
	n := Start(t, pushAllow(e.addr), withStore(s.URL(""), shortest, time.Hour))
	create(t, n, `{"name":"t"}`)
	pushCreate(t, n, e, `"paused":true,`, "")
	testWebhook(t, n)
	before := awaitBackup(t, n)
	testWebhook(t, n)
	if after := awaitBackup(t, n); after.Number != before.Number {
		t.Errorf("an attempt has caused the restore point %+v", after)
	}
	if list := attemptsOf(t, restorePoint(t, s.URL(""), backupOptions()), allAttempts); len(list) != 0 {
		t.Errorf("the restore point has %d attempts", len(list))
	}
}

func TestWebhookHistoryOfHostileResponses(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	n := Start(t, pushAllow(e.addr))
	create(t, n, `{"name":"t"}`)
	secret := pushCreate(t, n, e, "", `"authorization":"Bearer CONCEALED/1","headers":{"X-Key":"CONCEALED-2"},`).Push.Secret
	write := func(body string) func(http.ResponseWriter, *http.Request) {
		return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) }
	}
	const markup = "<script>alert(1)</script>\x1b[2J\r\n\x00"
	for name, tc := range map[string]struct {
		respond   func(http.ResponseWriter, *http.Request)
		want      string
		truncated bool
	}{
		"markup":       {write(markup), markup, false},
		"at the limit": {write(strings.Repeat("x", 1024)), strings.Repeat("x", 1024), false},
		"binary":       {write(strings.Repeat("a\xff", 500)), "a\uFFFDa\uFFFD", true},
		"secret":       {write("expected " + secret), "expected [redacted]", false},
		"cut secret":   {write(strings.Repeat("x", 1014) + "CONCEALED-2"), "x[redacted]", true},
		"echo": {func(w http.ResponseWriter, r *http.Request) {
			head, _ := httputil.DumpRequest(r, false)
			_, _ = w.Write(head)
		}, "Authorization: [redacted]\r\n", false},
		"endless": {func(w http.ResponseWriter, _ *http.Request) {
			for err := error(nil); err == nil; {
				_, err = io.WriteString(w, strings.Repeat("€", 1000))
			}
		}, strings.Repeat("€", 341), true},
		"broken off": {func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "100")
			_, _ = io.WriteString(w, "bad key CONCEALE")
		}, "bad key [redacted]", true},
	} {
		e.handle(func(w http.ResponseWriter, r *http.Request, _ string) { tc.respond(w, r) })
		a := testWebhook(t, n)
		if !strings.Contains(a.Response, tc.want) || a.Truncated != tc.truncated || a.Result != "succeeded" ||
			len(a.Response) > 1024 || !utf8.ValidString(a.Response) || strings.Contains(a.Response, "CONCEAL") {
			t.Errorf("%s: %+v", name, a)
		}
	}
}

func TestWebhookHistoryPermissions(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	n := Start(t, pushAllow(e.addr), WithSecret(t))
	admin, alice := "Authorization: "+n.Administrator(), "Authorization: "+n.Login("alice")
	s, root := n.Node().Security(), &auth.Identity{Principal: auth.RootPrincipal}
	allow := func(op auth.Operation, on auth.ResourceType, name string) {
		n.must(s.AddACL(t.Context(), root, auth.ACL{
			Pattern: auth.Pattern{Type: on, Name: name, Kind: auth.Literal}, Principal: "User:alice", Host: "*", Operation: op,
		}))
	}
	denied := func() {
		t.Helper()
		for _, route := range []string{"GET /v1/queues/q/attempts", "GET /v1/queues/q/jobs/t/0/0/attempts", "POST /v1/queues/q/test"} {
			call(t, n, route, "", alice).want(t, http.StatusForbidden)
		}
	}
	create(t, n, `{"name":"t","partitions":1}`)
	create(t, n, `{"name":"private"}`)
	n.must(s.Enforce(t.Context(), root, true))
	pushCreate(t, n, e, "", "", admin)
	pushPatch(t, n, `{"topics":["t","private"]}`, admin)
	produce(t, n, "private", "hidden", admin)
	produce(t, n, "t", "shown", admin)
	awaitAttempts(t, n, 2, admin)

	allow(auth.Describe, auth.Group, "q")
	allow(auth.Read, auth.Topic, "t")
	denied()
	allow(auth.Read, auth.Group, "q")
	denied()
	pushPatch(t, n, `{"topics":["t"]}`, admin)
	if list := attemptsOf(t, n, "attempts?limit=1", alice); len(list) != 1 || list[0].Topic != "t" || len(e.requests()) != 2 {
		t.Errorf("alice sees %+v after %d requests", list, len(e.requests()))
	}
	call(t, n, "GET /v1/queues/q/jobs/private/0/0/attempts", "", alice).want(t, http.StatusNotFound)
	allow(auth.Read, auth.Topic, "*")
	call(t, n, "GET /v1/topics/"+historyTopic+"/records", "", alice).want(t, http.StatusForbidden)

	n.must(s.SetQuota(t.Context(), root, auth.Quota{User: "alice", Limits: map[string]float64{auth.RequestRate: 1}}, false))
	testWebhook(t, n, alice)
	wait.Until(t, "the quota rejects a test", func() bool {
		return call(t, n, "POST /v1/queues/q/test", "", alice).StatusCode == http.StatusTooManyRequests
	})
	wait.Until(t, "the audit event", func() bool {
		events := call(t, n, "GET /v1/topics/__audit/records?from=earliest&format=value", "", admin).body
		return strings.Contains(string(events), `test the webhook of queue \"q\": status=200`)
	})
}

// A destination that the operator has taken off the list gets no test request.
func TestWebhookTestFollowsTheAllowList(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	n := Start(t, pushAllow(e.addr))
	create(t, n, `{"name":"t"}`)
	pushCreate(t, n, e, "", "")
	n.o.cfg.PushAllow = nil
	n.Restart()
	if a := testWebhook(t, n); a.Result != "failed" || !strings.Contains(a.Error, "--push-allow") || e.connections.Load() != 0 {
		t.Errorf("%+v", a)
	}
}

func TestWebhookHistoryAwaitsTheUpgrade(t *testing.T) {
	long.Only(t)
	parallel(t)
	e := newPushEndpoint(t).listen()
	c := StartCluster(t, 3, pushAllow(e.addr))
	create(t, c.Nodes[0], `{"name":"t","partitions":1,"replication_factor":3}`)
	pushCreate(t, c.Nodes[0], e, "", `"content_type":"record",`) // the only one that version 6 has
	// The next controller has not heard which version the stopped one reads, so it leaves the version at 6.
	old := slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.Node().MetadataStatus().Controller() })
	n := c.Nodes[(old+1)%3]
	c.Stop(c.Nodes[old])
	metadata, _, _ := n.Broker.Internals()
	n.must(metadata.ProposeAndAwait(t.Context(), "lower the version", meta.AgreeOn(6)))
	pushPatch(t, c.Nodes[(old+2)%3], `{"max_deliveries":3}`) // so that this node has the version too

	produce(t, n, "t", "before the upgrade")
	pushAwait(t, n, "the delivery", pushQueue.finished)
	for _, route := range []string{"GET /v1/queues/q/attempts", "GET /v1/queues/q/jobs/t/0/0/attempts", "POST /v1/queues/q/test"} {
		var p struct{ Code string }
		if call(t, n, route, "").want(t, http.StatusConflict).decode(t, &p); p.Code != "not_upgraded" {
			t.Errorf("%s: %s", route, p.Code)
		}
	}
	if _, err := n.Broker.Topic(historyTopic); err == nil {
		t.Error("the topic was created before the upgrade")
	}
	c.Nodes[old].Restart()
	wait.Until(t, "the upgrade", func() bool { return call(t, n, "GET /v1/queues/q/attempts", "").StatusCode == http.StatusOK })
	awaitAttempts(t, n, len(e.requests()))
}
