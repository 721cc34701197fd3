package servertest

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/loopback"
	"github.com/chroniklog/chronik/test/wait"
)

// pushed is a request that an endpoint has received.
type pushed struct {
	http.Header
	path, body string
}

// pushEndpoint is a webhook receiver on a loopback address of its own.
type pushEndpoint struct {
	t           *testing.T
	addr        string
	connections atomic.Int64

	mu      sync.Mutex
	respond func(w http.ResponseWriter, r *http.Request, body string) // nil: 200
	seen    []pushed
}

// newPushEndpoint returns an endpoint that refuses connections until it listens.
func newPushEndpoint(t *testing.T) *pushEndpoint {
	addr, err := loopback.New().Address()
	if err != nil {
		t.Fatal(err)
	}
	return &pushEndpoint{t: t, addr: addr}
}

func (e *pushEndpoint) listen() *pushEndpoint {
	l, err := net.Listen("tcp", e.addr)
	if err != nil {
		e.t.Fatal(err)
	}
	s := &httptest.Server{Listener: l, Config: &http.Server{Handler: e, ConnState: func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			e.connections.Add(1)
		}
	}}}
	s.Start()
	e.t.Cleanup(func() { s.CloseClientConnections(); s.Close() })
	return e
}

func (e *pushEndpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	e.mu.Lock()
	e.seen = append(e.seen, pushed{r.Header, r.URL.Path, string(body)})
	respond := e.respond
	e.mu.Unlock()
	if respond != nil {
		respond(w, r, string(body))
	}
}

func (e *pushEndpoint) handle(respond func(w http.ResponseWriter, r *http.Request, body string)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.respond = respond
}

func (e *pushEndpoint) status(status int) {
	e.handle(func(w http.ResponseWriter, _ *http.Request, _ string) { w.WriteHeader(status) })
}

// hang makes requests wait until the node cancels them.
func (e *pushEndpoint) hang() {
	e.handle(func(_ http.ResponseWriter, r *http.Request, _ string) { <-r.Context().Done() })
}

func (e *pushEndpoint) requests() []pushed {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.seen)
}

func (e *pushEndpoint) await(count int) []pushed {
	e.t.Helper()
	wait.UntilState(e.t, fmt.Sprint(count, " requests"), func() (bool, any) { return len(e.requests()) >= count, len(e.requests()) })
	return e.requests()
}

func pushAllow(entries ...string) Option {
	return WithConfig(func(c *config.Config) { c.PushAllow = entries })
}

// pushClock is the real time plus what a test has skipped.
type pushClock struct{ skipped atomic.Int64 }

func (c *pushClock) now() time.Time       { return time.Now().Add(time.Duration(c.skipped.Load())) }
func (c *pushClock) skip(d time.Duration) { c.skipped.Add(int64(d)) }

type pushQueue struct {
	Waiting, Locked, Delayed, Dead int
	Paused                         bool
	Partitions                     []struct{ Unavailable bool }
	Push                           struct {
		Secret, Error string
		Probing       bool
	}
}

func (q pushQueue) finished() bool {
	return q.Waiting+q.Locked+q.Delayed == 0 && !slices.ContainsFunc(q.Partitions, func(p struct{ Unavailable bool }) bool {
		return p.Unavailable
	})
}

// pushCreate creates queue q on topic t. settings and push are further fields, each followed by a comma.
func pushCreate(t *testing.T, n *Node, e *pushEndpoint, settings, push string, header ...string) (q pushQueue) {
	t.Helper()
	body := fmt.Sprintf(`{%s"topics":["t"],"push":{%s"url":"http://%s/hook?token=in-query"}}`, settings, push, e.addr)
	call(t, n, "PUT /v1/queues/q", body, append(header, jsonType)...).want(t, http.StatusCreated).decode(t, &q)
	return q
}

func pushPatch(t *testing.T, n *Node, body string, header ...string) (q pushQueue) {
	t.Helper()
	call(t, n, "PATCH /v1/queues/q", body, append(header, jsonType)...).want(t, http.StatusOK).decode(t, &q)
	return q
}

func pushAwait(t *testing.T, n *Node, what string, done func(pushQueue) bool, header ...string) (q pushQueue) {
	t.Helper()
	wait.UntilState(t, what, func() (bool, any) {
		q = pushQueue{}
		call(t, n, "GET /v1/queues/q", "", header...).want(t, http.StatusOK).decode(t, &q)
		return done(q), q
	})
	return q
}

func pushFails(text string) func(pushQueue) bool {
	return func(q pushQueue) bool { return strings.Contains(q.Push.Error, text) }
}

// pushBacklog writes records with the values and keys 0 to count-1.
func pushBacklog(t *testing.T, n *Node, count int, header ...string) {
	t.Helper()
	var records []string
	for i := range count {
		records = append(records, fmt.Sprintf(`{"key":"%d","value":"%[1]d"}`, i))
	}
	call(t, n, "POST /v1/topics/t/batches", `{"records":[`+strings.Join(records, ",")+`]}`, append(header, jsonType)...).want(t, http.StatusOK)
}

// pushIDs returns the webhook-id of each body, and fails if a body has several.
func pushIDs(t *testing.T, requests []pushed) map[string]string {
	t.Helper()
	ids := map[string]string{}
	for _, r := range requests {
		if ids[r.body] = cmp.Or(ids[r.body], r.Get("Webhook-Id")); ids[r.body] != r.Get("Webhook-Id") {
			t.Errorf("record %s has the ids %s and %s", r.body, ids[r.body], r.Get("Webhook-Id"))
		}
	}
	return ids
}

func pushSignedBy(secret string, r pushed) bool {
	verifier, err := standardwebhooks.NewWebhook(secret)
	return err == nil && verifier.VerifyIgnoringTimestamp([]byte(r.body), r.Header) == nil
}

//test:quick
func TestPushRequest(t *testing.T) {
	parallel(t)
	e, clock := newPushEndpoint(t).listen(), new(pushClock)
	n := Start(t, pushAllow(e.addr), WithClock(clock.now))
	create(t, n, `{"name":"t"}`)
	old := pushCreate(t, n, e, "", `"authorization":"Bearer b",`).Push.Secret
	produce(t, n, "t?key=k", "hello", "Log-Header: Cookie=c", "traceparent: "+traceparent(traceOne))
	got := e.await(1)[0]
	read := call(t, n, "GET /v1/topics/t/partitions/0/records/0", "").want(t, http.StatusOK)
	for _, name := range []string{"Content-Type", "Log-Key", "Log-Header", "Log-Partition", "Log-Offset", "Log-Timestamp"} {
		if len(got.Header[name]) == 0 || !slices.Equal(got.Header[name], read.Header[name]) {
			t.Errorf("%s is %q, and %q in a read", name, got.Header[name], read.Header[name])
		}
	}
	for name, want := range map[string]string{
		"Log-Queue": "q", "Log-Topic": "t", "Log-Delivery": "1", "Authorization": "Bearer b", "Cookie": "", "Traceparent": traceparent(traceOne),
	} {
		if got.Get(name) != want {
			t.Errorf("%s is %q, want %q", name, got.Get(name), want)
		}
	}
	if got.body != "hello" || !pushSignedBy(old, got) {
		t.Errorf("the body or the signature is wrong: %+v", got)
	}

	rotated := pushPatch(t, n, `{"push":{"rotate_secret":true}}`).Push.Secret
	produce(t, n, "t", "during")
	if got := e.await(2)[1]; !pushSignedBy(old, got) || !pushSignedBy(rotated, got) {
		t.Errorf("during the rotation: %+v", got)
	}
	pushAwait(t, n, "the accepts", pushQueue.finished)
	clock.skip(25 * time.Hour)
	produce(t, n, "t", "after")
	if got := e.await(3)[2]; pushSignedBy(old, got) || !pushSignedBy(rotated, got) {
		t.Errorf("after the rotation: %+v", got)
	}
}

func TestPushDeadLettersOnlyBadRecords(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	e.handle(func(w http.ResponseWriter, _ *http.Request, body string) {
		if strings.HasSuffix(body, "07") {
			w.WriteHeader(http.StatusUnprocessableEntity)
		}
	})
	n := Start(t, pushAllow(e.addr))
	create(t, n, `{"name":"t","partitions":3}`)
	pushBacklog(t, n, 500)
	pushCreate(t, n, e, `"max_deliveries":2,"backoff_ms":[1],`, `"concurrency":4,`)
	pushAwait(t, n, "the dead letters", func(q pushQueue) bool {
		produce(t, n, "t", "good") // each failure that counts needs a success before it
		return q.Dead >= 4
	})
	if q := pushAwait(t, n, "the end of the backlog", pushQueue.finished); q.Dead != 4 {
		t.Fatalf("%+v", q)
	}
	first := e.requests()
	ids := pushIDs(t, slices.DeleteFunc(slices.Clone(first), func(r pushed) bool { return r.body == "good" }))
	if len(ids) != 500 {
		t.Errorf("%d records arrived", len(ids))
	}
	if got := e.connections.Load(); got > 20 {
		t.Errorf("%d connections for 4 concurrent requests", got)
	}
	if dead := call(t, n, "GET /v1/topics/q.dead/records", "").body; !strings.Contains(string(dead), "422 Unprocessable") {
		t.Errorf("the dead letters lack the reason: %s", dead)
	}

	e.status(http.StatusNoContent)
	call(t, n, "POST /v1/queues/q/redrive", "").want(t, http.StatusOK)
	for _, r := range e.await(len(first) + 4)[len(first):] {
		if r.Get("Webhook-Id") == ids[r.body] {
			t.Errorf("record %s has its old id after the redrive", r.body)
		}
	}
}

func TestPushOutageWithOneKey(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	n := Start(t, pushAllow(e.addr))
	create(t, n, `{"name":"t"}`)
	pushCreate(t, n, e, `"ordering":"key","max_deliveries":1,`, "")
	produce(t, n, "t?key=k", "before")
	pushAwait(t, n, "the first record", pushQueue.finished)
	e.status(http.StatusInternalServerError)
	produce(t, n, "t?key=k", "first")
	produce(t, n, "t?key=k", "second")
	e.await(3)
	pushAwait(t, n, "the error", pushFails("500"))
	e.status(http.StatusOK)
	if q := pushAwait(t, n, "the recovery", func(q pushQueue) bool { return q.finished() && q.Push.Error == "" }); q.Dead != 0 {
		t.Errorf("%+v", q)
	}
}

func TestPushRedirectIsAnOutage(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	e.handle(func(w http.ResponseWriter, r *http.Request, _ string) {
		http.Redirect(w, r, "/maintenance", http.StatusTemporaryRedirect)
	})
	n := Start(t, pushAllow(e.addr))
	create(t, n, `{"name":"t"}`)
	pushBacklog(t, n, 1)
	pushCreate(t, n, e, `"max_deliveries":1,`, "")
	pushAwait(t, n, "the error", pushFails("redirects are not followed"))
	if retry := e.await(2)[1]; retry.path != "/hook" || retry.Get("Log-Delivery") != "1" {
		t.Errorf("%+v", retry)
	}
}

func TestPushGivesUpOnRejectedRecordsAfterADay(t *testing.T) {
	parallel(t)
	for _, records := range []int{1, 3} { // three are probed
		t.Run(fmt.Sprint(records), func(t *testing.T) {
			parallel(t)
			e, clock := newPushEndpoint(t).listen(), new(pushClock)
			e.status(http.StatusUnprocessableEntity)
			n := Start(t, pushAllow(e.addr), WithClock(clock.now))
			create(t, n, `{"name":"t"}`)
			pushBacklog(t, n, records)
			pushCreate(t, n, e, `"ordering":"key","max_deliveries":1,`, "")
			e.await(records)
			var sent, hours int
			pushAwait(t, n, "a dead letter", func(q pushQueue) bool {
				if now := len(e.requests()); now > sent && q.Locked+q.Dead == 0 {
					sent, hours = now, hours+13
					clock.skip(13 * time.Hour)
				}
				return q.Dead > 0
			})
			if hours < 24 {
				t.Errorf("a dead letter after %d hours", hours)
			}
		})
	}
}

func TestPushOutageOfAnHour(t *testing.T) {
	long.Only(t)
	parallel(t)
	for _, tc := range []struct {
		name            string
		records, status int // status 0: connections are refused
	}{{"refused", 200, 0}, {"500", 2, 500}, {"refused", 1, 0}, {"500", 200, 500}, {"503", 200, 503}} {
		t.Run(fmt.Sprint(tc.name, " ", tc.records), func(t *testing.T) {
			parallel(t)
			e, clock := newPushEndpoint(t), new(pushClock)
			if tc.status != 0 {
				e.listen().status(tc.status)
			}
			n := Start(t, pushAllow(e.addr), WithClock(clock.now))
			create(t, n, `{"name":"t","partitions":2}`)
			pushBacklog(t, n, tc.records)
			pushCreate(t, n, e, `"max_deliveries":1,`, "")
			for step := range 6 {
				if step == 3 {
					n.Kill()
					n.Restart()
				}
				pushAwait(t, n, "the error", func(q pushQueue) bool {
					if q.Push.Error == "" && q.Delayed > 0 && q.Locked == 0 { // a restart keeps the delays, but not the error
						clock.skip(10 * time.Second)
					}
					return pushFails(tc.name)(q) && q.Push.Probing == (tc.records > 2) && q.Locked == 0
				})
				failed := pushMetric(t, n, `chronik_queue_push_requests_total{queue="q",result="failed"}`)
				wait.Until(t, "another attempt", func() bool {
					clock.skip(10 * time.Minute)
					return pushMetric(t, n, `chronik_queue_push_requests_total{queue="q",result="failed"}`) > failed
				})
			}
			wait.Until(t, "the gauge", func() bool { return pushMetric(t, n, `chronik_queue_push_failing{queue="q"}`) == 1 })

			e.status(http.StatusOK)
			if tc.status == 0 {
				e.listen()
			}
			q := pushAwait(t, n, "the whole backlog", func(q pushQueue) bool {
				clock.skip(time.Second)
				return q.finished() && q.Push.Error == ""
			})
			if ids := pushIDs(t, e.requests()); q.Dead != 0 || len(ids) != tc.records {
				t.Errorf("%d records arrived: %+v", len(ids), q)
			}
		})
	}
}

func pushMetric(t *testing.T, n *Node, series string, header ...string) int {
	t.Helper()
	_, rest, _ := strings.Cut(string(call(t, n, "GET /metrics", "", header...).body), series+" ")
	text, _, _ := strings.Cut(rest, "\n")
	value, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("%s: %v", series, err)
	}
	return value
}

func TestPushRetryAfterAndGone(t *testing.T) {
	parallel(t)
	e, clock := newPushEndpoint(t).listen(), new(pushClock)
	e.handle(func(w http.ResponseWriter, _ *http.Request, body string) {
		if body == "later" {
			w.Header().Set("Retry-After", "86400")
			w.WriteHeader(http.StatusTooManyRequests)
		}
	})
	n := Start(t, pushAllow(e.addr), WithClock(clock.now))
	create(t, n, `{"name":"t"}`)
	pushCreate(t, n, e, `"max_deliveries":1,`, `"concurrency":1,`)
	produce(t, n, "t", "later")
	pushAwait(t, n, "the delay", func(q pushQueue) bool { return q.Delayed == 1 })
	clock.skip(50 * time.Minute)
	produce(t, n, "t", "other")
	if got := e.await(2)[1]; got.body != "other" {
		t.Fatalf("%q was sent early", got.body)
	}
	pushAwait(t, n, "the accept", func(q pushQueue) bool { return q.Locked == 0 })

	e.status(http.StatusGone)
	clock.skip(10 * time.Minute)
	pushAwait(t, n, "the pause", func(q pushQueue) bool { return q.Paused })
	n.Restart()
	pushAwait(t, n, "the reason of the pause", pushFails("410 Gone"))
	e.status(http.StatusOK)
	pushPatch(t, n, `{"paused":false}`)
	if q := pushAwait(t, n, "the delivery", pushQueue.finished); q.Dead != 0 || q.Push.Error != "" || len(e.requests()) != 4 {
		t.Errorf("%+v after %d requests", q, len(e.requests()))
	}
}

// Requests that a shutdown, a crash or a jump of the clock interrupts do not count, and keep their ids.
//
//test:race
func TestPushFailover(t *testing.T) {
	parallel(t)
	e, clock := newPushEndpoint(t).listen(), new(pushClock)
	e.hang()
	soon := WithConfig(func(c *config.Config) { c.ShutdownTimeout = 4 * time.Second }) // it waits for the request that hangs
	c := StartCluster(t, 3, pushAllow(e.addr), WithClock(clock.now), soon)
	create(t, c.Nodes[0], `{"name":"t","partitions":1,"replication_factor":3}`)
	expectPlaced(t, c, "t")
	pushBacklog(t, c.Nodes[0], 50)
	pushCreate(t, c.Nodes[0], e, `"max_deliveries":1,`, `"concurrency":4,"timeout_ms":300000,`)
	e.await(4)
	first := partitions(t, c.Nodes[0], "t")[0].Leader - 1
	survivor := c.Nodes[(first+1)%3]
	e.status(http.StatusOK)
	c.Nodes[first].Kill()
	e.await(4 + 50)
	pushAwait(t, survivor, "the backlog", pushQueue.finished)
	c.Nodes[first].Restart()
	wait.Until(t, "the preferred replica leads again", func() bool { // that change would interrupt the next write
		p := partitions(t, survivor, "t")[0]
		return len(p.ISR) == 3 && p.Leader == p.Replicas[0]
	})

	e.hang()
	sent := len(e.requests())
	produce(t, survivor, "t", "interrupted")
	e.await(sent + 1)
	clock.skip(time.Hour)
	e.await(sent + 2)
	e.status(http.StatusOK)
	leader := partitions(t, survivor, "t")[0].Leader - 1
	c.Stop(c.Nodes[leader])
	q := pushAwait(t, c.Nodes[(leader+1)%3], "the last record", pushQueue.finished)
	if ids := pushIDs(t, e.requests()); q.Dead != 0 || len(ids) != 51 {
		t.Errorf("%d records arrived: %+v", len(ids), q)
	}
}

//test:race
func TestPushFollowsSettings(t *testing.T) {
	parallel(t)
	down, slow, e := newPushEndpoint(t), newPushEndpoint(t).listen(), newPushEndpoint(t).listen()
	slow.hang()
	n := Start(t, pushAllow(down.addr, slow.addr, e.addr))
	create(t, n, `{"name":"t"}`)
	pushBacklog(t, n, 30)
	call(t, n, "PUT /v1/queues/slow", `{"topics":["t"],"push":{"url":"http://`+slow.addr+`","timeout_ms":300000}}`, jsonType).
		want(t, http.StatusCreated)
	slow.await(16)
	pushCreate(t, n, down, "", `"authorization":"Bearer b",`)
	pushAwait(t, n, "probes", func(q pushQueue) bool { return q.Push.Probing })

	pushPatch(t, n, `{"push":{"url":"http://`+e.addr+`"}}`)
	if got := e.await(30)[0]; got.Get("Authorization") != "" {
		t.Errorf("the new URL received %q", got.Get("Authorization"))
	}
	call(t, n, "POST /v1/topics/t/partitions", `{"count":2}`, jsonType).want(t, http.StatusOK)
	produce(t, n, "t?partition=1", "added")
	e.await(31)
	if got := len(slow.requests()); got != 16 {
		t.Errorf("%d concurrent requests", got)
	}
	call(t, n, "DELETE /v1/queues/slow", "").want(t, http.StatusNoContent)
}
